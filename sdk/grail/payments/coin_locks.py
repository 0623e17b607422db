"""Locks the coins that a running call spends, so that the user's other calls do not use them.

Several threads and programs can use the same wallet at once. A call locks the coins of its
transaction before it proves, signs or sends the transaction. Other calls then choose other coins. A
lock ends when the call returns or fails, or when its process ends.

If the user repeats an interrupted call, the new call finishes the old transaction, and builds no
new one. But a call that still has its lock is running, not interrupted. So if two equal calls run
at the same time, each makes a payment of its own. This is intended.
"""

from __future__ import annotations

import contextlib
import json
import os
import secrets
from collections.abc import Collection, Iterator, Mapping
from functools import partial

from grail.calls import open_payments
from grail.errors import CoinsTaken, DecodeError, TooNew, Unavailable
from grail.runtime.old_names import old_members
from grail.storage.network_file import start_time
from grail.storage.store import CLAIMS, Store
from grail.types import OutPoint

FORMAT = 1

_CALLS: set[str] = set()
"""The running calls of this process that have locked coins."""


@old_members("claiming claimed")
class CoinLocks:
    """The locked coins of one user in one network. The user's programs share them in a file."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._by_call: dict[str, frozenset[OutPoint]] = {}

    def locked(self) -> set[OutPoint]:
        """Return the coins that running calls have locked. Raises `DecodeError` or `TooNew`."""
        return set[OutPoint]().union(*self.by_call())

    def by_call(self) -> list[frozenset[OutPoint]]:
        """Return the coins of each lock, the newest first. Raises the same errors as `locked`."""
        open_payments.settle_ended_calls()
        held, known = self._read(), self._by_call
        # A lock never changes, so its coins are parsed only once. There can be thousands.
        found = self._by_call = {
            call: known.get(call) or _coins_of(call, held) for call in dict.fromkeys(held.values())
        }
        return [*reversed(found.values())]

    @contextlib.contextmanager
    def lock(self, coins: Collection[OutPoint]) -> Iterator[None]:
        """Lock all of these coins until the running call returns to its user.

        If the `with` block raises, the lock ends at once. Raises `CoinsTaken` if another call has
        locked one of the coins. In this case, none of them is locked.
        """
        call = _new_call()
        try:
            with self._store.locked():
                held = self._read()
                _check_free(coins, held)
                self._write(held | dict.fromkeys(map(str, coins), call))
            self._by_call = {**self._by_call, call: frozenset(coins)}
            yield
        except BaseException:
            self._release(call)
            raise
        open_payments.on_call_end(partial(self._release, call))

    def shrink(self, coin: OutPoint) -> None:
        """Reduce the running call's lock that has this coin to this coin alone.

        Use this after the lock's transaction was published, so that the file stays small during a
        long call. One coin is enough to show other calls that the transaction's call is running.
        """
        call = _new_call()  # a new name, because readers cache the coins of each lock
        try:
            # A full disk is ignored: the whole lock then stays.
            with contextlib.suppress(Unavailable), self._store.locked():
                held = self._read()
                old = held.get(str(coin))
                if old in _CALLS:
                    others = {text: by for text, by in held.items() if by != old}
                    self._write(others | {str(coin): call})
        finally:
            open_payments.on_call_end(partial(self._release, call))

    def _release(self, call: str) -> None:
        _CALLS.discard(call)
        # A full disk is ignored: the lock counts as ended when this process ends, at the latest.
        with contextlib.suppress(Unavailable), self._store.locked():
            self._write(self._read())

    def _read(self) -> dict[str, str]:
        raw = self._store.read(CLAIMS)
        if raw is None:
            return {}
        try:
            body = json.loads(raw)
            TooNew.check(self._store.shown(CLAIMS), body["format"], FORMAT)
            calls = {str(call): _runs(str(call)) for call in set(body["coins"].values())}
            return {str(coin): call for coin, call in body["coins"].items() if calls[call]}
        except TooNew:
            raise
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as exc:
            raise DecodeError(
                f"{self._store.shown(CLAIMS)}: the file is not a valid list of locked coins",
                hint="end your programs that use this network, then delete the file",
            ) from exc

    def _write(self, held: dict[str, str]) -> None:
        # The file need not be synced to disk, because no call survives a loss of power.
        if held:
            self._store.write(CLAIMS, json.dumps({"format": FORMAT, "coins": held}).encode())
        else:
            self._store.remove(CLAIMS)


def _new_call() -> str:
    """Return the name for a new lock, which counts as running until it is released."""
    call = f"{os.getpid()} {start_time(os.getpid())} {secrets.token_hex(8)}"
    _CALLS.add(call)
    return call


def _coins_of(call: str, held: Mapping[str, str]) -> frozenset[OutPoint]:
    return frozenset(OutPoint.from_text(text) for text, by in held.items() if by == call)


def _check_free(coins: Collection[OutPoint], held: Collection[str]) -> None:
    both = [str(coin) for coin in coins if str(coin) in held]
    if both:
        raise CoinsTaken(
            f"{both[0]} is being spent by another call of the same wallet",
            hint="try again when the other call has finished",
        )


def _runs(call: str) -> bool:
    """Whether a call is running. A call of another process counts while that process runs."""
    pid, started, _ = call.split()
    if int(pid) == os.getpid():
        return call in _CALLS
    return str(start_time(int(pid))) == started
