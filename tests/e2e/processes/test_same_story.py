"""One story on both kinds of network: every verdict, fee, size, balance and error text is the same."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

import grail
from grail.apps.shipped import compile_shipped_apps
from grail.bitcoin.tx import Tx, TxIn
from grail.connection import connection
from grail.connection.connection import Connection, connect
from grail.errors import GrailError
from grail.node.node import NodeSync
from grail.payments.receipt import Receipt
from grail.types import OutPoint, Txid, TxOut
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet


BY_NATURE = {
    r"bcrt1\w+": "address",
    r"\b[0-9a-f]{40,}\b(:\d+)?": "hash",
    r" --name [\w-]+": "",
}
"""What differs between any two networks: names, keys, and what is made of them."""


def plain(text: object) -> str:
    """A text without what differs by nature."""
    found = str(text)
    for form, name in BY_NATURE.items():
        found = re.sub(form, name, found)
    return found


class Story:
    """Notes what each step says."""

    def __init__(self, net: Connection) -> None:
        self.net = net
        self.told: list[tuple[str, object]] = []

    def step[T](self, what: str, call: Callable[..., T], *args: Any, **options: Any) -> T:
        """Do something that goes well."""
        result = call(*args, **options)
        self.told.append((what, said(result)))
        return result

    def refused(self, what: str, call: Callable[..., object], *args: Any, **options: Any) -> None:
        """Do something that is refused."""
        with pytest.raises(GrailError) as caught:
            call(*args, **options)
        error = caught.value
        code = getattr(error, "code", None)
        self.told.append((what, (type(error).__name__, code, plain(error), plain(error.hint))))

    def until_refused(self, what: str, most: int, call: Callable[..., object], *args: Any) -> None:
        """Do something again and again, until there is no room for more; how often it went."""
        for count in range(most):
            try:
                call(*args)
            except GrailError as exc:
                self.told.append((what, (count, type(exc).__name__, plain(exc), plain(exc.hint))))
                return
        raise AssertionError(f"{what}: {most} times, and still there is room")


def said(result: object) -> object:
    """What can be compared of a result."""
    if not isinstance(result, Receipt):
        return plain(result)
    told = result.as_dict().items()
    return {name: plain(value) for name, value in told if name not in OF_THE_MOMENT}


OF_THE_MOMENT = ("proving_ms", "signing_ms", "absent")
"""What a receipt says of this one time: who was slow, and how long it took."""


def play(net: Connection) -> list[tuple[str, object]]:
    """The whole story; what each step said."""
    story = Story(net)
    step, refused = story.step, story.refused
    alice, bob = net.wallet("alice"), net.wallet("bob")

    step("faucet", net.faucet, alice, 2_000_000)
    early = step("deposit", alice.deposit, 1_000_000)
    refused("peg-in too early", alice.peg_in, early)
    net.mine(6)
    step("peg-in", alice.peg_in, early)
    refused("peg-in again", alice.peg_in, early)

    token = step("issue", alice.issue, 1_000_000, "TOK").token
    zkbtc = net.zkbtc
    pool = step("pool", alice.create_pool, zkbtc, 100_000, token, 500_000, name="POOL").pool
    refused("swap before a block", alice.swap, pool, zkbtc, 5_000)
    net.mine()
    step("swap", alice.swap, pool, zkbtc, 10_000)
    refused("swap too dear", alice.swap, pool, zkbtc, 10_000, min_out=1_000_000)
    refused("swap too late", alice.swap, pool, zkbtc, 10_000, deadline=1)
    refused("swap of more than is held", alice.swap, pool, zkbtc, 10_000_000)
    step("transfer", alice.transfer, token, 1_000, bob)
    refused("transfer of more than is held", alice.transfer, token, 10**9, bob)
    refused("payment of dust", alice.pay, 100, bob)
    step("payment", alice.pay, 50_000, bob)
    refused("payment of more than is held", alice.pay, 10**9, bob)
    net.mine()
    step("add to the pool", alice.add_liquidity, pool, 10_000, 50_000, min_out=1)
    net.mine()
    step("take from the pool", alice.remove_liquidity, pool, 10_000)
    net.mine()
    step("peg-out", alice.peg_out, 100_000)
    net.mine()

    second = step("second deposit", bob.deposit, 30_000)
    refused("recovery too early", bob.recover, second)
    waiting = step("payment that waits", bob.pay, 5_000, alice)
    step("a child pays for it", bob.raise_fee, waiting, 10)
    refused("replaced under its child", bob.raise_fee, waiting, 30, by="replacement")
    net.mine()
    again = step("another payment that waits", bob.pay, 1_000, alice)
    step("replaced", bob.raise_fee, again, 30, by="replacement")
    net.mine()

    net.faucet(alice, 500_000)
    story.until_refused("swaps before a block", 40, alice.swap, pool, zkbtc, 100)
    net.mine()

    node_says(story)
    story.told.append(("balances", net.balances(alice, bob).table()))
    step("books", net.books)
    step("receipts", lambda: [said(receipt) for receipt in net.receipts])
    return story.told


def node_says(story: Story) -> None:
    """What the node itself takes and refuses, in its own words."""
    step, refused = story.step, story.refused
    node = NodeSync(story.net.session.node, story.net.portal)
    bob = story.net.wallet("bob")
    coin = max((c for c in bob.coins() if not c.charms), key=lambda c: (c.sats, c.outpoint))
    account, sats = bob.inner.account, coin.sats

    def paying(*outputs: int, lock: int = 0, sequence: int = 0xFFFFFFFD, version: int = 2) -> Tx:
        outs = tuple(TxOut(each, account.script) for each in outputs)
        inputs = (TxIn(coin.outpoint, sequence=sequence),)
        return account.sign(Tx(version, inputs, outs, lock), [coin.output], 0)

    def send(tx: Tx) -> Txid:
        return node.sendrawtransaction(tx.serialize())

    elsewhere = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 7)),), (TxOut(sats - 600, account.script),))
    refused("an unknown transaction", node.getrawtransaction, Txid(bytes(32)))
    refused("no transaction", node.sendrawtransaction, b"\x01")
    refused("no fee", send, paying(sats))
    refused("dust", send, paying(sats - 600, 100))
    refused("not final", send, paying(sats - 600, lock=10**6))
    refused("locked by its age", send, paying(sats - 600, sequence=50_000))
    refused("a wrong signature", send, paying(sats - 600).with_witness(0, [bytes(64)]))
    refused("more out than in", send, paying(sats + 600))
    refused("an unknown version", send, paying(sats - 600, version=9))
    refused("a missing input", send, account.sign(elsewhere, [coin.output], 0))
    first = paying(sats - 600)
    step("a spend", send, first)
    step("the same spend again", send, first)
    refused("a replacement for no more", send, paying(sats - 601))
    refused("a replacement for less", send, paying(sats - 500))
    story.net.mine()
    refused("a spend that is in a block", send, first)
    refused("another spend of what is spent", send, paying(sats - 900))


def test_a_devnet_and_a_network_in_this_process_tell_the_same_story(
    fresh_devnet: Callable[..., Devnet], monkeypatch: pytest.MonkeyPatch
) -> None:
    """With quick proofs on both: operators of processes and those in this process verify them."""
    monkeypatch.setattr(
        connection, "compile_shipped_apps", partial(compile_shipped_apps, simulated=True)
    )
    devnet = fresh_devnet(operators=2, quorum=2)
    with (
        connect(devnet.file, progress=False) as real,
        grail.local(2, 2, funds=0, proofs=False) as local,
    ):
        assert play(real) == play(local)
