"""Searches for a thief who moves the price in a pool that the app reads or calls.

She trades in that pool, uses the app, and trades back, all in one block. Her gain is counted at the
pool's price before her first trade. A gain that she can have without moving the price is no theft.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import accumulate

from grail.auditing.leaves import replace_arguments
from grail.auditing.theft_code import TheftPlan
from grail.auditing.thief import (
    MAX_HOLDINGS,
    MIN_HOLDINGS,
    PUSH,
    STATES,
    ExecutedStep,
    PriceTheft,
    PriceThief,
    TokenMarket,
    compute_rate,
)
from grail.contract.audit.named_values import APP
from grail.contract.audit.other_apps import ChainOfApps
from grail.contract.audit.steps import (
    AuditState,
    OtherDeployment,
    SearchNode,
    StepInput,
    list_escrows,
)

SIZES = (PUSH, 0.25)
"""The thief's first trade, as multiples of what the pool holds."""

Direction = tuple[int, int]
"""The places of the token that a trade pays, and of the one that it gets."""


class SandwichThief(PriceThief):
    """Attacks one app by way of the apps in its fields."""

    chain: ChainOfApps
    sizes: Sequence[float] = SIZES

    def _select_targets(self, nodes: Iterable[SearchNode]) -> Iterator[list[StepInput]]:
        """Yield short call sequences after which the app can pay a deep pool's fees."""

        def rank(node: SearchNode) -> tuple[float, int]:
            own = node.state.main_utxo.holds
            best = 0.0
            for _, held in self._walk_pools(node.state):
                deep = [index for index, n in enumerate(held) if MIN_HOLDINGS <= n <= MAX_HOLDINGS]
                if len(deep) > 1:
                    ratios = [
                        own[index] / held[index] for index in deep if own[index] <= MAX_HOLDINGS
                    ]
                    best = max([best, *ratios])
            return -min(best, 1), node.depth

        seen: list[StepInput] = []
        for node in sorted({id(candidate): candidate for candidate in nodes}.values(), key=rank):
            if len(seen) == 2 * STATES or not rank(node)[0]:
                return
            steps = node.list_steps()
            is_plain = not any(map(list_escrows, steps)) and not is_app_initial_owner(steps[0])
            if is_plain and steps[0] not in seen:
                seen.append(steps[0])
                yield steps

    def _walk_pools(
        self, state: AuditState, prefix: str = ""
    ) -> Iterator[tuple[str, Sequence[int]]]:
        """Yield the path of each other app, and what it holds of the app's tokens."""
        for field, (chain, other) in state.others.items():
            held: dict[int, int] = dict(zip(chain.tokens, other.main_utxo.holds[1:], strict=False))
            yield prefix + field, self.chain.order_amounts(held)
            yield from self._walk_pools(other, f"{prefix}{field}.")

    def _attack(self, setup: Sequence[ExecutedStep], state: AuditState) -> PriceTheft | None:
        for path, held in self._list_pools_to_move(state):
            swaps = self._sample_swaps(state, path)
            for direction in sorted({move.trade for move in swaps if move.trade}):
                if moves := self._attack_through_pool(state, swaps, held, direction):
                    cause = f"the app trusts the present price in {path}, which zoe can move"
                    return PriceTheft(setup, *moves, cause)
        return None

    def _list_pools_to_move(self, state: AuditState) -> list[tuple[str, Sequence[int]]]:
        return list(self._walk_pools(state))

    def _sample_swaps(self, state: AuditState, path: str) -> list[ExecutedStep]:
        """Return trades of the thief in the app at this path, for each action and direction."""
        names = self.generator.get_field_generator(path, state).direct_actions
        actions = [f"{path}.{name}" for name in names]
        return [move for move in self._sample_moves(state, actions, tries=12) if move.trade]

    def _attack_through_pool(
        self,
        state: AuditState,
        swaps: Sequence[ExecutedStep],
        held: Sequence[int],
        direction: Direction,
    ) -> tuple[list[ExecutedStep], TokenMarket] | None:
        """Return moves that rob the app and begin with a trade in this direction, or None."""
        money, goods = direction
        buy, sell = (
            self._find_swap(state, swaps, w, held[w[0]] // 100)
            for w in (direction, direction[::-1])
        )
        if buy is None or sell is None:
            return None
        market = TokenMarket(
            money, goods, compute_rate(goods, money, sell), 1 / compute_rate(money, goods, buy)
        )

        def gain(moves: Sequence[ExecutedStep]) -> float:
            return sum(map(market.profit, moves))

        honest: float | None = None
        for size in self.sizes:
            for moves in self._generate_sandwiches(state, swaps, market, round(size * held[money])):
                self.has_attacked = True
                if market.is_theft(state, moves):
                    if honest is None:
                        honest = max(
                            [0, *map(gain, self._generate_sandwiches(state, swaps, market, 0))]
                        )
                    if gain(moves) > 2 * honest:
                        return moves, market
        return None

    def _generate_sandwiches(
        self, state: AuditState, swaps: Sequence[ExecutedStep], market: TokenMarket, size: int
    ) -> Iterator[list[ExecutedStep]]:
        """Yield calls of the app between two trades. With a `size` of 0, there are no trades."""
        direction = market.money, market.goods

        def add_front_run(moves: list[ExecutedStep]) -> list[ExecutedStep]:
            push = size and self._find_swap(_get_final_state(state, moves), swaps, direction, size)
            return [*moves, push] if push else moves

        def add_back_run(moves: list[ExecutedStep]) -> list[ExecutedStep]:
            bought = sum(m.gets[market.goods] for m in moves if m.result.other)
            sale = bought and self._find_swap(
                _get_final_state(state, moves), swaps, direction[::-1], bought
            )
            return [*moves, sale] if sale else moves

        def add_redemption(moves: list[ExecutedStep]) -> list[ExecutedStep]:
            """Add the call that redeems all her shares for the most."""
            now = _get_final_state(state, moves)
            shares = sum(move.gets[0] for move in moves)
            steps = (
                replace_arguments(self.chain, move.step, {name: shares})
                for move in self._sample_moves(now, self.generator.actions)
                for name in self._list_amount_names(move.step)
                if move.gets[0] < 0
            )
            redemptions = filter(None, (self._try_step(step, now) for step in steps))
            best = max(redemptions, key=market.profit, default=None)
            return [*moves, best] if best else moves

        def proceeds(first: list[ExecutedStep], move: ExecutedStep) -> float:
            return market.profit(add_back_run([*first, move])[-1])

        for first in self._generate_preludes(state, add_front_run([])):
            now = _get_final_state(state, first)
            for move in self._sample_moves(now, self.generator.actions, tries=20):
                if move.gets[0] > 0:  # shares that are sold at a moved price
                    yield add_redemption(
                        add_back_run([*first, self._size_deposit(now, move, market)])
                    )
                elif max(move.gets) > 0:
                    start = (
                        self._optimize_move(now, move, partial(compute_rate, *move.trade))
                        if move.trade
                        else move
                    )
                    yield add_back_run([*first, self._optimize_move(now, start, market.profit)])
            for move in self._find_free_calls(now):
                if (
                    move.result.state.main_utxo.holds != now.main_utxo.holds
                ):  # the app itself has traded
                    yield add_back_run(
                        [*first, self._optimize_move(now, move, partial(proceeds, first))]
                    )
        for move in self._sample_moves(state, self.generator.actions):
            if move.gets[0] > 0:  # shares that are redeemed at a moved price
                yield add_back_run(
                    add_redemption(add_front_run([self._size_deposit(state, move, market)]))
                )

    def _size_deposit(
        self, state: AuditState, sample: ExecutedStep, market: TokenMarket
    ) -> ExecutedStep:
        """Return a call like this one that pays in what the app's two tokens are worth."""
        held = state.main_utxo.holds
        worth = held[market.money] + held[market.goods] * market.price
        return self._optimize_move(
            state, sample, lambda move: _score_nearness(-market.profit(move), worth)
        )

    def _generate_preludes(
        self, state: AuditState, push: list[ExecutedStep]
    ) -> Iterator[list[ExecutedStep]]:
        """Yield the push alone; with the next height; and with a call that may store the price."""
        starts = [push, [*push, self._wait(_get_final_state(state, push))]][: 1 + self.reads_height]
        yield from starts
        for start in starts:
            now = _get_final_state(state, start)
            for move in self._find_free_calls(now):
                if move.result.state.main_utxo.holds == now.main_utxo.holds:
                    yield [*start, move]

    def _find_free_calls(self, state: AuditState) -> Iterator[ExecutedStep]:
        """Yield an allowed call of each action in which the thief neither pays nor gets."""
        for action in self.generator.actions:
            steps = (self._choose_call(action, state) for _ in range(6))
            moves = (self._try_step(step, state) for step in steps if not list_escrows(step))
            if free_call := next((move for move in moves if move and not any(move.gets)), None):
                yield free_call

    def _find_swap(
        self, state: AuditState, swaps: Sequence[ExecutedStep], direction: Direction, units: int
    ) -> ExecutedStep | None:
        """Return a trade that pays these units, or about as many."""
        samples = [move.step for move in swaps if move.trade == direction]
        for step in samples:
            amounts = self._list_amount_names(step)
            for name in amounts:  # the others may be limits
                arguments = {**dict.fromkeys(amounts, 1), name: units}
                move = self._try_step(replace_arguments(self.chain, step, arguments), state)
                if move and move.trade == direction and move.gets[direction[0]] == -units:
                    return move

        allowed = next(filter(None, (self._try_step(step, state) for step in samples)), None)
        return allowed and self._optimize_move(
            state, allowed, lambda m: _score_nearness(-m.gets[direction[0]], units)
        )


def _score_nearness(amount: float, target: float) -> float:
    return -abs(math.log(max(1, amount) / max(1, target)))


def _get_final_state(state: AuditState, moves: Sequence[ExecutedStep]) -> AuditState:
    return moves[-1].result.state if moves else state


def is_app_initial_owner(step: StepInput) -> bool:
    """Return whether a deployment names the app as an owner, which no program can repeat."""
    arguments = step.args.values()
    others = (argument.step for argument in arguments if isinstance(argument, OtherDeployment))
    return any(argument is APP for argument in arguments) or any(map(is_app_initial_owner, others))


def plan_sandwich(theft: PriceTheft) -> TheftPlan:
    """Return the plan of a theft that needs no further pool. Its amounts count at the old price."""
    market = theft.market
    moves = theft.moves
    money, goods = (
        -min(0, *accumulate(move.gets[index] for move in moves))
        for index in (market.money, market.goods)
    )
    capital = money + goods * market.price
    profit = sum(map(market.profit, moves))
    return TheftPlan(theft, market.money, market.goods, None, (), round(capital), round(profit))
