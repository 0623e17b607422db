"""Keeps some of an app's simulated calls, which `sim.check()` adds to its sample calls."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import islice, zip_longest
from typing import Any

from grail.contract.execution.debug.recorded import Recorded, record_call_inputs
from grail.contract.execution.plain.call import PlainCall

MAX_KINDS = 128
CALLS_PER_KIND = 16
_MAX_UNREAD_ENTRIES = 64


class KeptCalls:
    """The latest calls of each kind. Calls that end differently have probably branched so."""

    def __init__(self) -> None:
        self._calls: dict[object, deque[PlainCall]] = {}

    def add(self, kind: object, call: PlainCall) -> None:
        """Keep a call. `kind` has its method, and what it changed or where it was rejected."""
        if call.around is not None:  # it would keep its whole simulation in memory
            return
        if (calls := self._calls.get(kind)) is not None:
            calls.append(call)
        elif len(self._calls) < MAX_KINDS:
            self._calls[kind] = deque([call], CALLS_PER_KIND)

    def __iter__(self) -> Iterator[Recorded]:
        """Yield the inputs of the calls, first one of each kind."""
        for calls in zip_longest(*map(reversed, self._calls.values())):
            yield from map(_record_inputs, filter(None, calls))


def _record_inputs(call: Any) -> Recorded:
    recorded = record_call_inputs(call)
    maps = []
    for seen, entries in zip(recorded.maps, call.maps, strict=True):
        # A rule may depend on a map's size, so entries that the call has not read count too.
        unread = (item for item in entries._content.items() if item[0] not in entries._reads)  # noqa: SLF001 -- public names belong to the app's methods
        maps.append(dict([*seen.items(), *islice(unread, _MAX_UNREAD_ENTRIES)]))
    recorded.maps = maps
    return recorded
