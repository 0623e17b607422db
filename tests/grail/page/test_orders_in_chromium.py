"""The tabs Limit and Your orders, and "Send as an order". SCREENSHOTS may name a folder."""

import os
from contextlib import closing
from pathlib import Path

import pytest
from browsers.tabs import expect, find_row, open_form, quote_swap
from browsers.wallet_stand_ins import VisitorKey, Xverse

import grail

pytestmark = pytest.mark.ext


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        net.mint(net.zkbtc, "21 BTC", alice)
        alice.issue("2_000_000 USD", "USD", decimals=2)
        pool = grail.Pool(asset_a=net.zkbtc, asset_b=net.token("USD"), fee=30)
        alice.deploy(pool, a="20 BTC", b="1_200_000 USD", name="POOL")
        grail.OrderDesk.deploy(net, alice, "POOL").serve(net.wallet("dora").keep())
        yield net


def check_screen(tab, name):
    if folder := os.environ.get("SCREENSHOTS"):
        tab.screenshot(path=Path(folder, f"orders-{name}.png"), full_page=True)
    assert tab.evaluate("document.documentElement.scrollWidth <= innerWidth"), name
    assert tab.errors == []


def test_the_author_places_follows_and_cancels_limit_orders(net, tab):
    alice = net.wallet("alice")
    with net.undo(), closing(net.page()) as page:
        tab.goto(f"{page.url}apps/POOL")
        form = open_form(tab, "limit")
        price = form.get_by_label("Limit price")
        orders = tab.locator("#panel-orders")
        expect(price).to_have_value("60000")
        form.get_by_label("You sell").fill("600")
        alice.swap("POOL", "USD", "1000 USD")
        expect(price).not_to_have_attribute("value", "60000")
        expect(price).to_have_value("60000")  # an update must not change the limit
        expect(form.get_by_label("For at least")).to_have_text("0.01")
        form.get_by_role("button", name="Place order").click()
        expect(form.locator("output.done")).to_contain_text("Placed: ")
        expect(form.locator("output.done")).not_to_contain_text("of zkBTC")  # as on its card
        expect(orders).to_contain_text("Open")

        form.get_by_label("Flip").click()
        form.get_by_label("You sell").fill("0.01")
        price.fill("7000")
        expect(form.locator("#limit-notices")).to_contain_text("would be filled at once")
        expect(form.locator("> .main")).to_be_disabled()
        net.mint(net.zkbtc, "5 BTC", alice)
        form.get_by_label("You sell").fill("5.0")
        price.fill("47000")
        form.get_by_role("button", name="Place order").click()
        expect(form.get_by_role("button", name="Accept this loss")).to_be_visible()
        expect(form).to_contain_text("You would lose 19.9")
        expect(form).not_to_contain_text("min_out")
        check_screen(tab, "1-warning")
        form.get_by_label("You sell").fill("0.01")
        price.fill("70,000.00")
        form.get_by_role("button", name="Place order").click()
        expect(tab.locator("#tab-orders")).to_contain_text("(2)")
        alice.swap("POOL", "zkBTC", "0.2 BTC")
        expect(orders).to_contain_text("Filled")
        check_screen(tab, "2-filled")
        orders.get_by_role("button", name="Cancel").click()
        orders.get_by_role("button", name="Cancel the order").click()
        expect(orders).to_contain_text("Cancelled")
        history = grail.OrderDesk(net, "POOL").history(alice)
        assert [(order.least, order.state) for order in history] == [
            (1_000_000, "filled"),
            (70_000, "cancelled"),
        ]


def test_the_limit_form_checks_the_balance_and_sells_max(net, tab):
    with net.undo(), closing(net.page()) as page:
        tab.goto(f"{page.url}apps/POOL")
        form = open_form(tab, "limit")
        form.get_by_label("Flip").click()
        form.get_by_label("Limit price").fill("70000")
        form.get_by_label("You sell").fill("1.5")
        button = form.get_by_role("button", name="alice has only 1.00")
        expect(button).to_be_disabled()
        form.get_by_label("You sell").press("Enter")
        form.get_by_role("button", name="Max").click()
        expect(form.get_by_label("For at least")).to_have_text("70,000.00")
        expect(form.locator("output.failed")).to_have_count(0)
        form.get_by_role("button", name="Place order").click()
        expect(tab.locator("#panel-orders")).to_contain_text("better price")
        check_screen(tab, "6-max")
        assert [order.amount_in for order in grail.OrderDesk(net, "POOL").orders()] == [10**8]


@pytest.mark.parametrize(("other_trade", "state"), [("100 USD", "Filled"), ("50000 USD", "Open")])
def test_an_overtaken_swap_becomes_an_order_with_its_limit(net, new_tab, other_trade, state):
    alice = net.wallet("alice")
    phone = new_tab(width=375, height=720)
    Xverse(phone, VisitorKey())
    with net.undo(), closing(net.public_page()) as page:
        phone.goto(f"{page.url}apps/POOL")
        phone.locator("#connect").click()
        phone.get_by_role("button", name="Xverse", exact=True).click()
        address = phone.locator("#toolbar[data-address]").get_attribute("data-address")
        net.faucet(address, 100_000)
        alice.transfer("USD", "200 USD", address)
        form = quote_swap(phone, "60", "USD")
        minimum = find_row(form, "at least").inner_text()
        form.get_by_role("button", name="Swap 60").click()
        sign = phone.get_by_role("button", name="Sign with")
        sign.wait_for()
        alice.swap("POOL", "USD", other_trade)
        sign.click()
        phone.locator("#signing p.bad, #swap-order").wait_for()
        check_screen(phone, f"3-overtaken-{state}")
        phone.get_by_role("button", name="Send as an order").click()
        phone.locator("#swap-order [data-confirm]").click()
        expect(phone.locator("#signing dt")).to_contain_text(["minimum out", "expires", "tip"])
        check_screen(phone, "4-prompt")
        sign.click()
        expect(phone.locator("#last-swap")).to_contain_text("Placed: ")
        expect(phone.get_by_role("button", name="Send as an order")).to_have_count(0)
        expect(form.get_by_label("You pay")).to_be_empty()
        orders = phone.locator("#panel-orders")
        expect(orders).to_contain_text(state)
        expect(orders).to_contain_text(minimum)
        open_form(phone, "limit")
        check_screen(phone, f"5-{state}")
        if state == "Open":
            orders.get_by_role("button", name="Cancel").click()
            orders.get_by_role("button", name="Cancel the order").click()
            sign.click()
            expect(orders).to_contain_text("Cancelled")
