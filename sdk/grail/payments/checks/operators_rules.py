"""Stops a transaction that needs newer rules than the network's operators have.

Their refusal would leave the wallet's coins reserved. A deploy needs no operator at all, but they
could not check any later transaction of its coins.
"""

from __future__ import annotations

from weakref import WeakSet

from grail.draft.assembled import Assembled
from grail.errors import GrailError, InvalidInput
from grail.payments.send_context import SendContext
from grail.protocol.charms.fact_list import Name
from grail.protocol.requests.frames import STATUS, Frame, Reply
from grail.quorum.asking import ask_all

OF_OTHER_APPS = (Name.CALL, Name.READ, Name.RECEIVED)
"""The facts that enclaves up to release 0.4 lack."""

_upgraded: WeakSet[SendContext] = WeakSet()


async def check(session: SendContext, built: Assembled) -> None:
    """Raise `InvalidInput` if an app here works with other apps, and no quorum knows such apps."""
    names = [
        act.app.name
        for act in built.acts
        if act.app.bundle.readable or not act.app.bundle.fact_names.isdisjoint(OF_OTHER_APPS)
    ]
    if not names or session in _upgraded:
        return
    scope, new, old = session.scope(), set[int](), set[int]()

    def take(operator: int, said: Reply | GrailError, _: float) -> bool:
        if isinstance(said, Reply):
            (new if said.refusal is None else old).add(operator)
        return len(new) >= scope.quorum or len(old) > scope.n - scope.quorum

    frame, hosts = Frame(STATUS, [*map(int, OF_OTHER_APPS)]), session.ranked(scope.keys)
    await ask_all(hosts, range(scope.n), frame, take, seconds=session.limits.answer)
    if len(new) >= scope.quorum:
        _upgraded.add(session)
    elif old:  # if operators are only silent, the next steps report that
        raise InvalidInput(
            f"{names[0]} works with other apps, but too many of this network's operators run a "
            "release that has no calls between apps: nothing was paid",
            hint="upgrade the operators: on a devnet, `grail devnet upgrade`",
        )
