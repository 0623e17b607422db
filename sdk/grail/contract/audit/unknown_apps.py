"""The apps that an audited app calls through an interface, and the children that it deploys."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from grail.contract.datatypes.values import MAX_AMOUNT, Condition
from grail.contract.execution.plain.around import (
    CallContext,
    CalleeStub,
    InterfaceReply,
    InterfaceRequest,
    ResolvedApp,
)

_RESULTS = (0, 30, MAX_AMOUNT)
_CHILD = 9_001
_CHILDS_ADDRESS = 9_002


class WorstCaseApps(NamedTuple):
    """Callees that do the worst that a call's bounds allow. Users also hold their `tokens`."""

    tokens: Sequence[int]

    def find(self, token: int, /) -> CalleeStub | None:
        """See `AppResolver`."""
        results = dict(zip(self.tokens, _RESULTS, strict=False))
        return partial(_make_reply, results[token]) if token in results else None

    def child(self, app: Any, /) -> ResolvedApp:
        """See `AppResolver`. Nobody uses the child later."""
        context = CallContext(_CHILD, _CHILDS_ADDRESS, {}, {})
        return ResolvedApp(app, None, [{} for _ in app.maps], (0, 0), context, new=True)


def _make_reply(result: int, request: InterfaceRequest) -> InterfaceReply:
    types = request.signature.results
    return InterfaceReply(
        [min(result, 1) if t is Condition else result for t in types], request.least
    )
