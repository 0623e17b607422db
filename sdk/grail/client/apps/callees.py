"""What the callees and children of an action do on a chain, and what they may cost its sender."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from grail.bitcoin.tx import Tx
from grail.client.app_coins import CoinViews
from grail.client.app_reader import AppReader
from grail.client.app_results import CalledApp, spent_coins
from grail.client.apps import others, past_calls
from grail.client.apps.changes import CoinChanges
from grail.client.trade_limits import stale
from grail.display import amount
from grail.draft.app_call import NO_COIN, Called, Planned
from grail.draft.draft import CARRIER
from grail.draft.fee_limit import FeeLimit
from grail.errors import Unavailable
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract, script_fe
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin

USUAL_OUTPUTS = 16
"""How many new outputs of unknown callees a sender pays for unasked: two actions' payments."""


def planned_calls(session: Session, planned: Planned) -> tuple[CalledApp, ...]:
    """Return what each app does that a planned action calls or deploys."""

    def of(call: Called) -> CalledApp:
        name = AppReader(session, call.app.description, call.app.contract).name
        views = CoinViews(session, call.app, name)
        changes, published = CoinChanges.of(call, views), views.published(call.outcome)
        return CalledApp.of(call.app.contract, call.asked.method.name, changes, published)

    return tuple(map(of, planned.called))


def calls_in(session: Session, caller: Contract, tx: Tx) -> tuple[CalledApp, ...]:
    """Return the same for an app's action in a published transaction. Raises `Unavailable`."""
    acted = spell.parse(tx)
    assert acted is not None  # every action has one
    nfts = past_calls.Part.of(session, tx, acted, caller).nfts - {caller.nft}
    outputs = [Coin(NO_COIN, *each) for each in zip(tx.outputs, acted.outs, strict=False)]
    numbers = {acted.contracts[proof.contract]: proof.action for proof in acted.proofs}

    def of(app: Contract) -> CalledApp:
        if (description := others.stored(session, app)) is None:
            raise Unavailable(f"this machine lacks the description of the callee {app}")
        reader = AppReader(session, description, app)
        views = reader.views(reader.before_deploy())
        before, after = (
            _guarded(app, each) for each in (spent_coins(session, tx).values(), outputs)
        )
        changes = CoinChanges([*map(views.of, before)], [*map(views.of, after)])
        action = description.compiled.bundle.actions[numbers[app]].name.partition(".")[0]
        return CalledApp.of(app, action, changes, views.published(after[0]))

    in_order = (app.contract for coin in outputs for app in coin.charms if app in nfts)
    return tuple(map(of, dict.fromkeys(in_order)))


def _guarded(app: Contract, coins: Iterable[Coin]) -> list[Coin]:
    """Return an app's coins among these, the pool first."""
    own = (coin for coin in coins if app.nft in coin.charms)
    return sorted(own, key=lambda coin: kind_of(coin.charms[app.nft]) != 0)


def check_outputs(plans: Sequence[Planned], what: str, limit: FeeLimit) -> None:
    """Raise `LimitMissed` if apps behind an interface make the sender pay for many outputs.

    Neither `pay=` nor the operators count the sats that carry an output (threat G26).
    """
    sats, fee = CARRIER * sum(map(_new_outputs, plans)), plans[0].built.fee
    most = max(CARRIER * USUAL_OUTPUTS * len(plans), (limit.most or 0) - fee)
    if sats > most:
        raise stale(
            f"{what} calls apps through an interface that take {amount(sats)} of yours for their "
            f"outputs, expected at most {most:,}",
            sats,
            most,
            f"nothing was sent. Look at a preview, and send that; or allow these sats and the fee "
            f"with fee_limit={sats + fee}, or --fee-limit",
        )


def _new_outputs(planned: Planned) -> int:
    """Count the coins, and the payments to others, that apps add at or below an `invoke`."""
    unknown, count = set[Contract](), 0
    for call in planned.called:  # a caller comes before its callees
        transit, path = call.app.transit, call.outcome.way
        if transit is not None and (transit.is_invoked or not unknown.isdisjoint(transit.callers)):
            unknown.add(call.app.contract)
            sender = script_fe(planned.sender)
            count += len(path.coins) - len(call.asked.coins) - (call.app.pool is not None)
            count += sum(call.outcome.value(each.to) != sender for each in path.payments)
    return count
