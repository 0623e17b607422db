"""Fetches the proving keys of a ceremony from the operators' hosts, before a wallet proves."""

from __future__ import annotations

from collections.abc import Iterable

import anyio

from grail.contract.compiler import CompiledApp
from grail.display import notebook
from grail.draft.assembled import Act
from grail.errors import CeremonyInvalid, Unavailable
from grail.payments.send_context import SendContext
from grail.protocol.requests.files import MAX_FILE
from grail.quorum import files
from grail.zk import phase2

MAX_LIST = 10_000_000
"""Maximum number of bytes in a key's list of contributions. One contributor can fill the list."""

DROPPED_HINT = (
    "if hosts are down, try again later. If they have dropped the key, anybody who has it can send "
    "it again: app.send_keys(), or `grail app keys APP --send`. The keys of zkBTC, tokens and "
    "pools are the operators' to serve"
)


async def load(session: SendContext, acts: Iterable[Act], *, shown: bool = False) -> None:
    """Load the proving keys of these actions, and fetch those that this machine lacks.

    Raises `Unavailable` if no host has a key, and `Incorrect` if a key is not for its circuit.
    """
    for act in acts:
        await load_one(session, act.app, act.action, shown=shown)


async def load_one(
    session: SendContext, app: CompiledApp, action: str, *, shown: bool = False
) -> None:
    """Load one action's proving key. See `load`."""
    circuit = app.circuits[action]
    if circuit.key_file is not None and not circuit.is_loaded:
        raw = await anyio.to_thread.run_sync(circuit.key_file.find)
        if raw is None:
            raw = await _fetch(session, app, action, shown=shown)
            if shown:
                names = ", ".join(await anyio.to_thread.run_sync(contributors, raw))[:300]
                notebook.note(
                    f"{app.name}.{action}: its proving key lists these contributors, who together "
                    f"could forge proofs: {names or 'none'}"
                )
        await anyio.to_thread.run_sync(circuit.load, raw)


async def read(session: SendContext, app: CompiledApp, action: str, *, shown: bool) -> bytes:
    """Return an action's `.zkey`, from this machine or from a host. Raises `Unavailable`."""
    circuit = app.circuits[action]
    assert circuit.key_file is not None  # keys from the seed have no file
    if (raw := await anyio.to_thread.run_sync(circuit.key_file.find)) is not None:
        return raw
    return await _fetch(session, app, action, shown=shown)


def contributors(zkey: bytes) -> tuple[str, ...]:
    """Return the names that a `.zkey` lists, as printable text. Nothing vouches for them."""
    try:
        listed = phase2.contributions(zkey)
    except CeremonyInvalid:
        return ()
    return tuple(
        (each.name or "(no name)") + " (a public beacon)" * (each.beacon is not None)
        for each in listed
    )


async def _fetch(session: SendContext, app: CompiledApp, action: str, *, shown: bool) -> bytes:
    circuit = app.circuits[action]
    assert circuit.key_file is not None
    # A key has 320 bytes for each wire, 64 for each row of a domain that is less than twice the
    # constraints, 44 for each term (36 in the constraint system), and its list of contributions.
    most = 320 * circuit.wires + 128 * circuit.constraints + 2 * circuit.raw.sizes[0] + MAX_LIST
    hosts = session.ranked(session.context().roster.keys)
    what = f"the proving key of {app.name}.{action}"
    try:
        digest = circuit.key_file.named()
        return await files.fetch(digest, hosts, most=min(most, MAX_FILE), what=what, shown=shown)
    except Unavailable as exc:
        exc.hint = DROPPED_HINT
        raise
