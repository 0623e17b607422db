"""A card stays true while coins and views change, and a call keeps its amount and its name."""

import contextlib
import html
import re
from dataclasses import replace

import httpx
import pytest
from browsers.tabs import expect, find_row, quote_swap
from sample_apps.liquidity_apps import HONEST, FeeShelf
from scenarios.page_world import Served
from scenarios.public_world import FAUCET_SATS, VisitorClient

import grail
from grail import SATS, U64, Call, Owner, action
from grail.errors import QuorumNotReached
from grail.page import app_view
from grail.page.api.failure_log import FailureLog
from grail.page.public.server import PublicPage

SWAP = {"wallet": "bob", "give": "USD", "get": "zkBTC", "amount": "100 USD"}


class Tickets(grail.PooledApp):
    class Ticket(grail.Guarded):
        owner: Owner

    @action
    def contribute(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.open(self.Ticket(owner=tx.sender))

    @action
    def refund(self, tx, ticket: Ticket):
        tx.pay_out(SATS, self.holds(SATS))
        tx.close(ticket)

    @action
    def lock(self, tx, sats: U64):
        tx.open(self.Ticket(owner=tx.sender), {SATS: sats})


class OneActionShelf(FeeShelf):
    """As in Uniswap v3, a removal of nothing collects the fees. `buy` is not declared."""

    liquidity_actions = replace(FeeShelf.liquidity_actions, collect="take")

    @action
    def take(self, tx: Call, key: U64, size: U64) -> None:
        slot = self.slots[key]
        self.slots[key] = slot._replace(size=slot.size - size)
        tx.pay_out(self.gold, size * (slot.high - 100), allow_zero=True)
        tx.pay_out(self.cash, size * (100 - slot.low) * 100 + self.fees, allow_zero=True)
        self.fees = 0

    @action
    def buy(self, tx: Call, gold: U64) -> None:
        tx.pay_in(self.gold, gold)
        tx.pay_out(self.cash, gold * 100)


@pytest.fixture(scope="module")
def site():
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        alice.issue("10_000_000 USD", "USD", decimals=6)
        net.mint(net.zkbtc, "20 BTC", alice)
        net.mine()
        alice.transfer("USD", "1_000 USD", bob)
        net.mine()
        alice.create_pool("zkBTC", "1 BTC", "USD", "65_000 USD", name="POOL")
        net.mine()
        yield served


@pytest.fixture
def served(site):
    with site.net.undo():
        yield site


def read_view(served, path):
    page = httpx.get(served.url + path, timeout=120, verify=False).raise_for_status().text
    return html.unescape(re.sub("<[^>]*>", "", page))


def read_numbers(text):
    return [int(number.replace(",", "")) for number in re.findall(r"(\d[\d,]*) sats", text)]


def test_a_block_that_adds_a_token_output_does_not_break_a_card(served):
    served.net.wallet("bob").swap("POOL", "USD", "100 USD")
    card = served.post("card/swap", **SWAP)  # it merges the unconfirmed zkBTC
    served.net.mine()
    assert not served.post("card/swap", **SWAP, accepted=card["terms"])["has_worsened"]
    sats = int(served.post("swap", **card["terms"])["balance_changes"]["sats"])
    assert int(card["terms"]["balance_limits"]["sats"]) <= sats
    assert sats < int(card["balance_changes"]["sats"]) - 500, "the block has changed nothing"


def test_the_room_for_token_outputs_does_not_go_to_the_miners(served):
    served.net.wallet("bob").swap("POOL", "USD", "100 USD")
    card = served.post("card/swap", **SWAP, fee_rate=1)
    error = served.post("swap", 409, **card["terms"] | {"fee_rate": 2})
    assert error["error_code"] == "limit_missed"
    assert -int(error["details"]["fee"]) >= int(card["terms"]["balance_limits"]["sats"])


def test_max_is_true_while_a_play_wallets_coins_wait_for_a_block(served):
    options = {"faucet": FAUCET_SATS, "faucet_tokens": ["2000 USD", "0.01 BTC"]}
    page = PublicPage(lambda: served.net, play_wallets=True, faucet_wallet="alice", **options)
    with contextlib.closing(page):
        visitor = VisitorClient(page).play()
        visitor.post("faucet")
        wishes = {
            "swap": ({"give": "USD", "get": "zkBTC", "amount": "max"}, "USD", 2_000 * 10**6),
            "apps/POOL/liquidity/add": ({"amounts": "max"}, "zkBTC", 10**6),
            "peg-out": ({"sats": "max"}, "zkBTC", 10**6),
            "pay": ({"to": visitor.address, "token": "USD", "amount": "max"}, "USD", 0),
        }
        for path, (wish, token, units) in wishes.items():
            card = visitor.send(f"card/{path}", **wish)
            assert -int(card["balance_changes"].get(token, 0)) == pytest.approx(units, abs=10)
            assert card["warnings"] == [], path


def test_an_outcome_has_the_reason_of_a_forms_failure(served):
    card = served.post("card/swap", **SWAP)
    served.net.wallet("alice").swap("POOL", "USD", "2_000 USD")
    headers = {"Idempotency-Key": "lost", "Grail-Display": "BTC"}
    error = served.http.post("swap", json=card["terms"], headers=headers).json()
    outcome = served.get("outcome", key="lost", wallet="bob")
    assert (outcome["state"], outcome["failure"]) == ("unpaid", error["display"])
    assert "failure" not in served.get("outcome", key="lost", wallet="alice")
    files_after_restart = served.net.session.store.copy()
    log = FailureLog(files_after_restart, served.net.wallet("bob").inner.script)
    assert log.find("lost").message == error["display"]["message"]

    served.http.post("swap", json=served.post("card/swap", **SWAP)["terms"], headers=headers)
    assert "failure" not in served.get("outcome", key="lost", wallet="bob")


def test_a_coins_carrier_is_never_a_part_of_its_calls_amount(served):
    net = served.net
    net.wallet("alice").deploy(Tickets, name="APP")
    net.mine()

    def get_terms(action, **arguments):
        card = served.post(f"card/apps/APP/use/{action}", wallet="bob", arguments=arguments)
        assert read_numbers(card["rows"][0][1]) == [7_000]
        return card["terms"] | {"arguments": arguments}

    terms = get_terms("contribute", sats="7000")
    served.post("operators/operator-01/stop")
    try:
        served.post("apps/APP/use/contribute", 503, **terms)
    finally:
        served.post("operators/operator-01/start")
    [pending] = served.get("wallets/bob/pending")
    assert read_numbers(pending["summary"]) == [7_000]
    card = served.post("card/cancel", wallet="bob", txid=pending["txid"])
    assert ["cancels", pending["summary"]] in card["rows"]

    receipts = [served.post("retry", wallet="bob", txid=pending["txid"])]
    receipts.append(served.post("apps/APP/use/refund", **get_terms("refund", ticket="1")))
    receipts.append(served.post("apps/APP/use/lock", **get_terms("lock", sats="7000")))
    for entry in *receipts, *served.get("wallets/bob/history", limit=3):
        assert read_numbers(entry["summary"]) == [7_000, 1_000]
    assert "APP: Contribute" in read_view(served, "wallets/bob")


def test_a_fixed_amount_of_sats_has_no_slippage_and_no_limit_above_the_balance(served):
    served.net.wallet("alice").deploy(Tickets, name="APP")
    served.net.mine()
    balance = int(served.get("wallets/bob")["sats"])
    for sats in "7500", "max":
        card = served.post("card/apps/APP/use/contribute", wallet="bob", arguments={"sats": sats})
        assert not card["has_slippage"]
        assert -int(card["terms"]["balance_limits"]["sats"]) <= balance
        assert bool(card["notes"]) is (sats == "max")
    card = served.post("card/pay", wallet="bob", to="alice", amount=str(balance - 240))
    assert -int(card["terms"]["balance_limits"]["sats"]) <= balance


def test_a_pending_call_keeps_its_reason_and_max_points_at_it(served):
    headers = {"Idempotency-Key": "stuck", "Grail-Display": "BTC"}
    terms = served.post("card/swap", **SWAP)["terms"]
    served.post("operators/operator-01/stop")
    try:
        error = served.http.post("swap", json=terms, headers=headers).json()
    finally:
        served.post("operators/operator-01/start")
    [pending] = served.get("wallets/bob/pending")
    assert error["display"]["message"] in pending["status"]
    response = served.http.post("card/swap", json=SWAP | {"amount": "max"}, headers=headers)
    assert "Pending calls" in response.json()["display"]["hint"]


def test_max_names_the_token_that_a_depositor_must_get_first(served):
    path, wish = "card/apps/POOL/liquidity/add", {"wallet": "bob", "amounts": "max"}
    error = served.http.post(path, json=wish).json()
    assert error["error_code"] == "insufficient_funds"
    assert "zkBTC" in error["message"]


def test_a_cancellation_has_its_name_in_the_history(served):
    served.post("operators/operator-01/stop")
    try:
        served.post("swap", 503, **served.post("card/swap", **SWAP)["terms"])
    finally:
        served.post("operators/operator-01/start")
    served.post("give-up", wallet="bob")
    served.net.mine(10)
    assert served.get("wallets/bob/history", limit=1)[0]["action"] == "Cancellation"


def test_a_call_has_one_name_however_old_its_position_is(served, monkeypatch):
    monkeypatch.setattr(app_view, "MAX_CHART_ACTIONS", 1)
    net, alice = served.net, served.net.wallet("alice")
    pool = alice.deploy(OneActionShelf(gold="zkBTC", cash="USD", trick=HONEST), slots={}, name="S")
    net.mine()
    wish = {"amounts": {"zkBTC": "0.1 BTC"}, "prices": ["8000 USD", "12500 USD"]}
    card = served.post(
        "card/apps/S/liquidity/add", wallet="alice", price_unit="BTC per USD", **wish
    )
    receipt = served.post("apps/S/liquidity/add", **card["terms"])
    assert dict(receipt["rows"])["range"] == dict(card["rows"])["range"]
    assert "BTC per USD" in dict(card["rows"])["range"]
    for _ in range(app_view.ROWS_PER_PAGE):
        alice.use(pool.sell("USD", 10_000))
        net.mine()
    served.post("operators/operator-01/stop")
    try:
        with pytest.raises(QuorumNotReached):
            alice.collect_fees(pool)
    finally:
        served.post("operators/operator-01/start")
    [pending] = served.get("wallets/alice/pending")
    assert "S: Collect fees" in pending["summary"]
    served.post("retry", wallet="alice", **pending["retry"])
    alice.use(pool.buy(5_000))
    alice.remove_liquidity(pool, "50%")

    names = "Remove liquidity", "Sell BTC", "Collect fees", "Buy BTC"
    activity = read_view(served, "apps/S")
    assert re.search(".*".join(names), activity.partition("Price after")[2])
    assert re.search(".*".join(f"S: {name}" for name in names), read_view(served, "wallets/alice"))
    assert "alice8,000.00 to 12,500.00 USD per BTC" in activity


@pytest.mark.nightly
def test_an_order_keeps_its_price_and_its_name(served):
    grail.OrderDesk.deploy(served.net, served.net.wallet("alice"), "POOL")
    served.net.mine()
    wish = {"wallet": "bob", "give": "USD", "amount": "33 USD", "price": "55500 USD"}
    receipt = served.post("apps/POOL/orders/place", **wish)
    served.net.mine()
    assert served.get("wallets/bob/history", limit=1)[0]["action"] == "Place order"
    assert "55,500.00 USD per BTC" in read_view(served, "apps/POOL?wallet=bob")
    request = {"wallet": "bob", "order": receipt["escrow"], "in_btc": True}
    card = served.post("card/apps/POOL/orders/cancel", **request)
    rows = dict(card["rows"])
    assert "33.00 USD" in rows["order"]
    assert rows["limit price"] == "55,500.00 USD per BTC"
    assert "Cancel" in card["button"]


@pytest.mark.ext
def test_a_swap_that_fails_after_a_reload_keeps_its_reason_and_gets_a_new_card(served, tab):
    net = served.net
    tab.goto(served.url + "apps/POOL")
    tab.locator("#wallet").select_option("bob")
    form = quote_swap(tab, "100", "USD")
    old_minimum = find_row(form, "at least").inner_text()

    def fail_unseen(route):
        net.wallet("alice").swap("POOL", "USD", "2_000 USD")
        route.fetch()
        route.abort()

    tab.route("**/api/swap", fail_unseen, times=1)
    form.get_by_role("button", name="Swap 100.00 USD").click()
    expect(tab.locator("#last-swap")).to_contain_text("may have been done")
    tab.locator("#tab-liquidity").click()
    tab.reload()
    expect(tab.locator("#panel-liquidity")).to_be_visible()
    expect(tab.locator("#unanswered")).to_contain_text(f"below your minimum of {old_minimum}")

    form = quote_swap(tab, "100", "USD")
    assert find_row(form, "at least").inner_text() != old_minimum
    form.get_by_role("button", name="Swap 100.00 USD").click()
    expect(tab.locator("#last-swap")).to_contain_text("bob paid 100.00 USD")
    expect(tab.locator("#unanswered")).to_be_empty()
