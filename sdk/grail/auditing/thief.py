"""Searches for a newcomer who robs an app by manipulating a price, with a pool beside the app.

Here the caller passes a pool's present price as an argument, or the app is a pool itself and reads
its own reserves. `sandwich.py` is for an app that reads or calls a pool, and `swap_thief.py` for
one that uses `tx.swap`.

Arbitrage is no theft: any exchange loses to a pool with another price. So the pool beside the app
gets the price that the app itself quotes for small trades, and a theft must pay at every price
between the app's bid and ask.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import combinations, product
from random import Random
from typing import cast

from grail.auditing.leaves import (
    clamp_to_type,
    flatten_arguments,
    get_amounts,
    get_argument_type,
    replace_arguments,
)
from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.named_values import OWNERS, ZOE
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    OtherDeployment,
    PriceArgument,
    SearchNode,
    StepInput,
    StepRejected,
    StepResult,
    Value,
    list_escrows,
)

INVARIANT_NAME = "no_price_is_manipulated"
INVARIANT_TEXT = "Nobody gains by manipulating a price"

_UNKNOWN_CAUSE = (
    "the audit does not know the cause: look for a wrong payout, or a price that zoe can move"
)

MIN_HOLDINGS, MAX_HOLDINGS = 10**5, 10**11
"""The holdings of an app that the thief attacks: too large for rounding to matter, and small enough
for a much deeper pool beside it."""

STATES = 3
"""Number of states of each sort that the thief attacks: with and without guarded coins."""

FACTORS = (1_000, 30, 4, 1.5, 1.1)
"""The steps by which the thief scales arguments, from coarse to fine."""

MARGIN = 1.15
"""Factor by which a bid and an ask are moved apart. It covers the error of the finest step."""


PUSH = 3
"""To move a price, the thief pays in this multiple of the app's holdings, if the app lets her."""


@dataclass(frozen=True)
class ExecutedStep:
    """A step that the app allowed, and its result."""

    step: StepInput
    result: StepResult

    @property
    def gets(self) -> tuple[int, ...]:
        """What the sender got, in the order of `Coin.holds`; negative if he paid."""
        nothing = (0,) * len(self.result.state.main_utxo.holds)
        return self.result.other_flows or self.result.gets.get(self.step.sender or 0, nothing)

    @property
    def trade(self) -> tuple[int, int] | None:
        """The places of the token paid and the token got, if nothing else moves."""
        moved = sorted((n, at) for at, n in enumerate(self.gets) if n)
        if len(moved) != 2 or self.gets[0] or self.gets[-1] or not moved[0][0] < 0 < moved[1][0]:
            return None
        return moved[0][1], moved[1][1]


Score = Callable[[ExecutedStep], float | tuple[float, float]]


@dataclass(frozen=True)
class TokenMarket:
    """Two tokens by their places in `Coin.holds`. A unit of `goods` costs `bid` to `ask` units."""

    money: int
    goods: int
    bid: float
    ask: float

    @property
    def price(self) -> float:
        """The price of the pool beside the app."""
        return math.sqrt(self.bid * self.ask)

    def profit(self, move: ExecutedStep) -> float:
        """Return what a move gains, in units of `money`."""
        return move.gets[self.money] + move.gets[self.goods] * self.price

    def is_theft(self, state: AuditState, moves: Sequence[ExecutedStep]) -> bool:
        """Return whether the moves gain 1 % of the holdings at each price, with two tokens."""
        got = [sum(column) for column in zip(*(move.gets for move in moves), strict=True)]
        pair = (self.money, self.goods)
        held = state.main_utxo.holds
        if any(
            n < 0
            for move in moves
            for index, n in enumerate(move.gets)
            if index and index not in pair
        ):
            return False
        return all(
            100 * (got[self.money] + got[self.goods] * price)
            > held[self.money] + held[self.goods] * price
            for price in (self.bid / MARGIN, self.ask * MARGIN)
        )


@dataclass(frozen=True)
class PriceTheft:
    """What honest users did first, what the thief does then, and the pool that she uses."""

    setup: Sequence[ExecutedStep]
    moves: Sequence[ExecutedStep]
    market: TokenMarket
    cause: str
    hint: str = ""
    """How to prevent the theft, if the cause does not say it."""
    pools: Mapping[str, OtherDeployment] = field(default_factory=dict)
    """The pools that were deployed for the app's `tx.swap`, by the names that her moves use."""
    has_program: bool = True
    """False if no program can repeat these steps, as when one exchange trades several pairs."""


def _list_undoing_actions(swap: ExecutedStep, swaps: Sequence[ExecutedStep]) -> list[str]:
    """Return the actions that may move the price back. `buy` cannot undo `buy`, but `sell` can."""
    action = swap.step.action
    if any(other.step.action == action and other.trade != swap.trade for other in swaps):
        return [action]
    return list(dict.fromkeys(other.step.action for other in (swap, *swaps)))


class PriceThief:
    """Attacks one app. The same seed tries the same transactions."""

    def __init__(self, chain: AuditChain, seed: int) -> None:
        self.chain = chain
        self.seed = seed
        self.generator = StepGenerator(chain, Random(seed))  # noqa: S311 -- must be reproducible
        self.reads_height = chain.layout.code.uses("height", "blocks_since_last")
        self.has_attacked = False
        """Whether she has found a price to set or to move, and a call that may depend on it."""

    def find_thefts(self, nodes: Iterable[SearchNode]) -> Iterator[PriceTheft]:
        """Yield thefts from some of these nodes, each with the fewest honest steps."""
        if len(self.chain.tokens) < 2 or hasattr(self.chain.app, INVARIANT_NAME):
            return
        for steps in self._select_targets(nodes):
            if theft := self.find_theft_after(steps):
                yield theft

    def find_theft_after(self, steps: Sequence[StepInput]) -> PriceTheft | None:
        """Return a theft after these honest steps, without those that it does not need."""
        theft = self._attack_after(steps)
        if theft is None:
            return None

        # The first two steps deploy the app and set the oracles' prices.
        for index in range(len(steps) - 1, 1, -1):
            fewer = [*steps[:index], *steps[index + 1 :]]
            if shorter := self._attack_after(fewer):
                theft = shorter
                steps = fewer
        return theft

    def _select_targets(self, nodes: Iterable[SearchNode]) -> Iterator[list[StepInput]]:
        return _select_call_sequences(nodes)

    def _attack_after(self, steps: Sequence[StepInput]) -> PriceTheft | None:
        """Attack the app after these steps. A block follows each call, as on a network."""
        setup: list[ExecutedStep] = []
        state: AuditState | None = None
        for step in steps:
            for next_step in (replace(step, late=0), None) if step.action else (step,):
                move = self._try_step(next_step or _make_block_step(cast(AuditState, state)), state)
                if move is None:
                    return None
                setup.append(move)
                state = move.result.state
        assert state is not None
        self.generator.random = Random(self.seed)  # noqa: S311 -- one state always gets one verdict
        return self._attack(setup, state)

    def _attack(self, setup: Sequence[ExecutedStep], state: AuditState) -> PriceTheft | None:
        samples = self._sample_moves(state, self.generator.actions, tries=30)
        for market in self._find_markets(state, samples):
            self.has_attacked = True
            for moves in self._generate_attacks(state, samples, market):
                if market.is_theft(state, moves) and (
                    len(moves) == 1 or self._needs_push(state, moves, market)
                ):
                    return PriceTheft(setup, moves, market, _UNKNOWN_CAUSE)
        for move in samples:
            if names := self._find_price_arguments(state, move):
                paid, got = cast(tuple[int, int], move.trade)
                best = self._optimize_move(state, move, partial(compute_rate, paid, got))
                cause = f"the caller chooses {' and '.join(names)}, and the app cannot check that"
                return PriceTheft(setup, [best], TokenMarket(got, paid, 1, 1), cause)
        return None

    # ---- a price that the caller passes

    def _find_price_arguments(self, state: AuditState, move: ExecutedStep) -> list[str]:
        """Return the arguments that are no amounts, if they let one unit buy 1 % of a holding."""
        arguments = get_amounts(self.chain, move.step)
        flows = list(map(abs, move.gets))
        names = [
            name for name in self._list_amount_names(move.step) if arguments[name] not in flows
        ]
        if not names or move.trade is None:
            return []
        paid, got = move.trade
        held = state.main_utxo.holds
        # a nearly empty reserve is really dear
        if held[got] < MIN_HOLDINGS or 0 < held[paid] < MIN_HOLDINGS:
            return []

        self.has_attacked = True
        rate = partial(compute_rate, paid, got)
        best = rate(self._optimize_move(state, move, rate))
        if best * 100 < held[got]:
            return []
        # other samples too: this one's price may be as good as the best already
        others = (m for _ in range(8) for m in self._sample_moves(state, [move.step.action]))
        like = (sample for sample in (move, *others) if sample.trade == move.trade)
        matter = any(
            rate(self._optimize_move(state, m, rate, fixed=names)) * 100 < best for m in like
        )
        return names if matter else []

    # ---- a price that follows the app's own holdings

    def _find_markets(
        self, state: AuditState, samples: Sequence[ExecutedStep]
    ) -> Iterator[TokenMarket]:
        """Yield each pair of tokens that the app both buys and sells, with its bid and its ask."""
        trades = {move.trade for move in samples}
        held = state.main_utxo.holds
        for money, goods in combinations(range(1, len(held) - 1), 2):
            if {(money, goods), (goods, money)} <= trades and _is_deep(held[money], held[goods]):
                bid, per_unit = (
                    max(
                        compute_rate(*direction, self._find_small_trade(state, move, *direction))
                        for move in samples
                        if move.trade == direction
                    )
                    for direction in ((goods, money), (money, goods))
                )
                if 0 < bid * per_unit <= 1:  # else users have left an arbitrage, such as two orders
                    yield TokenMarket(money, goods, bid, 1 / per_unit)

    def _find_small_trade(
        self, state: AuditState, move: ExecutedStep, paid: int, got: int
    ) -> ExecutedStep:
        """Return the trade at its best rate, among those that are too small to move a price."""
        limit = max(1_000, min(state.main_utxo.holds[paid], state.main_utxo.holds[got]) // 100)

        def score(candidate: ExecutedStep) -> tuple[float, float]:
            excess = sum(
                math.log(max(limit, abs(n)))
                for n in get_amounts(self.chain, candidate.step).values()
            )
            smallness = -excess if candidate.trade == move.trade else -math.inf
            return smallness, compute_rate(paid, got, candidate)

        return self._optimize_move(state, move, score)

    def _generate_attacks(
        self, state: AuditState, samples: Sequence[ExecutedStep], market: TokenMarket
    ) -> Iterator[list[ExecutedStep]]:
        """Yield lists of moves that may rob the app, those of one transaction first."""
        pair = {market.money, market.goods}
        paying = [move for move in samples if any(move.gets[index] < 0 for index in pair)]
        swaps = [move for move in paying if set(move.trade or ()) == pair]
        deposits = [move for move in paying if max(move.gets[1:]) <= 0]
        later = [
            name for name in self.generator.actions if name not in {m.step.action for m in samples}
        ]

        def add_best_call(plan: list[ExecutedStep], actions: Collection[str]) -> list[ExecutedStep]:
            now = plan[-1].result.state
            candidates = (
                self._optimize_move(now, m, market.profit)
                for m in self._sample_moves(now, actions, samples)
            )
            best = max(candidates, key=market.profit, default=None)
            return [*plan, best] if best and market.profit(best) > 0 else plan

        for move in paying:
            if market.profit(move) <= 0:  # else it is a gift, such as a reward
                # only upwards at first: the nearest way to a smaller loss is to do nothing
                bold = self._optimize_move(
                    state, self._find_best_large_call(state, move, market), market.profit, (1,)
                )
                yield [self._optimize_move(state, bold, market.profit)]
        for move in (*swaps, *deposits):
            push = self._enlarge_move(state, move)
            back = _list_undoing_actions(move, swaps) if move.trade else later
            for first in ([push], [push, self._wait(push.result.state)])[: 1 + self.reads_height]:
                unmoved = self._wait(state).result.state if first[1:] else state
                for grab in self._find_exploiting_calls(
                    first[-1].result.state, unmoved, samples, market
                ):
                    yield [*first, grab]
                    yield add_best_call([*first, grab], back)
        for swap, deposit in product(swaps, deposits):  # shares that are priced at a moved price
            back = _list_undoing_actions(swap, swaps)
            if entered := self._append_large_move(self._enlarge_move(state, swap), deposit):
                yield add_best_call(add_best_call(entered, back), later)
            if entered := self._append_large_move(self._enlarge_move(state, deposit), swap):
                yield add_best_call(add_best_call(entered, later), back)

    def _find_exploiting_calls(
        self,
        moved: AuditState,
        unmoved: AuditState,
        samples: Sequence[ExecutedStep],
        market: TokenMarket,
    ) -> Iterator[ExecutedStep]:
        """Yield the best call of each kind that gains only because the price was moved."""
        for move in self._sample_moves(moved, self.generator.actions, samples):
            if move.trade or market.profit(move) > 0:
                start = self._find_small_trade(moved, move, *move.trade) if move.trade else move
                grab = self._optimize_move(moved, start, market.profit)
                if self._needs_push(unmoved, [grab], market):
                    yield grab

    def _needs_push(
        self, unmoved: AuditState, moves: Sequence[ExecutedStep], market: TokenMarket
    ) -> bool:
        """Return whether the moves gain twice what each would gain alone, such as by a bargain."""
        alone = filter(None, (self._try_step(move.step, unmoved) for move in moves))
        return sum(map(market.profit, moves)) > 2 * sum(max(0, market.profit(m)) for m in alone)

    def _find_best_large_call(
        self, state: AuditState, move: ExecutedStep, market: TokenMarket
    ) -> ExecutedStep:
        """Return the call's most gainful form whose numbers are as large as the app's holdings."""
        names = self._list_amount_names(move.step)[:4]
        sizes = [state.main_utxo.holds[market.money], state.main_utxo.holds[market.goods]]
        steps = (
            replace_arguments(self.chain, move.step, dict(zip(names, numbers, strict=True)))
            for numbers in product([PUSH * size for size in sizes], repeat=len(names))
        )
        allowed = filter(None, (self._try_step(step, state) for step in steps))
        return max(allowed, key=market.profit, default=None) or self._enlarge_move(state, move)

    def _append_large_move(self, first: ExecutedStep, sample: ExecutedStep) -> list[ExecutedStep]:
        """Return a move, and then a large one like another. Returns [] if that is refused."""
        move = self._try_step(sample.step, first.result.state)
        return [first, self._enlarge_move(first.result.state, move)] if move else []

    def _enlarge_move(self, state: AuditState, move: ExecutedStep) -> ExecutedStep:
        """Return a move like this one that pays in `PUSH` times the holdings, or what it can."""
        index = min(range(1, len(move.gets)), key=move.gets.__getitem__)
        target = max(1, PUSH * state.main_utxo.holds[index])
        return self._optimize_move(
            state, move, lambda m: -abs(math.log(max(1, -m.gets[index]) / target))
        )

    # ---- single calls

    def _try_step(self, step: StepInput, state: AuditState | None) -> ExecutedStep | None:
        try:
            return ExecutedStep(step, self.chain.execute(step, state))
        except StepRejected:
            return None

    def _wait(self, state: AuditState) -> ExecutedStep:
        return cast(ExecutedStep, self._try_step(_make_block_step(state), state))

    def _sample_moves(
        self,
        state: AuditState,
        actions: Collection[str],
        known: Sequence[ExecutedStep] = (),
        tries: int = 6,
    ) -> list[ExecutedStep]:
        """Return allowed calls of the thief: one for each action and direction of its payments."""
        steps = [move.step for move in known if move.step.action in actions]
        steps += [self._choose_call(name, state) for name in actions for _ in range(tries)]
        moves: dict[object, ExecutedStep] = {}
        for step in steps:
            if not list_escrows(step) and (move := self._try_step(step, state)) and any(move.gets):
                moves.setdefault((step.action, *((n > 0) - (n < 0) for n in move.gets)), move)
        return list(moves.values())

    def _choose_call(self, action: str, state: AuditState) -> StepInput:
        """Return a random call by the thief. Its signed prices are the oracles' present ones."""
        shares = state.net_flows.get(ZOE, (0,))[0]

        def adapt_argument(name: str, value: Value) -> Value:
            if isinstance(value, PriceArgument):
                return PriceArgument(state.prices[name], 0, value.key)
            if type(value) is int and shares and self.generator.random.random() < 0.5:
                return shares
            return ZOE if any(value is owner for owner in OWNERS) else value

        call = replace(self.generator.choose_call(action, state), sender=ZOE)
        arguments = flatten_arguments(self.chain, call)
        adapted = {name: adapt_argument(name, value) for name, value in arguments.items()}
        return replace_arguments(self.chain, call, adapted)

    def _optimize_move(
        self,
        state: AuditState,
        move: ExecutedStep,
        score: Score,
        signs: Sequence[int] = (1, -1),
        fixed: Collection[str] = (),
    ) -> ExecutedStep:
        """Scale a move's numbers, alone and in pairs, while that raises its score.

        `signs` has 1 if numbers may grow, and -1 if they may shrink. Those in `fixed` stay.
        """
        names = [name for name in self._list_amount_names(move.step) if name not in fixed]
        directions = [{name: power} for name in names for power in signs]
        for pair, powers in product(combinations(names, 2), product(signs, repeat=2)):
            directions.append(dict(zip(pair, powers, strict=True)))
        top = cast(float, score(move))
        tried = {tuple(get_amounts(self.chain, move.step).values())}
        for factor in FACTORS:
            for direction in directions * min(2, len(names)):
                for _ in range(8):
                    step = self._scale_arguments(
                        move.step, {n: factor**power for n, power in direction.items()}
                    )
                    if (key := tuple(get_amounts(self.chain, step).values())) in tried:
                        break
                    tried.add(key)
                    other = self._try_step(step, state)
                    if other is None or (value := cast(float, score(other))) <= top:
                        break
                    move = other
                    top = value
        return move

    def _list_amount_names(self, step: StepInput) -> list[str]:
        return list(get_amounts(self.chain, step))

    def _scale_arguments(self, step: StepInput, factors: dict[str, float]) -> StepInput:
        """Return the step with some numbers multiplied, and rounded to three digits."""
        arguments = {}
        numbers = get_amounts(self.chain, step)
        for name, factor in factors.items():
            number = round(float(f"{(numbers[name] or 1) * factor:.3g}")) or 1
            arguments[name] = clamp_to_type(get_argument_type(self.chain, step, name), number)
        return replace_arguments(self.chain, step, arguments)


def compute_rate(paid: int, got: int, move: ExecutedStep) -> float:
    """Return the units that a move gets for each unit that it pays. Both are given by place."""
    return move.gets[got] / max(1, -move.gets[paid])


def _make_block_step(state: AuditState) -> StepInput:
    return StepInput(None, blocks=1, prices=state.prices)


def _is_deep(one: int, other: int) -> bool:
    return max(MIN_HOLDINGS, one / 100, other / 100) <= min(one, other)


def _select_call_sequences(nodes: Iterable[SearchNode]) -> Iterator[list[StepInput]]:
    """Yield a few short call sequences with deep reserves and different deployments."""

    def rank(node: SearchNode) -> tuple[bool, int]:
        return not _is_deep(*sorted(node.state.main_utxo.holds[1:-1])[-2:]), node.depth

    rich = sorted(
        (m for m in nodes if MIN_HOLDINGS <= max(m.state.main_utxo.holds[1:-1]) <= MAX_HOLDINGS),
        key=rank,
    )
    for with_coins in (False, True):
        deployed: list[StepInput] = []
        for node in (candidate for candidate in rich if bool(candidate.state.coins) == with_coins):
            steps = node.list_steps()
            if steps[0] not in deployed and not any(map(list_escrows, steps)):
                deployed.append(steps[0])
                yield steps
            if len(deployed) == STATES:
                break
