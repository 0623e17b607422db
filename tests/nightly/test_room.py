"""A teacher shares a page, and a phone swaps. Each has its own network namespace."""

import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from importlib.util import find_spec

import pytest
from browsers.tabs import FLAGS
from harness.skips import lacks

pytestmark = pytest.mark.nightly

LAPTOP_IP, PHONE_IP = "192.168.77.1", "192.168.77.2"

LAPTOP = """
import grail

with grail.local(1, 1, proofs=False, automine=True) as net:
    alice = net.wallet("alice")
    alice.issue("1000 GOLD", "GOLD", decimals=4)
    alice.issue("2000000 USD", "USD", decimals=2)
    alice.create_pool("GOLD", "500 GOLD", "USD", "1000000 USD", name="POOL")
    print("author's port", net.page().port)
    faucet = {"faucet": 1_000_000, "faucet_tokens": "2000 USD", "faucet_wallet": alice}
    net.public_page(play_wallets=True, share=True, **faucet)
    input()
    print("reserves", int(net.app("POOL").reserves["USD"]))
"""

PHONE = """
import shutil, socket, sys
from urllib.parse import urlsplit
from playwright.sync_api import expect, sync_playwright

link, authors_port, *flags = sys.argv[1:]
with socket.socket() as probe:
    assert probe.connect_ex((urlsplit(link).hostname, int(authors_port))) != 0
expect.set_options(timeout=120_000)
with sync_playwright() as playwright:
    flags.append("--no-proxy-server")
    browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
    tab = browser.new_page(viewport={"width": 390, "height": 844}, is_mobile=True, has_touch=True)
    tab.set_default_timeout(120_000)
    errors = []
    tab.on("pageerror", lambda error: errors.append(error))
    tab.goto(link)
    assert tab.evaluate("isSecureContext") is False
    tab.locator("#swap").get_by_role("button", name="Connect wallet").tap()
    expect(tab.locator("#connecting")).not_to_contain_text("Xverse")
    tab.locator("#connecting").get_by_role("button", name="Use a play wallet").tap()
    expect(tab.locator("#holds")).to_contain_text("1,000,000 sats")
    tab.get_by_label("Token to pay").select_option("USD")
    tab.get_by_label("You pay").fill("100")
    tab.get_by_role("button", name="Swap 100").tap()
    expect(tab.locator("#swap-status")).to_contain_text("Confirmed")
    tab.reload()
    expect(tab.locator("#holds")).to_contain_text("1,900.00")
    assert tab.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert errors == []
"""


def ip(*words):
    subprocess.run(["ip", *words], check=True, capture_output=True)


@pytest.fixture
def machines():
    """Two namespaces with one cable between them, and none to this machine."""
    if os.geteuid() != 0:
        pytest.skip("network namespaces are made by root")
    if not shutil.which("chromium") or not find_spec("playwright"):
        lacks("chromium", "no Chromium or Playwright: .ci/setup browser")
    laptop, phone = names = f"laptop-{os.getpid()}", f"phone-{os.getpid()}"
    with ExitStack() as stack:
        for name in names:
            ip("netns", "add", name)
            stack.callback(ip, "netns", "del", name)
        ip("-n", laptop, "link", "add", "wlan0", "type", "veth", "peer", "wlan0", "netns", phone)
        for name, address in zip(names, (LAPTOP_IP, PHONE_IP), strict=True):
            ip("-n", name, "addr", "add", f"{address}/24", "dev", "wlan0")
            ip("-n", name, "link", "set", "wlan0", "up")
            ip("-n", name, "link", "set", "lo", "up")
        yield [["ip", "netns", "exec", name, sys.executable, "-u", "-c"] for name in names]


def test_a_phone_opens_the_printed_link_and_swaps(machines):
    on_laptop, on_phone = machines
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([*on_laptop, LAPTOP], encoding="utf-8", **pipes) as laptop:

        def read_words(label):
            return next(line for line in laptop.stdout if line.startswith(label)).split()

        port = read_words("author's port")[-1]
        link = read_words("link")[-1]
        assert link.startswith(f"http://{LAPTOP_IP}:")
        subprocess.run([*on_phone, PHONE, link, port, *FLAGS], check=True)
        print(file=laptop.stdin, flush=True)
        assert read_words("reserves")[-1] == "100010000"
        laptop.communicate()
