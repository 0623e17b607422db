"""Stops a transaction that needs newer rules than the network's operators have.

Their refusal would leave the wallet's coins reserved. A deploy needs no operator at all, but they
could not check any later transaction of its coins.
"""

from __future__ import annotations

from weakref import WeakKeyDictionary

from grail.draft.assembled import Assembled
from grail.errors import GrailError, InvalidInput
from grail.payments.send_context import SendContext
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.fact_list import SECOND_VERSION, THIRD_VERSION, Name
from grail.protocol.requests.frames import STATUS, Frame, Reply
from grail.quorum.asking import ask_all

OF_OTHER_APPS = (Name.CALL, Name.READ, Name.RECEIVED)
"""The facts that enclaves up to release 0.4 lack."""

_known: WeakKeyDictionary[SendContext, frozenset[int]] = WeakKeyDictionary()
"""The facts that a quorum of each session's operators is known to have."""


def _needed(bundle: Bundle) -> frozenset[int]:
    """The facts by which a wallet tells whether an enclave can read a bundle."""
    if bundle.version == 3:
        return frozenset({*OF_OTHER_APPS, *SECOND_VERSION, THIRD_VERSION})
    if bundle.version == 2:
        return SECOND_VERSION.union(OF_OTHER_APPS)
    is_new = bundle.readable or not bundle.fact_names.isdisjoint(OF_OTHER_APPS)
    return frozenset(OF_OTHER_APPS if is_new else ())


async def check(session: SendContext, built: Assembled) -> None:
    """Raise `InvalidInput` if an app here needs rules that no quorum has."""
    newest = max(built.acts, key=lambda act: len(_needed(act.app.bundle)), default=None)
    if newest is None or (needed := _needed(newest.app.bundle)) <= _known.get(session, set()):
        return
    scope, new, old = session.scope(), set[int](), set[int]()

    def take(operator: int, said: Reply | GrailError, _: float) -> bool:
        if isinstance(said, Reply):
            (new if said.refusal is None else old).add(operator)
        return len(new) >= scope.quorum or len(old) > scope.n - scope.quorum

    frame, hosts = Frame(STATUS, sorted(map(int, needed))), session.ranked(scope.keys)
    await ask_all(hosts, range(scope.n), frame, take, seconds=session.limits.answer)
    if len(new) >= scope.quorum:
        _known[session] = needed
    elif old:  # if operators are only silent, the next steps report that
        what = "interfaces and factories" if needed & SECOND_VERSION else "calls between apps"
        does = "works with other apps"
        if THIRD_VERSION in needed:
            does, what = "publishes many words in a call", "large journals"
        raise InvalidInput(
            f"{newest.app.name} {does}, but too many of this network's operators "
            f"run a release that has no {what}: nothing was paid",
            hint="upgrade the operators: on a devnet, `grail devnet upgrade`",
        )
