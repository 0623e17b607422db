"""The apps that an audited app calls through an interface, and the children that it deploys.

A callee's code is unknown, so a *stand-in* replaces it. A stand-in takes all that it may, gives
only what `get=` or `min_out=` demands, and returns a fixed number. But one of the three takes only
half, as an exchange does when its liquidity runs out, and another pays more than a swap's minimum.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any, NamedTuple

from grail.contract.app_class.swaps import GIVES_LESS, TRADE_SIGNATURE
from grail.contract.audit.named_values import ZOE, ZOES_APP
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


class _StandIn(NamedTuple):
    """How a callee behaves. It returns `result` for each of an action's results."""

    result: int
    takes_half: bool = False
    pays_surplus: bool = False


_STAND_INS = (_StandIn(0), _StandIn(30, takes_half=True), _StandIn(MAX_AMOUNT, pays_surplus=True))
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

        stand_ins = dict(zip(self.tokens, _STAND_INS, strict=False))
        stand_ins[ZOES_APP] = _STAND_INS[0]
        return partial(_make_reply, stand_ins[token]) if token in stand_ins else None

    def child(self, app: Any, /) -> ResolvedApp:
        """Return a new child app with a fixed id and empty maps. Nobody uses the child later."""
        context = CallContext(_CHILD, _CHILDS_ADDRESS, {}, {})
        return ResolvedApp(app, None, [{} for _ in app.maps], (0, 0), context, new=True)


def is_swap(request: InterfaceRequest) -> bool:
    """Return whether a request is a trade at a `grail.Exchange`, as `tx.swap` makes one."""
    return bool(request.signature.text == TRADE_SIGNATURE)


def _make_reply(stand_in: _StandIn, request: InterfaceRequest) -> InterfaceReply:
    # Zoe looks for gains at the app's cost, so a callee must not pay her out of its own pocket.
    # Only a trade has a price that can be judged: any other callee takes all from her.
    is_for_zoe = get_plain_call().sender_number == ZOE
    may_take_half = request.may_take_less and (is_swap(request) or not is_for_zoe)

    # The caller's gain of each token, such as {usd: -100, gold: 30}.
    gains = dict(request.least)
    if stand_in.takes_half and may_take_half:
        for token, units in request.least.items():
            if units < 0:
                gains[token] = units // 2  # rounds away from 0, so that it takes something

    if is_swap(request):
        _check_trade(gains.values(), is_for_zoe=is_for_zoe)
        _, amount, bought_token = request.arguments
        if stand_in.pays_surplus and amount and not is_for_zoe:
            gains[bought_token] = gains.get(bought_token, 0) * 11 // 10 + 1

    results = []
    for type_ in request.signature.results:
        results.append(min(stand_in.result, 1) if type_ is Condition else stand_in.result)
    return InterfaceReply(results, gains)


def _check_trade(gains: Collection[int], *, is_for_zoe: bool) -> None:
    """Raise `Refusal` for a gift. Nobody buys for nothing, and zoe at best one for one."""
    is_free = min(gains, default=0) >= 0
    if sum(gains) > 0 and (is_free or is_for_zoe):
        raise Refusal(GIVES_LESS)


def _read_scripted_reply(
    replies: Sequence[ScriptedReply], request: InterfaceRequest
) -> InterfaceReply:
    position = len(get_plain_call().interface_calls)
    shape = len(request.least), len(request.signature.results)
    if position >= len(replies) or tuple(map(len, replies[position])) != shape:
        raise Refusal("the callee has no reply for this call")  # the step took another path
    gains, results = replies[position]
    return InterfaceReply(results, dict(zip(request.least, gains, strict=True)))
