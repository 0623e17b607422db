"""Reads what a step of a sent transaction did, in the form of that step's preview."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from grail.client.app_coins import Answer, Positions
from grail.client.app_results import compute_sender_gains
from grail.client.async_app import AppAction, AsyncDeployedApp, Preview
from grail.client.chain.apps.callees import describe_call_in_stage, read_coin_changes
from grail.client.chain.apps.main_versions import find_main_version, iter_earlier_versions
from grail.client.chain.apps.past_coins import load_app_at, view_coins_after
from grail.client.chain.apps.related_apps import load_description
from grail.client.chain.together.steps import ChainStep
from grail.client.guards.total_limits import SENDER
from grail.client.guards.trade_limits import Quoted
from grail.client.together.opened_coins import CoinId
from grail.client.together.receipts import Gain
from grail.draft.app_call import Asked
from grail.draft.earlier_steps import read_coin_key
from grail.errors import GrailError, Unavailable
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.fact_list import Name
from grail.protocol.charms.stages import TxStage
from grail.wallet.coins import Coin
from grail.wallet.named_values import Gets
from grail.wallet.tx_stages import list_spent_coins


class PaidStep(NamedTuple):
    """What a step of a sent transaction did. `opened` includes the new coins of its callees."""

    preview: Preview
    gain: Gain
    opened: Sequence[CoinId]


def read_action_name(app: AsyncDeployedApp, stage: TxStage) -> str:
    """Return the name of an app's action in a stage."""
    return describe_call_in_stage(app.session, app.contract, stage).action


def read_paid_step(
    step: ChainStep, stage: TxStage, sender: bytes, *, fee: int, returned: Answer
) -> PaidStep:
    """Return what a step did in this stage. No chain has `returned`, so the caller finds it."""
    app = step.app
    version = find_main_version(stage, app.contract)
    assert version is not None  # the app acts in this stage
    chain = load_app_at(app, version, stage)
    views = app.make_decoder(chain)
    changes = read_coin_changes(views, app.contract, stage)
    state = changes.main_utxo_after
    with suppress(Unavailable):  # a transaction that the node has dropped has no maps
        state = views.with_maps(state, None, app.reader.part)

    gain = compute_sender_gains(app.session, app.contract, stage, sender)
    gets, _ = gain
    name = read_action_name(app, stage)
    preview = Preview(
        what=name,
        app=app.name,
        action=AppAction(app, name),
        gets=Gets(gets, app.labels),
        returned=returned,
        state=state,
        coins=Positions(view_coins_after(app, stage)),
        ended=changes.closed_coins,
        _before=changes.main_utxo_before,
        fee=fee,
        arguments=step.arguments,
        quoted=Quoted(chain.height, {(SENDER, token): n for token, n in gets.items()}, {}, {}),
        **app.details_in(stage, sender),
        **views.published(version.coin),
    )

    opened = []
    for coins in (preview.coins, *(callee.coins for callee in preview.called)):
        for coin in map(CoinId.from_view, coins):
            if (coin.kind, coin.serial) not in _index_spent_coins(app.session, stage, coin.app):
                opened.append(coin)
    return PaidStep(preview, gain, opened)


def _index_spent_coins(
    session: Session, stage: TxStage, app: Contract
) -> dict[tuple[int, int], Coin]:
    """Return an app's coins that a stage spends, by their kinds and serial numbers."""
    description = load_description(session, app)
    assert description is not None  # its coins were decoded
    coins = (coin for coin in list_spent_coins(stage) if app.nft in coin.charms)
    return {read_coin_key(description, app, coin): coin for coin in coins}


def recompute_result(step: ChainStep, stage: TxStage, sender: bytes) -> Answer:
    """Run a paid action again for its result. Returns None unless that is certain to be the same.

    This migrates the keyed blocks of 0.16.0 and older. Their results' files are named by all steps,
    which a repeat knows only at its end.
    """
    app = step.app
    method = step.method
    has_result = any(getattr(path, "answer", None) is not None for path in method.paths)
    collects = Name.RECEIVED in app.description.compiled.bundle.fact_names
    uses_other_coins = method.routes or method.has_requests or step.arguments.escrows or collects
    if step.words or uses_other_coins or not has_result:
        return None

    version = find_main_version(stage, app.contract)
    assert version is not None
    previous = next(iter_earlier_versions(app.session.ledger, version), None)
    spent = _index_spent_coins(app.session, stage, app.contract)
    keys = [(handle.kind, handle.serial) for handle in step.arguments.coins]
    if previous is None or not spent.keys() >= set(keys):
        return None

    request = Asked(method, tuple(spent[key] for key in keys), private=step.arguments.private)
    try:
        chain = load_app_at(app, previous, stage)
        outcome = chain.compute_outcome(request, sender)
    except GrailError:
        return None

    # A key does not show whether the repeat has the same arguments, but the next state does.
    views = app.make_decoder(chain)
    paid_coins = read_coin_changes(views, app.contract, stage).after
    paid_states = [(coin.fields, coin.holds) for coin in paid_coins]
    if [(coin.fields, coin.holds) for coin in views.after(outcome)] != paid_states:
        return None
    return views.answer(method, outcome)
