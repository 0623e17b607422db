"""Searches for a call's largest amount on one state of a chain. It sends and prints nothing."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from grail.client.arguments.app_arguments import Arguments
from grail.client.max_amount.request import MaxAmount
from grail.client.max_amount.search import find_max
from grail.client.max_amount.trials import Trial, TrialEffects
from grail.client.max_amount.turns import search_in_turns
from grail.client.results.call_moves import iter_call_moves
from grail.display import format_amount
from grail.draft.app_call import AppCall, Called, Planned, draft_app_call
from grail.draft.draft import Purse
from grail.errors import InsufficientFunds
from grail.payments.coin_selection import protect_payments
from grail.payments.session import Session
from grail.wallet.coins import list_plain_coins

FEE_RESERVE = 10_000
"""The sats that "max" leaves if its call pays sats, so that a later call can pay its fee."""

MAX_SEARCHES = 3
"""Maximum number of searches in a row for an app that others change during each of them."""


class MaxSearch:
    """The arguments of a call, with the number for their "max" from the latest search.

    `prepare_call` looks up the call's coins and prices in the present state.
    """

    def __init__(
        self, session: Session, arguments: Arguments, prepare_call: Callable[[], AppCall]
    ) -> None:
        assert arguments.max_request is not None
        self.arguments = arguments
        self._session = session
        self._request = arguments.max_request
        self._prepare_call = prepare_call
        self._latest: tuple[object, MaxAmount] | None = None

    def run(self, funding: Purse) -> MaxAmount:
        """Search with these coins, unless nothing has changed. Raises as `find_max` does."""
        call, funding = self._prepare_call(), self._protect_payments(funding)
        largest = self._get_cached(call, funding)
        if largest is None:
            run_trial = _make_trial(call, self._request.parameter, funding)
            largest = find_max(call.asked.method, self._request, run_trial)
        return self._accept(call, funding, largest)

    async def run_in_turns(self, funding: Purse) -> MaxAmount:
        """As `run`, but other tasks of the event loop run between the trials."""
        call, funding = self._prepare_call(), self._protect_payments(funding)
        if (largest := self._get_cached(call, funding)) is not None:
            return self._accept(call, funding, largest)
        searches = 0
        while True:
            search = partial(find_max, call.asked.method, self._request)
            run_trial = _make_trial(call, self._request.parameter, funding)
            largest = await search_in_turns(search, run_trial)
            searches += 1
            current_call = self._prepare_call()
            if current_call.app == call.app or searches == MAX_SEARCHES:
                return self._accept(call, funding, largest)
            call = current_call

    def _protect_payments(self, funding: Purse) -> Purse:
        # Since a smaller amount needs no further coin, "max" never cancels another payment.
        return protect_payments(self._session, funding, lambda _: None)

    def _get_cached(self, call: AppCall, funding: Purse) -> MaxAmount | None:
        # `call.app` does not show the apps behind an interface.
        if self._latest is None or call.asked.method.has_requests:
            return None
        inputs, largest = self._latest
        return largest if inputs == (call.app, call.asked, funding) else None

    def _accept(self, call: AppCall, funding: Purse, largest: MaxAmount) -> MaxAmount:
        self._latest = (call.app, call.asked, funding), largest
        largest = _add_waiting_units(largest, funding)
        self.arguments = self.arguments.with_max(largest)
        return largest


def _make_trial(call: AppCall, parameter: str, funding: Purse) -> Trial:
    def run_trial(stored: int) -> TrialEffects:
        asked = replace(call.asked, private={**call.asked.private, parameter: stored})
        planned = draft_app_call(call.app, asked, funding, call.script_of)
        _check_fee_reserve(planned, funding)
        calls: list[Planned | Called] = [planned, *planned.called]
        writes = [
            ((index, write.shape.name, write.key), write.old, write.new)
            for index, each in enumerate(calls)
            for write in each.outcome.writes
        ]
        return TrialEffects([*iter_call_moves(planned)], [*map(_list_fields, calls)], writes)

    return run_trial


def _add_waiting_units(largest: MaxAmount, funding: Purse) -> MaxAmount:
    if largest.is_all or largest.payment is None or not largest.payment.is_paid_in:
        return largest
    token = largest.payment.asset
    waiting = [coin for coin in funding.waiting if coin.height is None]
    if token is None:
        return replace(largest, waiting_units=sum(coin.sats for coin in list_plain_coins(waiting)))
    return replace(largest, waiting_units=sum(coin.units(token) for coin in waiting))


def _list_fields(call: Planned | Called) -> list[int]:
    """Return the fields of a call's coins, without the journal: an event may repeat any number."""
    main_utxo, *coins = call.outcome.way.coins
    journal = call.app.description.journal
    count = len(main_utxo.fields) - (len(journal.fields) if journal else 0)
    fields = *main_utxo.fields[:count], *(field for coin in coins for field in coin.fields)
    return [*map(call.outcome.evaluate_terms, fields)]


def _check_fee_reserve(planned: Planned, funding: Purse) -> None:
    if planned.sats >= 0:
        return
    built = planned.built
    spent = {spend.coin.outpoint for spend in built.spends}
    unspent = (coin for coin in (*funding.coins, *funding.waiting) if coin.outpoint not in spent)
    assert built.spell is not None
    with_charms = {index for index, charms in enumerate(built.spell.outs) if charms}
    change = (
        output.sats
        for index, output in enumerate(built.tx.outputs)
        if output.script == funding.keep_at and index not in with_charms
    )
    remaining = sum(coin.sats for coin in list_plain_coins(unspent)) + sum(change)
    if remaining < (reserve := max(FEE_RESERVE, 2 * built.fee)):
        raise InsufficientFunds(
            f"the call would leave {format_amount(remaining)}, "
            f'and "max" keeps {reserve:,} for later fees',
            hint="get more sats, or pass a number",
            missing=reserve - remaining,
        )
