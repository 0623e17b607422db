"""The web UI's own words: units, limits, fees, labels, and the name of a visitor."""

import re
from typing import Annotated, NamedTuple

import pytest
from browsers.tabs import expect, find_row, open_form, quote_swap
from scenarios.page_world import Served

import grail
from grail import U64, AmountOf, Map, Owner, PooledApp, Token, action
from grail.display.key_figures import format_field_label
from grail.page.block_times import describe_duration

LARGEST = 2**64 - 1


class Shop(PooledApp):
    usd: Token
    last_limit: U64 = 0

    @action
    def buy(self, tx, max_cost: Annotated[U64, AmountOf("usd")] = LARGEST):
        tx.pay_in(self.usd, 1)
        self.last_limit = max_cost

    @action
    def haggle(self, tx, max_in: Annotated[U64, AmountOf("usd")] = LARGEST):
        tx.require(max_in <= 500, "too generous")
        tx.pay_in(self.usd, max_in)

    @action
    def buy_again(self, tx, max_cost: Annotated[U64, AmountOf("usd")] = LARGEST):
        tx.require(self.last_limit > 0, "nothing was bought yet")
        tx.pay_in(self.usd, 1)
        self.last_limit = max_cost


Dollars = Annotated[U64, AmountOf("usd")]


class Terms(NamedTuple):
    max_size: Dollars


class Budget(PooledApp):
    usd: Token
    last_cap: Dollars = 0
    last_terms: Terms = Terms(0)
    all_terms: Map[Owner, Terms] = Map(capacity=3)

    def current_cap(self) -> Dollars:
        return self.last_cap

    @action
    def allow(self, tx, new_cap: Dollars = LARGEST):
        self.last_cap = new_cap
        self.last_terms = Terms(new_cap)
        self.all_terms[tx.sender] = Terms(new_cap)


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        alice = net.wallet("alice")
        alice.issue("200_000 USD", "USD", decimals=2)
        net.mint(net.zkbtc, "3 BTC", to=alice)
        alice.create_pool("zkBTC", "2 BTC", "USD", "120_000 USD", name="POOL")
        yield served


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


@pytest.mark.parametrize(
    ("blocks", "text"), [(2, "20 minutes"), (18, "3 hours"), (144, "1 day"), (1_008, "7 days")]
)
def test_blocks_are_also_given_as_a_time(blocks, text):
    assert describe_duration(blocks) == text


def test_a_quote_estimates_the_miners_fee_of_its_swap(served):
    estimate = int(served.get("quote", give="USD", get="zkBTC", amount="20 USD")["fee_estimate"])
    fee = served.net.wallet("alice").swap("POOL", "USD", "20 USD").fee
    assert estimate == pytest.approx(fee, rel=0.25)


PATHS = {
    "last_terms.max_size": "last terms.max size",
    "all_terms[a_b].max_size": "all terms[a_b].max size",
    "app holds MY_TOKEN": "app holds MY_TOKEN",
}


def test_a_label_keeps_the_underscores_of_keys_and_tokens():
    assert {path: format_field_label(path) for path in PATHS} == PATHS


def test_views_have_plain_labels_and_read_no_limit(served):
    alice = served.net.wallet("alice")
    budget = alice.deploy(Budget, usd="USD", name="BUDGET")
    receipt = alice.use(budget.allow())
    for path in "apps/BUDGET", f"transactions/{receipt.txid}":
        view = served.http.get(served.url + path).text
        labels = re.findall(r"<(?:dt|th|a|span)\b[^>]*>([^<]+)", view)
        assert "last cap" in labels
        assert [label for label in labels if "_" in label] == []
        assert "no limit" in view
        assert "184,467,440,737" not in view
    trace = served.net.trace(receipt)
    assert "allow(new_cap=no limit)" in str(trace)
    assert trace.calls[0].fields["last_cap"].after == LARGEST
    metrics = budget.metrics()
    assert "no limit" in str(metrics)
    assert metrics["current_cap"] == LARGEST


@pytest.mark.ext
def test_a_receipt_has_plain_labels(served, tab):
    served.net.wallet("alice").deploy(Budget, usd="USD", name="BUDGET")
    tab.goto(served.url + "apps/BUDGET")
    assert {path: tab.evaluate("formatFieldLabel", path) for path in PATHS} == PATHS
    form = open_form(tab, "use-allow")
    for button in "Preview", "Send as alice":
        form.get_by_role("button", name=button).click()
        expect(form.locator("output")).to_contain_text("Done" if "Send" in button else "Preview")
        labels = form.locator("output dt").all_text_contents()
        assert {"last cap", "all terms[alice]"} <= set(labels)


@pytest.mark.ext
def test_a_view_and_its_toolbar_count_zkbtc_in_one_unit(served, tab):
    alice = served.net.wallet("alice")
    transfer = alice.transfer("zkBTC", 5_000, served.net.wallet("bob"))
    swap = alice.swap("POOL", "USD", "20 USD")
    in_sats = "apps/zkBTC", f"transactions/{transfer.txid}"
    in_btc = "", "apps", "wallets", "wallets/alice", f"transactions/{swap.txid}"
    for path in *in_sats, *in_btc:
        tab.goto(served.url + path)
        expect(tab.locator("#holds")).to_contain_text("zkBTC")
        text = tab.locator("#main").inner_text()
        assert ("sats of zkBTC" in text) == (path in in_sats), path
        assert bool(re.search(r"\d BTC", text)) == (path in in_btc), path


@pytest.mark.ext
def test_errors_count_a_token_as_the_view_does(served, tab):
    def read_error(path, **body):
        script = "([path, body]) => call(path, body).catch((error) => error.message)"
        return tab.evaluate(script, [path, {"wallet": "alice", **body}])

    swap = {"give": "USD", "pools": ["POOL"], "amount": "5 USD", "min_out": "9000"}
    tab.goto(served.url + "apps/POOL")
    missed = read_error("swap", **swap)
    assert re.findall(r"[\d.]+ \w+", missed)[1:] == ["0.00009 BTC"]
    assert "sats" not in missed
    short = read_error("pay", to="alice", token="USD", amount="90000 USD")
    assert short == "This needs 90,000.00 USD, but the wallet can spend only 80,000.00 USD."
    tab.goto(served.url + "apps/zkBTC")
    assert "9,000 sats" in read_error("swap", **swap)


@pytest.mark.ext
def test_a_field_has_a_plain_label_and_sends_no_limit_as_the_largest_integer(served, tab):
    shop = served.net.wallet("alice").deploy(Shop, usd="USD", name="SHOP")
    tab.goto(served.url + "apps/SHOP")
    form = open_form(tab, "use-buy")
    expect(form.get_by_label("max cost")).to_have_value("no limit")
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send as alice").click()
    expect(form.locator("output")).to_contain_text("Done")
    assert shop.state.last_limit == LARGEST


@pytest.mark.ext
@pytest.mark.parametrize(
    ("name", "message", "text"),
    [
        ("haggle", "too generous", "max_in is no limit"),
        ("buy_again", "nothing was bought yet", "max_cost has no limit"),
    ],
    ids=["in a failed comparison", "in a hint"],
)
def test_an_error_reads_no_limit_for_the_largest_integer(served, tab, name, message, text):
    served.net.wallet("alice").deploy(Shop, usd="USD", name="SHOP")
    tab.goto(served.url + "apps/SHOP")
    form = open_form(tab, f"use-{name}")
    form.get_by_role("button", name="Preview").click()
    error = form.locator("output.failed")
    expect(error).to_contain_text(message)
    assert text in error.inner_text()
    assert not re.search("184,467|18,446", error.inner_text())


@pytest.mark.ext
def test_a_visitor_lands_on_the_only_app_and_reads_you_and_the_fee(served, new_tab):
    faucet = {"faucet": 1_000_000, "faucet_tokens": "100 USD", "faucet_wallet": "alice"}
    page = served.net.public_page(play_wallets=True, **faucet)
    try:
        phone = new_tab(width=390, height=844)
        phone.goto(page.url)
        assert phone.url == f"{page.url}apps/POOL"
        phone.get_by_role("button", name="Use a play wallet").click()
        expect(phone.locator("#holds")).to_contain_text("100.00")
        expect(quote_swap(phone, "500", "USD").locator(".main")).to_contain_text("you have only")
        card = quote_swap(phone, "20", "USD")
        expect(find_row(card, "miners' fee")).to_have_text(re.compile(r"[\d,]+ sats \(.+ USD\)"))
        card.get_by_role("button", name="Swap 20.00 USD", exact=True).click()
        expect(phone.locator("#panel-activity tbody tr").first).to_contain_text("you")
        expect(phone.locator("main")).not_to_contain_text("my-wallet")
        assert phone.evaluate("document.documentElement.scrollWidth <= innerWidth")

        # As after a restart, the view is connected, but the server does not know its cookie.
        phone.evaluate("stream.close(); listen = () => {}; take = () => {}; null")
        phone.context.clear_cookies()
        error = phone.evaluate("callOnce('waiting').catch((error) => error)")
        assert error["error"] == "NotConnected"
        assert "press" not in error["hint"]
        assert phone.errors == []

        served.net.wallet("alice").deploy(Shop, usd="USD", name="SHOP")
        stranger = new_tab()
        stranger.goto(page.url)
        assert stranger.url == f"{page.url}apps"
    finally:
        page.close()
