"""Writes unanswered.json: a browser tab's session storage, after the web UI has lost the answer to a call.

    python unanswered.py     with 32447967 only; it needs Chromium and Playwright

tests/released/test_unanswered_calls.py opens it.
"""

import json
import shutil
import webbrowser
from pathlib import Path

from playwright.sync_api import expect, sync_playwright

import apps
import grail

webbrowser.open = lambda *_, **__: False


def lose_answer(route):
    route.fetch()
    route.abort()


with grail.local(1, 1, proofs=False, automine=True) as net, sync_playwright() as playwright:
    alice = net.wallet("alice")
    usd, eth = (alice.issue(f"1000 {name}", name, decimals=6).token for name in ("USD", "ETH"))
    lender = alice.deploy(apps.Lender(usd=usd, eth=eth, oracle=alice), cash="1000 USD", name="LENDER")
    alice.set_price(lender, "2000 USD per ETH")

    tab = playwright.chromium.launch(executable_path=shutil.which("chromium")).new_page()
    tab.goto(net.page().url + "apps/LENDER")
    tab.route("**/use/borrow", lose_answer)
    form = tab.locator("form#use-borrow")
    form.get_by_label("collateral").fill("1")
    form.get_by_label("amount").fill("100")
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send as alice").click(timeout=120_000)
    expect(tab.locator("#unanswered")).to_contain_text("has paid", timeout=120_000)
    record = {
        "network": tab.evaluate("document.body.dataset.network"),
        "path": form.get_attribute("data-post"),
        "storage": tab.evaluate("({ ...sessionStorage })"),
    }
    Path(__file__).with_name("unanswered.json").write_text(json.dumps(record, indent=1) + "\n")
