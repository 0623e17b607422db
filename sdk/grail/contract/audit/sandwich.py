"""Searches for a thief who moves the price in a pool that the app reads or calls.

She trades in that pool, uses the app, and trades back, all in one block. Her gain is counted at the
pool's price before her first trade. A gain that she can have without moving the price is no theft.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate

from grail.contract.audit.other_apps import APP, ChainOfApps
from grail.contract.audit.simulation import Deed, Moment, OtherDeployment, State, escrows
from grail.contract.audit.theft_code import Plan
from grail.contract.audit.thief import (
    LEAST,
    MOST,
    PUSH,
    STATES,
    Market,
    Move,
    Theft,
    Thief,
    rate_of,
)

SIZES = (PUSH, 0.25)
"""The thief's first trade, as multiples of what the pool holds."""

Way = tuple[int, int]
"""The places of the token that a trade pays, and of the one that it gets."""


class SandwichThief(Thief):
    """Attacks one app by way of the apps in its fields."""

    chain: ChainOfApps

    def _targets(self, moments: Iterable[Moment]) -> Iterator[list[Deed]]:
        """Yield short stories in which the app holds enough to pay the fees of a deep pool."""

        def rank(moment: Moment) -> tuple[float, int]:
            own, best = moment.state.pool.holds, 0.0
            for _, held in self._pools(moment.state):
                if len(deep := [at for at, n in enumerate(held) if LEAST <= n <= MOST]) > 1:
                    best = max(best, *(own[at] / held[at] for at in deep if own[at] <= MOST), 0)
            return -min(best, 1), moment.steps

        seen: list[Deed] = []
        for moment in sorted({id(each): each for each in moments}.values(), key=rank):
            if len(seen) == 2 * STATES or not rank(moment)[0]:
                return
            deeds = moment.story()
            is_plain = not any(map(escrows, deeds)) and not _owns_from_the_start(deeds[0])
            if is_plain and deeds[0] not in seen:
                seen.append(deeds[0])
                yield deeds

    def _pools(self, state: State, above: str = "") -> Iterator[tuple[str, Sequence[int]]]:
        """Yield the path of each other app, and what it holds of the app's tokens."""
        for field, (chain, other) in state.others.items():
            held: dict[int, int] = dict(zip(chain.tokens, other.pool.holds[1:], strict=False))
            yield above + field, self.chain.in_units(held)
            yield from self._pools(other, f"{above}{field}.")

    def _attack(self, story: Sequence[Move], state: State) -> Theft | None:
        for path, held in self._pools(state):
            actions = [f"{path}.{name}" for name in self.players.at(path, state).direct]
            swaps = [move for move in self._samples(state, actions, tries=12) if move.trade]
            for way in sorted({move.trade for move in swaps if move.trade}):
                if moves := self._in_pool(state, swaps, held, way):
                    cause = f"the app trusts the present price in {path}, which zoe can move"
                    return Theft(story, *moves, cause)
        return None

    def _in_pool(
        self, state: State, swaps: Sequence[Move], held: Sequence[int], way: Way
    ) -> tuple[list[Move], Market] | None:
        """Return moves that rob the app and begin with a trade in this direction, or None."""
        money, goods = way
        buy, sell = (self._swap(state, swaps, w, held[w[0]] // 100) for w in (way, way[::-1]))
        if buy is None or sell is None:
            return None
        market = Market(money, goods, rate_of(goods, money, sell), 1 / rate_of(money, goods, buy))

        def gain(moves: Sequence[Move]) -> float:
            return sum(map(market.profit, moves))

        honest: float | None = None
        for size in SIZES:
            for moves in self._sandwiches(state, swaps, market, round(size * held[money])):
                if market.robs(state, moves):
                    if honest is None:
                        honest = max([0, *map(gain, self._sandwiches(state, swaps, market, 0))])
                    if gain(moves) > 2 * honest:
                        return moves, market
        return None

    def _sandwiches(
        self, state: State, swaps: Sequence[Move], market: Market, size: int
    ) -> Iterator[list[Move]]:
        """Yield calls of the app between two trades. With a `size` of 0, there are no trades."""
        way = market.money, market.goods

        def pushed(moves: list[Move]) -> list[Move]:
            push = size and self._swap(_end(state, moves), swaps, way, size)
            return [*moves, push] if push else moves

        def back(moves: list[Move]) -> list[Move]:
            bought = sum(m.gets[market.goods] for m in moves if m.done.other)
            sale = bought and self._swap(_end(state, moves), swaps, way[::-1], bought)
            return [*moves, sale] if sale else moves

        def then(moves: list[Move]) -> list[Move]:
            """Add the call that redeems all her shares for the most."""
            now, shares = _end(state, moves), sum(move.gets[0] for move in moves)
            deeds = (
                replace(move.deed, given={**move.deed.given, name: shares})
                for move in self._samples(now, self.players.actions)
                for name in self._amounts(move.deed)
                if move.gets[0] < 0
            )
            found = filter(None, (self._do(deed, now) for deed in deeds))
            best = max(found, key=market.profit, default=None)
            return [*moves, best] if best else moves

        def proceeds(first: list[Move], move: Move) -> float:
            return market.profit(back([*first, move])[-1])

        for first in self._preludes(state, pushed([])):
            now = _end(state, first)
            for move in self._samples(now, self.players.actions, tries=20):
                if move.gets[0] > 0:  # shares that are sold at a moved price
                    yield then(back([*first, self._deposit(now, move, market)]))
                elif max(move.gets) > 0:
                    start = (
                        self._best(now, move, partial(rate_of, *move.trade)) if move.trade else move
                    )
                    yield back([*first, self._best(now, start, market.profit)])
            for move in self._without_payments(now):
                if move.done.state.pool.holds != now.pool.holds:  # the app itself has traded
                    yield back([*first, self._best(now, move, partial(proceeds, first))])
        for move in self._samples(state, self.players.actions):
            if move.gets[0] > 0:  # shares that are redeemed at a moved price
                yield back(then(pushed([self._deposit(state, move, market)])))

    def _deposit(self, state: State, like: Move, market: Market) -> Move:
        """Return a call like this one that pays in what the app's two tokens are worth."""
        held = state.pool.holds
        worth = held[market.money] + held[market.goods] * market.price
        return self._best(state, like, lambda move: _nearness(-market.profit(move), worth))

    def _preludes(self, state: State, push: list[Move]) -> Iterator[list[Move]]:
        """Yield the push alone; with the next height; and with a call that may store the price."""
        starts = [push, [*push, self._wait(_end(state, push))]][: 1 + self.reads_height]
        yield from starts
        for start in starts:
            now = _end(state, start)
            for move in self._without_payments(now):
                if move.done.state.pool.holds == now.pool.holds:
                    yield [*start, move]

    def _without_payments(self, state: State) -> Iterator[Move]:
        """Yield an allowed call of each action in which the thief neither pays nor gets."""
        for action in self.players.actions:
            deeds = (self._call(action, state) for _ in range(6))
            moves = (self._do(deed, state) for deed in deeds if not escrows(deed))
            if found := next((move for move in moves if move and not any(move.gets)), None):
                yield found

    def _swap(self, state: State, swaps: Sequence[Move], way: Way, units: int) -> Move | None:
        """Return a trade that pays these units, or about as many."""
        like = [move.deed for move in swaps if move.trade == way]
        for deed in like:
            amounts = self._amounts(deed)
            for name in amounts:  # the others may be limits
                given = {**deed.given, **dict.fromkeys(amounts, 1), name: units}
                move = self._do(replace(deed, given=given), state)
                if move and move.trade == way and move.gets[way[0]] == -units:
                    return move

        allowed = next(filter(None, (self._do(deed, state) for deed in like)), None)
        return allowed and self._best(state, allowed, lambda m: _nearness(-m.gets[way[0]], units))


def _nearness(amount: float, wanted: float) -> float:
    return -abs(math.log(max(1, amount) / max(1, wanted)))


def _end(state: State, moves: Sequence[Move]) -> State:
    return moves[-1].done.state if moves else state


def _owns_from_the_start(deed: Deed) -> bool:
    """Return whether a deployment names the app as an owner, which no program can repeat."""
    given = deed.given.values()
    others = (each.deed for each in given if isinstance(each, OtherDeployment))
    return any(each is APP for each in given) or any(map(_owns_from_the_start, others))


def as_plan(theft: Theft) -> Plan:
    """Return the plan of a theft that needs no further pool. Its amounts count at the old price."""
    market, moves = theft.market, theft.moves
    money, goods = (
        -min(0, *accumulate(move.gets[at] for move in moves)) for at in (market.money, market.goods)
    )
    capital, profit = money + goods * market.price, sum(map(market.profit, moves))
    return Plan(theft, market.money, market.goods, None, (), round(capital), round(profit))
