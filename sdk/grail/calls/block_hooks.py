"""Runs keepers after the blocks that this program mines, in the thread that mines them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple


class _Pause(NamedTuple):
    """A stretch of code whose blocks start no hooks. See `pause_hooks`."""

    is_automated: bool


_PAUSED = ContextVar[_Pause | None]("why blocks start no hooks", default=None)


class KeeperHook(NamedTuple):
    """The callbacks of one keeper. `owner` is the session or the simulation of its wallet."""

    owner: object
    after_block: Callable[[], None]
    after_revert: Callable[[], None]
    stop: Callable[[], None]


@contextmanager
def pause_hooks(*, is_automated: bool = False) -> Iterator[None]:
    """Run no hooks for blocks mined inside the `with` statement, as by a keeper's own calls.

    `is_automated` says that the statement runs a keeper's round or a market's step.
    """
    reset_token = _PAUSED.set(_Pause(is_automated or is_in_automated_call()))
    try:
        yield
    finally:
        _PAUSED.reset(reset_token)


def are_paused() -> bool:
    """Return whether the caller runs inside `pause_hooks`."""
    return _PAUSED.get() is not None


def is_in_automated_call() -> bool:
    """Return whether the caller runs in a keeper's round or in a market's step."""
    pause = _PAUSED.get()
    return pause is not None and pause.is_automated


class BlockHooks(dict[bytes, KeeperHook]):
    """The keepers of one network in this process, by their wallets' scripts, the oldest first."""

    automine = False
    """Whether the node mines a block for each transaction. `Portal.call` then runs the hooks."""

    def __init__(self) -> None:
        super().__init__()
        self.app_warnings: dict[object, Warning | None] = {}
        """For each app's contract, the warning of its last opening. Keepers log these."""

    def after_block(self) -> None:
        """Run each keeper's block handlers once, unless hooks are paused."""
        if self and not are_paused():
            for hook in [*self.values()]:
                hook.after_block()

    def mine(self, blocks: int, mine: Callable[[int], object]) -> None:
        """Let `mine` make this many blocks: one by one while there are keepers."""
        while blocks > 1 and self and not are_paused():
            mine(1)
            self.after_block()
            blocks -= 1
        mine(blocks)
        self.after_block()

    def after_revert(self, owner: object) -> None:
        """Tell the keepers of a connection that it has returned to a saved state."""
        for hook in [*self.values()]:
            if hook.owner is owner:
                hook.after_revert()

    def stop(self, owner: object) -> None:
        """Stop the keepers of a connection that closes."""
        for hook in [*self.values()]:
            if hook.owner is owner:
                hook.stop()
