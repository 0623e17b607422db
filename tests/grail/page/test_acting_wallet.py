"""In Chromium, a view keeps its wallet and its input, and says what became of its link and coins."""

from contextlib import closing

import pytest
from browsers.tabs import expect, open_form
from scenarios.page_world import Served, furnish

import grail
from grail.errors import Unavailable

pytestmark = pytest.mark.ext

SHARED = {"play_wallets": True, "share": True, "address": "127.0.0.1", "faucet": 1_000_000}


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        furnish(net)
        net.wallet("alice").transfer("TOK", 10_000, "bob")
        yield net


@pytest.fixture
def served(network):
    with network.undo(), Served(network) as server:
        yield server


@pytest.mark.parametrize("path", ["wallets/bob", "apps/POOL"])
def test_the_acting_wallet_outlasts_a_stop_of_the_network(served, tab, monkeypatch, path):
    async def fail():
        raise Unavailable("the devnet is not running")

    tab.goto(served.url + "wallets/bob")
    tab.goto(served.url + path)
    with monkeypatch.context() as patch:
        patch.setattr(served.net.session, "refresh", fail)
        expect(tab.locator("#title")).to_have_text("Network unavailable")
    expect(tab.locator("#holds")).to_contain_text("10,000")
    expect(tab.locator("#wallet")).to_have_value("bob")


def test_the_unchanged_form_finishes_a_pending_call_that_has_the_only_coin(served, tab):
    tab.goto(served.url + "wallets/bob")
    tab.goto(served.url + "apps/FUND")
    form = open_form(tab, "use-pledge")
    output = form.locator("output:not(.amount *)")
    form.get_by_label("amount").fill("100")
    form.get_by_role("button", name="Preview").click()
    served.post("operators/operator-01/stop")
    try:
        form.get_by_role("button", name="Send as bob").click()
        expect(output).to_contain_text("Not signed")
    finally:
        served.post("operators/operator-01/start")
    expect(tab.locator("#holds")).to_contain_text("Reserved")
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send again").click()
    expect(output).to_contain_text("Done: bob")
    expect(tab.locator("#holds")).not_to_contain_text("Reserved")
    assert served.units("bob", "TOK") == 9_900


def test_a_payment_that_needs_the_coin_of_a_pending_call_says_that_it_cancels_it(served, tab):
    served.post("operators/operator-01/stop")
    try:
        served.post("swap", 503, "first", wallet="bob", give="TOK", amount="1000", pools=["POOL"])
    finally:
        served.post("operators/operator-01/start")
    tab.goto(served.url + "wallets/bob")
    form = open_form(tab, "pay")
    form.locator("[name=to]").fill("alice")
    form.locator("[name=amount]").fill("5000")
    expect(form).to_contain_text("This cancels bob's “POOL: Sell TOK”")
    expect(form).not_to_contain_text("in addition to")
    form.get_by_role("button", name="Pay 5,000 sats").click()
    form.get_by_role("button", name="Send anyway").click()
    expect(tab.locator("main")).to_contain_text("Done: bob paid alice 5,000 sats")
    assert served.get("wallets/bob/pending")[0]["retry"] is None


def test_a_play_wallet_keeps_the_input_and_the_tab_and_an_old_link_says_so(network, new_tab):
    with closing(network.public_page(**SHARED)) as page:
        phone = new_tab(width=390, height=844)
        phone.goto(f"{page.url}apps/POOL")
        phone.get_by_label("You pay").fill("12")
        phone.locator("#tab-liquidity").click()
        phone.get_by_role("button", name="Use a play wallet").click()
        expect(phone.locator("#holds")).to_contain_text("1,000,000 sats")
        expect(phone.locator("#panel-liquidity")).to_be_visible()
        expect(phone.get_by_label("You pay")).to_have_value("12")
    with closing(network.public_page(port=page.port, **SHARED)) as restarted:
        assert restarted.url != page.url
        expect(phone.locator("#news")).to_contain_text("new link")
    assert phone.errors == []
