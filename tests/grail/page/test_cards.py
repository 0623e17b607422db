"""A card is a contract: a paying form does what its card shows. SCREENSHOTS may name a folder."""

import os
import re
from pathlib import Path

import play_provider
import pytest
from browsers.tabs import expect, find_row, open_form, quote_swap
from generators.mixed_coins import issue_many, put_in_one_coin
from scenarios.page_world import Served

import grail
from grail.page.api.cards.endpoints import OFFERS
from grail.page.api.routes import ROUTES

BALANCES = "zkBTC", "USD", "POOL", "sats"


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.fixture
def net(network):
    with network.undo():
        yield network


def read_balances(served, wallet):
    report = served.get(f"wallets/{wallet}")
    units = {token["name"]: int(token["amount"]) for token in report["tokens"]}
    return {name: units.get(name, 0) for name in BALANCES} | {"sats": int(report["sats"])}


def read_numbers(text):
    return [int(number.replace(",", "")) for number in re.findall(r"\d[\d,]*", text)]


def check_contract(served, card, receipt, before, after):
    """The balances have moved as the receipt says, and within the card's limits."""
    labels = served.net.session.labels
    limits = {
        key
        if key in ("sats", "all sats")
        else labels.format_token(labels.resolve_token(key)): units
        for key, units in card["terms"]["balance_limits"].items()
    }
    for name in BALANCES:
        change = after[name] - before[name]
        assert change == int(receipt["balance_changes"].get(name, 0)), name
        assert change >= int(limits.get(name, 0)), name


def test_every_route_that_spends_from_a_wallet_has_a_card():
    paying = {route.path for route in ROUTES if getattr(route, "pays", False)}
    assert paying - {"faucet"} | {"cancel"} == OFFERS.keys()


def test_a_card_sends_nothing_and_its_terms_pay_exactly_what_it_shows(net):
    play_provider.deploy_pool(net, "v2")
    wishes = {
        "pay": {"to": "alice", "token": "USD", "amount": "12.5 USD"},
        "deposit": {"sats": "50000"},
        "peg-out": {"sats": "60000"},
        "swap": {"give": "USD", "get": "zkBTC", "amount": "100 USD"},
        "apps/POOL/liquidity/add": {"amounts": {"zkBTC": "0.05 BTC"}},
        "apps/POOL/liquidity/remove": {"part": "50%"},
    }
    with Served(net) as served:
        for path, wish in wishes.items():
            before, height = read_balances(served, "tom"), net.height
            card = served.post(f"card/{path}", wallet="tom", **wish)
            assert (read_balances(served, "tom"), net.height) == (before, height)
            assert served.get("wallets/tom/pending") == []
            receipt = served.post(path, **card["terms"])
            check_contract(served, card, receipt, before, read_balances(served, "tom"))
            assert receipt["balance_changes"] == card["balance_changes"], path
            assert card["rows"][-1][1].startswith(f"{int(receipt['fee']):,} sats"), path


def test_a_call_beyond_its_cards_limits_is_not_sent(net):
    play_provider.deploy_pool(net, "v2")
    with Served(net) as served:
        card = served.post("card/pay", wallet="tom", to="alice", token="USD", amount="max")
        net.wallet("tom").transfer("USD", "1 USD", "alice")
        assert served.post("pay", 409, **card["terms"])["error_code"] == "limit_missed"
        net.wallet("alice").transfer("USD", "2 USD", "tom")
        before = read_balances(served, "tom")
        assert served.post("pay", 409, **card["terms"])["error_code"] == "limit_missed"
        card = served.post("card/pay", wallet="tom", to="alice", amount="5000")
        dearer = card["terms"] | {"fee_rate": 50}
        assert served.post("pay", 409, **dearer)["error_code"] == "limit_missed"
        assert read_balances(served, "tom") == before


def test_an_update_keeps_the_accepted_limits_until_they_cannot_be_met(net):
    play_provider.deploy_pool(net, "v2")
    wish = {"wallet": "tom", "give": "USD", "get": "zkBTC", "amount": "100 USD"}
    with Served(net) as served:
        first = served.post("card/swap", **wish)
        net.wallet("alice").swap("POOL", "USD", "1000 USD")
        kept = served.post("card/swap", **wish, accepted=first["terms"])
        assert (kept["terms"], kept["has_worsened"]) == (first["terms"], False)
        assert int(kept["balance_changes"]["zkBTC"]) < int(first["balance_changes"]["zkBTC"])
        net.wallet("alice").swap("POOL", "USD", "20000 USD")
        assert served.post("card/swap", **wish, accepted=first["terms"])["has_worsened"]

        assert served.post("card/swap", **wish, slippage_percent="50")["consent"]
        assert served.post("card/swap", **wish | {"amount": "200000 USD"})["terms"] is None


def test_a_consent_names_both_a_loss_and_a_high_slippage(net):
    play_provider.deploy_pool(net, "v2")
    wish = {"wallet": "alice", "give": "USD", "get": "zkBTC", "amount": "600000 USD"}
    with Served(net) as served:
        loss = served.post("card/swap", **wish)["consent"]
        card = served.post("card/swap", **wish, slippage_percent="50")
    assert re.search(r"33\.\d+ %", loss)
    assert loss in card["consent"]
    assert "50 %" in card["consent"]
    assert len(card["warnings"]) == 2


def test_max_after_incoming_coins_needs_a_new_consent(net):
    play_provider.deploy_pool(net, "v2")
    wish = {"wallet": "tom", "give": "USD", "get": "zkBTC", "amount": "max"}
    with Served(net) as served:
        first = served.post("card/swap", **wish)
        assert not served.post("card/swap", **wish, accepted=first["terms"])["has_worsened"]
        net.wallet("alice").transfer("USD", "50 USD", "tom")
        card = served.post("card/swap", **wish, accepted=first["terms"])
    assert card["has_worsened"]
    assert card["numbers"]["USD"] == "100,050.00"


def test_a_card_includes_and_limits_the_split_of_a_coin_with_many_tokens(net):
    play_provider.deploy_pool(net, "v2")
    tom = net.wallet("tom")
    issue_many(net, tom, 30)
    put_in_one_coin(net, tom)
    with Served(net) as served:
        before, height = read_balances(served, "tom"), net.height
        card = served.post("card/swap", wallet="tom", give="USD", get="zkBTC", amount="100 USD")
        [note] = card["notes"]
        dearer = served.post("swap", 409, **card["terms"], fee_rate=9)
        assert (dearer["error_code"], net.height) == ("limit_missed", height)
        receipt = served.post("swap", **card["terms"])
        after = read_balances(served, "tom")
    changes = {name: after[name] - before[name] for name in ("USD", "zkBTC", "sats")}
    assert changes == {name: int(units) for name, units in card["balance_changes"].items()}
    total_fee = int(re.match(r"[\d,]+", card["rows"][-1][1])[0].replace(",", ""))
    assert f"{total_fee - int(receipt['fee']):,} sats" in note
    assert receipt["balance_changes"] == card["balance_changes"]
    assert receipt["sats_rows"] == card["sats_rows"][:-1]
    assert read_numbers(receipt["rows"][-1][1]) == [total_fee, total_fee - int(receipt["fee"])]


def test_a_peg_outs_card_shows_the_payout_after_the_fee(net):
    play_provider.deploy_pool(net, "v2")
    with Served(net) as served:
        card = served.post("card/peg-out", wallet="tom", sats="60000")
        to_other = served.post("card/peg-out", wallet="tom", sats="max", to="alice")
        receipt = served.post("peg-out", **card["terms"])
    rows = dict(card["rows"])
    minimum = 60_000 - card["terms"]["fee_limit"]
    assert read_numbers(rows["tom gets"]) == [int(receipt["balance_changes"]["sats"])]
    assert read_numbers(rows["at least"]) == [minimum]
    assert read_numbers(card["summary"]) == [60_000, minimum]
    assert "tom gets" not in dict(to_other["rows"])


@pytest.mark.parametrize(("is_name_taken", "unit"), [(False, "BTC"), (True, "BTC of zkBTC")])
def test_a_card_and_its_receipt_count_zkbtc_in_one_unit(net, is_name_taken, unit):
    play_provider.deploy_pool(net, "v2")
    if is_name_taken:
        net.wallet("alice").issue(1_000, "BTC")
    wish = {"wallet": "tom", "give": "zkBTC", "get": "USD", "amount": "1000000", "in_btc": True}
    with Served(net) as served:
        card = served.post("card/swap", **wish)
        receipt = served.post("swap", **card["terms"])
    rows = dict(card["rows"])
    assert rows["tom pays"] == f"0.01 {unit}"
    assert rows["swap fee"].startswith(f"0.00003 {unit} (")
    assert f"{rows['tom pays']} and got {rows['tom gets']}" in receipt["summary"]


def test_an_update_does_not_keep_a_removal_whose_position_has_grown(net):
    pool = play_provider.deploy_pool(net, "v2")
    tom = net.wallet("tom")
    tom.add_liquidity(pool, "0.1 BTC")
    with Served(net) as served:
        path, wish = "card/apps/POOL/liquidity/remove", {"wallet": "tom", "part": "100%"}
        first = served.post(path, **wish)
        tom.add_liquidity(pool, "0.1 BTC")
        card = served.post(path, **wish, accepted=first["terms"])
        assert card["has_worsened"]
        assert -int(card["balance_changes"]["POOL"]) == tom.balance("POOL")


class Phone:
    """Tom's tab, on which each card's answer waits until the test has seen that Send does too."""

    def __init__(self, served, tab):
        self.served, self.tab = served, tab
        self.trader = served.net.wallet("alice")
        self.is_slow = False
        self.held, self.cards, self.sent = [], [], []
        tab.route("**/api/card/**", self._answer)

    def _answer(self, route):
        if self.is_slow:
            self.held.append(route)
            return
        response = route.fetch()
        self.cards.append(response.json())
        route.fulfill(response=response)

    def open(self, path):
        self.tab.goto(self.served.url + path)
        self.tab.locator("#wallet").select_option("tom")

    def send(self, path, last_step, button):
        """Take the step that asks for a card, let a trade come first, and press `button`."""
        tab = self.tab
        self.is_slow = True
        with tab.expect_request(f"**/api/card/**{path}"):
            last_step()
        expect(button.and_(tab.locator(":not([aria-disabled=true])"))).to_have_count(0)
        self.is_slow = False
        while self.held:
            self._answer(self.held.pop(0))
        expect(button).to_be_enabled()
        if folder := os.environ.get("SCREENSHOTS"):
            tab.screenshot(path=Path(folder, f"card-{len(self.sent)}.png"), full_page=True)
        assert tab.evaluate("document.documentElement.scrollWidth <= innerWidth"), path

        self.is_slow = True  # the card on display knows nothing of this trade
        self.trader.swap("POOL", "USD", "300 USD")
        shown = tab.locator("main").inner_text()
        before = read_balances(self.served, "tom")
        with tab.expect_response(re.compile(f"/api/(?!card/).*{path}$")) as answer:
            button.click()
        assert answer.value.ok, answer.value.text()
        receipt = answer.value.json()
        limits = answer.value.request.post_data_json["balance_limits"]
        cards = (card for card in reversed(self.cards) if card.get("terms"))
        card = next(card for card in cards if card["terms"]["balance_limits"] == limits)
        for _, text in [*card["rows"], *card["sats_rows"]]:
            assert text in shown or "→" in text, path
        assert f"{int(limits['sats']):+,} sats" in shown or limits["sats"] == "0", path
        after = read_balances(self.served, "tom")
        check_contract(self.served, card, receipt, before, after)
        self.is_slow = False
        while self.held:
            self._answer(self.held.pop(0))
        expect(tab.locator("#holds")).to_contain_text(f"{after['sats']:,} sats")
        result = tab.locator("output.done, #last-swap:has(dl)")
        expect(result).to_contain_text(receipt["sats_rows"][-1][1])  # and it is the only receipt
        expect(result).to_be_in_viewport()
        self.sent.append(path)

    def send_live(self, form, path, field, text):
        self.send(path, lambda: form.get_by_label(field).fill(text), form.locator("> .main"))

    def send_asked(self, path, button):
        self.send(path, button.click, self.tab.locator("[data-confirm]"))


@pytest.mark.ext
def test_every_form_does_what_its_card_shows_after_a_trade_and_a_slow_answer(net, new_tab):
    pool = play_provider.deploy_pool(net, "v3")
    alice = net.wallet("alice")
    shares_pool = grail.Pool(asset_a=net.zkbtc, asset_b=net.token("USD"), fee=30)
    alice.deploy(shares_pool, a="10 BTC", b="600_000 USD", name="BOOK")
    grail.OrderDesk.deploy(net, alice, "BOOK")
    tab = new_tab(width=390, height=844)
    with Served(net) as served:
        phone = Phone(served, tab)
        phone.open("apps/BOOK")
        form = open_form(tab, "limit")
        form.get_by_label("Limit price").fill("50,000")
        phone.send_live(form, "orders/place", "You sell", "100")
        tab.get_by_role("button", name="See your orders").click()
        phone.send_asked("orders/cancel", tab.get_by_role("button", name="Cancel the sale"))

        phone.open("apps/POOL")
        phone.send_live(open_form(tab, "swap"), "swap", "You pay", "1,880")
        form = open_form(tab, "liquidity-add")
        expect(tab.locator("#liquidity-price")).to_contain_text("USD per BTC")
        form.get_by_label("Min price").fill("55,141.37")
        form.get_by_label("Max price").fill("65000")
        for unit in "BTC per USD", "USD per BTC":
            tab.locator("#flip-prices").click()
            expect(tab.locator("#liquidity-price")).to_contain_text(unit)
        expect(form.get_by_label("Max price")).to_have_value("65000")
        phone.send_live(form, "liquidity/add", "BTC to add", "0.05")
        phone.trader.swap("POOL", "USD", "2000 USD")
        phone.send_asked("liquidity/collect", tab.get_by_role("button", name="Collect"))

        [position] = net.wallet("tom").liquidity(pool)
        phone.is_slow = True
        with tab.expect_request("**/card/**/remove"):
            tab.get_by_role("button", name="Remove from").click()
        form = tab.locator("#liquidity-remove")
        half = form.get_by_role("button", name="50 %", exact=True)
        phone.send("liquidity/remove", half.click, form.locator("> .main"))
        assert net.wallet("tom").liquidity(pool)[0].size == position.size - position.size // 2

        form = open_form(tab, "use-sell")
        form.locator("[name='arguments.token']").select_option("USD")
        form.locator("[name='arguments.amount']").fill("25")
        phone.send_asked("use/sell", form.get_by_role("button", name="Preview"))

        phone.open("wallets/tom")
        form = open_form(tab, "pay")
        form.get_by_label("Token").select_option(label="USD")
        form.locator("[name=to]").fill("alice")
        phone.send_live(form, "pay", "Amount", "max")
        phone.send_live(open_form(tab, "peg-out"), "peg-out", "Amount", "0.001")
        phone.send_live(open_form(tab, "deposit"), "deposit", "Amount", "50,000")
        net.mine(net.session.network.k)
        phone.send_asked("peg-in", tab.get_by_role("button", name="Peg in"))
    assert tab.errors == []


def open_pool_as_tom(served, tab):
    tab.goto(served.url + "apps/POOL")
    tab.locator("#wallet").select_option("tom")


def add_range(served, low, high):
    wish = {"amounts": {"USD": "1000 USD"}, "prices": [f"{low} USD", f"{high} USD"]}
    served.post("apps/POOL/liquidity/add", wallet="tom", **wish)
    return served.get("apps/POOL/liquidity", wallet="tom")["positions"][-1]["id"]


def test_a_deposits_fields_do_not_show_collected_fees_as_an_amount_to_add(net):
    play_provider.deploy_pool(net, "v3")
    alice = net.wallet("alice")
    with Served(net) as served:
        position = add_range(served, 59_000, 60_300)
        alice.swap("POOL", "zkBTC", "0.01 BTC")
        alice.swap("POOL", "USD", "20000 USD")
        wish = {"wallet": "tom", "amounts": {"USD": "500 USD"}, "position": position}
        card = served.post("card/apps/POOL/liquidity/add", **wish)
    assert int(card["balance_changes"]["zkBTC"]) > 0
    assert card["numbers"]["zkBTC"] == "0"


@pytest.mark.ext
def test_a_late_card_does_not_replace_that_of_the_button_pressed_last(net, tab):
    play_provider.deploy_pool(net, "v3")
    with Served(net) as served:
        first, second = add_range(served, 50_000, 70_000), add_range(served, 55_000, 65_000)
        net.wallet("alice").swap("POOL", "USD", "2000 USD")
        open_pool_as_tom(served, tab)
        tab.locator("#tab-liquidity").click()
        held = []
        tab.route("**/card/**/collect", lambda route: held.append(route), times=1)
        with tab.expect_request("**/card/**/collect"):
            tab.locator(f"#collect-{first} button").click()
        tab.locator(f"#collect-{second} button").click()
        result = tab.locator("#position-result")
        expect(result).to_contain_text("Nothing is sent yet")
        held[0].continue_()
        expect(tab.locator("form[aria-busy]")).to_have_count(0)
        assert result.locator("[data-confirm]").get_attribute("form") == f"collect-{second}"
        assert find_row(result, "position").inner_text() == second


@pytest.mark.ext
def test_a_flip_during_a_swap_does_not_show_its_amount_in_the_other_token(net, tab):
    play_provider.deploy_pool(net, "v2")
    with Served(net) as served:
        open_pool_as_tom(served, tab)
        form = quote_swap(tab, "20", "USD")
        held = []
        tab.route("**/api/swap", lambda route: held.append(route))
        with tab.expect_request("**/api/swap"):
            form.get_by_role("button", name="Swap 20.00 USD").click()
        form.get_by_label("Flip").click()
        received = form.get_by_label("You receive").inner_text()
        held[0].continue_()
        expect(tab.locator("#last-swap")).to_contain_text("tom paid 20.00 USD")
    assert received == ""


@pytest.mark.ext
def test_a_removal_takes_the_word_max_that_its_hint_offers(net, tab):
    net.wallet("tom").add_liquidity(play_provider.deploy_pool(net, "v2"), "0.1 BTC")
    with Served(net) as served:
        open_pool_as_tom(served, tab)
        tab.locator("#tab-liquidity").click()
        tab.get_by_role("button", name="Remove from").click()
        form = tab.locator("#liquidity-remove")
        form.get_by_label("Percent to remove").fill("150")
        expect(form).to_contain_text('or "max"')
        form.get_by_label("Percent to remove").fill("max")
        button = form.locator("> .main")
        expect(button).not_to_have_text("Getting a quote…")
        assert button.inner_text() == "Remove 100 % as tom"


@pytest.mark.ext
@pytest.mark.parametrize("name", ["swap", "liquidity-add", "use-sell"])
def test_a_repeat_that_misses_its_limit_leads_to_a_new_quote(net, tab, name):
    play_provider.deploy_pool(net, "v2")
    with Served(net) as served:
        open_pool_as_tom(served, tab)
        form = open_form(tab, name)
        if name == "swap":
            form.get_by_label("Token to pay").select_option("zkBTC")
        form.locator(".amount input").first.fill("0.01")
        result = tab.locator("#last-swap") if name == "swap" else form.locator("> output")
        is_asked = name == "use-sell"
        send = form.locator("[data-confirm]" if is_asked else "> .main")

        def press_send():
            if is_asked:
                form.get_by_role("button", name="Preview").click()
            with tab.expect_response(re.compile("/api/(?!card/).*(swap|/add|use/sell)$")):
                send.click()
            expect(tab.locator("form[aria-busy]")).to_have_count(0)

        served.post("operators/operator-01/stop")
        try:
            press_send()
        finally:
            served.post("operators/operator-01/start")
        expect(result).to_contain_text("Not signed")
        net.wallet("alice").swap("POOL", "zkBTC", "1 BTC")
        press_send()
        assert "worse than the one you saw" in result.inner_text()
        assert "press “Make it a second call”" in result.inner_text()

        pending = tab.locator("#pending")
        pending.get_by_role("button", name="Cancel").click()
        pending.get_by_role("button", name="Cancel the call as tom").click()
        expect(pending).to_contain_text("The cancellation is sent")
        if is_asked:
            form.get_by_role("button", name="Preview").click()
        form.get_by_role("button", name="Make it a second call").click()
        if name == "liquidity-add":
            send.click()  # beside an earlier call, this form asks twice
        press_send()
        expect(result).to_contain_text("tom paid")
