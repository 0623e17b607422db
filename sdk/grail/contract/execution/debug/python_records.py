"""Records a call that has run as plain Python."""

from __future__ import annotations

from grail.contract.execution.debug.recorded import Effects, Recorded, Seen, record_call_inputs
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes


def record_acceptance(tx: PlainCall) -> Recorded:
    """Return the record of a call that the app has accepted."""
    call = record_call_inputs(tx)
    call.maps = [Seen(entries, 0) for entries in call.maps]  # a map may be full only by now
    call.effects = Effects(
        tx.before[tx._deploys :],  # noqa: SLF001 -- public names belong to the app's methods
        tx.after,
        list(zip(tx.escrows, tx.payouts, strict=True)),
        [payment for payment in tx.paid if payment[2]],
        int(tx.minted) - int(tx.burned),
        list(map(get_map_reads, tx.maps)),
        list(map(get_map_writes, tx.maps)),
        tx.events,
        call.python.encode_result(tx),
        tx.received,
    )
    return call
