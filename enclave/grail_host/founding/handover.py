"""Tells an operator that has left the roster when it may switch off.

Hosts fetch the group key, the keystore's entries and the apps from the previous roster. A
member states when it has them. Until a quorum has, the operators that left must keep running.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from grail.protocol.founding.statement import Statement
from grail.protocol.roster.state import RosterState
from grail.types import XOnlyKey
from grail_host.founding.progress import FoundingBlocker, reset_if_key_changed
from grail_host.group.keystore_copier import EntryCopier
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers

HANDOVER_PENDING_MESSAGE = (
    "members are still fetching their share of the key, apps, or users' stored secrets"
)


async def complete_takeover(
    enclave: EnclaveClient, peers: Peers, own: Statement, apps_epoch: int
) -> Statement:
    """Return a member's statement, which names the newest roster once the member has taken over.

    For that it needs its share of the key, and all entries that a quorum of the previous roster
    stored. This copies those that are still missing. Raises `Unavailable` if some may be missing.
    Its host must also have that roster's apps: `apps_epoch` is the host's `AppCopier.epoch`.
    """
    status = await enclave.fetch_status()
    own = reset_if_key_changed(own, status.key)
    if not status.epoch or status.index is None or own.settled == status.epoch:
        return own
    if not status.seats[-1].begun or apps_epoch < status.epoch:
        return own
    await EntryCopier(enclave, peers).inherit_entries(status)
    return replace(own, settled=status.epoch)


def find_late_members(
    epoch: int, keys: Collection[XOnlyKey], quorum: int, statements: Collection[Statement]
) -> set[XOnlyKey]:
    """Return the members of a roster that have not taken over, or none once a quorum has."""
    late_keys = set(keys) - {
        statement.seat.key for statement in statements if statement.settled >= epoch
    }
    return late_keys if epoch and len(keys) - len(late_keys) < quorum else set()


def find_handover_blocker(
    newest: RosterState, statements: Collection[Statement]
) -> FoundingBlocker | None:
    """Like `find_late_members()`, but name the members' owners."""
    keys = find_late_members(newest.epoch, newest.keys, newest.quorum, statements)
    owners = tuple(sorted({seat.owner for seat in newest.seats if seat.key in keys}))
    return (
        FoundingBlocker(HANDOVER_PENDING_MESSAGE, owners, "keep the outgoing operators running")
        if owners
        else None
    )
