"""The apps that an audited app calls through an interface, and the children that it deploys."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from grail.contract.app_class.swaps import GIVES_LESS, TRADE_SIGNATURE
from grail.contract.audit.named_values import ZOE
from grail.contract.audit.steps import ScriptedReply
from grail.contract.datatypes.values import MAX_AMOUNT, Condition
from grail.contract.execution.plain.around import (
    CallContext,
    CalleeStub,
    InterfaceReply,
    InterfaceRequest,
    ResolvedApp,
)
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.running import get_plain_call

_RESULTS = (0, 30, MAX_AMOUNT)
_CHILD = 9_001
_CHILDS_ADDRESS = 9_002


class WorstCaseApps(NamedTuple):
    """Callees that do the worst that a call's bounds allow. Users also hold their `tokens`.

    With `replies`, any id is a callee, and the calls get these replies in their order.
    """

    tokens: Sequence[int]
    replies: Sequence[ScriptedReply] = ()

    def find(self, token: int, /) -> CalleeStub | None:
        """Return a stub with this token's worst-case or scripted replies, or None."""
        if self.replies and token:
            return partial(_read_scripted_reply, self.replies)
        results = dict(zip(self.tokens, _RESULTS, strict=False))
        return partial(_make_reply, results[token]) if token in results else None

    def child(self, app: Any, /) -> ResolvedApp:
        """Return a new child app with a fixed id and empty maps. Nobody uses the child later."""
        context = CallContext(_CHILD, _CHILDS_ADDRESS, {}, {})
        return ResolvedApp(app, None, [{} for _ in app.maps], (0, 0), context, new=True)


def _make_reply(result: int, request: InterfaceRequest) -> InterfaceReply:
    # Zoe looks for gains at the app's cost. An exchange that gave her more units than it took would
    # pay those itself, so she trades at one for one or worse.
    is_generous = request.signature.text == TRADE_SIGNATURE and sum(request.least.values()) > 0
    if is_generous and get_plain_call().sender_number == ZOE:
        raise Refusal(GIVES_LESS)
    types = request.signature.results
    return InterfaceReply(
        [min(result, 1) if t is Condition else result for t in types], request.least
    )


def _read_scripted_reply(
    replies: Sequence[ScriptedReply], request: InterfaceRequest
) -> InterfaceReply:
    position = len(get_plain_call().interface_calls)
    shape = len(request.least), len(request.signature.results)
    if position >= len(replies) or tuple(map(len, replies[position])) != shape:
        raise Refusal("the callee has no reply for this call")  # the step took another path
    gains, results = replies[position]
    return InterfaceReply(results, dict(zip(request.least, gains, strict=True)))
