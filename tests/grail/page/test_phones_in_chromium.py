"""The page on phones and in older browsers, with Chromium in their place."""

import pytest
from browsers.tabs import expect

import grail

pytestmark = pytest.mark.ext

PHONE = {"width": 320, "height": 640, "is_mobile": True, "has_touch": True}
FIELDS = "input:not([type=hidden], [type=radio], [type=checkbox]), select, textarea"


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        alice.issue("1000 GOLD", "GOLD", decimals=4)
        alice.issue("2000000 USD", "USD", decimals=2)
        alice.create_pool("GOLD", "500 GOLD", "USD", "1000000 USD", name="POOL")
        yield net


@pytest.fixture(scope="module")
def public_url(net):
    tokens = ["10.1234 GOLD", "2000 USD"]
    page = net.public_page(
        play_wallets=True, faucet=1_000_000, faucet_tokens=tokens, faucet_wallet="alice"
    )
    yield page.url
    page.close()


@pytest.mark.parametrize("lacking", ["container-type", ":has"])
def test_an_older_browser_gets_a_notice_although_it_cannot_parse_the_script(
    new_tab, public_url, lacking
):
    tab = new_tab()
    tab.add_init_script(f"CSS.supports = (feature) => !feature.includes({lacking!r})")
    tab.route("**/page.js", lambda route: route.fulfill(body="(", content_type="text/javascript"))
    tab.goto(public_url)
    expect(tab.locator("#old-browser")).to_be_visible()
    assert [error.name for error in tab.errors] == ["SyntaxError"]


def test_a_supported_browser_gets_no_notice(tab, public_url):
    tab.goto(public_url)
    expect(tab.locator("#old-browser")).to_have_count(1)
    expect(tab.locator(".browser-notice:visible")).to_have_count(0)


def test_a_browser_without_scripts_gets_a_notice(new_tab, public_url):
    tab = new_tab(java_script_enabled=False)
    tab.goto(public_url)
    expect(tab.locator("noscript .browser-notice")).to_be_visible()


@pytest.mark.parametrize("view", ["wallets", "wallets/alice", "apps/POOL"])
def test_no_field_makes_an_iphone_zoom_or_capitalise(new_tab, net, view):
    tab = new_tab(**PHONE)
    tab.goto(net.page().url + view)
    fields = tab.locator(FIELDS).evaluate_all(
        """(fields) => fields.map((field) => ({
          html: field.outerHTML,
          pixels: parseFloat(getComputedStyle(field).fontSize),
          hasCapitals: field.matches(":not(select, [inputmode], [type=number])") && field.autocapitalize !== "none",
        }))"""
    )
    assert fields
    assert [field for field in fields if field["pixels"] < 16 or field["hasCapitals"]] == []


def test_the_faucets_button_fits_a_phone(new_tab, public_url):
    tab = new_tab(**PHONE)
    tab.goto(public_url)
    tab.get_by_role("button", name="Use a play wallet").first.click()
    expect(tab.locator("#holds")).to_contain_text("2,000.00")
    tab.get_by_role("link", name="Wallet", exact=True).click()
    tab.get_by_role("radio", name="Fund").check()
    button = tab.locator("#faucet > button")
    expect(button).to_contain_text("USD")
    assert button.evaluate("(button) => button.scrollWidth <= button.clientWidth")
    assert tab.evaluate("document.documentElement.scrollWidth") == PHONE["width"]


def test_no_tab_of_a_chart_is_clipped_on_a_phone(new_tab, net):
    with net.undo():
        alice = net.wallet("alice")
        net.mint(net.zkbtc, "1 BTC", to=alice)
        alice.create_pool("zkBTC", "1 BTC", "USD", "60000 USD", name="BTCUSD")
        alice.swap("BTCUSD", "USD", "100 USD")
        tab = new_tab(**PHONE)
        tab.goto(net.page().url + "apps/BTCUSD")
        tabs = tab.locator("#chart nav")
        expect(tabs).to_contain_text("USD held")
        assert tabs.evaluate("(tabs) => tabs.scrollWidth <= tabs.clientWidth")
