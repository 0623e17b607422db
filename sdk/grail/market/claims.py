"""`Claims`: finds the wallets that may own something in an app whose rules a market cannot value.

A lending app, for example, takes collateral and keeps a record. Counting only balances would show
that collateral as the wallet's loss, and as the app's gain.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import chain

from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.market.valuation import Holdings, add_holdings
from grail.simulation.engine.changes import Effect
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import SATS_NUMBER, AppState, World


def _iter_recorded_numbers(call: Plan) -> Iterator[int]:
    """Yield the numbers in the guarded coins and the map entries that a call uses."""
    tx = call.tx
    for coin in (*tx.before[1:], *tx.after[1:]):
        yield from coin.fields
    for entries in tx.maps:
        for key, value in chain(get_map_reads(entries).items(), get_map_writes(entries).items()):
            yield from key
            yield from value or ()


def _iter_stored_numbers(state: AppState) -> Iterator[int]:
    yield from state.pool.fields
    for position in state.coins.values():
        yield from position.coin.fields
    for entries in state.maps:
        for key, value in entries.items():
            yield from key
            yield from value or ()


class Claims:
    """Finds claims in the apps that have moved tokens during a run.

    A wallet has a claim in each of these cases:

    - The app's state names the wallet, now or at the start of a run.
    - The wallet holds the app's shares, at one of these times.
    - The wallet has paid into the app without such a record, and has not got everything back.

    Only the last case applies to `valued_apps`, whose positions the market can value.
    """

    def __init__(self, valued_apps: Collection[bytes], priced_tokens: Collection[int]) -> None:
        self._valued_apps = valued_apps
        self._priced_tokens = priced_tokens
        self._active_apps = dict[bytes, None]()
        self._earlier_claimants = dict[bytes, set[int]]()
        self._unrecorded_flows = dict[tuple[bytes, int], Holdings]()

    def note_start(self, world: World) -> None:
        """Remember the claims with which a run starts, since a liquidation may end one."""
        for key, state in world.apps.items():
            if key not in self._valued_apps:
                claimants = self._find_claimants(world, state)
                self._earlier_claimants.setdefault(key, set()).update(claimants)

    def _find_claimants(self, world: World, state: AppState) -> set[int]:
        claimants = set(world.balances).intersection(_iter_stored_numbers(state))
        if (shares := state.tokens[0]) not in self._priced_tokens:
            claimants.update(owner for owner, held in world.balances.items() if held.get(shares))
        return claimants

    def prepare_call(self, call: Plan) -> list[Effect]:
        """Return the effects that note an app's activity."""
        key = call.state.app.key
        if key in self._active_apps or key in self._valued_apps:
            return []
        has_moved_tokens = any(call.gets) or bool(call.tx.paid) or bool(call.orders)
        return [(self._active_apps.__setitem__, (key, None))] * has_moved_tokens

    def prepare_payment(self, plan: Plan) -> list[Effect]:
        """Return the effects that note a wallet's call other than a swap or a liquidity call."""
        app = plan.state.app.key
        flows = dict(zip(plan.tokens, plan.gets, strict=True))
        flows[SATS_NUMBER] -= plan.carrier
        earlier_flows = self._unrecorded_flows.get((app, plan.sender))
        if earlier_flows is None:
            is_one_way = min(flows.values()) < 0 >= max(flows.values())
            if not is_one_way or self._records_sender(plan):
                return []
        total = add_holdings(earlier_flows or {}, flows)
        return [(self._unrecorded_flows.__setitem__, ((app, plan.sender), total))]

    def _records_sender(self, plan: Plan) -> bool:
        return any(
            plan.sender in chain(_iter_recorded_numbers(call), call.tx.main_utxo_after.fields)
            for call in (plan, *plan.called)
            if call.state.app.key not in self._valued_apps
        )

    def list_claims(self, world: World) -> Mapping[bytes, set[int]]:
        """Return the owners who have a claim of unknown worth, by app."""
        claims = {
            key: self._find_claimants(world, state) | self._earlier_claimants.get(key, set())
            for key in self._active_apps
            if (state := world.apps.get(key)) is not None
        }
        for (key, owner), flows in self._unrecorded_flows.items():
            if key in world.apps and min(flows.values()) < 0:
                claims.setdefault(key, set()).add(owner)
        return claims
