"""Lists what a call on a chain moves, for trials that compare it with other arguments."""

from __future__ import annotations

from collections.abc import Iterator

from grail.client.guards.moved_tokens import SENDER, Move
from grail.draft.app_call import Called, Planned
from grail.draft.draft import CARRIER


def iter_call_moves(planned: Planned) -> Iterator[Move]:
    """Yield what the sender gets, each payment, and each change of an app's holdings."""
    yield from ((token, SENDER, units) for token, units in planned.flows.items())
    yield None, SENDER, planned.sats
    calls: list[Planned | Called] = [planned, *planned.called]
    for index, call in enumerate(calls):
        outcome = call.outcome
        main_output = outcome.way.main_utxo_after
        fields = [outcome.evaluate_terms(terms) for terms in main_output.fields]
        for token, units in call.app.evaluate_units(outcome, main_output.units, fields).items():
            before = call.app.pool.units(token) if call.app.pool else 0
            yield token, f"app {index}", units - before
        # `planned.sats` includes the sats that only carry a new or a closed coin.
        spent_coins = filter(None, (call.app.pool, *call.asked.coins))
        sats_before = sum(coin.sats - CARRIER for coin in spent_coins)
        sats_after = sum(outcome.evaluate_terms(coin.sats) - CARRIER for coin in outcome.way.coins)
        yield None, f"app {index}", sats_after - sats_before
        for payment in outcome.way.payments:
            amounts = call.app.evaluate_units(outcome, payment.units, fields)
            yield from ((token, "payees", units) for token, units in amounts.items())
            if not amounts:
                yield None, "payees", outcome.evaluate_terms(payment.sats)


def is_deposit(planned: Planned) -> bool:
    """Whether a call's sender pays more into its apps than a withdrawal would."""
    # Shares and an app's own tokens are paid in to take money out.
    contracts = {call.app.contract for call in planned.called} | {planned.app.contract}
    pays_tokens = any(
        units < 0 and token.contract not in contracts for token, units in planned.flows.items()
    )
    # Even a withdrawal pays the sats that carry its outputs.
    return pays_tokens or -planned.sats > CARRIER * len(planned.built.tx.outputs)
