"""Links the recorded calls of a transaction: who called whom, and what each callee paid."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, cast

from grail.client.chain.apps.past_calls import find_callers
from grail.contract.app_class.any_token.amounts import Other, insert_before_sats
from grail.contract.execution.debug.recorded import Recorded
from grail.draft.draft import CARRIER
from grail.payments.session import Session
from grail.protocol.charms.stages import TxStage
from grail.wallet.coins import Coin
from grail.wallet.tx_stages import list_spent_coins


def flatten_call_tree(call: Recorded) -> list[Recorded]:
    """Return a call, and then its callees at any depth.

    Each callee gets its Python class from its caller's app field, and its payments are added to
    the caller's `effects.received`.
    """
    if not call.called or call.effects is None:
        return [call]
    descendants = list[Recorded]()
    received = [*call.effects.received]
    own_tokens = _list_token_ids(call)
    for field, callee in call.called:
        resolved = call.around.apps.get(field) if call.around else None
        direct_call, *nested_calls = flatten_call_tree(
            callee
            if resolved is None
            else replace(callee, python=resolved.app, around=resolved.around)
        )
        assert direct_call.effects is not None
        assert direct_call.description is not None
        extra_tokens, effects = direct_call.effects.with_all_tokens(direct_call.description.amounts)
        gets = zip(
            insert_before_sats(_list_token_ids(direct_call), extra_tokens),
            effects.gets(),
            strict=True,
        )
        received += [
            (_find_token_index(own_tokens, t) if t in own_tokens else Other(t), n)
            for t, n in gets
            if n
        ]
        descendants += [direct_call, *nested_calls]
    return [replace(call, effects=call.effects._replace(received=received)), *descendants]


def _list_token_ids(call: Recorded) -> list[int]:
    """Return the number of each token that an accepted call's coins count. Sats are 0."""
    assert call.effects is not None
    assert call.description is not None
    _, main_fields, _ = call.effects.main_utxo_after
    refs = cast(Any, call.description.tokens)
    return [call.app.token.fe, *(main_fields[ref.field] for ref in refs), 0]


def _find_token_index(tokens: Sequence[int], token: int) -> int:
    """Return a token's position in a coin's amounts. Sats come last."""
    return tokens.index(token) if token else -1


def attach_callees(session: Session, stage: TxStage, calls: Sequence[Recorded]) -> list[Recorded]:
    """Return the user's own calls among those that were read from a chain, with their callees."""
    by_app = {call.app: call for call in calls}
    caller_of = find_callers(session, stage)
    spent = list_spent_coins(stage)
    for call in calls:
        scripts = session.ledger.record.guarded(call.app, session.network)
        collected_coins = [
            c for c in spent if c.output.script in scripts and call.app.nft not in c.charms
        ]
        assert call.effects is not None
        call.effects = call.effects._replace(
            received=[*_iter_collected_amounts(call, collected_coins)]
        )
        if caller := by_app.get(caller_of.get(call.app)):
            caller.called.append(("", call))
    return [call for call in calls if caller_of.get(call.app) not in by_app]


def _iter_collected_amounts(call: Recorded, payments: Sequence[Coin]) -> Iterator[tuple[int, int]]:
    tokens = _list_token_ids(call)
    for coin in payments:
        holdings = [(token.fe, coin.units(token)) for token in coin.charms]
        for token, units in holdings or [(0, coin.sats - CARRIER)]:
            if token in tokens:
                yield _find_token_index(tokens, token), units
