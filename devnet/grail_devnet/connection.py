"""What `grail.connect()` returns for a devnet on this machine. It undoes by saved states."""

from __future__ import annotations

import weakref
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from grail.calls.open_payments import settle_ended_calls
from grail.calls.shared_help import inherit_help_from
from grail.calls.sync_calls import Portal
from grail.connection.connection import Connection, Wallet
from grail.connection.network_kinds import SavedState
from grail.errors import InvalidInput
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.storage.store import MemoryStore
from grail.wallet.account import Account
from grail_devnet.network.state_lock import locked

if TYPE_CHECKING:
    from grail_devnet.devnet import Devnet

_OPEN: weakref.WeakSet[DevnetConnection] = weakref.WeakSet()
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
        _OPEN.add(self)

    @property
    def network(self) -> Devnet:
        """The devnet's processes, which can be killed, paused, partitioned and replaced."""
        from grail_devnet.devnet import Devnet  # most connections never need this slow import

        if (own := Devnet.running_here(self._folder)) is not None:
            return own
        if self._devnet is None or not self._devnet.file.running:
            self._detach()
            self._devnet = Devnet.attach(folder=self._folder)
        return self._devnet

    @property
    def _folder(self) -> Path:
        return self.session.file.folder

    def _all(self) -> list[DevnetConnection]:
        return [each for each in _OPEN if each._folder == self._folder]  # noqa: SLF001

    def snapshot(self) -> DevnetSnapshot:
        """Save the state of the devnet: chain, mempool, operators and wallets."""
        from grail_devnet.network import saved_states

        with locked(self._folder):  # or else another save's pause would count as `paused`
            devnet, name = self.network, saved_states.temporary_name()
            devnet.check_revertible()  # an `undo` must fail before its block runs
            found = devnet.processes()
            snapshot = DevnetSnapshot(
                self.height,
                name,
                {each: tuple(each.session.receipts) for each in self._all()},
                dead=tuple(each.name for each in found if not each.alive),
                paused=tuple(each.name for each in found if each.alive and each.paused),
            )
            self.save(name)
        weakref.finalize(snapshot, saved_states.remove, saved_states.folder_of(name))
        return snapshot

    def save(self, name: str) -> None:
        """Save the state under a name.

        The state is on the disk, so `grail devnet load NAME` finds it too.
        """
        settle_ended_calls()  # or else the state would record finished payments as unfinished
        with locked(self._folder):
            self.network.save(name)
            for each in self._all():
                if isinstance(each.session.store, MemoryStore):
                    each._stores[name] = each.session.store.copy()  # noqa: SLF001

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
                hint="take one first: before = net.snapshot()",
            )
        settle_ended_calls()
        with locked(self._folder):
            self._revert(to)

    def _revert(self, to: DevnetSnapshot | str) -> None:
        devnet, name = self.network, to if isinstance(to, str) else to.name
        devnet.revert(name)
        for each in self._all():
            each.session.file = devnet.file
            kept = each._stores.get(name)  # noqa: SLF001
            if kept is not None and isinstance(each.session.store, MemoryStore):
                each.session.store.restore(kept)
            each.read_again()
            receipts = each.session.receipts
            if isinstance(to, str):
                receipts[:] = [r for r in receipts if each.session.outbox.get(r.txid)]
            else:
                receipts[:] = to.receipts.get(each, ())
        if not isinstance(to, str):
            for name in to.dead:
                devnet.backend.kill(name)
            for name in to.paused:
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
        _OPEN.discard(self)
        self._detach()
        super().close()

    def _detach(self) -> None:
        if self._devnet is not None:
            self._devnet.close()
            self._devnet = None
