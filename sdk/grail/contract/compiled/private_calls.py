"""Decides which calls should hide their caller. Chains and simulations share this rule."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.datatypes.abi.composites import NOTE_PART, ListOf
from grail.contract.datatypes.abi.scalars import BYTES32, HASH
from grail.contract.datatypes.abi.types import AbiType
from grail.protocol.charms.fact_list import Name


class CallerPrivacy(NamedTuple):
    """How a wallet treats the caller of one call.

    - `avoids_coins`: it takes the fee out of the payout if it can, even if it has coins.
    - `is_private`: the call proves membership with a secret, so showing the caller is a leak.
    - `has_private_path`: it takes a note and private hashes, so it is not a mere deposit.
    - `has_note`: it takes a note and ignores its sender, so it may be private in an unusual way.
    """

    avoids_coins: bool = False
    is_private: bool = False
    has_private_path: bool = False
    has_note: bool = False


def classify_call(
    app: Description,
    method: Method,
    *,
    has_note: bool,
    uses_sender: bool,
    reads_other_key: bool,
    writes_map: bool,
) -> CallerPrivacy:
    """Classify a call. `reads_other_key` says that it reads a key that it does not write."""
    if uses_sender:
        return CallerPrivacy()
    types = method.types
    has_private_hash = _contains((types[name] for name in method.private), HASH, BYTES32)
    has_secret = has_note or has_private_hash
    has_hash = has_private_hash or _contains(types.values(), HASH)
    # A private list of hashes is a path even without a nullifier, as for an anonymous post.
    private_lists = (types[name] for name in method.private if isinstance(types[name], ListOf))
    has_path = (has_secret and has_hash and writes_map) or _contains(private_lists, HASH, BYTES32)
    proves_key = has_secret and reads_other_key
    # A private branch can decide which reads run, so the reads must not decide which coins pay.
    # A Merkle proof in a class without `Private` pays from the caller's coins, which is a leak.
    avoids_coins = (
        bool(method.private)
        or proves_key
        or (has_path and any(each.private for each in app.methods.values()))
    )
    return CallerPrivacy(
        avoids_coins, proves_key or has_path, has_note and has_private_hash, has_note
    )


def classify_outcome(app: Description, method: Method, outcome: Outcome) -> CallerPrivacy:
    """Classify a call whose circuit has run."""
    accesses = [
        access
        for access in outcome.way.accesses
        if access.is_executed(app.maps[access.map], outcome.evaluate_terms)
    ]
    write_count = sum(access.is_write for access in accesses)
    return classify_call(
        app,
        method,
        has_note=any(
            isinstance(name, str) and name.endswith(NOTE_PART) for name in outcome.way.inputs
        ),
        uses_sender=Name.SIGNER in outcome.way.reads,
        reads_other_key=len(accesses) > 2 * write_count,  # each write has its own read
        writes_map=write_count > 0,
    )


def _contains(types: Iterable[AbiType], *wanted: AbiType) -> bool:
    return any(type_ in wanted or _contains(type_.children.values(), *wanted) for type_ in types)
