"""What a wallet rejects by default, its form rejects too, or sends only after a second press."""

import re
from pathlib import Path

import pytest
import stable_swap
from sample_apps.liquidity_apps import HONEST, Shelf, Shop
from scenarios.page_world import Served

import grail
from grail import SATS, U64, Hash, Note, Owner, Private, Token, action
from grail.bitcoin.addresses import to_address
from grail.errors import GrailError

UNUSED = to_address(b"\0\x14" + bytes(range(20)), "bcrt")
NOTE, SALT = Note(3**150), grail.hash(1)
ADD, REMOVE = "apps/POOL/liquidity/add", "apps/POOL/liquidity/remove"


class Pitfalls(grail.PooledApp):
    usd: Token
    treasury: Owner
    root: Hash
    spent: grail.Set[Hash] = grail.Set(capacity=3)

    def start(self, tx):
        tx.pay_in(SATS, 200_000)

    @action
    def appoint(self, _tx, treasury: Owner):
        self.treasury = treasury

    @action
    def withdraw(self, tx, sats: U64):
        tx.pay_out(SATS, 10_000, to=self.treasury)
        tx.pay_out(SATS, sats)

    @action
    def redeem(self, tx, note: Note, salt: Private[Hash]):
        assert grail.hash(note, salt) == self.root
        self.spent.add(grail.hash(note))
        tx.pay_out(SATS, 10_000)

    @action
    def donate(self, tx, dollars: U64):
        tx.pay_in(self.usd, dollars + dollars // 100)


@pytest.fixture(scope="module")
def site():
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        alice.issue("10_000_000 USD", "USD", decimals=6)
        net.mint(net.zkbtc, "20 BTC", alice)
        net.mine()
        alice.transfer("USD", "1_000_000 USD", bob)
        net.mint(net.zkbtc, "5 BTC", bob)
        net.mine()
        alice.create_pool("zkBTC", "1 BTC", "USD", "65_000 USD", name="POOL")
        net.mine()
        yield served


@pytest.fixture
def served(site):
    with site.net.undo():
        yield site


# Each case prepares the network. It returns Bob's call, and the path and the fields of its form.


def dust_sets_the_price(net, alice, bob):
    alice.remove_liquidity("POOL", "100%")
    net.mine()
    alice.swap("POOL", "zkBTC", 1_100, min_out=1)
    net.mine(7)
    return lambda: bob.add_liquidity("POOL", "0.5 BTC"), ADD, {"amounts": {"zkBTC": "0.5 BTC"}}


def others_skew_the_pool(net, alice, bob):
    alice.swap("POOL", "USD", "65_000 USD", min_out=1)
    net.mine()
    return lambda: bob.add_liquidity("POOL", "0.1 BTC"), ADD, {"amounts": {"zkBTC": "0.1 BTC"}}


def amounts_have_another_price(_net, _alice, bob):
    amounts = {"zkBTC": "0.1 BTC", "USD": "1000 USD"}
    return lambda: bob.add_liquidity("POOL", *amounts.values()), ADD, {"amounts": amounts}


def a_range_takes_mostly_the_other_token(net, alice, bob):

    alice.deploy(Shelf(gold="zkBTC", cash="USD", trick=HONEST), slots={}, name="SHELF")
    net.mine()
    prices = "1000 USD", "10100 USD"
    wish = {"amounts": {"zkBTC": "0.01 BTC"}, "prices": prices}
    path = "apps/SHELF/liquidity/add"
    return lambda: bob.add_liquidity("SHELF", "0.01 BTC", prices=prices), path, wish


def a_range_is_empty(net, alice, bob):
    _, path, wish = a_range_takes_mostly_the_other_token(net, alice, bob)
    prices = "10000 USD", "10001 USD"
    wish["prices"] = prices
    return lambda: bob.add_liquidity("SHELF", "0.01 BTC", prices=prices), path, wish


def a_range_takes_only_the_other_token(net, alice, bob):
    _, path, wish = a_range_takes_mostly_the_other_token(net, alice, bob)
    prices = "5000 USD", "10000 USD"
    wish["prices"] = prices
    return lambda: bob.add_liquidity("SHELF", "0.01 BTC", prices=prices), path, wish


def join_shop(net, alice, bob, percent, smallest):
    alice.issue(1_000, "BAR")
    net.mine()
    shop = alice.deploy(Shop(gold="zkBTC", cash="USD", other="BAR", trick=HONEST), name="SHOP")
    net.mine()
    alice.use(shop.set_terms(percent, smallest))
    net.mine(7)
    wish = {"amounts": {"zkBTC": "0.1 BTC"}}
    return lambda: bob.add_liquidity(shop, "0.1 BTC"), "apps/SHOP/liquidity/add", wish


def the_pool_keeps_a_twentieth(net, alice, bob):
    return join_shop(net, alice, bob, 95, 1)


def the_pool_keeps_half(net, alice, bob):
    return join_shop(net, alice, bob, 50, 1)


def the_pool_locks_deposits(net, alice, bob):
    return join_shop(net, alice, bob, 100, 10**12)


def one_token_floods_a_stable_pool(net, alice, bob):
    alice.issue("1_000_000 DAI", "DAI", decimals=6)
    net.mine()
    alice.deploy(stable_swap.StableSwap(token0="USD", token1="DAI"), amount=10**9, name="STABLE")
    net.mine()
    amounts = {"USD": "200000 USD", "DAI": "0 DAI"}
    path = "apps/STABLE/liquidity/add"
    return lambda: bob.add_liquidity("STABLE", *amounts.values()), path, {"amounts": amounts}


def rounding_halves_a_removal(net, alice, bob):
    alice.issue(1_000, "BAR")
    net.mine()
    alice.create_pool("BAR", 10, "USD", "100_000 USD", name="BARS")
    net.mine()
    alice.transfer("BARS", 99_000, bob)
    net.mine()
    path = "apps/BARS/liquidity/remove"
    return lambda: bob.remove_liquidity("BARS", "max"), path, {"part": "100%"}


def sell_dollars(bob, dollars):
    wish = {"give": "USD", "get": "zkBTC", "amount": dollars}
    return lambda: bob.swap("POOL", "USD", dollars), "swap", wish


def a_swap_is_large(_net, _alice, bob):
    return sell_dollars(bob, "30000 USD")


def front_run(net, wallet, token, amount):
    """Trade as on another machine. A wallet trusts the unconfirmed calls in its own outbox."""
    net.session.outbox.drop(wallet.swap("POOL", token, amount, min_out=1).txid)


def a_swap_is_front_run(net, alice, bob):
    front_run(net, alice, "USD", "30_000 USD")
    return sell_dollars(bob, "100 USD")


def call_pool(net, bob, units):
    path, wish = "apps/POOL/use/swap", {"arguments": {"amount": f"{units} units", "a_to_b": True}}
    return lambda: bob.use(net.app("POOL").swap(units, a_to_b=True)), path, wish


def an_action_is_large(net, _alice, bob):
    return call_pool(net, bob, 50_000_000)


def an_action_is_front_run(net, alice, bob):
    front_run(net, alice, "zkBTC", "0.5 BTC")
    return call_pool(net, bob, 100_000)


def a_removal_is_front_run(net, alice, bob):
    bob.add_liquidity("POOL", "0.1 BTC")
    net.mine()
    front_run(net, alice, "USD", "30_000 USD")
    return lambda: bob.remove_liquidity("POOL", "100%"), REMOVE, {"part": "100%"}


def place_order(net, alice, bob, sold, **limit):
    desk = grail.OrderDesk.deploy(net, alice, "POOL")
    net.mine()
    wish = {"give": "zkBTC", "amount": sold, **limit}
    return lambda: bob.place(desk.sell("zkBTC", sold, **limit)), "apps/POOL/orders/place", wish


def an_order_is_a_stop_loss(net, alice, bob):
    return place_order(net, alice, bob, "0.01 BTC", price="50000 USD")


def a_minimum_lacks_its_unit(net, alice, bob):
    return place_order(net, alice, bob, "0.01 BTC", min_out=600)


def a_market_order_is_large(net, alice, bob):
    return place_order(net, alice, bob, "0.5 BTC")


def deploy_pitfalls(net, alice):
    app = alice.deploy(Pitfalls(usd="USD", treasury=alice, root=grail.hash(NOTE, SALT)), name="APP")
    net.mine()
    return app


def a_payee_is_an_unused_address(net, alice, bob):
    app = deploy_pitfalls(net, alice)
    wish = {"arguments": {"treasury": UNUSED}}
    return lambda: bob.use(app.appoint(UNUSED)), "apps/APP/use/appoint", wish


def a_private_caller_is_known(net, alice, bob):
    app = deploy_pitfalls(net, alice)
    bob.pay(50_000, alice)
    net.mine()
    wish = {"arguments": {"note": {"secret": str(NOTE.secret)}, "salt": repr(SALT)}}
    return lambda: bob.use(app.redeem(NOTE, SALT)), "apps/APP/use/redeem", wish


def an_amount_names_another_token(net, alice, bob):
    app = deploy_pitfalls(net, alice)
    wish = {"arguments": {"dollars": "0.1 BTC"}}
    return lambda: bob.use(app.donate("0.1 BTC")), "apps/APP/use/donate", wish


def a_peg_out_is_dust(_net, _alice, bob):
    return lambda: bob.peg_out(500), "peg-out", {"sats": "500"}


def a_deposit_is_dust(_net, _alice, bob):
    return lambda: bob.deposit(1_000), "deposit", {"sats": "1000"}


def a_payee_is_unknown(_net, _alice, bob):
    return lambda: bob.pay(5_000, "alise"), "pay", {"to": "alise", "amount": "5000"}


def a_payment_exceeds_the_balance(_net, _alice, bob):
    return lambda: bob.pay(10**12, "alice"), "pay", {"to": "alice", "amount": str(10**12)}


def no_pool_has_the_token(net, alice, _bob):
    alice.issue(1_000, "BAR")
    net.mine()
    wish = {"give": "USD", "get": "BAR", "amount": "100 USD"}
    return lambda: net.route("USD", "BAR", "100 USD"), "swap", wish


NEED_CONSENT = [
    ("unconfirmed_price", dust_sets_the_price),
    ("price_moved", others_skew_the_pool),
    ("amounts_mismatch", amounts_have_another_price),
    ("other_amount_too_large", a_range_takes_mostly_the_other_token),
    ("costly_exit", the_pool_keeps_a_twentieth),
    ("no_exit", the_pool_locks_deposits),
    ("deposit_impact", one_token_floods_a_stable_pool),
    ("removal_loss", rounding_halves_a_removal),
    ("unfair_price", a_swap_is_large),
    ("unfair_price", an_action_is_large),
    ("limit_missed", a_swap_is_front_run),
    ("limit_missed", an_action_is_front_run),
    ("limit_missed", a_removal_is_front_run),
    ("funds_at_risk", a_payee_is_an_unused_address),
    ("privacy_leak", a_private_caller_is_known),
]

REJECTED = [
    ("costly_exit", the_pool_keeps_half),
    ("range_too_narrow", a_range_is_empty),
    ("amount_needed", a_range_takes_only_the_other_token),
    ("crossed_limit", an_order_is_a_stop_loss),
    ("unfair_price", a_market_order_is_large),
    ("missing_unit", a_minimum_lacks_its_unit),
    ("wrong_token", an_amount_names_another_token),
    ("peg_out_too_small", a_peg_out_is_dust),
    ("deposit_too_small", a_deposit_is_dust),
    ("unknown_wallet", a_payee_is_unknown),
    ("insufficient_funds", a_payment_exceeds_the_balance),
    ("no_route", no_pool_has_the_token),
]

NOT_GUARDS_OF_FORMS = {
    "an app's own rule, which no quote switches off": (
        "insufficient_balance rule_failed underflow overflow division_by_zero map_full unknown_token"
    ),
    "a state of the network or of the wallet, which a form's call meets as any other does": (
        "deadline_passed key_reused deposit_shrunk unfinished_peg_out no_zkbtc not_relayed "
        "too_large_for_psbt hosts_silent conflict signature_needed too_many_tokens coins_in_use "
        "not_on_this_network quorum_not_reached superseded reorganized chain_full unavailable "
        "vault_short interrupted_call"
    ),
    "no form makes this call": (
        "call_inside_block mostly_locked ambiguous_amount ambiguous_column missing_arguments"
    ),
}


def list_cases(cases):
    # Compiling these pools takes most of the time.
    costly = one_token_floods_a_stable_pool, a_market_order_is_large
    costly += an_order_is_a_stop_loss, a_minimum_lacks_its_unit
    return [
        pytest.param(code, case, id=case.__name__, marks=[pytest.mark.nightly] * (case in costly))
        for code, case in cases
    ]


def prepare(served, code, case):
    """Check that the wallet rejects a case. Returns the path and the fields of its form."""
    net = served.net
    call, path, wish = case(net, net.wallet("alice"), net.wallet("bob"))
    with pytest.raises(GrailError) as rejection:
        call()
    assert rejection.value.error_code == code
    return path, {"wallet": "bob", **wish}


@pytest.mark.parametrize(("code", "case"), list_cases(NEED_CONSENT))
def test_a_card_states_what_the_wallet_rejects_and_asks_for_consent(served, code, case):
    path, wish = prepare(served, code, case)
    card = served.post(f"card/{path}", **wish)
    assert card["consent"], card
    assert card["warnings"], card
    if card["terms"]:
        arguments = {"arguments": wish["arguments"]} if "arguments" in wish else {}
        served.post(path, **card["terms"], **arguments)


@pytest.mark.parametrize(("code", "case"), list_cases(REJECTED))
def test_a_form_has_no_card_for_what_no_quote_accepts(served, code, case):
    path, wish = prepare(served, code, case)
    response = served.http.post(f"card/{path}", json=wish)
    assert response.json().get("error_code") == code, response.text


def test_each_error_code_has_a_case_or_a_reason():
    manual = Path(__file__).parents[3] / "docs/reference/exceptions.md"
    table = manual.read_text(encoding="utf-8").partition("| `error_code` |")[2].split("\n\n")[0]
    first_cells = " ".join(line.split("|")[1] for line in table.splitlines()[2:])
    covered = {code for code, _ in NEED_CONSENT + REJECTED}
    covered |= {code for codes in NOT_GUARDS_OF_FORMS.values() for code in codes.split()}
    assert set(re.findall(r"`(\w+)`", first_cells)) <= covered


def test_ordinary_calls_need_no_consent(served):
    wishes = {
        "swap": {"give": "USD", "get": "zkBTC", "amount": "100 USD"},
        ADD: {"amounts": {"zkBTC": "0.1 BTC"}},
        "apps/POOL/use/swap": {"arguments": {"amount": "100000 units", "a_to_b": True}},
    }
    for path, wish in wishes.items():
        card = served.post(f"card/{path}", wallet="bob", **wish)
        assert (card["consent"], card["warnings"]) == ("", []), path


@pytest.mark.parametrize(
    ("path", "wish", "needs_consent"),
    [
        ("swap", {"give": "USD", "get": "zkBTC", "amount": "0.1 USD"}, True),
        (ADD, {"amounts": {"zkBTC": "500 units"}}, True),
        ("pay", {"to": "alice", "token": "zkBTC", "amount": "50"}, False),
    ],
)
def test_a_fee_above_the_amount_is_pointed_out(served, path, wish, needs_consent):
    card = served.post(f"card/{path}", wallet="bob", **wish)
    fee = card["rows"][-1][1].partition(" (")[0]
    assert any(fee in warning for warning in card["warnings"]), card
    assert bool(card["consent"]) is needs_consent
