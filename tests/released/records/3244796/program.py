"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import warnings

import apps
import grail
from apps import Account, Listing, Option, Order, Phase, Right, Side

SECRET_SIZE = 987_654_321
BID = Order(Side.SELL, SECRET_SIZE), [5, 6], grail.Note(123)
LISTING = Listing("ether for dollars", bytes(range(32)))

warnings.simplefilter("ignore", grail.EnumWarning)  # MARKET is also used without its class


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def rejection(call, *arguments, **options) -> grail.GrailError:
    try:
        call(*arguments, **options)
    except grail.GrailError as error:
        return error
    raise AssertionError("not rejected")


def begin(net) -> None:
    """Deploy the apps, set their prices, and commit to a private order."""
    alice, bob, olga = map(net.wallet, ("alice", "bob", "olga"))
    usd = alice.issue("1_000_000 USD", "USD", decimals=6).token
    eth = bob.issue("100 ETH", "ETH", decimals=6).token
    lender = alice.deploy(apps.Lender(usd=usd, eth=eth, oracle=olga), cash="50_000 USD", name="LENDER")
    market = alice.deploy(apps.Market(usd=usd, eth=eth, oracle=olga, listing=LISTING, rights=Right.TRADE), name="MARKET")
    auction = alice.deploy(apps.Auction(), name="AUCTION")
    net.mine()
    olga.set_price(lender, "2_500 USD per ETH")
    olga.set_price(market, "1_500 USD per ETH")
    bob.use(lender.borrow("10 ETH", "5_000 USD"), once="loan")
    net.mine()
    olga.set_price(lender, "2_000 USD per ETH")
    bob.use(market.fund("1 ETH"))
    alice.use(market.trade(Order(Side.SELL, 7), Option.FAST | Option.INSURED), once="trade")
    alice.use(auction.commit(*BID), once="commit")


def go_on(net) -> None:
    """Use the apps of `begin` again, at first without their classes."""
    net.mine()
    alice, bob, olga = map(net.existing, ("alice", "bob", "olga"))
    lender = net.app("LENDER")
    assert "too little collateral" in str(rejection(bob.use, lender.borrow("1 ETH", "1_001 USD")))
    same(bob.use(lender.borrow("1 ETH", "1_000 USD")).gets["USD"], 1_000_000_000)
    assert "not the oracle" in str(rejection(bob.set_price, lender, "9_000 USD per ETH"))
    same(max(bob.use(net.app("MARKET").fund("0,5 ETH")).gets.values()), 750_000_000)

    auction = net.app("AUCTION")
    wins = auction.state.wins
    error = rejection(alice.use, auction.prove(BID[0], [5, 7], BID[2]))
    assert "another order" in str(error) and str(SECRET_SIZE) not in str(error).replace(",", "")
    alice.use(auction.prove(*BID))
    same(auction.state.wins, wins + 1)
    assert net.app("AUCTION", apps.Auction).state.commitment == grail.hash(*BID[:2], None, BID[2])

    lender = net.app("LENDER", apps.Lender)
    same(lender.metrics(bob)["Loan 1 health_factor"], 2.0)
    same(lender.total_debt(bob), int(lender.state.lent))
    net.mine()
    olga.set_price(lender, "900 USD per ETH")
    same(lender.health_factor(lender.positions[0]), 0.9)
    olga.set_price(lender, "2_000 USD per ETH")

    market = net.app("MARKET", apps.Market)
    same((market.state.listing.title, str(market.state.listing.script)), (LISTING.title, LISTING.script.hex()))
    assert market.state.accounts[alice] == Account(7, -7, Option.FAST | Option.INSURED)
    same(market.state.sizes[Side.SELL][alice], 7)
    same(bob.use(market.trade(Order(Side.BUY, 3), Option.INSURED)).returned.options, Option.INSURED)
    assert market.state.last[0] == Order(Side.BUY, 3)
    same(market.last_size(), 3)
    same(market.preview(bob, market.close()).returned, Phase.CLOSED)
    net.mine()


def check_past_prices(net) -> None:
    """The price at the first loan was replaced in `begin`, and is still known."""
    history = net.app("LENDER", apps.Lender).metrics(net.existing("bob")).history().to_frame("health_factor")
    same(history["Loan 1 health_factor"].dropna().tolist()[:2], [2.5, 2.0])


def repeat_calls(net) -> None:
    alice, bob = net.existing("alice"), net.existing("bob")
    same(bob.use(net.app("LENDER").borrow("10 ETH", "5_000 USD"), once="loan").earlier, True)
    trade = net.app("MARKET").trade(Order(Side.SELL, 7), Option.FAST | Option.INSURED)
    same(alice.use(trade, once="trade").earlier, True)
    same(alice.use(net.app("AUCTION").commit(*BID), once="commit").earlier, True)
