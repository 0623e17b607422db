"""A play wallet on a phone provides to the gallery's Uniswap v2 or v3, while another wallet trades.

    python -m pytest -s -m nightly tests/nightly/test_play_provider.py

`grail page` serves a devnet with ten-second blocks and real proofs. The visitor adds liquidity,
earns fees, collects them if the pool pays them apart, and leaves. The environment variable
SCREENSHOTS names a folder for pictures of each step.
"""

import inspect
import os
import re
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from browsers.tabs import expect
from scenarios.public_world import FAUCET_SATS, serve_devnet
from uniswap_v2 import Pair
from uniswap_v3 import PoolV3, price_to_root

import grail
from grail.draft.draft import CARRIER

CLASSES = {"v2": Pair, "v3": PoolV3}
FAUCET_TOKENS = ["0.2 BTC", "10000 USD"]
FUNDS = {"zkBTC": 20_000_000, "USD": 1_000_000}
SALES = ("USD", "600 USD"), ("zkBTC", "0.01 BTC")
TRADE_PAUSE_SECONDS = 8
STEP_MILLISECONDS = 600_000
INTERNAL_WORDS = re.compile(
    r"\b(tick|root|growth|inside|price.sum|liquidity\s+→?\s*\d)", re.IGNORECASE
)


def deploy_pool(net, version):
    """Alice provides to POOL at 60,000 USD per BTC, and Tom has both tokens."""
    alice, tom = net.wallet("alice"), net.wallet("tom")
    for wallet in alice, tom:
        net.faucet(wallet, "1 BTC")
    net.mint(net.zkbtc, "25 BTC", alice)
    usd = alice.issue("2_000_000 USD", "USD", decimals=2).token
    net.mine()
    alice.transfer(usd, "100_000 USD", tom)
    alice.transfer(net.zkbtc, "2 BTC", tom)
    net.mine()
    tokens = {"token0": net.zkbtc, "token1": usd}
    if version == "v2":
        reserves = {"amount0": "20 BTC", "amount1": "1_200_000 USD"}
        pool = alice.deploy(Pair(**tokens, keeper=alice), **reserves, name="POOL")
    else:
        root = price_to_root(60_000, (8, 2))
        pool = alice.deploy(PoolV3(**tokens, root=root, fee=3_000, spacing=60), name="POOL")
        net.mine()
        alice.add_liquidity(pool, "10 BTC", "600_000 USD", prices=("45_000 USD", "80_000 USD"))
    net.mine()
    return pool


class Trader:
    """Tom, who buys and sells in turn."""

    def __init__(self, net):
        self.wallet = net.wallet("tom")
        self.receipts = []

    def trade(self):
        token, amount = SALES[len(self.receipts) % 2]
        self.receipts.append(self.wallet.swap("POOL", token, amount))

    @contextmanager
    def keep_trading(self):
        """Trade in another thread during a `with` block."""
        stop = threading.Event()

        def trade_until_stopped():
            while not stop.wait(TRADE_PAUSE_SECONDS):
                self.trade()

        with ThreadPoolExecutor(1) as thread:
            trading = thread.submit(trade_until_stopped)
            try:
                yield
            finally:
                stop.set()
            trading.result()

    def wait_for_trade(self):
        """Return after a trade that has begun after this call."""
        count = len(self.receipts) + 2
        deadline = time.monotonic() + STEP_MILLISECONDS / 1_000
        while len(self.receipts) < count:
            assert time.monotonic() < deadline, "the trader has stopped"
            time.sleep(0.2)


class Visitor:
    """A browser tab, with its clicks and its receipts. `await_trade` lets the trader go first."""

    def __init__(self, tab, version, await_trade):
        self.tab = tab
        self.version = version
        self.await_trade = await_trade
        self.clicks = 0
        self.receipts = {}

    def click(self, target):
        self.clicks += 1
        target.click()

    def press(self, name, inside="#liquidity"):
        self.click(self.tab.locator(inside).get_by_role("button", name=name))

    def type(self, label, text):
        self.click(self.tab.get_by_label(label))
        self.tab.keyboard.type(text)

    def send(self, verb, button, output):
        path = re.compile(f"/api/apps/.*/liquidity/{verb}$")
        with self.tab.expect_response(path, timeout=STEP_MILLISECONDS) as sent:
            self.press(button)
        assert sent.value.ok, sent.value.text()
        self.receipts[verb] = sent.value.json()
        expect(self.tab.locator(output)).to_contain_text("Done")

    def check_screen(self, step):
        assert self.tab.evaluate("document.documentElement.scrollWidth <= innerWidth"), step
        text = self.tab.locator("#panel-liquidity").inner_text()
        text += self.tab.locator("#summary").inner_text()
        assert not INTERNAL_WORDS.search(text), text
        if folder := os.environ.get("SCREENSHOTS"):
            name = f"{self.version}-{self.tab.viewport_size['width']}-{step}.png"
            self.tab.screenshot(path=Path(folder, name), full_page=True)

    def open_pool(self, url):
        self.tab.goto(url)
        self.press("Use a play wallet", "#toolbar")
        expect(self.tab.locator("#holds")).to_contain_text("10,000.00")
        self.click(self.tab.locator("#tab-liquidity"))
        expect(self.tab.locator("#liquidity-price")).to_contain_text("USD per BTC")

    def add(self):
        if self.version == "v3":
            self.type("Min price", "54000")
            self.type("Max price", "66000")
        self.type("BTC to add", "0.1")
        expect(self.tab.get_by_label("USD to add")).to_have_value(re.compile(r"^[56],\d{3}\.\d\d$"))
        expect(self.tab.get_by_role("button", name="Add liquidity")).to_be_enabled()
        self.check_screen("1-preview")
        self.await_trade()  # which must not reject the previewed deposit
        self.send("add", "Add liquidity", "#liquidity-add output")

    def earn_fees(self):
        position = self.tab.locator("#liquidity-positions li")
        expect(position).to_contain_text(
            "In range" if self.version == "v3" else "Share of the pool"
        )
        self.await_trade()
        if self.version == "v3":
            expect(position.get_by_role("button", name="Collect")).to_be_enabled()
            self.check_screen("2-position")
            self.press("Collect")
            self.send("collect", "Collect fees", "#position-result")

    def leave(self):
        self.press("Remove from")
        expect(self.tab.get_by_role("button", name="Remove 100 %")).to_be_enabled()
        self.check_screen("3-removal")
        self.await_trade()
        self.send("remove", "Remove 100 %", "#position-result")
        expect(self.tab.locator("#liquidity-positions")).to_have_text("No positions yet.")
        self.check_screen("4-left")

    def provide(self, url):
        self.open_pool(url)
        self.add()
        self.earn_fees()
        self.leave()
        assert self.tab.errors == []


def sum_gets(all_gets):
    total = Counter()
    for gets in all_gets:
        total.update({token: int(gets.get(token, 0)) for token in FUNDS})
    return total


def check_balances(net, reserves, visitor, trader):
    """The chain, the receipts and the page agree to the last unit. `reserves` are the first ones."""
    net.mine()
    gains = sum_gets(receipt["gets"] for receipt in visitor.receipts.values())
    trades = sum_gets(receipt.gets for receipt in trader.receipts)
    holds = net.app("POOL").state.holds
    address = visitor.tab.locator("#toolbar").get_attribute("data-address")
    coins = net.session.ledger.list_coins(net.session.resolve_payee(address))
    for name, funds in FUNDS.items():
        assert sum(coin.units(net.token(name)) for coin in coins) == funds + gains[name]
        assert holds[name] == reserves[name] - gains[name] - trades[name]
    assert not any(coin.units(net.token("POOL")) for coin in coins)
    fees = sum(int(receipt["fee"]) for receipt in visitor.receipts.values())
    assert sum(coin.sats for coin in coins) == FAUCET_SATS + len(FUNDS) * CARRIER - fees
    dollars, cents = divmod(FUNDS["USD"] + gains["USD"], 100)
    expect(visitor.tab.locator("#holds")).to_contain_text(f"{dollars:,}.{cents:02}")
    if "collect" in visitor.receipts:
        assert sum(sum_gets([visitor.receipts["collect"]["gets"]]).values()) > 0


def run_on_devnet(tab, version):
    """Run the visit, and print its figures."""
    from grail_devnet import Devnet

    tab.set_default_timeout(STEP_MILLISECONDS)  # the first request makes the server open the class
    app_class = CLASSES[version]
    options = ["--play-wallets", "--faucet-wallet=alice"]
    options += [f"--class={inspect.getfile(app_class)}:{app_class.__name__}"]
    options += [f"--faucet-token={text}" for text in FAUCET_TOKENS]
    with Devnet(operators=1, quorum=1, block_time=10) as devnet, grail.connect(devnet.name) as net:
        reserves = dict(deploy_pool(net, version).state.holds)
        trader = Trader(net)
        visitor = Visitor(tab, version, trader.wait_for_trade)
        with serve_devnet(devnet.file, *options) as page:
            start = time.monotonic()
            with trader.keep_trading():
                visitor.provide(page.url)
            seconds = time.monotonic() - start
            check_balances(net, reserves, visitor, trader)
    print(f"{version}: {visitor.clicks} clicks, {len(trader.receipts)} trades, {seconds:.0f} s")
