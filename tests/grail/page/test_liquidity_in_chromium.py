"""The tab Liquidity in Chromium. The environment variable SCREENSHOTS names a folder."""

import re

import play_provider
import pytest
from browsers.tabs import expect, open_form
from browsers.wallet_stand_ins import VisitorKey, Xverse
from scenarios.page_world import Served
from scenarios.public_world import FAUCET_SATS

import grail

pytestmark = pytest.mark.ext

FAUCET = {
    "faucet": FAUCET_SATS,
    "faucet_tokens": play_provider.FAUCET_TOKENS,
    "faucet_wallet": "alice",
}


@pytest.fixture(scope="module")
def networks():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.fixture
def net(networks):
    with networks.undo():
        yield networks


def open_tab(tab, url):
    tab.goto(f"{url}apps/POOL")
    tab.locator("#tab-liquidity").click()
    expect(tab.locator("#liquidity-price")).to_contain_text("USD per BTC")
    return tab.locator("#liquidity")


def preview_deposit(panel):
    form = panel.locator("#liquidity-add")
    expect(form.get_by_role("button", name="Add liquidity")).to_be_enabled()
    return form


@pytest.mark.parametrize(("version", "clicks"), [("v2", 6), ("v3", 10)])
def test_a_play_wallet_on_a_phone_adds_earns_and_leaves(net, new_tab, version, clicks):
    reserves = dict(play_provider.deploy_pool(net, version).state.holds)
    trader = play_provider.Trader(net)
    visitor = play_provider.Visitor(new_tab(width=390, height=844), version, trader.trade)
    page = net.public_page(play_wallets=True, **FAUCET)
    visitor.provide(page.url)
    play_provider.check_balances(net, reserves, visitor, trader)
    assert visitor.clicks == clicks
    page.close()


def test_a_range_is_flipped_enlarged_and_removed_in_parts(net, tab):
    pool = play_provider.deploy_pool(net, "v3")
    tom = net.wallet("tom")
    with Served(net) as served:
        panel = open_tab(tab, served.url)
        expect(panel.locator("#position-1")).to_contain_text("In range")  # Alice's
        tab.locator("#wallet").select_option("tom")
        expect(panel).to_contain_text("No positions yet.")

        panel.get_by_label("USD to add").fill("1200")
        expect(panel.locator("#liquidity-add > .main")).to_have_text("Enter both prices")
        panel.get_by_role("button", name="Full range").click()
        expect(panel.get_by_label("BTC to add")).to_have_value(re.compile(r"^0\.0(2|1999)"))
        panel.get_by_label("Min price").fill("50000")
        panel.get_by_label("Max price").fill("62500")
        chart = panel.get_by_role("img", name="Liquidity by price")
        expect(chart).to_have_accessible_name(re.compile(r"now 60,000, chosen range 50,.* to 62,"))
        panel.get_by_role("button", name="Flip").click()
        expect(panel.get_by_label("Min price")).to_have_value("0.000016")
        expect(chart).to_have_accessible_name(re.compile("BTC per USD"))
        form = preview_deposit(panel)
        expect(form.locator(".live-card")).to_contain_text("BTC per USD")
        form.get_by_role("button", name="Add liquidity as tom").click()
        expect(form.locator("output")).to_contain_text("Done")
        [position] = tom.liquidity(pool)
        assert position.prices == pytest.approx((50_000, 62_500), rel=0.004)

        panel.get_by_role("button", name="Flip").click()
        panel.get_by_role("button", name="Add to position 2").click()
        expect(panel.get_by_label("Min price")).to_be_hidden()
        form.get_by_role("button", name="Max").first.click()
        expect(panel.get_by_label("USD to add")).to_have_value(re.compile(r"^98,(800|799)\."))
        preview_deposit(panel)
        play_provider.Visitor(tab, "v3", None).check_screen("max")
        form.get_by_role("button", name="Add liquidity as tom").click()
        expect(form.locator("output")).to_contain_text("Done")
        [enlarged] = tom.liquidity(pool)
        assert tom.balance("USD") < 10

        panel.get_by_role("button", name="Remove from position 2").click()
        removal = panel.locator("#liquidity-remove")
        expect(removal.get_by_role("button", name="Remove 100 %")).to_be_enabled()
        removal.get_by_role("button", name="25 %", exact=True).click()
        removal.get_by_role("button", name="Remove 25 % as tom").click()
        expect(panel.locator("#position-result")).to_contain_text("Done")
        assert tom.liquidity(pool)[0].size == enlarged.size - enlarged.size // 4


def test_a_moved_price_needs_a_new_confirmation_and_a_lost_answer_pays_once(net, tab):
    pool = play_provider.deploy_pool(net, "v2")
    alice = net.wallet("alice")
    with Served(net) as served:
        panel = open_tab(tab, served.url)
        panel.get_by_label("BTC to add").fill("0.1")
        form = preview_deposit(panel)
        shares = alice.liquidity(pool)[0].size
        net.wallet("tom").swap(pool, "USD", "60_000 USD")
        form.get_by_role("button", name="Accept the new quote").click()
        assert alice.liquidity(pool)[0].size == shares

        def lose_answer(route):
            route.fetch()
            route.abort()

        tab.route("**/api/apps/**/liquidity/add", lose_answer, times=1)
        form.get_by_role("button", name="Add liquidity as alice").click()
        expect(form.locator("output")).to_contain_text("This may have been done")
        added = alice.liquidity(pool)[0].size
        form.get_by_role("button", name="Send again").click()
        expect(form.locator("output")).to_contain_text("not paid again")
        assert alice.liquidity(pool)[0].size == added > shares

        direct = open_form(tab, "use-sell")
        direct.get_by_label("amount").fill("0.01")
        direct.get_by_role("button", name="Preview").click()
        direct.get_by_role("button", name="Send as alice").click()
        expect(direct.locator("output")).to_contain_text("Done")
        expect(direct.get_by_text("price sum1")).to_be_hidden()
        direct.get_by_text("Stored fields").click()
        expect(direct.get_by_text("price sum1")).to_be_visible()


def test_a_visitor_quotes_before_connecting_and_then_signs_a_deposit(net, tab):
    play_provider.deploy_pool(net, "v2")
    page = net.public_page(**FAUCET)
    Xverse(tab, VisitorKey())
    panel = open_tab(tab, page.url)
    panel.get_by_label("BTC to add").fill("0.1")
    expect(panel.get_by_label("USD to add")).to_have_value("6,000.00")
    tab.locator("#connect").click()
    tab.get_by_role("button", name="Xverse", exact=True).click()
    tab.get_by_role("link", name="Fund your address").click()
    tab.get_by_role("button", name="Get ").click()
    expect(tab.locator("#holds")).to_contain_text("10,000.00")

    panel = open_tab(tab, page.url)
    panel.get_by_label("USD to add").fill("6000")
    preview_deposit(panel).get_by_role("button", name="Add liquidity", exact=True).click()
    expect(tab.locator("#signing dl")).to_contain_text("6,000.00 USD")
    tab.get_by_role("button", name="Sign with").click()
    expect(panel.locator("#liquidity-add output")).to_contain_text("Done")
    expect(panel.locator("#position-shares")).to_contain_text("0.4975 %")
    page.close()
