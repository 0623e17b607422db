"""Runs a chain's call again, as if its callees' payments to the app had arrived."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, cast

from grail.client.chain.apps.payee_checks import iter_payments
from grail.client.guards.late_payments import (
    Arrival,
    CallResult,
    StoredValues,
    find_owner_fields,
    group_plain_values,
    group_stored_values,
    iter_late_payment_risks,
)
from grail.contract.app_class.other_apps.links import Invoke
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.datatypes.maps.witness import is_own_access_input
from grail.contract.execution.plain.around import PromptPayments, walk_nested_calls
from grail.display import format_amount
from grail.display.amounts import SATS_DENOMINATION
from grail.draft.app_call import NO_COIN, AppOnChain, Called, Planned
from grail.draft.draft import CARRIER
from grail.payments.session import Session
from grail.protocol.charms.app import App, script_fe
from grail.types import TxOut
from grail.wallet.coins import Coin
from grail.zk.r1cs import MODULUS

if TYPE_CHECKING:  # it loads the tracer, which most commands do not need
    from grail.contract.execution.plain.call import PlainCall

type Asset = App | None
"""A token, or None for sats."""


def iter_call_risks(
    session: Session,
    planned: Planned,
    label: str,
    arguments: Collection[int],
    plan_again: Callable[[AppOnChain], Planned],
) -> Iterator[Warning]:
    """Run `iter_late_payment_risks`. `arguments` has the numbers of the call's arguments."""
    if planned.app.pool is None or not any(call.outcome.way.payments for call in planned.called):
        return

    def format_payment(token: Asset, units: int) -> str:
        unit = SATS_DENOMINATION if token is None else session.labels.get_denomination(token)
        return format_amount(units, unit)

    users = {*arguments, script_fe(planned.sender)} - {script_fe(planned.app.script)}
    payments = [(token, units) for _, token, units in _iter_late_payments(planned)]
    trials = _ChainTrials(planned, users, plan_again)
    yield from iter_late_payment_risks(label, payments, trials, format_payment)


def _iter_late_payments(planned: Planned) -> Iterator[tuple[int, Asset, int]]:
    """Yield each callee's payment to the app, after the number of the app's own callee above it."""
    address = script_fe(planned.app.script)
    own_calls = [record for _, record in planned.outcome.call.called]
    own_callee = 0
    for call in planned.called:  # each comes before the calls that it makes
        if call.outcome.call in own_calls:
            own_callee = call.app.contract.token.fe
        for owner, token, units in iter_payments(call):
            if owner == address:
                yield own_callee, token, units


@dataclass(frozen=True)
class _ChainTrials:
    """The `ArrivalTrials` of a chain, which plan a call again as if a payment had arrived."""

    planned: Planned
    users: Collection[int]
    plan_again: Callable[[AppOnChain], Planned]

    def compare(self, token: Asset, units: int, arrival: Arrival) -> Sequence[CallResult[Asset]]:
        app = self.planned.app
        can_keep = token in {None, app.contract.token, *app.find_known_tokens()}
        if arrival is not Arrival.AT_CALL and not can_keep:
            return self._read_plan(self.planned), self._read_plan(self.planned)
        match arrival:
            case Arrival.WAITING:
                payment = _add_units(Coin(NO_COIN, TxOut(CARRIER, app.script)), token, units)
                trial_app = replace(app, waiting=(*app.waiting, payment))
            case Arrival.BEFORE:
                trial_app = replace(app, pool=_add_units(cast(Coin, app.pool), token, units))
            case Arrival.AT_CALL:
                return self._compare_at_call(token)
        return self._read_plan(self.planned), self._read_plan(self.plan_again(trial_app))

    def replace_stored_sender(self) -> _ChainTrials | None:
        app = self.planned.app
        sender = script_fe(self.planned.sender)
        if not (indexes := find_owner_fields(app.description.main_utxo, app.pool_fields, sender)):
            return None
        main_utxo = cast(Coin, app.pool)
        state = list(cast(Any, main_utxo.charms[app.contract.nft]))
        for index in indexes:  # any owner will do whose address the ledger knows
            state[1 + index] = script_fe(self.planned.called[0].app.script).to_bytes(32)
        main_utxo = replace(main_utxo, charms={**main_utxo.charms, app.contract.nft: state})
        return replace(self, planned=self.plan_again(replace(app, pool=main_utxo)))

    def _read_plan(self, planned: Planned) -> CallResult[Asset]:
        gains = Counter[Asset]({**planned.flows})
        gains[None] += planned.sats + planned.carrier - CARRIER * _count_collected_coins(planned)
        calls: list[Planned | Called] = [planned, *planned.called]
        for owner, token, units in (payment for each in calls for payment in iter_payments(each)):
            if owner in self.users and owner != script_fe(planned.sender):  # `flows` has those
                gains[token] += units
        return CallResult(gains, self._group_values(planned.outcome))

    def _group_values(self, outcome: Outcome) -> StoredValues:
        coin_classes = self.planned.app.description.coins
        coins = [
            (
                coin.kind,
                join_field_pieces(
                    coin_classes[coin.kind].means, map(outcome.evaluate_terms, coin.fields)
                ),
                (
                    *(outcome.evaluate_terms(terms) for _, terms in coin.units),
                    outcome.evaluate_terms(coin.sats),
                ),
            )
            for coin in outcome.way.coins
        ]
        writes = [(write.shape, {write.key: write.new}) for write in outcome.writes]
        return group_stored_values(coin_classes, coins, writes, self.users)

    def _compare_at_call(self, token: Asset) -> Sequence[CallResult[Asset]]:
        """Use the class if it is at hand, because the circuit may lack what the author wrote.

        The compiler reduces a difference of balances to a constant, unless the token is in the
        bounds of a call through an interface. A deploy rejects most such classes, but the apps of
        earlier releases remain, and an argument can name the app as the payee.
        """
        late_units = Counter[int]()
        for callee, paid_token, units in _iter_late_payments(self.planned):
            if paid_token == token:
                late_units[callee] += units
        if self.planned.outcome.call.replay is None:
            trial, added_units = _run_circuit_with_payments(self.planned, token, late_units)
            return (
                self._read_outcome(self.planned.outcome, {}),
                self._read_outcome(trial, {token: added_units}),
            )
        payments = PromptPayments(0 if token is None else token.fe, late_units)
        return self._run_class(None), self._run_class(payments)

    def _read_outcome(self, outcome: Outcome, added: Mapping[Asset, int]) -> CallResult[Asset]:
        """The users get all that the app neither keeps nor pays to others, up to a constant."""
        app = self.planned.app
        fields = [outcome.evaluate_terms(terms) for terms in outcome.way.main_utxo_after.fields]
        gains = Counter(added)
        gains[app.contract.token] += outcome.minted
        for coin in outcome.way.coins:
            gains.subtract(app.evaluate_units(outcome, coin.units, fields))
            gains[None] -= outcome.evaluate_terms(coin.sats) - CARRIER
        for owner, token, units in iter_payments(replace(self.planned, outcome=outcome)):
            if owner not in self.users:
                gains[token] -= units
        return CallResult(gains, self._group_values(outcome))

    def _run_class(self, payments: PromptPayments | None) -> CallResult[Asset]:
        app = self.planned.app
        record = self.planned.outcome.call
        context = record.around._replace(prompt_payments=payments)
        maps = [tree.entries for tree in app.trees_at(app.pool)]  # a trial may read other keys
        tx: PlainCall = replace(record, maps=maps, around=context).replay.run_trial()
        gains = Counter(tx.get_sender_amounts_by_token())
        for run in (tx, *(nested_call.tx for nested_call in walk_nested_calls(tx))):
            for owner, number, units in run.payments(run.own[0]):
                if owner in self.users:
                    gains[number or None] += units
        tokens: dict[int | None, Asset] = {None: None, app.contract.token.fe: app.contract.token}
        tokens.update(app.tokens.items())
        return CallResult(
            {tokens[number]: units for number, units in gains.items() if number in tokens},
            group_plain_values(app.description.coins, tx, self.users),
        )


def _run_circuit_with_payments(
    planned: Planned, token: Asset, late_units: Mapping[int, int]
) -> tuple[Outcome, int]:
    """Return the outcome if callees behind interfaces gave these units too, and how many fit in."""
    outcome = planned.outcome
    inputs = {name: n for name, n in outcome.private.items() if not is_own_access_input(name)}
    private = {**planned.asked.private, **inputs}
    added_units = 0
    for request in outcome.way.links.requests:
        if not isinstance(request, Invoke) or request.route:
            continue
        names = {
            outcome.evaluate_terms(terms): f"units{i}" for i, terms in enumerate(request.tokens)
        }
        name = request.prefix + ("sats" if token is None else names.get(token.fe, ""))
        if name in private:
            units = late_units[outcome.evaluate_terms(request.app)]
            private[name] = (private[name] + units) % MODULUS
            added_units += units
    if not added_units:
        return outcome, 0
    trees = planned.app.trees_at(planned.app.pool)
    return planned.asked.method.follow(outcome.facts, private, trees=trees), added_units


def _count_collected_coins(planned: Planned) -> int:
    """Count the payments that a call collects. Their carrier sats are no part of a payout."""
    spent = {each.outpoint for each in planned.built.tx.inputs}
    return sum(coin.outpoint in spent for coin in planned.app.waiting)


def _add_units(coin: Coin, token: Asset, units: int) -> Coin:
    if token is None:
        return replace(coin, output=TxOut(coin.sats + units, coin.output.script))
    return replace(coin, charms={**coin.charms, token: coin.units(token) + units})
