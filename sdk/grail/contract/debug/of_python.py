"""Records a call that has run as plain Python."""

from __future__ import annotations

from grail.contract.debug.recorded import Effects, Recorded, Seen, inputs_of
from grail.contract.plain.call import PlainCall
from grail.contract.plain.maps import reads_of, writes_of


def accepted(tx: PlainCall) -> Recorded:
    """Return the record of a call that the app has accepted."""
    call = inputs_of(tx)
    call.maps = [Seen(each, 0) for each in call.maps]  # a map may be full only by now
    call.effects = Effects(
        tx.before[tx._deploys :],  # noqa: SLF001 -- public names belong to the app's methods
        tx.after,
        [*zip(tx.escrows, tx.payouts, strict=True)],
        [each for each in tx.paid if each[2]],
        int(tx.minted) - int(tx.burned),
        [*map(reads_of, tx.maps)],
        [*map(writes_of, tx.maps)],
        tx.events,
        call.python.answer_of(tx),
        tx.received,
    )
    return call
