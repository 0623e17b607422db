"""An author's exchange and lender, and a visitor who uses their public web UI's API."""

from __future__ import annotations

import json
import os
import secrets
import signal
import subprocess
import sys
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Annotated

import httpx
from browsers.wallet_stand_ins import VisitorKey

import grail
from grail import U64, Guarded, OracleKey, Owner, PooledApp, Price, Token, action

FAUCET_SATS = 1_000_000

Dollars = Annotated[U64, grail.AmountOf("usd")]
Ounces = Annotated[U64, grail.AmountOf("gold")]
Quote = Annotated[Price, grail.PriceOf("gold", "usd")]


class Lender(PooledApp):
    """Lends dollars against gold, for up to half of its price."""

    gold: Token
    usd: Token
    oracle: OracleKey

    class Loan(Guarded):
        owner: Owner
        debt: Dollars

    def start(self, tx, reserve: Dollars):
        tx.pay_in(self.usd, reserve)

    @action
    def borrow(self, tx, collateral: Ounces, amount: Dollars, price: Quote):
        price.require_signed(self.oracle, within=6)
        tx.require(2 * amount <= price.of(collateral), "too little collateral")
        tx.open(self.Loan(owner=tx.sender, debt=amount), {self.gold: collateral})
        tx.pay_out(self.usd, amount)

    @grail.metric(minimum=1)
    def health_factor(self, loan: Loan, price: Quote) -> float:
        return price.of(loan.holds(self.gold)) / (2 * loan.debt)


class Club(PooledApp):
    """It has accounts and a metric, and reads the height. `join` is not its first action."""

    age: U64 = 0

    class Account(Guarded):
        owner: Owner
        points: U64 = 0

    def before(self, tx):
        self.age += tx.blocks_since_last

    @action
    def credit(self, tx, account: Account, points: U64):
        tx.require(points > 0, "no points")
        account.points += points

    @action
    def join(self, tx):
        tx.open(self.Account(owner=tx.sender))

    @grail.metric
    def score(self, account: Account) -> int:
        return 2 * account.points


def deploy_apps(net, confirm=lambda: None):
    """Alice has GOLD and USD, their pool POOL, and the lender LOANS with the oracle olga."""
    alice, olga = net.wallet("alice"), net.wallet("olga")
    alice.issue("10000 GOLD", "GOLD", decimals=4)
    confirm()
    alice.issue("10000000 USD", "USD", decimals=2)
    confirm()
    alice.create_pool("GOLD", "1000 GOLD", "USD", "2000000 USD", name="POOL")
    confirm()
    terms = {"gold": "GOLD", "usd": "USD", "oracle": olga, "reserve": "100000 USD"}
    lender = alice.deploy(Lender, name="LOANS", **terms)
    confirm()
    olga.set_price(lender, "2000 USD per GOLD")


@contextmanager
def serve_devnet(file, *options):
    """Run `grail page --public` until Ctrl-C."""
    env = {**os.environ, "XDG_STATE_HOME": str(file.folder.parents[2])}
    command = [sys.executable, "-c", "from grail.cli import main; main()", "page", "--public"]
    command += ["--network", file.name, "--faucet", str(FAUCET_SATS), "--json", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as process:
        try:
            text = ""
            for line in process.stdout:
                text += line
                if text.rstrip().endswith("}"):
                    break
            yield SimpleNamespace(**json.loads(text), pid=process.pid)
        finally:
            process.send_signal(signal.SIGINT)
    assert process.returncode == 0


class VisitorClient:
    """One browser, without its scripts. It has its own cookies."""

    def __init__(self, page, key=None, **options):
        self.key = key or VisitorKey()
        no_keep_alive = httpx.Limits(max_keepalive_connections=0)  # so it needs no `close`
        options = {"verify": False, "timeout": 120, "limits": no_keep_alive, **options}
        self.http = httpx.Client(base_url=page.url, **options)

    def get(self, path, status=200, **query):
        return _check(self.http.get(f"api/{path}", params=query), status)

    def post(self, path, status=200, key=None, **body):
        headers = {} if key is None else {"Idempotency-Key": key}
        return _check(self.http.post(f"api/{path}", json=body, headers=headers), status)

    def answer_challenge(self):
        """Return the body of a request to `connect`."""
        issued = self.post("challenge", descriptor=self.key.descriptor)
        psbt = self.key.sign_psbt(issued["psbt"])
        return {"descriptor": self.key.descriptor, "challenge": issued["challenge"], "psbt": psbt}

    def connect(self):
        self.address = self.post("connect", **self.answer_challenge())["address"]
        return self

    def play(self, secret=None):
        """Connect a play wallet."""
        self.secret = secret or secrets.token_hex(32)
        self.address = self.post("play", secret=self.secret)["address"]
        return self

    def send(self, path, key=None, status=200, **body):
        """Make a play wallet's call."""
        return self.post(path, status, key, wallet="my-wallet", **body)

    def prepare(self, path, key=None, **body):
        """Return the answer that asks for a signature."""
        needed = self.post(path, 400, key, wallet="my-wallet", **body)
        assert needed["error"] == "SignatureNeeded", needed
        return needed

    def submit(self, needed, status=200):
        psbt = self.key.sign_psbt(needed["psbt"])
        return self.post("submit", status, wallet="my-wallet", psbt=psbt)

    def read_holdings(self):
        wallet = self.get("wallets/my-wallet")
        tokens = {token["name"]: int(token["amount"]) for token in wallet["tokens"]}
        return {"sats": int(wallet["sats"]), **tokens}


def _check(response, status):
    assert response.status_code == status, response.text
    return response.json()
