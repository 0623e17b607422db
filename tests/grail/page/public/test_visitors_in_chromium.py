"""Visitors with their own keys in Chromium. The environment variable SCREENSHOTS names a folder."""

import base64
import os
from pathlib import Path

import pytest
from browsers.tabs import expect, open_form, quote_swap
from browsers.wallet_stand_ins import Leather, VisitorKey, Xverse
from scenarios.public_world import FAUCET_SATS, deploy_apps

import grail

pytestmark = pytest.mark.ext


def save_screenshot(tab, name):
    assert tab.evaluate("document.documentElement.scrollWidth <= innerWidth"), name
    if folder := os.environ.get("SCREENSHOTS"):
        tab.screenshot(path=Path(folder, f"{name}.png"))


def connect_and_fund(tab, page, wallet_name):
    tab.goto(f"{page.url}apps/POOL")
    tab.locator("#connect").click()
    save_screenshot(tab, f"{wallet_name}-connect")
    tab.get_by_role("button", name=wallet_name, exact=True).click()
    tab.get_by_role("link", name="Fund your address").click()
    tab.get_by_role("button", name="Get 1,000,000 sats").click()
    expect(tab.locator("#holds")).to_contain_text("1,000,000 sats")
    save_screenshot(tab, f"{wallet_name}-fund")
    return tab.locator("#toolbar").get_attribute("data-address")


def sign(tab):
    tab.get_by_role("button", name="Sign with").click()


def sign_both(first, second):
    """Both have a PSBT for the same coin of the app, so the second visitor has to sign again."""
    for tab in (first, second):
        expect(tab.locator("#signing")).to_be_visible()
    sign(first)
    expect(first.locator("#signing")).to_have_count(0)
    sign(second)
    expect(second.locator("#signing")).to_contain_text("came first")
    sign(second)
    expect(second.locator("#signing")).to_have_count(0)


def test_two_visitors_trade_and_borrow_at_once(new_tab):
    with grail.local(1, 1, proofs=False, automine=True) as net:
        page = net.public_page(faucet=FAUCET_SATS)
        deploy_apps(net)
        desktop, phone = tabs = new_tab(), new_tab(width=375, height=720, dark=True)
        Xverse(desktop, VisitorKey())
        leather = Leather(phone, VisitorKey())
        addresses = [
            connect_and_fund(desktop, page, "Xverse"),
            connect_and_fund(phone, page, "Leather"),
        ]
        for tab, address in zip(tabs, addresses, strict=True):
            net.wallet("alice").transfer("USD", "3000 USD", address)
            tab.goto(f"{page.url}apps/POOL")
            form = quote_swap(tab, "2100", "USD")
            form.get_by_role("button", name="Swap 2,100.00 USD").click()
            expect(tab.locator("#signing dd")).to_contain_text(["POOL", "swap"])
            expect(tab.locator("#signing dl")).to_contain_text("2,100.00 USD")
            expect(tab.locator("#signing dl")).to_contain_text("1.0457 GOLD")
            expect(tab.locator("#signing")).to_contain_text("it sees private arguments")
        save_screenshot(desktop, "sign-swap")
        leather.declines = True
        sign(phone)
        expect(phone.locator("#signing")).to_contain_text("User rejected request")
        save_screenshot(phone, "declined")
        leather.declines = False
        sign_both(desktop, phone)
        for tab, gold in ((desktop, "1.0457"), (phone, "1.0435")):
            expect(tab.locator("#last-swap")).to_contain_text(f"2,100.00 USD and got {gold} GOLD")
            save_screenshot(tab, f"swapped-{gold}")

        for tab in tabs:
            tab.goto(f"{page.url}apps/LOANS")
            form = open_form(tab, "use-borrow")
            form.get_by_label("collateral").fill("1")
            form.get_by_label("amount").fill("800")
            form.get_by_role("button", name="Preview").click()
            form.get_by_role("button", name="Send", exact=True).click()
        expect(phone.locator("#signing dl")).to_contain_text("800.00 USD")
        expect(phone.locator("#signing dl")).to_contain_text("1,000 sats")  # with the collateral
        save_screenshot(phone, "sign-loan")
        sign_both(phone, desktop)
        for tab, name in ((desktop, "desktop"), (phone, "phone")):
            expect(tab.locator("#use-borrow output")).to_contain_text("Done: you")
            expect(tab.locator("main")).not_to_contain_text("my-wallet")
            expect(tab.locator("#holds")).to_contain_text("1,700.00")
            expect(tab.locator("#records")).to_contain_text("Your position")
            save_screenshot(tab, f"borrowed-{name}")
        assert [loan.debt for loan in net.app("LOANS").positions] == [80_000, 80_000]

        # The second visitor comes back in a new browser without an extension, and takes sats out.
        tab = new_tab(width=375, height=720)
        tab.goto(f"{page.url}wallets")
        tab.locator("#connect").click()
        tab.get_by_label("descriptor").fill(leather.key.descriptor)
        tab.get_by_role("button", name="Continue").click()
        signed = leather.key.sign_psbt(tab.get_by_label("PSBT to sign").input_value())
        tab.get_by_label("Signed PSBT", exact=True).fill(signed)
        save_screenshot(tab, "connect-by-psbt")
        tab.locator("#connecting").get_by_role("button", name="Connect").click()
        expect(tab.locator("#holds")).to_contain_text("1,700.00")
        form = open_form(tab, "pay")
        form.get_by_label("Amount").fill("500,000")
        form.locator("[name=to]").fill(leather.key.address)
        form.get_by_role("button", name="Pay").click()
        tab.get_by_role("button", name="Close").click()
        expect(form.locator("output")).to_contain_text("Not signed")
        form.get_by_role("button", name="Pay").click()
        with tab.expect_download() as download:
            tab.get_by_role("link", name="Download").click()
        dialog = tab.locator("#signing")
        dialog.get_by_label("File with the signed PSBT").set_input_files(download.value.path())
        expect(dialog.get_by_label("Signed PSBT", exact=True)).not_to_have_value("")
        dialog.get_by_role("button", name="Send").click()
        expect(dialog.get_by_role("alert")).to_contain_text("signature")
        save_screenshot(tab, "unsigned-file")
        signed = leather.key.sign_psbt(
            base64.b64encode(download.value.path().read_bytes()).decode()
        )
        dialog.get_by_label("Signed PSBT", exact=True).fill(signed)
        dialog.get_by_role("button", name="Send").click()
        expect(form.locator("output")).to_contain_text(f"paid {leather.key.address} 500,000 sats")
        form.get_by_label("Amount").fill("7,000")
        form.locator("[name=to]").fill(leather.key.address)
        form.get_by_role("button", name="Pay").click()
        revoked = leather.key.sign_psbt(tab.get_by_label("PSBT to sign").input_value())
        tab.get_by_role("button", name="Close").click()
        form = open_form(tab, "give-up")
        form.get_by_role("button", name="Revoke all PSBTs").click()
        signed = leather.key.sign_psbt(tab.get_by_label("PSBT to sign").input_value())
        dialog.get_by_label("Signed PSBT", exact=True).fill(signed)
        dialog.get_by_role("button", name="Send").click()
        expect(form.locator("output")).to_contain_text("The cancellation is sent")
        form = open_form(tab, "submit")
        form.get_by_label("Signed PSBT").fill(revoked)
        form.get_by_role("button", name="Send").click()
        expect(form.locator("output")).to_contain_text("revoked")
        expect(form.locator("output")).to_contain_text("in its own form")
        tab.get_by_role("button", name="Disconnect").click()
        expect(tab.locator("#connect")).to_be_visible()
        assert [each.errors for each in (*tabs, tab)] == [[], [], []]
