"""Metrics and standing prices in the web UI and its API."""

import math
import re
from typing import Annotated

import pytest
from browsers.tabs import expect, open_form
from scenarios.page_world import Served

import grail
from grail import U64, Guarded, OracleKey, Owner, PooledApp, Price, Token, action
from grail.client.prices.records import make_file_name
from grail.connection.network_kinds import NetworkControl
from grail.page.local_classes import ClassConnector

Dollars = Annotated[U64, grail.AmountOf("usd")]
Quote = Annotated[Price, grail.PriceOf("gold", "usd")]

BORROW = {"wallet": "bob", "arguments": {"loan": "1", "amount": "250 USD"}}


class Pawnshop(PooledApp):
    gold: Token
    usd: Token
    oracle: OracleKey

    class Loan(Guarded):
        owner: Owner
        debt: Dollars = 0

    @action
    def pledge(self, tx, amount: U64):
        tx.open(self.Loan(owner=tx.sender), {self.gold: amount})

    @action
    def borrow(self, tx, loan: Loan, amount: Dollars, price: Quote):
        price.require_signed(self.oracle, within=2)
        loan.debt += amount
        tx.require(loan.debt <= price.of(loan.holds(self.gold)), "too little collateral")

    @grail.metric(minimum=1)
    def health_factor(self, loan: Loan, price: Quote) -> float:
        return price.of(loan.holds(self.gold)) / loan.debt if loan.debt else math.inf

    @grail.metric
    def broken(self) -> float:
        raise ValueError("<b>no data</b>")


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        _, bob, olga = map(net.wallet, ("alice", "bob", "olga"))
        for name in ("USD", "GOLD"):
            bob.issue(f"10 {name}", name, decimals=2)
        shop = bob.deploy(Pawnshop, gold="GOLD", usd="USD", oracle=olga, name="SHOP")
        bob.use(shop.pledge("1 GOLD"))
        olga.set_price(shop, "2000 USD per GOLD")
        bob.use(shop.borrow(1, "1000 USD"))
        yield served


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


def read_metrics(served, **query):
    return {each["name"]: each for each in served.get("apps/SHOP/metrics", **query)["metrics"]}


def read_view(served, **query):
    response = served.http.get(served.url + "apps/SHOP", params=query)
    assert response.status_code == 200
    return response.text


def find_price_file(served):
    return make_file_name(served.net.session.labels.resolve_contract("SHOP"))


def test_only_the_named_wallet_has_its_position(served):
    assert read_metrics(served, wallet="bob")["health_factor"]["number"] == 2
    assert "health_factor" not in read_metrics(served, wallet="alice") | read_metrics(served)
    assert "Your position" in read_view(served, wallet="bob")
    assert "Your position" not in read_view(served, wallet="alice")
    served.get("apps/SHOP/metrics", 400, wallet="nobody here")


def test_an_unknown_value_has_its_reason_as_text(served):
    broken = read_metrics(served)["broken"]
    assert (broken["value"], broken["number"], broken["text"]) == (None, None, "\N{EN DASH}")
    assert "no data" in broken["problem"]
    html = read_view(served)
    assert "&lt;b&gt;no data" in html
    assert "<b>no data" not in html


@pytest.mark.parametrize("typed", ["999.99", " 999,99 USD ", "999.99 usd", "999.99 USD per GOLD"])
def test_a_price_is_read_as_people_type_it(served, typed):
    result = served.post("apps/SHOP/price", wallet="olga", price=typed, unit="USD per GOLD")
    assert [price["number"] for price in result["prices"]] == [999.99]
    health = read_metrics(served, wallet="bob")["health_factor"]
    assert (health["text"], health["is_low"]) == ("0.99", True)


@pytest.mark.parametrize(
    ("wallet", "typed"),
    [("bob", "5"), *(("olga", text) for text in ("0", "", "5 GOLD", "5 GOLD per USD", "1,500"))],
)
def test_a_wrong_price_or_wallet_changes_nothing(served, wallet, typed):
    served.post("apps/SHOP/price", 400, wallet=wallet, price=typed, unit="USD per GOLD")
    assert read_metrics(served)["price"]["number"] == 2000


def test_preview_receipt_and_activity_show_the_same_change(served):
    preview = served.post("apps/SHOP/preview/borrow", **BORROW)
    receipt = served.post("apps/SHOP/use/borrow", preview=preview["id"], **BORROW)
    assert ["health factor", "2.00 → 1.60"] in preview["metric_rows"]
    assert receipt["metric_rows"] == preview["metric_rows"]
    served.post("apps/SHOP/price", wallet="olga", price="900 USD per GOLD")
    html = read_view(served, wallet="bob")
    assert "2.00 → 1.60" in html
    assert "Health factor: from 2 to 0.72" in html


def add_worse_loan(served):
    shop, alice = served.net.app("SHOP"), served.net.wallet("alice")
    served.net.wallet("bob").transfer("GOLD", "1 GOLD", alice)
    alice.use(shop.pledge("1 GOLD"))
    alice.use(shop.borrow(2, "1900 USD"))


def test_a_choice_of_coins_has_the_worst_first_and_a_near_limit_is_amber(served):
    add_worse_loan(served)
    html = read_view(served, wallet="alice")
    worst, other, *_ = re.findall(r"<option[^>]*>(Loan [^<]*)", html)
    assert worst.startswith("Loan 2 of alice: health factor 1.05 (near 1)")
    assert other.startswith("Loan 1 of bob: health factor 2.00")
    assert '<span class="warn">1.05</span>' in html
    health = read_metrics(served, wallet="alice")["health_factor"]
    assert (health["is_near_limit"], health["is_low"], health["is_high"]) == (True, False, False)


def test_the_first_price_can_be_set_in_the_view(served):
    served.net.session.store.remove(find_price_file(served))
    html = read_view(served, wallet="bob")
    assert "New price in USD per GOLD" in html
    assert "arguments.price" not in html
    assert "POST price" in served.post("apps/SHOP/preview/borrow", 400, **BORROW)["hint"]


def test_with_a_damaged_price_file_the_form_takes_a_pasted_price(served):
    served.net.session.store.write(find_price_file(served), b"{")
    html = read_view(served, wallet="bob")
    assert "damaged" in html
    assert "arguments.price" in html


def define_namesake():
    class Pawnshop(PooledApp):
        count: U64 = 0

        @action
        def bump(self, tx):
            self.count = tx.height

        @grail.metric
        def health_factor(self) -> float:
            return 99.0

    return Pawnshop


def test_only_a_class_with_the_apps_rules_gives_its_metrics(served):
    known_apps = served.net.session.known_apps
    known_apps.metric_classes.clear()
    known_apps.opened.clear()
    reports = []
    ClassConnector(lambda: served.net, [define_namesake()], reports.append)()
    assert served.get("apps/SHOP/metrics")["missing"] == ["health_factor", "broken"]
    assert "--class FILE:Pawnshop" in read_view(served)

    connect = ClassConnector(lambda: served.net, [define_namesake(), Pawnshop], reports.append)
    connect()
    connect()
    assert read_metrics(served, wallet="bob")["health_factor"]["number"] == 2
    assert len(reports) == 2


@pytest.mark.ext
def test_a_moved_price_withdraws_the_preview_and_updates_the_position(served, tab):
    tab.goto(served.url + "apps/SHOP")
    tab.get_by_label("Acting as").select_option("bob")
    health = tab.locator("[data-metric=health_factor]")
    expect(health).to_contain_text("2.00")
    form = open_form(tab, "use-borrow")
    form.get_by_label("amount").fill("250")
    form.get_by_role("button", name="Preview").click()
    expect(form).to_contain_text("2.00 → 1.60")

    tab.get_by_label("New price in USD per GOLD").fill("1500")
    tab.get_by_role("button", name="Update USD per GOLD").click()
    expect(health).to_contain_text("1.50")
    expect(form.locator("[data-confirm]")).to_have_count(0)
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send as bob").click()
    expect(form.locator("output.done")).to_contain_text("1.50 → 1.20")

    tab.get_by_label("Acting as").select_option("alice")
    expect(health).to_have_count(0)


@pytest.mark.ext
def test_a_phone_shows_the_position_first_and_no_own_coin_hides_a_failed_one(served, tab):
    add_worse_loan(served)
    tab.set_viewport_size({"width": 390, "height": 800})
    tab.goto(served.url + "apps/SHOP")
    tab.get_by_label("Acting as").select_option("bob")
    position = tab.locator(".position")
    expect(position).to_contain_text("2.00")
    assert position.bounding_box()["y"] < tab.locator("#side").bounding_box()["y"]
    loan = open_form(tab, "use-borrow").get_by_label("loan")  # it never reads its sender
    expect(loan).to_have_value("1")
    served.post("apps/SHOP/price", wallet="olga", price="1500 USD per GOLD")
    expect(loan).to_have_value("")
    tab.get_by_label("Acting as").select_option("alice")
    expect(loan).to_have_value("2")


def test_a_preview_that_ends_near_a_limit_has_a_warning(served):
    assert served.post("apps/SHOP/preview/borrow", **BORROW)["limit_warnings"] == []
    arguments = {"loan": "1", "amount": "900 USD"}
    preview = served.post("apps/SHOP/preview/borrow", wallet="bob", arguments=arguments)
    [warning] = preview["limit_warnings"]
    assert "1.05" in warning


def test_days_pass_only_on_ones_own_network(served, monkeypatch):
    height = served.net.height
    assert "Skip days" in read_view(served)
    assert served.post("mine", days=2)["height"] == height + 288
    for wrong in ({"days": 0}, {"days": 61}, {"days": 1, "blocks": 5}):
        served.post("mine", 400, **wrong)
    monkeypatch.setattr(type(served.net), "network", NetworkControl.network)  # as for a student
    served.post("mine", 400, days=1)
    assert "Skip days" not in read_view(served)
    assert served.net.height == height + 288


@pytest.mark.ext
def test_a_month_passes_by_clicks(served, tab):
    height = served.net.height
    tab.goto(served.url + "apps/SHOP")
    tab.get_by_text("Skip days").click()
    held = []
    tab.route("**/api/mine", lambda route: held.append(route))
    with tab.expect_request("**/api/mine"):
        tab.get_by_role("button", name="Skip", exact=True).click()
    expect(tab.get_by_text("Mining…")).to_be_visible()
    held[0].continue_()
    expect(tab.locator("#tip")).to_contain_text(f"Block {height + 4_320:,}")
    expect(tab.locator("#skip")).to_be_hidden()
    tab.get_by_text("Skip days").click()
    expect(tab.get_by_text("Mining…")).to_be_hidden()


@pytest.mark.ext
def test_a_long_price_stays_on_one_line(served, tab):
    served.post("apps/SHOP/price", wallet="olga", price="48765.43211 USD per GOLD")
    tab.goto(served.url + "apps/SHOP")
    price = tab.locator("#prices").get_by_text("48,765.43211")
    for width in (1280, 375):
        tab.set_viewport_size({"width": width, "height": 800})
        assert price.evaluate("span => span.getClientRects().length") == 1
        assert tab.evaluate("document.documentElement.scrollWidth") <= width
