"""Fetches the proving keys of a ceremony from the operators' hosts, before a wallet proves."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter

import anyio

from grail.contract.circuits.compiler import CompiledApp
from grail.display import notebook
from grail.draft.assembled import Act
from grail.errors import CeremonyInvalid, Unavailable
from grail.payments.send_context import SendContext
from grail.protocol.requests.files import MAX_FILE
from grail.quorum import files
from grail.zk import phase2

MAX_CONTRIBUTIONS_BYTES = 10_000_000
"""Maximum number of bytes in a key's list of contributions. One contributor can fill the list."""

DROPPED_HINT = (
    "if hosts are down, try again later. If they have dropped the key, anybody who has it can send "
    "it again: app.send_keys(), or `grail app keys APP --send`. The keys of zkBTC, tokens and "
    "pools are served by the operators"
)


async def load(session: SendContext, acts: Iterable[Act], *, show_progress: bool = False) -> None:
    """Load the proving keys of these actions, and fetch those that this machine lacks.

    Raises `Unavailable` if no host has a key, and `Incorrect` if a key is not for its circuit.
    """
    for act in acts:
        await load_proving_key(session, act.app, act.action, show_progress=show_progress)


async def prepare_provers(
    session: SendContext, acts: Iterable[Act], *, show_progress: bool = False
) -> None:
    """As `load`, and also make the keys that come from the seed, which can take many seconds."""
    for act in acts:
        await load_proving_key(session, act.app, act.action, show_progress=show_progress)
        circuit = act.app.circuits[act.action]
        if not circuit.is_loaded:
            await anyio.to_thread.run_sync(attrgetter("prover"), circuit)


async def load_proving_key(
    session: SendContext, app: CompiledApp, action: str, *, show_progress: bool = False
) -> None:
    """Load one action's proving key. See `load`."""
    circuit = app.circuits[action]
    if circuit.key_file is not None and not circuit.is_loaded:
        raw = await anyio.to_thread.run_sync(circuit.key_file.find)
        if raw is None:
            raw = await _download_zkey(session, app, action, show_progress=show_progress)
            if show_progress:
                names = ", ".join(await anyio.to_thread.run_sync(list_contributors, raw))[:300]
                notebook.show_note(
                    f"{app.name}.{action}: its proving key lists these contributors, who together "
                    f"could forge proofs: {names or 'none'}"
                )
        await anyio.to_thread.run_sync(circuit.load, raw)


async def read_zkey(
    session: SendContext, app: CompiledApp, action: str, *, show_progress: bool
) -> bytes:
    """Return an action's `.zkey`, from this machine or from a host. Raises `Unavailable`."""
    circuit = app.circuits[action]
    assert circuit.key_file is not None  # keys from the seed have no file
    if (raw := await anyio.to_thread.run_sync(circuit.key_file.find)) is not None:
        return raw
    return await _download_zkey(session, app, action, show_progress=show_progress)


def list_contributors(zkey: bytes) -> tuple[str, ...]:
    """Return the contributors that a `.zkey` names, as text. The names are not verified."""
    try:
        contributions = phase2.read_contributions(zkey)
    except CeremonyInvalid:
        return ()
    return tuple(
        (contribution.name or "(no name)")
        + " (a public beacon)" * (contribution.beacon is not None)
        for contribution in contributions
    )


async def _download_zkey(
    session: SendContext, app: CompiledApp, action: str, *, show_progress: bool
) -> bytes:
    circuit = app.circuits[action]
    assert circuit.key_file is not None
    # A key has 320 bytes for each wire, 64 for each row of a domain that is less than twice the
    # constraints, 44 for each term (36 in the constraint system), and its list of contributions.
    max_bytes = (
        320 * circuit.wires
        + 128 * circuit.constraints
        + 2 * circuit.raw.sizes[0]
        + MAX_CONTRIBUTIONS_BYTES
    )
    hosts = session.open_transport(session.context().roster.keys)
    label = f"the proving key of {app.name}.{action}"
    try:
        digest = circuit.key_file.named()
        return await files.download_file(
            digest, hosts, most=min(max_bytes, MAX_FILE), what=label, shown=show_progress
        )
    except Unavailable as exc:
        exc.hint = DROPPED_HINT
        raise
