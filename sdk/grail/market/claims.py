"""`Claims`: finds the wallets that may own something in an app whose rules a market cannot value.

A lending app, for example, takes collateral and keeps a record. Counting only balances would show
that collateral as the wallet's loss, and as the app's gain.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from copy import copy
from itertools import chain

from grail.client.metrics.specs import Subject
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.market.declared_claims import list_claim_specs, takes_shares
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


def _iter_undeclared_numbers(state: AppState) -> Iterator[int]:
    """Yield an app's stored numbers, except in the coins and maps that its claims describe."""
    specs = list_claim_specs(state)
    if not specs:
        yield from state.pool.fields
    declared_kinds = {spec.kind for spec in specs}
    for position in state.coins.values():
        if position.coin.kind not in declared_kinds:
            yield from position.coin.fields
    if any(not spec.kind and Subject.OWNER in spec.roles.values() for spec in specs):
        return
    for entries in state.maps:
        for key, value in entries.items():
            yield from key
            yield from value or ()


class Claims:
    """Finds undeclared claims: in the apps that have moved tokens in a run, or declare others.

    A wallet has a claim in each of these cases:

    - The app's state names the wallet, now or at the start of a run.
    - The wallet holds the app's shares, at one of these times.
    - The wallet has paid into the app without such a record, and has not got everything back.

    Only the last case applies to `valued_apps`, whose positions the market can value. It
    does not apply to an app that declares claims.
    """

    def __init__(self, valued_apps: Collection[bytes], priced_tokens: Collection[int]) -> None:
        self._valued_apps = valued_apps
        self._priced_tokens = priced_tokens
        self._active_apps = dict[bytes, None]()
        self._earlier_claimants = dict[bytes, set[int]]()
        self._unrecorded_flows = dict[tuple[bytes, int], Holdings]()

    def copy(self) -> Claims:
        """Return an object that later transactions do not change."""
        clone = copy(self)
        clone._active_apps = dict(self._active_apps)  # noqa: SLF001 -- the same class
        clone._earlier_claimants = dict(self._earlier_claimants)  # noqa: SLF001
        clone._unrecorded_flows = dict(self._unrecorded_flows)  # noqa: SLF001
        return clone

    @staticmethod
    def is_declared(world: World, app: bytes) -> bool:
        """Whether an app has a metric with `claim=True`."""
        return app in world.apps and bool(list_claim_specs(world.apps[app]))

    def note_start(self, world: World) -> None:
        """Remember the claims with which a run starts, since a liquidation may end one."""
        for key, state in world.apps.items():
            if key not in self._valued_apps:
                claimants = self._find_claimants(world, state)
                self._earlier_claimants[key] = claimants | self._earlier_claimants.get(key, set())

    def _find_claimants(self, world: World, state: AppState) -> set[int]:
        claimants = set(world.balances).intersection(_iter_undeclared_numbers(state))
        shares = state.share_token
        if not (shares in self._priced_tokens or any(map(takes_shares, list_claim_specs(state)))):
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
            for key, state in world.apps.items()
            if key not in self._valued_apps
            if key in self._active_apps or self.is_declared(world, key)
        }
        for (key, owner), flows in self._unrecorded_flows.items():
            if key in world.apps and min(flows.values()) < 0 and not self.is_declared(world, key):
                claims.setdefault(key, set()).add(owner)
        return claims
