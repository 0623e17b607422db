"""Reads from a chain what an app held after each of its actions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import filterfalse

from grail.client.app_coins import (
    CoinView,
)
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.callees import read_coin_changes
from grail.client.overview.series import is_escrow, sum_holdings
from grail.client.results.app_history import AppEvent
from grail.wallet.tx_stages import find_stage


def trace_holdings(
    app: AsyncDeployedApp,
    events: Sequence[AppEvent],
    state: CoinView,
    positions: Sequence[CoinView],
) -> list[Counter[str]]:
    """Return what all of the app's coins held after each of its newest actions, and then now."""
    views = app.make_decoder(app.get_chain_state())
    has_guarded_coins = len(app.description.coins) > 1
    guarded = sum_holdings(filterfalse(is_escrow, positions))
    totals = [Counter(state.holds) + guarded]
    for event in reversed(events):
        totals.append(Counter(event.state.holds) + guarded)
        if has_guarded_coins and (stage := find_stage(app.session.ledger, event.txid, event.stage)):
            changes = read_coin_changes(views, app.contract, stage)
            guarded += sum_holdings(changes.before[1:])
            guarded -= sum_holdings(changes.after[1:])
    return totals[::-1]
