"""A class with play wallets uses the gallery's Uniswap and lending market at once.

    python -m pytest -s -m nightly tests/nightly/test_crowd.py -k thirty_play_wallets

`grail page` serves a devnet with ten-second blocks and real proofs. Each visitor keeps a live view
open, gets funds and swaps. A third of them then supply and borrow, and all peg out.
"""

import re
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx
from lending_market import Market
from scenarios.public_world import FAUCET_SATS, VisitorClient, serve_devnet
from uniswap_v2 import Pair

import grail
from grail.draft.draft import CARRIER

FAUCET_TOKENS = ["0.01 BTC", "1000 USD"]
FUNDS = {"zkBTC": 1_000_000, "USD": 100_000}
RESERVES = {"zkBTC": 10**9, "USD": 60_000_000}
SALES = ("USD", "zkBTC", 20_000), ("zkBTC", "USD", 300_000)
COLLATERAL, LOAN, PEG_OUT = 400_000, 10_000, 100_000
MAX_SERVER_BYTES = 2 * 10**9


def deploy_apps(net):
    alice, olga = net.wallet("alice"), net.wallet("olga")
    net.faucet(alice, "1 BTC")
    net.mint(net.zkbtc, "11 BTC", alice)
    usd, eth = (alice.issue(10**9, name, decimals=2).token for name in ("USD", "ETH"))
    net.mine()
    pair = Pair(token0=net.zkbtc, token1=usd, keeper=alice)
    alice.deploy(pair, amount0=RESERVES["zkBTC"], amount1=RESERVES["USD"], name="POOL")
    market = alice.deploy(Market(reserves=[usd, eth, net.zkbtc], oracle=olga), name="MARKET")
    net.mine()
    olga.set_price(market, "2000 USD per ETH", "60000 USD per BTC")
    account = alice.use(market.join()).opened[0].serial
    alice.use(market.supply(account, usd, "100_000 USD"))
    net.mine()


class Member:
    """A visitor, with the tokens that they should have and the seconds that each request took."""

    def __init__(self, page):
        self.client = VisitorClient(page, timeout=900).play()
        self.tokens = Counter(FUNDS)
        self.receipts = {}
        self.seconds = {}

    def watch(self):
        """Read a live view until the server stops."""
        headers = {"accept": "text/event-stream"}
        with (
            suppress(httpx.TransportError),
            self.client.http.stream("GET", "apps/POOL", headers=headers) as view,
        ):
            for _ in view.iter_lines():
                pass

    @contextmanager
    def measure(self, name):
        start = time.monotonic()
        yield
        self.seconds[name] = time.monotonic() - start

    def send(self, name, path, **body):
        body = {"wallet": "my-wallet", **body}
        headers = {"Idempotency-Key": name}
        with self.measure(name):
            answer = self.client.http.post(f"api/{path}", json=body, headers=headers)
        if name == "swap" and answer.json().get("error") == "LimitMissed":
            return None
        assert answer.is_success, (name, answer.text)
        if name != "faucet":
            self.receipts[name] = answer.json()
        return answer.json()

    def swap(self, give, get, units):
        with self.measure("quote"):
            minimum = self.client.get("quote", give=give, get=get, amount=units)["min_out"]
        order = {"give": give, "pools": ["POOL"], "amount": units, "min_out": minimum}
        if receipt := self.send("swap", "swap", **order):
            assert int(receipt["gets"][get]) >= int(minimum)
            self.tokens.update({give: -units, get: int(receipt["gets"][get])})

    def use_market(self, action, **arguments):
        with self.measure(f"preview of {action}"):
            preview = self.client.send(f"apps/MARKET/preview/{action}", arguments=arguments)
        self.send(action, f"apps/MARKET/use/{action}", arguments=arguments, preview=preview["id"])

    def borrow(self):
        self.use_market("join")
        coins = self.client.get("apps/MARKET/state")["coins"]
        [account] = [coin["id"] for coin in coins if coin["fields"]["owner"] == "my-wallet"]
        self.use_market("supply", account=account, token="zkBTC", amount=COLLATERAL)
        self.use_market("borrow", account=account, token="USD", amount=LOAN)
        self.tokens.update(zkBTC=-COLLATERAL, USD=LOAN)

    def peg_out(self):
        self.send("peg-out", "peg-out", sats=PEG_OUT)
        self.tokens.update(zkBTC=-PEG_OUT)


def check_swaps(net, crowd):
    """Replay the swaps in the chain's order, by Uniswap's formula."""
    swaps = {m.receipts["swap"]["txid"]: m.receipts["swap"] for m in crowd if "swap" in m.receipts}
    assert swaps
    reserves = Counter(RESERVES)
    for tx in reversed([*net.session.ledger.iter_newest_first()]):
        if receipt := swaps.pop(str(tx.txid), None):
            give, get, units = next(sale for sale in SALES if int(receipt["gets"][sale[0]]) < 0)
            bought = units * 997 * reserves[get] // (reserves[give] * 1_000 + units * 997)
            assert int(receipt["gets"][get]) == bought
            reserves.update({give: units, get: -bought})
    assert not swaps
    assert {name: net.app("POOL").state.holds[name] for name in reserves} == reserves


def check_balance(net, member):
    holdings = member.client.read_holdings()
    assert {name: holdings[name] for name in FUNDS} == member.tokens
    fees = sum(int(receipt["fee"]) for receipt in member.receipts.values())
    carriers = len(FUNDS) - ("join" in member.receipts)  # the faucet's tokens, and the account
    coins = net.session.ledger.list_coins(net.session.resolve_payee(member.client.address))
    assert sum(coin.sats for coin in coins) == FAUCET_SATS + carriers * CARRIER + PEG_OUT - fees


def run_crowd(net, page, size, borrowers, *, has_live_views=True):
    """Return the visitors, after checking their balances."""

    def visit(_):
        member = Member(page)
        if has_live_views:
            threading.Thread(target=member.watch, daemon=True).start()
        assert not member.send("faucet", "faucet")["warnings"]
        return member

    with ThreadPoolExecutor(size) as threads:
        crowd = [*threads.map(visit, range(size))]
        list(threads.map(lambda index: crowd[index].swap(*SALES[index % 2]), range(size)))
        list(threads.map(Member.borrow, crowd[:borrowers]))
        list(threads.map(Member.peg_out, crowd))
    net.mine()
    check_swaps(net, crowd)
    for member in crowd:
        check_balance(net, member)
    return crowd


def run_on_devnet(size):
    """Run the crowd, and print its figures. The server's memory is read from Linux's /proc."""
    from grail_devnet import Devnet

    options = ["--play-wallets", "--faucet-wallet=alice"]
    options += [f"--faucet-token={text}" for text in FAUCET_TOKENS]
    with Devnet(operators=1, quorum=1, block_time=10) as devnet, grail.connect(devnet.name) as net:
        deploy_apps(net)
        with serve_devnet(devnet.file, *options) as page:
            crowd = run_crowd(net, page, size, size // 3)
            status = Path(f"/proc/{page.pid}/status").read_text()
    peak_bytes = 1024 * int(re.search(r"VmHWM:\s*(\d+)", status)[1])
    for name in crowd[0].seconds:
        seconds = [member.seconds[name] for member in crowd if name in member.seconds]
        print(f"{name}: {len(seconds)} requests, the longest took {max(seconds):.0f} s")
    print("missed limits:", sum("swap" not in member.receipts for member in crowd))
    print(f"the server's peak memory: {peak_bytes / 1e6:.0f} MB")
    assert peak_bytes < MAX_SERVER_BYTES
