"""Reads the chain for a display, which never waits long and never sends a transaction."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable

import anyio

from grail.calls.sync_calls import Portal, read_only
from grail.client.results.freshness import Freshness
from grail.errors import GrailError, Unavailable
from grail.payments.session import Session

TIMEOUT = 1.0
"""Seconds that one display may spend on all of its I/O."""

RETRY_DELAY = 1.0
"""Seconds after a timeout in which displays do not wait again. A notebook asks each result for text
and for HTML, and a list asks each of its items."""


def read_chain[T](
    session: Session,
    portal: Portal,
    read_memory: Callable[[Freshness], T],
    probe: Callable[[], Awaitable[None]] | None = None,
) -> T:
    """Try to catch up with the node, and return the result of `read_memory` in any case.

    If the node has answered, `probe` gets the rest of the time for further I/O.
    """

    def read(problem: str) -> T:
        if problem and session.teacher_apps.prices:
            problem += " The teacher's prices may be old."
        if problem and session.ledger.has_stale_mempool:
            problem += " Recent payments may be counted twice."
        return read_memory(Freshness(session.file.name, session.ledger.height, problem))

    @read_only
    async def catch_up_and_read() -> T:
        deadline = anyio.current_time() + TIMEOUT
        problem = await _catch_up(session)
        if probe is not None and not problem:
            with anyio.CancelScope(deadline=deadline):
                await probe()
        return read(problem)  # in the event loop, where no other call changes the ledger meanwhile

    try:
        return portal.call(catch_up_and_read)
    except Unavailable as error:
        return read(_describe_error(error) if portal.alive else "The connection is closed.")


async def _catch_up(session: Session) -> str:
    """Read what is new. Returns why that has failed, or an empty string."""
    timed_out_at, problem = session.last_display_timeout
    if time.monotonic() < timed_out_at + RETRY_DELAY:
        return problem
    first_height = session.ledger.height
    server = "The node"
    with anyio.move_on_after(TIMEOUT):
        try:
            await session.follow_chain()
            while missing_vks := session.ledger.find_missing_bundles():
                server = "An operator"
                if not await _fetch_bundles(session, missing_vks):
                    break
                server = "The node"
                await session.follow_chain()
            if session.exchange_names is not None:
                server = "The teacher's machine"
                await session.follow_teacher_apps()
                await anyio.to_thread.run_sync(session.labels.fetch_class, abandon_on_cancel=True)
            session.labels.read()
            session.labels.read_class()
        except GrailError as error:
            return _describe_error(error)
        return ""
    problem = f"{server} did not answer in {TIMEOUT:g} s."
    if session.ledger.height != first_height:
        problem = f"Catching up with the chain takes longer than {TIMEOUT:g} s."
    session.last_display_timeout = time.monotonic(), problem
    return problem


async def _fetch_bundles(session: Session, vks: set[bytes]) -> bool:
    """Fetch the rules of other users' new apps. Returns whether a host had any.

    A refresh asks only once in each block. A display may time out, so it must not use that attempt.
    """
    hosts = session.open_transport(session.context().roster.keys)
    bundles = await session.known_apps.fetch_bundles(vks, hosts)
    for bundle in bundles:
        session.ledger.add_bundle(bundle)
    return bool(bundles)


def _describe_error(error: GrailError) -> str:
    return f"The network cannot be read: {str(error).rstrip('.')}."
