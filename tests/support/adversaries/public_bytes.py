"""What everybody can read in a transaction, for tests of what a private call hides."""

from __future__ import annotations

from grail.codec import encode
from grail.payments.block_state import get_output_charms
from grail.types import OutPoint


class Seen:
    """A call's transaction: its coins, its bytes, and the fields of the pool that it leaves."""

    def __init__(self, net, app, receipt):
        tx = net.portal.call(net.session.fetch_transaction, receipt.txid)
        self.raw, self.rate = tx.serialize(), net.session.fee_rate(None)
        self.spent = [txin.outpoint for txin in tx.inputs]
        self.paid = [(out.script, out.sats) for out in tx.outputs if out.sats]
        net.portal.call(net.session.refresh)
        made = [
            get_output_charms(net.session, OutPoint(tx.txid, at)) for at in range(len(tx.outputs))
        ]
        [state] = [each[app.contract.nft] for each in made if app.contract.nft in each]
        names = ["kind", *(name for name, _ in app.inner.description.coins[0].fields)]
        self.pool = dict(zip(names, state, strict=True))

    def shows(self, secret):
        """Whether the transaction has any eight bytes in a row of a number or a script."""
        raw = secret.to_bytes(32) if isinstance(secret, int) else secret
        return any(raw[at : at + 8] in self.raw for at in range(len(raw) - 7))

    def differences(self, other):
        """The fields in which the pools differ, after calls that spend and pay the same.

        One nullifier in sixteen is a byte shorter. The last output then gets that byte's fee.
        """
        longer = len(self.raw) - len(other.raw)
        assert longer == len(encode([*self.pool.values()])) - len(encode([*other.pool.values()]))
        *paid, (script, sats) = self.paid
        assert (self.spent, [*paid, (script, sats + longer * self.rate)]) == (
            other.spent,
            other.paid,
        )
        return {name for name, value in self.pool.items() if value != other.pool[name]}


def circuits(app, action):
    """The number of an action's execution paths. A transaction shows which one it took."""
    return sum(name.partition(".")[0] == action for name in app.inner.description.compiled.circuits)
