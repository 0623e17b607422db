"""Rejects a `together` block whose data would not fit into a transaction on any chain.

A chain's transaction has a proof for each action, and the state of every coin that an action leaves
or reads. A main UTXO's state ends with the journal, which has the action's map writes and events.

A simulation builds no transaction, so this module adds up those parts. It omits the headers, the
tokens' amounts and the unused words of a journal, whose number only the compiler knows. The sum is
therefore a little too low, and a chain may still reject a block that is just below the limit.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from grail import codec
from grail.contract.datatypes.maps.journal import WORD_BITS, Column
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.draft.stages import check_block_bytes
from grail.protocol.charms.spell import PROOF_SIZE
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.stages import split_stages
from grail.simulation.engine.world import Deployed, get_key

_WORD_MASK = (1 << WORD_BITS) - 1

_STORED_ID = bytes(32)
"""A field stores an owner, a token or a hash as 32 bytes, whatever its value."""


def check_block_size(plans: Sequence[Plan]) -> None:
    """Raise `InvalidInput` if no chain would take these steps in one transaction."""
    check_block_bytes(measure_block(plans))


def measure_block(plans: Sequence[Plan]) -> int:
    """Return the bytes that the spell and the stages of these steps take at least."""
    world = plans[0].world
    values = list[int | bytes]()
    action_count = 0
    for stage in split_stages(plans):
        calls = [call for plan in stage for call in (plan, *plan.called)]
        action_count += len(calls)
        for call in calls:
            values += _iter_journal_words(call)
            for coin in call.tx.after:
                values += _iter_stored_fields(call.state.app, coin)

        # The stage also spends and recreates the main UTXO of each app that it only reads.
        read_tokens = {token for call in calls for token in call.tx.read_apps}
        for token in read_tokens - {call.state.tokens[0] for call in calls}:
            state = stage[-1].world.apps[get_key(world.directory.tokens[token])]
            values += _iter_stored_fields(state.app, state.pool)

    return action_count * PROOF_SIZE + len(codec.encode(values))


def _iter_stored_fields(app: Deployed, coin: Coin) -> Iterator[int | bytes]:
    """Yield a coin's fields as its state has them. A `Bytes32` or a long text takes several."""
    fields = app.outline.coins[coin.kind].fields
    for (_, type_), number in zip(fields, coin.fields, strict=False):
        if type_ == "id":
            yield _STORED_ID
        else:
            for shift in range(0, number.bit_length() or 1, WORD_BITS):
                yield (number >> shift) & _WORD_MASK


def _iter_journal_words(call: Plan) -> Iterator[int]:
    """Yield the words that a call's map writes and events take in its journal."""
    for declared_map, entries in zip(call.state.app.plain.maps, call.tx.maps, strict=False):
        for key, value in get_map_writes(entries).items():
            yield from _iter_entry_words(declared_map.shape.written, (*key, *value))
    for shape, numbers in call.tx.events:
        yield from _iter_entry_words(shape.columns, numbers)


def _iter_entry_words(columns: Sequence[Column], numbers: Sequence[int]) -> Iterator[int]:
    for column, number in zip(columns, numbers, strict=False):  # a removal has only its key
        for word in range(column.words):
            yield (number >> WORD_BITS * word) & _WORD_MASK
