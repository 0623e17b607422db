"""An app that emits events, a keeper that pays for them, and the faults that keepers meet."""

import runpy
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from money_campaign import confirm_instead

from grail import U64, Call, PooledApp, action
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import Unavailable
from grail.payments.session import Session
from grail.storage.store import CLAIMS, MemoryStore
from grail.types import TxOut

EXAMPLES = Path(__file__).resolve().parents[3] / "examples" / "keepers"


class Bell(PooledApp):
    @action
    def ring(self, tx: Call, n: U64):
        tx.emit("Rang", n=n)

    @action
    def peal(self, tx: Call, n: U64):
        tx.emit("Rang", n=n)
        tx.emit("Pealed", height=tx.height + 1_000)
        tx.emit("Rang", n=n)


@dataclass
class Scene:
    """Fred rings, and Erin's keeper pays Zoe for it."""

    net: Any
    bell: Any
    erin: Any
    fred: Any
    zoe: Any

    @classmethod
    def on(cls, net):
        erin, fred, zoe = map(net.wallet, ("erin", "fred", "zoe"))
        bell = fred.deploy(Bell, name="BELL")
        net.mine()
        return cls(net, bell, erin, fred, zoe)

    def ring(self, n):
        return self.fred.use(self.bell.ring(n))

    @property
    def paid(self):
        return self.zoe.balance().sats - self.net.funds

    def rewarding(self, keeper=None, **options):
        keeper = keeper or self.erin.keep()

        @keeper.on_event(self.bell, "Rang", **{"confirmations": 1} | options)
        def reward(event, once):
            keeper.wallet.pay(event.n, self.zoe, once=once)

        return keeper


def rung(history):
    return [event.n for each in history for event in each.events if event.name == "Rang"]


def example(name):
    return runpy.run_path(str(EXAMPLES / f"{name}.py"))["setup"]


@contextmanager
def killed_at(step):
    """From this step on, nothing is written, signed or sent. Yields the steps that were tried.

    `step` is a number, or the name of the first step that fails.
    """
    steps = []

    def mortal(real):
        def call(owner, what, *given, **named):
            if what != CLAIMS:  # a dead process has no locks
                steps.append(real.__name__)
                if step in steps if isinstance(step, str) else len(steps) > step:
                    raise Unavailable("killed")
            return real(owner, what, *given, **named)

        return call

    with pytest.MonkeyPatch.context() as patch:
        for kind, names in ((MemoryStore, ("write", "remove")), (Session, ("sign", "publish"))):
            for name in names:
                patch.setattr(kind, name, mortal(getattr(kind, name)))
        yield steps


def undo_call(scene, receipt, blocks):
    """Replace the last blocks by a chain in which Fred has spent the coin of his call otherwise."""
    net, fred, known = scene.net, scene.fred, scene.net.session.ledger.get_seen_tx
    spent = [txin.outpoint for txin in known(receipt.txid).inputs]
    outputs = {at: known(at.txid).outputs[at.vout] for at in spent}
    at, coin = next((at, coin) for at, coin in outputs.items() if coin.script == fred.script)
    rival = Tx(2, (TxIn(at),), (TxOut(coin.sats - 1_000, fred.script),))
    confirm_instead(net, fred.inner.account.sign(rival, [coin], 0), net.height - blocks + 1)
