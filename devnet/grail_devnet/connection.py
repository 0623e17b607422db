"""The connection that `grail.connect()` returns for a devnet. Its undo uses saved states."""

from __future__ import annotations

import weakref
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from grail.calls.open_payments import settle_ended_calls
from grail.calls.shared_help import inherit_help_from
from grail.calls.sync_calls import Portal
from grail.connection.blocking_wallet import Wallet
from grail.connection.connection import Connection
from grail.connection.network_kinds import SavedState
from grail.errors import InvalidInput
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.storage.store import MemoryStore
from grail.wallet.account import Account
from grail_devnet.network.state_lock import hold_state_lock

if TYPE_CHECKING:
    from grail_devnet.devnet import Devnet

_OPEN_CONNECTIONS: weakref.WeakSet[DevnetConnection] = weakref.WeakSet()
"""The connections of this process. A revert updates all that lead to its network."""


@dataclass(frozen=True, eq=False)
class DevnetSnapshot(SavedState):
    """A saved state on the disk, which is deleted together with this object."""

    name: str = field(repr=False)
    receipts: Mapping[DevnetConnection, tuple[Receipt, ...]] = field(repr=False)
    dead: tuple[str, ...] = field(repr=False)
    paused: tuple[str, ...] = field(repr=False)


@inherit_help_from(Connection, "On a devnet")
class DevnetConnection(Connection):
    """A connection to a devnet on this machine. `network` is the `Devnet`."""

    def __init__(self, session: Session, portal: Portal, *, shown: bool, funds: int = 0) -> None:
        super().__init__(session, portal, shown=shown, funds=funds)
        self._devnet: Devnet | None = None
        self._undone: dict[str, Wallet] = {}
        self._stores: dict[str, MemoryStore] = {}
        """If the wallets are in memory, as in pytest: their copy for each saved state."""
        _OPEN_CONNECTIONS.add(self)

    @property
    def network(self) -> Devnet:
        """The devnet's processes, which can be killed, paused, partitioned and replaced."""
        from grail_devnet.devnet import Devnet  # most connections never need this slow import

        if (owned_devnet := Devnet.running_here(self._folder)) is not None:
            return owned_devnet
        if self._devnet is None or not self._devnet.file.running:
            self._detach_devnet()
            self._devnet = Devnet.attach(folder=self._folder)
        return self._devnet

    @property
    def _folder(self) -> Path:
        return self.session.file.folder

    def _list_open_connections(self) -> list[DevnetConnection]:
        return [
            connection
            for connection in _OPEN_CONNECTIONS
            if connection._folder == self._folder  # noqa: SLF001
        ]

    def snapshot(self) -> DevnetSnapshot:
        """Save the state of the devnet: chain, mempool, operators and wallets."""
        from grail_devnet.network import saved_states

        with hold_state_lock(self._folder):  # or else another save's pause would count as `paused`
            devnet, name = self.network, saved_states.allocate_snapshot_name()
            devnet.check_revertible()  # an `undo` must fail before its block runs
            processes = devnet.processes()
            snapshot = DevnetSnapshot(
                self.height,
                name,
                {
                    connection: tuple(connection.session.receipts)
                    for connection in self._list_open_connections()
                },
                dead=tuple(process.name for process in processes if not process.alive),
                paused=tuple(
                    process.name for process in processes if process.alive and process.paused
                ),
            )
            self.save(name)
        weakref.finalize(snapshot, saved_states.delete_state, saved_states.folder_of(name))
        return snapshot

    def save(self, name: str) -> None:
        """Save the state under a name.

        The state is on the disk, so `grail devnet load NAME` finds it too.
        """
        settle_ended_calls()  # or else the state would record finished payments as unfinished
        with hold_state_lock(self._folder):
            self.network.save(name)
            for connection in self._list_open_connections():
                if isinstance(connection.session.store, MemoryStore):
                    connection._stores[name] = connection.session.store.copy()  # noqa: SLF001

    def revert(self, to: SavedState | str) -> None:
        """Return to a snapshot, or to the state that `save` gave this name.

        All processes start again, which takes seconds. Wallets and tokens in variables stay valid.
        What other programs did on this devnet is undone too, and they have to connect again.

        If a program started the devnet with `Devnet()`, only that program can revert it. One
        program at a time saves or reverts; a second one waits, and raises `Unavailable` after ten
        minutes. That lock does not cover the body of a `with net.undo()` block.
        """
        if not isinstance(to, DevnetSnapshot | str):
            raise InvalidInput(
                f"got {type(to).__name__}, expected a snapshot of this devnet, or a state's name",
                hint="take a snapshot first: before = net.snapshot()",
            )
        settle_ended_calls()
        with hold_state_lock(self._folder):
            self._restore_state(to)

    def _restore_state(self, target: DevnetSnapshot | str) -> None:
        devnet = self.network
        name = target if isinstance(target, str) else target.name
        devnet.revert(name)
        for connection in self._list_open_connections():
            connection.session.file = devnet.file
            saved_store = connection._stores.get(name)  # noqa: SLF001
            if saved_store is not None and isinstance(connection.session.store, MemoryStore):
                connection.session.store.restore(saved_store)
            connection.read_again()
            receipts = connection.session.receipts
            if isinstance(target, str):
                receipts[:] = [r for r in receipts if connection.session.outbox.get(r.txid)]
            else:
                receipts[:] = target.receipts.get(connection, ())
        if not isinstance(target, str):
            for name in target.dead:
                devnet.backend.kill(name)
            for name in target.paused:
                devnet.backend.pause(name)

    def read_again(self) -> None:
        """Read the wallets' data again, and remember the keys of wallets that a revert removed."""
        self._undone |= self._wallets
        super().read_again()

    def new_account(self, name: str) -> Account:
        """Return a new key, or the key that a wallet of this name had before an undo."""
        if name in self._undone:
            self._undone.pop(name).keep_key()
        return Account.find(*self._locate_wallet_file(name)) or super().new_account(name)

    def close(self) -> None:
        """Close the connection.

        The devnet goes on.
        """
        _OPEN_CONNECTIONS.discard(self)
        self._detach_devnet()
        super().close()

    def _detach_devnet(self) -> None:
        if self._devnet is not None:
            self._devnet.close()
            self._devnet = None
