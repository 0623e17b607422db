"""Reads from a chain what the checks of an app's callees need, at a deploy and at a call."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from grail.client.chain.apps import related_apps
from grail.client.chain.apps.payee_checks import iter_payments
from grail.client.guards.late_payments import Arrival, iter_late_payment_risks
from grail.client.guards.leaf_values import read_state_fields
from grail.contract.app_class.other_apps.links import Invoke
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.display import amount
from grail.display.amounts import SATS_DENOMINATION
from grail.draft.app_call import NO_COIN, AppOnChain, Called, Planned
from grail.draft.draft import CARRIER
from grail.payments.session import Session
from grail.protocol.charms.app import App, script_fe
from grail.types import TxOut
from grail.wallet.coins import Coin
from grail.zk.r1cs import MODULUS


def check_deploy(session: Session, app: Any, fields: Mapping[str, int]) -> None:
    """Run `check_callees` for a new app, whose callees' descriptions have been fetched."""
    # These load the tracer, which most commands do not need.
    from grail.contract.callee_checks.deploy import CallerFacts, check_callees
    from grail.contract.callee_checks.field_values import DeployedCallee

    def find_callee(number: int) -> DeployedCallee | None:
        if (token := session.ledger.token(number)) is None:
            return None
        description = related_apps.load_description(session, token.contract)
        main_utxo = next(iter(session.ledger.holders(token.contract.nft, 0)), None)
        if description is None or main_utxo is None:
            return None
        values = read_state_fields(description.main_utxo, main_utxo.charms[token.contract.nft])
        names = (name for name, _ in description.main_utxo.fields)
        describe = partial(_select_if_paying, description)
        return DeployedCallee(dict(zip(names, values, strict=True)), describe)

    def name_app(number: int) -> str:
        token = session.ledger.token(number)
        return f"{number:064x}" if token is None else session.labels.show(token)

    check_callees(CallerFacts(app), fields, find_callee, name_app)


def _select_if_paying(description: Description) -> Description | None:
    paths = (path for method in description.offers.values() for path in method.paths)
    is_paying = any(isinstance(path, ExecutionPath) and path.payments for path in paths)
    return description if is_paying else None


def iter_call_risks(
    session: Session,
    planned: Planned,
    label: str,
    arguments: Collection[int],
    plan_again: Callable[[AppOnChain], Planned],
) -> Iterator[Warning]:
    """Run `iter_late_payment_risks`. `arguments` has the numbers of the call's arguments."""
    app = planned.app
    if app.pool is None or not any(call.outcome.way.payments for call in planned.called):
        return
    main_utxo = app.pool
    address = script_fe(app.script)
    users = set(arguments) - {address, script_fe(planned.sender)}

    def sum_gains(call: Planned) -> Mapping[App | None, int]:
        gains = Counter[App | None]({**call.flows})
        gains[None] += call.sats + call.carrier - CARRIER * _count_collected_coins(call)
        calls: list[Planned | Called] = [call, *call.called]
        for owner, token, units in (payment for each in calls for payment in iter_payments(each)):
            if owner in users:
                gains[token] += units
        return gains

    def run_trial(token: App | None, units: int, arrival: Arrival) -> Mapping[App | None, int]:
        if arrival is Arrival.AT_CALL:
            gains = Counter(sum_gains(planned))
            gains.update(_measure_prompt_gains(planned, token, {*users, script_fe(planned.sender)}))
            return gains
        if arrival is Arrival.WAITING:
            payment = _add_units(Coin(NO_COIN, TxOut(CARRIER, app.script)), token, units)
            return sum_gains(plan_again(replace(app, waiting=(*app.waiting, payment))))
        return sum_gains(plan_again(replace(app, pool=_add_units(main_utxo, token, units))))

    def format_amount(token: App | None, units: int) -> str:
        unit = SATS_DENOMINATION if token is None else session.labels.denomination(token)
        return amount(units, unit)

    payments = [
        (token, units)
        for call in planned.called
        for owner, token, units in iter_payments(call)
        if owner == address
    ]
    yield from iter_late_payment_risks(
        label, payments, sum_gains(planned), run_trial, format_amount
    )


def _measure_prompt_gains(
    planned: Planned, token: App | None, users: Collection[int]
) -> Counter[App | None]:
    """Return what users would gain if callees behind interfaces paid a token to the app at once.

    Only a token in a call's bounds is an input of the circuit. For any other, and for the callee of
    an app field, the compiler has already reduced a difference of balances to a constant.
    """
    outcome = planned.outcome
    address = script_fe(planned.app.script)
    late_units = Counter[int]()
    for call in planned.called:
        for owner, paid_token, units in iter_payments(call):
            if (owner, paid_token) == (address, token):
                late_units[call.app.contract.token.fe] += units
    private = dict(outcome.private)
    gains = Counter[App | None]()
    for request in outcome.way.links.requests:
        if not isinstance(request, Invoke) or request.route:
            continue
        names = {outcome.value(terms): f"units{i}" for i, terms in enumerate(request.tokens)}
        name = request.prefix + ("sats" if token is None else names.get(token.fe, ""))
        if name in private:
            units = late_units[outcome.value(request.app)]
            private[name] = (private[name] + units) % MODULUS
            gains[token] += units
    if not gains[token]:
        return Counter()
    wires, _ = outcome.way.run_once(outcome.facts, private)
    gains.update(_sum_kept_units(planned, users))
    gains.subtract(_sum_kept_units(replace(planned, outcome=replace(outcome, wires=wires)), users))
    return gains


def _sum_kept_units(planned: Planned, users: Collection[int]) -> Counter[App | None]:
    """Return what an action leaves in the app's coins, or pays to others than these users."""
    outcome = planned.outcome
    fields = [outcome.value(terms) for terms in outcome.way.main_utxo_after.fields]
    kept = Counter[App | None]({planned.app.contract.token: -outcome.minted})
    for coin in outcome.way.coins:
        kept.update(planned.app.units(outcome, coin.units, fields))
        kept[None] += outcome.value(coin.sats)
    for owner, token, units in iter_payments(planned):
        if owner not in users:
            kept[token] += units
    return kept


def _count_collected_coins(planned: Planned) -> int:
    """Count the payments that a call collects. Their carrier sats are no part of a payout."""
    spent = {each.outpoint for each in planned.built.tx.inputs}
    return sum(coin.outpoint in spent for coin in planned.app.waiting)


def _add_units(coin: Coin, token: App | None, units: int) -> Coin:
    if token is None:
        return replace(coin, output=TxOut(coin.sats + units, coin.output.script))
    return replace(coin, charms={**coin.charms, token: coin.units(token) + units})
