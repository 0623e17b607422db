"""Chooses the calls of zoe, a new user who tries to get something for nothing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.auditing.boundaries import replace_argument
from grail.auditing.leaves import flatten_arguments, get_amounts, replace_arguments
from grail.auditing.random_steps import StepGenerator
from grail.auditing.sequences import Moves, try_step
from grail.auditing.thief import ExecutedStep
from grail.contract.audit.named_values import OWNERS, ZOE, ZOES_APP, NamedApp
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, CoinRef, PriceArgument, StepInput, Value, is_gain

CALLS, TRIES = 4, 4
"""A walk has up to `CALLS` calls, and each call gets `TRIES` attempts."""

WAIT_RATE = 0.3
"""Fraction of calls after which zoe waits, if she has paid nothing."""

REPEAT_RATE = 0.3
"""Fraction of payouts that zoe asks for again."""

OWN_VALUE_RATE = 0.7
"""Fraction of her coins and amounts that come from her earlier calls."""


class NewUser:
    """Takes random walks through some actions. A call often undoes the calls before it."""

    def __init__(self, chain: AuditChain, generator: StepGenerator, actions: Sequence[str]) -> None:
        self._chain = chain
        self._generator = generator
        self._random = generator.random
        self._actions = actions

    def try_walk(self, state: AuditState) -> list[StepInput]:
        """Return the steps of one walk if they end in a gain, else an empty list."""
        moves: Moves = []
        for _ in range(CALLS):
            if (move := self._make_call(state, moves)) is None:
                break
            moves.append(move)
            state = move.result.state
            if is_gain(state.net_flows[ZOE]):
                return [move.step for move in moves]
            # While the app has her money, a gain from waiting may be interest or a prize.
            if not any(state.net_flows[ZOE]) and self._random.random() < WAIT_RATE:
                wait = self._generator.choose_wait(state)
                moves.append(ExecutedStep(wait, self._chain.execute(wait, state)))
                state = moves[-1].result.state
        return []

    def _make_call(self, state: AuditState, earlier: Moves) -> ExecutedStep | None:
        repeats = earlier and is_gain(earlier[-1].gets) and self._random.random() < REPEAT_RATE
        if repeats and (move := try_step(self._chain, earlier[-1].step, state)):
            return move
        names = [n for n in self._generator.list_possible_actions(state) if n in self._actions]
        for _ in range(TRIES if names else 0):
            step = replace(
                self._generator.choose_call(self._random.choice(names), state), sender=ZOE
            )
            step = self._choose_amounts(self._use_own_values(step, state, earlier), state, earlier)
            if move := try_step(self._chain, step, state):
                return move
        return None

    def _use_own_values(self, step: StepInput, state: AuditState, earlier: Moves) -> StepInput:
        """Return the call with current prices, and mostly with her own address, coins and app."""
        chain = self._chain
        own_coins = {coin.kind: coin for move in earlier for coin in move.result.left}

        def adapt_value(name: str, value: Value) -> Value:
            if isinstance(value, PriceArgument):
                return PriceArgument(state.prices[name], 0, value.key)
            if self._random.random() >= OWN_VALUE_RATE:  # a victim's, as in `transfer_from`
                return value
            if isinstance(value, CoinRef) and value.kind in own_coins:
                return CoinRef(value.kind, chain.get_serial(own_coins[value.kind]))
            if isinstance(value, NamedApp):
                return ZOES_APP
            return ZOE if any(value is owner for owner in OWNERS) else value

        arguments = flatten_arguments(chain, step).items()
        return replace_arguments(chain, step, {n: adapt_value(n, value) for n, value in arguments})

    def _choose_amounts(self, step: StepInput, state: AuditState, earlier: Moves) -> StepInput:
        amounts: list[int] = []
        for balance in filter(None, state.net_flows.get(ZOE, ())):
            if balance > 0:
                amounts += [balance] * 4 + [balance // 2]
            else:
                amounts += [-balance, 1 - balance]
        if not amounts:  # the cost of a tiny amount may round to 0
            amounts = [n // part + 1 for n in state.main_utxo.holds if n for part in (3, 30, 1_000)]
            amounts.append(self._random.randrange(2))
        if earlier:
            amounts += get_amounts(self._chain, earlier[-1].step).values()
        for name in get_amounts(self._chain, step):
            if self._random.random() < OWN_VALUE_RATE:
                step = replace_argument(self._chain, step, name, self._random.choice(amounts))
        return step

    def try_targeted_walk(self, state: AuditState) -> list[StepInput]:
        """As `try_walk`, but all calls share one victim and one amount, and no action repeats.

        Independent random arguments rarely line up for `approve`, `transfer_from` and `withdraw`.
        """
        deposits = [(who, -n) for who in OWNERS for n in state.net_flows.get(who, ()) if n < 0]
        if not deposits:
            return []
        victim, deposit = self._random.choice(deposits)
        names = [n for n in self._generator.list_possible_actions(state) if n in self._actions]
        steps: list[StepInput] = []
        for name in self._random.sample(names, len(names)):
            step = self._choose_targeted_call(name, state, victim, deposit // 2 + 1)
            move = try_step(self._chain, step, state)
            if move is None or min(move.gets) < 0:
                continue
            steps.append(move.step)
            state = move.result.state
            if is_gain(state.net_flows[ZOE]):
                return steps
            if len(steps) == CALLS:
                break
        return []

    def _choose_targeted_call(
        self, action: str, state: AuditState, victim: Value, amount: int
    ) -> StepInput:
        chain = self._chain
        step = replace(self._generator.choose_call(action, state), sender=ZOE)
        arguments = dict(flatten_arguments(chain, self._use_own_values(step, state, [])))
        for name, value in arguments.items():
            if any(value is owner for owner in (*OWNERS, ZOE)):
                arguments[name] = self._random.choice((victim, victim, ZOE))
        step = replace_arguments(chain, step, arguments)
        for name in get_amounts(chain, step):
            step = replace_argument(chain, step, name, amount)
        return step
