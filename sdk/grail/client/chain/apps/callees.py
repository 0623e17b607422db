"""What the callees and children of an action do on a chain, and what they may cost its sender."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from grail.client.app_coins import CoinViews
from grail.client.app_results import CalledApp
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps import past_calls, related_apps
from grail.client.guards.callee_outputs import check_output_cost
from grail.client.results.changes import CoinChanges
from grail.contract.compiled.adapters import looks_like_adapter
from grail.draft.app_call import NO_COIN, Called, Planned
from grail.draft.fee_limit import FeeLimit
from grail.errors import Unavailable
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, script_fe
from grail.protocol.charms.stages import TxStage
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin
from grail.wallet.tx_stages import list_made_coins, list_spent_coins


def describe_planned_callees(session: Session, planned: Planned) -> tuple[CalledApp, ...]:
    """Return the effects on each app that a planned action calls or deploys."""

    def describe_callee(call: Called) -> CalledApp:
        name = AppReader(session, call.app.description, call.app.contract).name
        views = CoinViews(session, call.app, name)
        changes = CoinChanges.from_call(call, views)
        published = views.published(call.outcome)
        return CalledApp.of(call.app.contract, call.asked.method.name, changes, published)

    return _omit_adapters(session, map(describe_callee, planned.called))


def describe_callees_in_stage(
    session: Session, caller: Contract, stage: TxStage
) -> tuple[CalledApp, ...]:
    """Return the effects on an app's callees in a published stage. Raises `Unavailable`."""
    nfts = past_calls.CallFootprint.from_stage(session, stage, caller).nfts - {caller.nft}
    contracts = (app.contract for charms in stage.spell.outs for app in charms if app in nfts)
    callees = (describe_call_in_stage(session, app, stage) for app in dict.fromkeys(contracts))
    return _omit_adapters(session, callees)


def _omit_adapters(session: Session, callees: Iterable[CalledApp]) -> tuple[CalledApp, ...]:
    """An app that only looks like an adapter, and keeps a part of a trade, stays in the result."""

    def is_adapter(callee: CalledApp) -> bool:
        description = callee.contract and related_apps.load_description(session, callee.contract)
        return bool(description and looks_like_adapter(description))

    return tuple(each for each in callees if any(each.gains.values()) or not is_adapter(each))


def describe_call_in_stage(session: Session, app: Contract, stage: TxStage) -> CalledApp:
    """Return the effects on one app that acts in a published stage. Raises `Unavailable`."""
    if (description := related_apps.load_description(session, app)) is None:
        raise Unavailable(f"this machine does not have the description of the callee {app}")
    reader = AppReader(session, description, app)
    views = reader.make_decoder(reader.before_deploy())
    changes = read_coin_changes(views, app, stage)
    main_utxo = _select_app_coins(app, list_made_coins(stage))[0]
    action = description.compiled.bundle.actions[stage.actions[app]].name.partition(".")[0]
    return CalledApp.of(app, action, changes, views.published(main_utxo))


def read_coin_changes(views: CoinViews, app: Contract, stage: TxStage) -> CoinChanges:
    """Return an app's coins before and after a stage of a published transaction."""
    before = _select_app_coins(app, list_spent_coins(stage))
    made = _select_app_coins(app, list_made_coins(stage))
    after = [replace(coin, outpoint=NO_COIN) for coin in made]
    return CoinChanges(list(map(views.decode_coin, before)), list(map(views.decode_coin, after)))


def _select_app_coins(app: Contract, coins: Iterable[Coin]) -> list[Coin]:
    """Return an app's coins among these, the main UTXO first."""
    app_coins = (coin for coin in coins if app.nft in coin.charms)
    return sorted(app_coins, key=lambda coin: kind_of(coin.charms[app.nft]) != 0)


def check_callee_output_cost(plans: Sequence[Planned], label: str, limit: FeeLimit) -> None:
    """Run `check_output_cost` for the steps of one transaction."""
    output_counts = list(map(_count_invoked_outputs, plans))
    check_output_cost(label, output_counts, plans[0].built.fee, limit.most)


def _count_invoked_outputs(planned: Planned) -> int:
    """Count the coins, and the payments to others, that apps add at or below an `invoke`."""
    unknown_apps = set[Contract]()
    count = 0
    for call in planned.called:  # a caller comes before its callees
        transit = call.app.transit
        path = call.outcome.way
        if transit is not None and (
            transit.is_invoked or not unknown_apps.isdisjoint(transit.callers)
        ):
            unknown_apps.add(call.app.contract)
            sender = script_fe(planned.sender)
            count += len(path.coins) - len(call.asked.coins) - (call.app.pool is not None)
            count += sum(
                call.outcome.evaluate_terms(payment.to) != sender for payment in path.payments
            )
    return count
