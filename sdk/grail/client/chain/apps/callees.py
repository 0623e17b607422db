"""What the callees and children of an action do on a chain, and what they may cost its sender."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from grail.bitcoin.tx import Tx
from grail.client.app_coins import CoinViews
from grail.client.app_results import CalledApp, find_spent_coins
from grail.client.chain.app_reader import AppReader
from grail.client.chain.apps import past_calls, related_apps
from grail.client.guards.callee_outputs import check_output_cost
from grail.client.results.changes import CoinChanges
from grail.draft.app_call import NO_COIN, Called, Planned
from grail.draft.fee_limit import FeeLimit
from grail.errors import Unavailable
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract, script_fe
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin


def describe_planned_callees(session: Session, planned: Planned) -> tuple[CalledApp, ...]:
    """Return the effects on each app that a planned action calls or deploys."""

    def describe_callee(call: Called) -> CalledApp:
        name = AppReader(session, call.app.description, call.app.contract).name
        views = CoinViews(session, call.app, name)
        changes = CoinChanges.from_call(call, views)
        published = views.published(call.outcome)
        return CalledApp.of(call.app.contract, call.asked.method.name, changes, published)

    return tuple(map(describe_callee, planned.called))


def describe_callees_in_tx(session: Session, caller: Contract, tx: Tx) -> tuple[CalledApp, ...]:
    """Return the effects on an app's callees in a published transaction. Raises `Unavailable`."""
    tx_spell = spell.parse(tx)
    assert tx_spell is not None  # every action has one
    nfts = past_calls.CallFootprint.from_tx(session, tx, tx_spell, caller).nfts - {caller.nft}
    contracts = (app.contract for charms in tx_spell.outs for app in charms if app in nfts)
    return tuple(describe_call_in_tx(session, app, tx) for app in dict.fromkeys(contracts))


def describe_call_in_tx(session: Session, app: Contract, tx: Tx) -> CalledApp:
    """Return the effects on one app that acts in a published transaction. Raises `Unavailable`."""
    if (description := related_apps.load_description(session, app)) is None:
        raise Unavailable(f"this machine does not have the description of the callee {app}")
    tx_spell = spell.parse(tx)
    assert tx_spell is not None  # every action has one
    outputs = [Coin(NO_COIN, *pair) for pair in zip(tx.outputs, tx_spell.outs, strict=False)]
    action_numbers = {tx_spell.contracts[proof.contract]: proof.action for proof in tx_spell.proofs}
    reader = AppReader(session, description, app)
    views = reader.views(reader.before_deploy())
    changes = read_coin_changes(session, views, app, tx)
    main_utxo = _select_app_coins(app, outputs)[0]
    action = description.compiled.bundle.actions[action_numbers[app]].name.partition(".")[0]
    return CalledApp.of(app, action, changes, views.published(main_utxo))


def read_coin_changes(session: Session, views: CoinViews, app: Contract, tx: Tx) -> CoinChanges:
    """Return an app's coins before and after a published transaction."""
    tx_spell = spell.parse(tx)
    assert tx_spell is not None  # every action has one
    outputs = [Coin(NO_COIN, *pair) for pair in zip(tx.outputs, tx_spell.outs, strict=False)]
    before = _select_app_coins(app, find_spent_coins(session, tx).values())
    after = _select_app_coins(app, outputs)
    return CoinChanges(list(map(views.of, before)), list(map(views.of, after)))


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
            count += sum(call.outcome.value(payment.to) != sender for payment in path.payments)
    return count
