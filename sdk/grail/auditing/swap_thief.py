"""Searches for a thief who makes an app use `tx.swap` at a price that she has moved.

Each *target* is a call of the search in which the app has swapped. Its steps are repeated with
real pools behind the exchanges (see `exchange_pools.py`). If zoe may send that call herself, she
sandwiches the app's actions as in `sandwich.py`.

The pools need a price. If the app has a source of prices, an oracle or a pool in a field, then the
pools agree with that source. Otherwise the app cannot know the price, and several are tried.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count
from typing import NamedTuple

from grail.auditing.exchange_pools import (
    ChainWithPools,
    SwapRoute,
    create_pool_chain,
    iter_routes,
    plan_pool,
)
from grail.auditing.leaves import get_amounts, get_argument_type, replace_arguments
from grail.auditing.sandwich import SIZES, SandwichThief, is_app_initial_owner
from grail.auditing.search import Search
from grail.auditing.sequences import replay_steps, try_step
from grail.auditing.thief import (
    INVARIANT_NAME,
    MAX_HOLDINGS,
    MIN_HOLDINGS,
    PUSH,
    ExecutedStep,
    PriceTheft,
    TokenMarket,
)
from grail.auditing.withdrawals import count_held
from grail.contract.audit.named_values import ZOE, NamedApp
from grail.contract.audit.other_apps import ChainOfApps
from grail.contract.audit.steps import (
    AuditState,
    OtherDeployment,
    PriceArgument,
    SearchNode,
    StepInput,
    Value,
    list_escrows,
)
from grail.contract.datatypes.declarations.app_values import offers_swaps
from grail.contract.execution.price import UNIT

RATIOS = ((1, 1), (1, 1_000), (1_000, 1))
"""The ratios of a pool's reserves, if the app has no source of prices. A constant minimum is too
low at one of them, whichever token the app sells."""

DEPTHS = (1, 30)
"""A pool's reserves as multiples of the app's holdings, if the app has a source of prices. Only in
a deep pool can the app trade much within a tight minimum."""

SMALL_PUSH = 0.03
"""A further size of the thief's first trade, for a tight minimum. It moves the price by 6 %."""

CANDIDATES = 40
"""Maximum number of each action's calls that are tried as targets."""

ATTACKS = 2
"""Number of attacks on each action, for each kind of pool."""

KNOWN_CALL_RATE = 0.3
"""Fraction of the thief's calls of the target's action that repeat the target's arguments."""

_HINT = (
    "Anybody can make the app trade, and its min_out is too low at this price. Any constant "
    "minimum is too low at some price, and so is one that the caller or the pool sets. Let only a "
    "trusted user trade, or compute min_out from a signed price."
)


class _Target(NamedTuple):
    """A call in which the app swaps, the node before it, and the routes of all their swaps."""

    node: SearchNode
    call: StepInput
    routes: Sequence[SwapRoute]

    @property
    def has_plain_exchanges(self) -> bool:
        """Whether each exchange trades only one pair, as a `Pool` does."""
        return len({route.exchange for route in self.routes}) == len(self.routes)


class SwapAttack:
    """Continues from the swaps of a finished search, on the app's chain or on a mutant's."""

    def __init__(self, search: Search, chain: ChainOfApps, seed: int) -> None:
        self._search = search
        self._chain = chain
        self._seed = seed
        self._pool_chains: dict[object, ChainOfApps] = {}
        self.attack_counts = Counter[str]()
        """For each action, the number of attacks in which zoe has made it swap."""

    def find_theft(self) -> PriceTheft | None:
        """Return a theft by way of the pools behind the app's exchanges, or None."""
        if hasattr(self._chain.app, INVARIANT_NAME):
            return None

        targets = {action: self._select_targets(action) for action in self._search.evidence.swaps}
        for variant in range(len(RATIOS)):
            earlier_counts = self.attack_counts.copy()
            for action, candidates in targets.items():
                for target in candidates:
                    # An attack on one action usually reaches the others too.
                    if self.attack_counts[action] - earlier_counts[action] >= ATTACKS:
                        break
                    if theft := self._attack_target(target, variant):
                        return theft
        return None

    # ---- targets

    def _select_targets(self, action: str) -> list[_Target]:
        """Return calls of an action after which a theft would show, the simplest ones first."""
        calls = sorted(self._search.evidence.swaps[action], key=lambda call: call[0].depth)
        targets = []
        for node, call in calls:
            if target := self._build_target(node, call):
                targets.append(target)
            if len(targets) == CANDIDATES:
                break
        return sorted(targets, key=lambda target: not target.has_plain_exchanges)

    def _build_target(self, node: SearchNode, call: StepInput) -> _Target | None:
        """Return None unless the app holds enough of a token that the call trades."""
        chain = self._search.chain
        steps = [*node.list_steps(), call]
        if any(map(list_escrows, steps)) or is_app_initial_owner(steps[0]):
            return None

        routes = list(iter_routes(chain.execute(call, node.state).interface_calls))
        tokens = [token for route in routes for token in route.tokens]
        if not set(tokens) <= set(chain.tokens):  # zoe has none of the app's own shares to sell
            return None
        holdings = [count_held(node.state, chain.get_token_index(token)) for token in tokens]
        if not MIN_HOLDINGS <= max(holdings) <= MAX_HOLDINGS:
            return None

        for move in replay_steps(chain, steps[:-1]):
            for route in iter_routes(move.result.interface_calls):
                if set(route.tokens) <= set(chain.tokens):
                    routes.append(route)
        return _Target(node, replace(call, late=0), list(dict.fromkeys(routes)))

    def _attack_target(self, target: _Target, variant: int) -> PriceTheft | None:
        """Attack beside one kind of pools, if zoe can send the target's call there."""
        pools = self._plan_pools(target, variant)
        if not pools:
            return None
        chain = ChainWithPools(self._chain, pools)

        # A real pool may miss the random minimum of one of these calls.
        *steps, call = map(_set_prices_to_one, (*target.node.list_steps(), target.call))
        setup = replay_steps(chain, steps)
        if not setup:
            return None

        # A large trade may move the price too far for the app's minimum.
        state = setup[-1].result.state
        call = replace(call, sender=ZOE)
        if not try_step(chain, call, state):
            smaller = {path: n // 1_000 + 1 for path, n in get_amounts(chain, call).items()}
            call = replace_arguments(chain, call, smaller)
            if not try_step(chain, call, state):
                return None

        thief = _SwapThief(chain, self._seed, call)
        if self._has_price_source(target):
            thief.sizes = (*SIZES, SMALL_PUSH)
        theft = thief.find_theft_after(steps)
        self.attack_counts.update({call.action, *thief.swapping_actions})
        return theft and _show_pools(theft, chain, has_program=target.has_plain_exchanges)

    # ---- pools

    def _plan_pools(self, target: _Target, variant: int) -> dict[SwapRoute, OtherDeployment]:
        """Return a pool for each route, or none if the app has no variant with this number."""
        depth = 1
        if self._has_price_source(target):
            if variant >= len(DEPTHS):
                return {}
            depth = DEPTHS[variant]

        pools: dict[SwapRoute, OtherDeployment] = {}
        state = target.node.state
        for index, route in enumerate(target.routes):
            name = self._name_pool(route, state, [pool.name for pool in pools.values()])
            key = name, index, route.tokens
            if key not in self._pool_chains:
                tokens = sorted(token for token in self._chain.tokens if token in route.tokens)
                self._pool_chains[key] = create_pool_chain(name, index, tokens)

            ratio = self._read_source_ratio(route, state) or RATIOS[variant]
            reserves = self._compute_reserves(route, state, ratio)
            pools[route] = plan_pool(self._pool_chains[key], [depth * units for units in reserves])
        return pools

    def _has_price_source(self, target: _Target) -> bool:
        return self._read_source_ratio(target.routes[0], target.node.state) is not None

    def _read_source_ratio(self, route: SwapRoute, state: AuditState) -> Sequence[int] | None:
        """Return the ratio of reserves that agrees with the app's source of prices, if any."""
        if self._search.generator.price_names:
            return 1, 1  # as `_set_prices_to_one` makes the oracles say

        for chain, other in state.others.values():
            if set(route.tokens) <= set(chain.tokens):
                places = map(chain.get_token_index, route.tokens)
                reserves = [other.main_utxo.holds[place] for place in places]
                if all(reserves):
                    return reserves
        return None

    def _compute_reserves(
        self, route: SwapRoute, state: AuditState, ratio: Sequence[int]
    ) -> list[int]:
        """Return the smallest reserves in this ratio that cover what the app holds."""
        scale = 0.0
        for token, part in zip(route.tokens, ratio, strict=True):
            held = count_held(state, self._chain.get_token_index(token))
            scale = max(scale, max(held, MIN_HOLDINGS) / part)
        return [math.ceil(scale * part) for part in ratio]

    def _name_pool(self, route: SwapRoute, state: AuditState, taken: Sequence[str]) -> str:
        """Return the name of a field that has the route's exchange, or else a new name."""
        fields = self._chain.types[0]
        for (name, type_), value in zip(fields.items(), state.main_utxo.fields, strict=True):
            if value == route.exchange and _is_exchange(type_) and name not in taken:
                return name

        names = (f"pool{number}" for number in count(1))
        return next(name for name in names if name not in (*fields, *taken))


class _SwapThief(SandwichThief):
    """Moves the pools behind the app's exchanges. She knows one call that makes the app swap."""

    chain: ChainWithPools

    def __init__(self, chain: ChainWithPools, seed: int, known_call: StepInput) -> None:
        super().__init__(chain, seed)
        self._known_call = known_call
        self.swapping_actions: set[str] = set()
        """The actions in which she has made the app swap."""

    def _list_pools_to_move(self, state: AuditState) -> list[tuple[str, Sequence[int]]]:
        pools = super()._list_pools_to_move(state)
        return [(path, held) for path, held in pools if path in self.chain.pool_names]

    def _generate_sandwiches(
        self, state: AuditState, swaps: Sequence[ExecutedStep], market: TokenMarket, size: int
    ) -> Iterator[list[ExecutedStep]]:
        """Also move each pool that the app reads, since its minimum may follow that price."""
        yield from super()._generate_sandwiches(state, swaps, market, size)
        if not size:
            return

        direction = market.money, market.goods
        for path, held in self._walk_pools(state):
            if path in self.chain.pool_names or not (held[market.money] and held[market.goods]):
                continue
            source_swaps = self._sample_swaps(state, path)
            push = self._find_swap(state, source_swaps, direction, PUSH * held[market.money])
            if push is None:
                continue

            bought = push.gets[market.goods]
            for moves in super()._generate_sandwiches(push.result.state, swaps, market, size):
                end = moves[-1].result.state
                if sale := self._find_swap(end, source_swaps, direction[::-1], bought):
                    yield [push, *moves, sale]

    def _choose_call(self, action: str, state: AuditState) -> StepInput:
        is_known = action == self._known_call.action
        if is_known and self.generator.random.random() < KNOWN_CALL_RATE:
            return self._known_call
        return super()._choose_call(action, state)

    def _try_step(self, step: StepInput, state: AuditState | None) -> ExecutedStep | None:
        move = super()._try_step(step, state)
        if move and step.sender is ZOE and any(iter_routes(move.result.interface_calls)):
            self.swapping_actions.add(step.action)
        return move


def _is_exchange(type_: object) -> bool:
    return offers_swaps(getattr(type_, "OF", None))


def _set_prices_to_one(step: StepInput) -> StepInput:
    """Return the step with each signed price at 1, which is right for either order of a pair."""
    arguments = dict(step.args)
    for name, value in step.args.items():
        if isinstance(value, PriceArgument):
            arguments[name] = replace(value, value=UNIT)
    return replace(step, args=arguments, prices=dict.fromkeys(step.prices, UNIT))


def _show_pools(theft: PriceTheft, chain: ChainWithPools, *, has_program: bool) -> PriceTheft:
    """Return the theft as a report shows it: with the pools instead of the stand-ins' ids."""
    by_name = {pool.name: pool for pool in chain.pools.values()}
    by_exchange = {route.exchange: pool for route, pool in chain.pools.items()}

    def show_move(move: ExecutedStep) -> ExecutedStep:
        arguments = _replace_exchanges(chain, move.step, by_exchange)
        return replace(move, step=replace(move.step, args=arguments))

    # An exchange inside a list, a record or a map keeps its stand-in's id, which is no real app.
    values = [value for move in (*theft.setup, *theft.moves) for value in move.step.args.values()]
    shown_exchanges = {value for value in values if isinstance(value, NamedApp)}

    return replace(
        theft,
        setup=list(map(show_move, theft.setup)),
        moves=list(map(show_move, theft.moves)),
        hint=_HINT,
        pools=by_name,
        has_program=has_program and shown_exchanges.issuperset(by_exchange),
    )


def _replace_exchanges(
    chain: ChainWithPools, step: StepInput, pools: Mapping[int, OtherDeployment]
) -> dict[str, Value]:
    """Return a step's arguments with the pool of each exchange. For an unused one, any will do."""
    any_pool = next(iter(pools.values()))
    arguments = dict(step.args)
    for name, value in step.args.items():
        if isinstance(value, NamedApp) and _is_exchange(get_argument_type(chain, step, name)):
            arguments[name] = pools.get(value, any_pool)
    return arguments
