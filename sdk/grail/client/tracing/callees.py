"""Links the recorded calls of a transaction: which app called which, and what that paid it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, cast

from grail.client.app_results import spent_coins
from grail.client.apps.past_calls import callers
from grail.contract.any_token.amounts import Other, widened
from grail.contract.debug.recorded import Recorded
from grail.draft.draft import CARRIER
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.types import Txid
from grail.wallet.coins import Coin


def flattened(call: Recorded) -> list[Recorded]:
    """Return a call, and then its callees at any depth. They get classes from their caller."""
    if not call.called or call.effects is None:
        return [call]
    below, received, own = list[Recorded](), [*call.effects.received], _tokens(call)
    for field, callee in call.called:
        found = call.around.apps.get(field) if call.around else None
        first, *others = flattened(
            callee if found is None else replace(callee, python=found.app, around=found.around)
        )
        assert first.effects is not None
        assert first.description is not None
        more, effects = first.effects.with_all_tokens(first.description.amounts)
        gets = zip(widened(_tokens(first), more), effects.gets(), strict=True)
        received += [(_place(own, t) if t in own else Other(t), n) for t, n in gets if n]
        below += [first, *others]
    return [replace(call, effects=call.effects._replace(received=received)), *below]


def _tokens(call: Recorded) -> list[int]:
    """Return the number of each token that an accepted call's coins count. Sats are 0."""
    assert call.effects is not None
    assert call.description is not None
    pool, refs = call.effects.after[0][1], cast(Any, call.description.tokens)
    return [call.app.token.fe, *(pool[ref.field] for ref in refs), 0]


def _place(tokens: Sequence[int], token: int) -> int:
    return tokens.index(token) if token else -1


def with_callees(session: Session, txid: Txid, calls: Sequence[Recorded]) -> list[Recorded]:
    """Return the user's own calls among those that were read from a chain, with their callees."""
    tx = session.ledger.ever_seen(txid)
    if not calls or tx is None or (acted := spell.parse(tx)) is None:
        return []
    by_app, caller_of = {call.app: call for call in calls}, callers(session, tx, acted)
    spent = spent_coins(session, tx).values()
    for call in calls:
        scripts = session.ledger.record.guarded(call.app, session.network)
        waited = [c for c in spent if c.output.script in scripts and call.app.nft not in c.charms]
        assert call.effects is not None
        call.effects = call.effects._replace(received=[*_collected(call, waited)])
        if caller := by_app.get(caller_of.get(call.app)):
            caller.called.append(("", call))
    return [call for call in calls if caller_of.get(call.app) not in by_app]


def _collected(call: Recorded, payments: Sequence[Coin]) -> Iterator[tuple[int, int]]:
    tokens = _tokens(call)
    for coin in payments:
        held = [(token.fe, coin.units(token)) for token in coin.charms]
        for token, units in held or [(0, coin.sats - CARRIER)]:
            if token in tokens:
                yield _place(tokens, token), units
