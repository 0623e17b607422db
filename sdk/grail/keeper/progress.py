"""What a keeper stores beside its wallet's key: how far it has read, and what is not final yet."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from grail.errors import DecodeError, TooNew

FORMAT = 1


@dataclass
class Cursor:
    """The position of an event handler in its app's history.

    - `start`: the handler gets the events of the blocks above this height.
    - `call`, `height`: the last call that it has read, and its block. Without a call, the handler
      reads on above `height`.
    - `due`: the events for which the handler has not returned yet, as `CALL/INDEX`.
    - `payments`: for each event, the idempotency keys of its transactions that are not final.
    - `delivered`: the newest calls whose events a handler without keys has had, with their heights.
    """

    start: int
    height: int
    call: str = ""
    due: list[str] = field(default_factory=list)
    payments: dict[str, list[str]] = field(default_factory=dict)
    delivered: dict[str, int] = field(default_factory=dict)


@dataclass
class KeeperProgress:
    """The stored state of a wallet's keeper.

    - `keeper`: a random id of the keeper that was started last.
    - `pending`: the txids of the unfinished transactions that handlers have begun, with the height.
    - `cursors`: by the handler's name, its app and its event.
    """

    keeper: str = ""
    pending: dict[str, int] = field(default_factory=dict)
    cursors: dict[str, Cursor] = field(default_factory=dict)

    def serialize(self) -> bytes:
        """Encode the state as JSON."""
        return json.dumps({"format": FORMAT, **vars(self)}, default=vars).encode()

    @classmethod
    def parse(cls, raw: bytes, path: str) -> KeeperProgress:
        """Decode the file at `path`. Raises `DecodeError` or `TooNew`."""
        try:
            body = json.loads(raw)
            TooNew.check(path, body["format"], FORMAT)
            pending = {txid: _require_type(height, int) for txid, height in body["pending"].items()}
            cursors = {name: _parse_cursor(fields) for name, fields in body["cursors"].items()}
            return cls(_require_type(body["keeper"], str), pending, cursors)
        except TooNew:
            raise
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as exc:
            raise DecodeError(
                f"{path}: the file is not a valid keeper progress file",
                hint="delete it, and pass since=HEIGHT to the event handlers. "
                "If their names stay the same, they will not pay for an event twice",
            ) from exc


def _parse_cursor(body: dict[str, Any]) -> Cursor:
    start = _require_type(body["start"], int)
    height = _require_type(body["height"], int)
    payments = {event: _require_strings(keys) for event, keys in body["payments"].items()}
    delivered = {
        call: _require_type(call_height, int) for call, call_height in body["delivered"].items()
    }
    return Cursor(
        start,
        height,
        _require_type(body["call"], str),
        _require_strings(body["due"]),
        payments,
        delivered,
    )


def _require_strings(values: object) -> list[str]:
    return [_require_type(value, str) for value in _require_type(values, list)]


def _require_type[T](value: object, kind: type[T]) -> T:
    if not isinstance(value, kind):
        raise TypeError(kind.__name__)
    return value


class ProgressFile:
    """Reads and writes a `KeeperProgress`, and skips the work if nothing has changed."""

    def __init__(
        self, path: str, read: Callable[[], bytes | None], write: Callable[[bytes], None]
    ) -> None:
        self._path = path
        self._read = read
        self._write = write
        self._raw: bytes | None = None
        self.state = KeeperProgress()

    def load(self, *, discard: bool = False) -> None:
        """Read the file again, because a revert may have replaced it.

        With `discard`, unsaved changes are dropped even if the file is the same.
        """
        if (raw := self._read()) != self._raw or discard:
            self.state = KeeperProgress() if raw is None else KeeperProgress.parse(raw, self._path)
            self._raw = raw

    def save(self) -> None:
        """Write the state, synced to disk. Raises `Unavailable`."""
        if (raw := self.state.serialize()) != self._raw:
            self._write(raw)
            self._raw = raw
