"""An app with several users, and ways to fill its mempool cluster on any network."""

import re
from itertools import cycle, islice

import pytest

from grail import SATS, U64, Call, PooledApp, action
from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import ChainFull
from grail.node.node import NodeSync
from grail.types import TxOut


class TipJar(PooledApp):
    total: U64 = 0

    @action
    def tip(self, tx: Call, amount: U64) -> None:
        tx.pay_in(SATS, amount)
        self.total += amount


class ClusterScenario:
    """A deployed `TipJar`, and three users with confirmed coins."""

    def __init__(self, net):
        self.net = net
        self.node = NodeSync(net.session.node, net.portal)
        self.users = [net.wallet(name) for name in ("alice", "bob", "carol")]
        self.alice, self.bob, self.carol = self.users
        self.jar = self.alice.deploy(TipJar)
        net.mine()

    def tip(self, user, amount=1_000, **options):
        return user.use(self.jar.tip, amount, **options)

    def tip_in_turns(self, count):
        return [self.tip(user) for user in islice(cycle(self.users), count)]

    def build_descendants(self, user, receipt, count, padding=0):
        """Return a chain of payments from a call's change, as another wallet program makes them."""
        parent = Tx.parse(self.node.getrawtransaction(receipt.txid))
        vout = max(index for index, out in enumerate(parent.outputs) if out.script == user.script)
        descendants = []
        for _ in range(count):
            spent = parent.outputs[vout]
            change = TxOut(spent.sats - 200 - padding, user.script)
            outputs = change, TxOut(0, op_return(bytes(padding)))
            unsigned = Tx(2, (TxIn(parent.outpoint(vout)),), outputs)
            parent = user.inner.account.sign(unsigned, [spent], 0)
            vout = 0
            descendants.append(parent)
        return descendants

    def fill_to_last_place(self, limit):
        """Make a call, with descendants up to the "count" or "size" limit. Returns its receipt."""
        receipt = self.tip(self.alice)
        if limit == "count":
            descendants = self.build_descendants(self.alice, receipt, 62)
        else:
            padding = (101_000 - 2 * receipt.vsize - 450) // 2
            descendants = self.build_descendants(self.alice, receipt, 2, padding)
        for tx in descendants:
            self.node.sendrawtransaction(tx.serialize())
        return receipt

    def expect_full(self, call, *arguments, **options):
        """Check that a call raises `ChainFull`, and leaves nothing behind. Returns the error."""
        mempool = set(self.node.getrawmempool())
        with pytest.raises(ChainFull) as caught:
            call(*arguments, **options)
        assert set(self.node.getrawmempool()) == mempool
        assert not list(self.net.session.unfinished)
        return caught.value

    def take_last_place(self, user, amount=1_000):
        """Make a call that is rejected at its usual fee, and follow the error's hint."""
        error = self.expect_full(self.tip, user, amount)
        return self.tip(user, amount, fee_limit=int(re.search(r"fee_limit=(\d+)", error.hint)[1]))

    def mine_all(self, receipts):
        """Mine one block, and check that it has all these transactions."""
        self.net.mine()
        block = self.node.call("getblock", str(self.node.getbestblockhash()))
        assert {str(receipt.txid) for receipt in receipts} <= set(block["tx"])
        assert not self.node.getrawmempool()
