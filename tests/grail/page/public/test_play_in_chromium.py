"""Play wallets on a phone. The environment variable SCREENSHOTS names a folder."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from browsers.tabs import expect, quote_swap
from scenarios.public_world import FAUCET_SATS, deploy_apps

import grail
from grail.web.error_texts import ONLY_AUTHOR_MINES

pytestmark = pytest.mark.ext

EXAMPLE = Path(__file__).parents[4] / "examples/public_web_ui.py"


def check_screen(tab, name):
    assert tab.evaluate("document.documentElement.scrollWidth <= innerWidth"), name
    if folder := os.environ.get("SCREENSHOTS"):
        tab.screenshot(path=Path(folder, f"play-{name}.png"))


def test_three_clicks_lead_from_the_examples_link_to_a_swap(new_tab, tmp_path):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    command = [sys.executable, "-u", EXAMPLE]
    with subprocess.Popen(command, text=True, cwd=tmp_path, **pipes) as script:
        url = next(line.split()[-1] for line in script.stdout if line.startswith("address"))
        phone = new_tab(width=375, height=720)
        urls = []
        phone.on("request", lambda request: urls.append(request.url))
        phone.goto(url)
        expect(phone.get_by_text("can spend its coins")).to_be_in_viewport()
        check_screen(phone, "1-link")
        phone.get_by_role("button", name="Use a play wallet").click()
        expect(phone.locator("#holds")).to_contain_text("1,000,000 sats")
        check_screen(phone, "2-funded")
        phone.get_by_label("You pay").click()
        phone.keyboard.type("60")
        check_screen(phone, "3-typed")
        phone.get_by_role("button", name="Swap 60").click()
        expect(phone.locator("#swap-status")).to_contain_text("Confirmed", timeout=300_000)
        expect(phone.locator("#holds")).to_contain_text("0.00299698 BTC")
        check_screen(phone, "4-swapped")
        phone.locator("#tab-limit").click()
        phone.get_by_label("Limit price").fill("61000")
        phone.get_by_label("You sell").fill("30.50")
        expect(phone.get_by_label("For at least")).to_have_text("0.0005")
        phone.get_by_role("button", name="Place order").click()
        expect(phone.locator("#panel-orders")).to_contain_text("Filled", timeout=300_000)
        assert phone.evaluate("localStorage['grail play secret']") not in str(urls)
        assert phone.errors == []


def test_V9_a_waiting_call_outlives_its_tab_and_the_wallet_its_server(new_tab):
    with grail.local(1, 1, proofs=False) as net:
        deploy_apps(net, confirm=net.mine)
        faucet = {"faucet": FAUCET_SATS, "faucet_tokens": "1000 USD", "faucet_wallet": "alice"}
        page = net.public_page(play_wallets=True, **faucet)
        first = new_tab(width=375, height=720, dark=True)
        first.goto(f"{page.url}apps/POOL")
        first.locator("#swap").get_by_role("button", name="Connect wallet").click()
        check_screen(first, "5-dialog")
        first.locator("#connecting").get_by_role("button", name="Use a play wallet").click()
        expect(first.locator("#holds")).to_contain_text("1,000,000 sats")
        already_open = first.context.new_page()
        already_open.goto(f"{page.url}apps/POOL")
        quote_swap(first, "100", "USD").get_by_role("button", name="Swap 100").click()
        expect(first.locator("#waiting")).to_contain_text(ONLY_AUTHOR_MINES)
        check_screen(first, "6-waiting")

        second = first.context.new_page()
        first.close()
        second.goto(f"{page.url}apps/POOL")
        expect(second.locator("#waiting")).to_contain_text(ONLY_AUTHOR_MINES)
        net.mine()
        expect(second.locator("#unanswered")).to_contain_text("has paid")
        expect(second.locator("#waiting")).to_be_empty()
        repeat = quote_swap(already_open, "100", "USD").get_by_role("button", name="Send again")
        expect(repeat).to_be_visible()
        quote_swap(second, "100", "USD").get_by_role("button", name="Send again").click()
        expect(second.locator("#last-swap")).to_contain_text("not paid again")
        expect(already_open.locator("#unanswered")).to_be_empty()
        already_open.close()

        quote_swap(second, "11", "USD")
        with second.expect_response("**/api/play"):
            page.close()
            net.public_page(port=page.port, play_wallets=True, **faucet)
        net.mine()
        expect(second.locator("#tip")).to_have_attribute("data-height", str(net.height))
        expect(second.locator("#holds")).to_contain_text("900.00")
        expect(second.get_by_label("You pay")).to_have_value("11")
        with second.expect_event("load"):
            second.get_by_role("button", name="Disconnect").click()
        second.get_by_role("button", name="Use a play wallet").click()
        expect(second.locator("#holds")).to_contain_text("900.00")
