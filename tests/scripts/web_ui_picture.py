"""Takes the screenshot of the web UI for the README and the manual, in a few minutes.

    .ci/setup browser && .venv/bin/python tests/scripts/web_ui_picture.py

The web UI uses the font Inter if it is installed (Debian: fonts-inter).
"""

from __future__ import annotations

import random
import shutil
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))

from browsers.tabs import FLAGS, PATIENCE, expect, quote_swap

import grail

PICTURE = Path(__file__).resolve().parents[2] / "docs" / "static" / "web-ui.png"
TRADES = 30


def trade(net):
    """Three wallets trade in a pool of zkBTC and USD."""
    wallets = [net.wallet(name) for name in ("alice", "bob", "carol")]
    alice = wallets[0]
    alice.issue("750_000 USD", "USD", decimals=2)
    net.mint(net.zkbtc, "14 BTC", to=alice)
    for wallet in wallets[1:]:
        alice.transfer("USD", "50_000 USD", wallet)
        alice.transfer("zkBTC", "1 BTC", wallet)
    alice.create_pool("zkBTC", "10 BTC", "USD", "600_000 USD", name="POOL")
    rng = random.Random(1)
    for _ in range(TRADES):
        wallet = rng.choice(wallets)
        if rng.random() < 0.6:
            wallet.swap("POOL", "USD", f"{rng.randrange(500, 4_000, 100)} USD")
        else:
            wallet.swap("POOL", "zkBTC", f"0.0{rng.randrange(1, 6)} BTC")


def take_screenshot(url):
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
        tab = browser.new_page(viewport={"width": 1280, "height": 1090}, device_scale_factor=1.5)
        tab.set_default_timeout(PATIENCE)
        tab.goto(url + "apps/POOL")
        quote_swap(tab, "2500", "USD").locator(".main").click()
        expect(tab.locator("#swap-status")).to_have_text("Confirmed")
        quote_swap(tab, "100", "USD")
        tab.locator("h1").click()  # takes the focus and the pointer off the card
        tab.evaluate("scrollTo(0, 0)")
        tab.screenshot(path=PICTURE)


if __name__ == "__main__":
    with grail.local(16, 12, automine=True, proofs=False) as network:
        trade(network)
        take_screenshot(network.page().url)
