"""The swap card sends what it shows, and a field has a unit only if that is certain."""

import html
import json
import re
from typing import Annotated

import pytest
from browsers.tabs import expect, find_row, open_form, quote_swap
from scenarios.page_world import Served

import grail
from grail import SATS, U64, AmountOf, PooledApp, Token, action
from grail.client.app_coins import Positions


class Locker(PooledApp):
    usd: Token
    btc: Token
    cap: Annotated[U64, AmountOf("usd")]
    delay: U64 = 144
    rate: U64 = 1

    @action
    def lock(self, tx, amount: U64, blocks: U64, sats: Annotated[U64, AmountOf("sats")]):
        tx.pay_in(self.usd, amount)
        tx.pay_in(SATS, sats)
        self.delay = blocks

    @action
    def rent(self, tx, blocks: U64):
        tx.pay_in(self.usd, blocks * self.rate)

    @action
    def extend(self, tx, blocks: U64 = 6):
        tx.pay_in(self.usd, blocks * 5)

    @action
    def give(self, tx, token: Token, amount: Annotated[U64, AmountOf("token")]):
        tx.pay_in(token, amount)


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        alice = net.wallet("alice")
        alice.issue(2**60 + 1, "USD", decimals=6)
        net.mint(net.zkbtc, "3 BTC", to=alice)
        alice.create_pool("zkBTC", "2 BTC", "USD", "120_000 USD", name="POOL")
        alice.deploy(Locker, usd="USD", btc="zkBTC", cap=2_500_000, name="LOCKER")
        yield served


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


@pytest.fixture
def card(served, tab):
    tab.goto(served.url + "apps/POOL")
    return tab.locator("#swap")


def test_only_declared_and_certain_units_are_shown(served):
    page = served.http.get("../apps/LOCKER").text
    form = re.search(r'<form id="use-lock".*?</form>', page)[0]
    boxes = re.findall(r'data-units="(.*?)".*?name="arguments\.(\w+)"', form)
    labels = {name: [u["label"] for u in json.loads(html.unescape(units))] for units, name in boxes}
    assert labels == {
        "amount": ["USD"],
        "blocks": ["Choose a unit", "plain number", "USD", "BTC", "LOCKER"],
        "sats": ["sats"],
    }
    figures = re.findall(r"<dt>(\w+)</dt><dd title[^>]*>(\S+) <small>(\w*)<", page)
    assert figures == [("Cap", "2.5", "USD"), ("Delay", "144", ""), ("Rate", "1", "")]


def test_blocks_that_cost_a_token_do_not_count_that_token(served):
    served.net.wallet("alice").use(served.net.app("LOCKER").give("USD", "50 USD"))
    forms = re.findall(r'<form id="use-(\w+)"(.*?)</form>', served.http.get("../apps/LOCKER").text)
    known_unit = re.compile('class="symbol"|data-unit-from="arguments.token"')
    assert [name for name, fields in forms if not known_unit.search(fields)] == ["rent", "extend"]
    assert 'value="6 units"' in dict(forms)["extend"]


def test_selling_the_last_token_with_decimals_keeps_the_unit_of_a_peg_out(served):
    def read_unit():
        form = re.search(r'<form id="peg-out".*?</form>', served.http.get("../wallets/bob").text)
        return re.search(r'class="symbol">([^<]*)', form[0])[1]

    bob = served.net.wallet("bob")
    served.net.wallet("alice").transfer("USD", "600 USD", bob)
    before = read_unit()
    bob.swap("POOL", "USD", "max")
    assert before == read_unit() == "BTC"


def test_positions_show_btc_beside_decimals_and_their_frame_keeps_sats(served):
    positions = Positions([served.net.app("POOL").state])
    assert "2.00 BTC of zkBTC" in positions._repr_html_()
    assert "200,000,000 sats of zkBTC" in positions.to_frame()["holds"][0]


def test_the_balance_is_a_max_only_for_what_the_wallet_pays(served):
    pages = "".join(served.http.get(f"../apps/{name}").text for name in ("POOL", "LOCKER"))
    forms = dict(re.findall(r'<form id="use-(\w+)"(.*?)</form>', pages))
    is_paid_in = ["data-paid-in" in forms[name] for name in ("add", "remove", "lock")]
    assert is_paid_in == [False, True, True]
    # The other amounts get their Max only from a search, which tells them from limits.
    buttons = re.findall(r"<button([^>]*)>Max<", forms["add"])
    assert buttons
    assert all("disabled" in attributes for attributes in buttons)


def test_the_api_counts_btc_in_its_texts_only_on_request(served):
    wish = {"give": "zkBTC", "get": "USD", "amount": "2000000"}
    plain, scaled = served.get("quote", **wish), served.get("quote", in_btc=True, **wish)
    assert plain["texts"]["amount"] == "2,000,000 sats of zkBTC"
    assert scaled["texts"]["amount"] == "0.02 BTC of zkBTC"
    assert (scaled["amount_in"], scaled["price_impact_percent"]) == ("2000000", "0.99")


def test_a_preview_keeps_the_released_text_of_held_zkbtc(served):
    arguments = {"token": "zkBTC", "amount": "25000000"}
    body = {"wallet": "alice", "arguments": arguments, "in_btc": True}
    rows = dict(served.http.post("apps/LOCKER/preview/give", json=body).json()["rows"])
    assert rows["app holds zkBTC"].endswith("→ 0.25 BTC of zkBTC")


def test_progress_is_the_step_at_which_the_call_is(served):
    swap = {"wallet": "alice", "give": "USD", "amount": "5 USD", "pools": ["POOL"]}
    assert served.get("wallets/alice/progress", key="k") == {"step": None}
    served.post("operators/operator-01/stop")
    try:
        served.post("swap", 503, "k", **swap)
        assert served.get("wallets/alice/progress", key="k") == {"step": "sign"}
    finally:
        served.post("operators/operator-01/start")
    receipt = served.post("swap", key="k", **swap)
    assert (receipt["signers"], receipt["operators"]) == (1, 1)
    assert served.get("wallets/alice/progress", key="k") == {"step": "publish"}


@pytest.mark.ext
def test_the_keyboard_swaps_a_bare_number_with_the_limit_on_the_card(served, tab, card):
    before = served.units("alice", "USD")
    while tab.evaluate("document.activeElement.name") != "amount":
        tab.keyboard.press("Tab")
    tab.keyboard.type("100")
    expect(card.locator(".main")).to_have_text("Swap 100.00 USD as alice")
    minimum = served.net.parse_units(find_row(card, "at least").inner_text())
    with tab.expect_request("**/api/swap") as sent:
        tab.keyboard.type("\n\n")
    assert sent.value.post_data_json["min_out"] == f"{minimum} units"
    expect(tab.locator("#last-swap")).to_contain_text("1 of 1 signed")
    expect(tab.locator("#panel-activity tbody tr").first).to_contain_text("Buy BTCalice100.00 USD")
    assert served.units("alice", "USD") == before - 100 * 10**6


@pytest.mark.ext
def test_a_loss_above_a_tenth_needs_a_second_confirmation(served, tab, card):
    before = served.units("alice", "USD")
    quote_swap(tab, "30000", "USD")
    card.locator(".main").dblclick()
    expect(card.locator(".main")).to_have_text("Accept a loss of 20.19 % and swap")
    assert served.units("alice", "USD") == before
    card.locator(".main").click()
    expect(tab.locator("#last-swap")).to_contain_text("1 of 1 signed")

    form = open_form(tab, "use-swap")
    form.locator("[name='arguments.amount']").fill("50000000 units")
    form.locator("[name='arguments.a_to_b']").check()
    form.get_by_role("button", name="Preview").click()
    reserves = served.net.pool("POOL").reserves
    form.get_by_role("button", name="Send as alice").click()
    expect(form.get_by_role("alert")).to_contain_text("You would lose 23.51 %")
    assert served.net.pool("POOL").reserves == reserves
    form.get_by_role("button", name="Accept this loss and send").click()
    expect(form.locator("output")).to_contain_text("Done")


@pytest.mark.ext
def test_a_late_quote_is_dropped_and_a_worse_price_needs_consent(served, tab, card):
    held = []
    tab.route("**/api/card/swap", lambda route: held.append(route), times=1)
    with tab.expect_request("**/api/card/swap"):
        card.get_by_label("You pay").fill("1")
    quote_swap(tab, "200", "USD")
    with tab.expect_event("requestfinished", lambda request: request == held[0].request):
        for route in held:
            route.continue_()
    tab.evaluate("fetch('api/network').then((response) => response.text())")
    assert card.locator(".main").inner_text() == "Swap 200.00 USD as alice"

    gets, minimum = tab.inner_text("#quote-gets"), find_row(card, "at least").inner_text()
    served.net.wallet("alice").swap("POOL", "USD", "100 USD")
    expect(tab.locator("#quote-gets")).not_to_have_text(gets)
    assert find_row(card, "at least").inner_text() == minimum

    served.net.wallet("alice").swap("POOL", "USD", "2000 USD")
    before = served.units("alice", "USD")
    card.get_by_role("button", name="Accept the new quote").dblclick()
    card.get_by_role("button", name="Swap 200.00 USD").dblclick()
    expect(tab.locator("#last-swap")).to_contain_text("Confirmed")
    assert served.units("alice", "USD") == before - 200 * 10**6


@pytest.mark.nightly
def test_max_is_exact_a_comma_is_ambiguous_and_a_typed_unit_wins(served, tab, card):
    field = card.get_by_label("You pay")
    card.get_by_role("button", name="Max").click()
    expect(field).to_have_value("max")
    paid = find_row(card, "alice pays").inner_text()
    assert served.net.parse_units(paid) == served.units("alice", "USD")
    field.fill("1,500")
    expect(card).to_contain_text("1,5000")
    card.get_by_role("button", name="Flip").click()
    expect(field).to_have_value("1,500")
    field.fill("5000 sats")
    expect(card.locator(".main")).to_have_text("Swap 0.00005 BTC as alice")
    field.fill("1.5")
    expect(card.get_by_role("button", name="alice has only 1.00 BTC")).to_be_disabled()

    tab.goto(served.url + "apps/LOCKER")
    form = open_form(tab, "use-give")
    form.get_by_label("token").select_option("zkBTC")
    form.get_by_label("amount").fill("0.25")
    form.get_by_role("button", name="Preview").click()
    expect(form).to_contain_text("alice pays0.25 BTC")
    form = open_form(tab, "use-rent")
    form.get_by_label("blocks").fill("144")
    form.get_by_role("button", name="Preview").click()
    expect(form.locator("output.failed")).to_be_visible()
    form.get_by_label("Unit").select_option("plain number")
    form.get_by_role("button", name="Preview").click()
    expect(form).to_contain_text("alice pays0.000144 USD")

    tab.goto(served.url + "wallets/alice")
    form = open_form(tab, "pay")
    form.get_by_label("Amount").fill("50000")
    form.locator("[name=to]").fill("alice")
    form.get_by_label("Token").select_option(label="USD")
    expect(form.get_by_label("Amount")).to_have_value("50000")


@pytest.mark.nightly
def test_a_swap_whose_answer_is_lost_is_repeated_and_pays_once(served, tab, card):
    def lose_answer(route):
        route.fetch()
        route.abort()

    tab.route("**/api/swap", lose_answer, times=1)
    quote_swap(tab, "0.6", "zkBTC").locator(".main").click()
    card.get_by_role("button", name="Accept a loss").click()
    expect(card.locator(".main")).to_have_text("Send again")
    expect(quote_swap(tab, "0.1", "zkBTC")).to_contain_text("This is a new swap")
    quote_swap(tab, "0.6", "zkBTC").get_by_role("button", name="Send again").click()
    expect(tab.locator("#last-swap")).to_contain_text("not paid again")
    assert served.units("alice", "zkBTC") == 40_000_000
