"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import apps
import grail


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def begin(net) -> None:
    """Deploy an app whose shares have decimals, and which declares its amounts."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue("1_000_000 USD", "USD", decimals=6).token
    gold = alice.issue("1_000 GOLD", "GOLD", decimals=2).token
    savings = alice.deploy(apps.Savings(usd=usd, cap="500 USD"), name="vUSD", decimals=6)
    alice.deploy(apps.Ballot(), name="BALLOT")
    alice.create_pool(gold, "100 GOLD", usd, "200_000 USD", name="POOL")
    net.mine()
    alice.use(savings.join("100 USD"), once="join")
    alice.transfer(usd, "1,500.25 USD", bob, once="gift")


def go_on(net) -> None:
    """Use the tokens and apps of `begin` again, at first without their classes."""
    net.mine()
    bob = net.existing("bob")
    savings = net.app("vUSD")
    same(net.decimals("vUSD"), 6)
    same(savings.state.cap, 500_000_000)
    try:
        bob.use(savings.set_cap("1 vUSD"))
    except grail.GrailError as error:
        same(str(error), "set_cap: cap: got an amount of vUSD, expected USD")
    else:
        raise AssertionError("the declared token is lost")
    same(bob.use(savings.join("2.5 USD")).gets["vUSD"], 2_500_000)
    same(bob.use(net.app("vUSD", apps.Savings).leave("2.5 vUSD")).gets["USD"], 2_500_000)
    bob.use(net.app("BALLOT", apps.Ballot).close(5))
    net.mine()
    assert 2_000 <= net.pool("POOL").price_of("GOLD") < 2_010
    quote = net.pool("POOL").quote("USD", "61 USD")
    swap = bob.swap("POOL", "USD", "61 USD", slippage=50)
    same((quote.amount_in, quote.amount_out), (61_000_000, 3))
    same((swap.amount_in, swap.amount_out), (61_000_000, 3))
    net.mine()


def repeat_calls(net) -> None:
    alice, bob = net.existing("alice"), net.existing("bob")
    same(alice.use(net.app("vUSD").join("100 USD"), once="join").earlier, True)
    same(alice.transfer("USD", "1,500.25 USD", bob, once="gift").earlier, True)
