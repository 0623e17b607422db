"""Turns a theft into transactions beside a pool, and into a program that sends them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate, starmap
from typing import Any, cast

from grail.auditing.random_steps import StepGenerator
from grail.auditing.thief import ExecutedStep, PriceTheft
from grail.contract.app_class.parameters import format_keywords
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import get_list_fields
from grail.contract.audit.leaf_classes import flatten_row
from grail.contract.audit.messages import MessageArgument
from grail.contract.audit.named_values import (
    KEYS,
    OWNERS,
    ZOE,
    NamedBytes,
    NamedId,
    NamedText,
    NamedValue,
)
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    CoinRef,
    InitialEntries,
    OtherCoinRef,
    OtherDeployment,
    PriceArgument,
    StepInput,
)
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.abi.flat_fields import nest_value
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.values import Condition
from grail.contract.execution.price import Price

DEPTH = 200
"""The pool beside the app holds at least this multiple of the thief's largest swap."""

KEPT, SCALE = 997, 1_000
"""The part of a payment that a pool with the default fee swaps."""


@dataclass(frozen=True)
class TheftPlan:
    """A theft in which each transaction also swaps in a pool, so that zoe holds only `money`.

    `swaps` has an amount for each move: she sells so much `goods`, or pays so much `money` if it is
    negative. `capital` is the money that she needs to begin with. Without `reserves`, her moves
    trade in a pool that the app names, and she needs no other.
    """

    theft: PriceTheft
    money: int
    goods: int
    reserves: tuple[int, int] | None
    swaps: Sequence[int]
    capital: int
    profit: int


def plan_theft(theft: PriceTheft) -> TheftPlan | None:
    """Return the plan that needs the least capital, or None if the pool's fee eats the profit."""
    market = theft.market
    plans = (
        _build_plan(theft, market.money, market.goods, market.price),
        _build_plan(theft, market.goods, market.money, 1 / market.price),
    )
    gaining = (plan for plan in plans if plan.profit > 0)
    return min(gaining, key=lambda plan: plan.capital / plan.profit, default=None)


def _build_plan(theft: PriceTheft, money: int, goods: int, price: float) -> TheftPlan:
    largest_swap = max(
        10**4, round(10**4 / price), *(abs(move.gets[goods]) for move in theft.moves)
    )
    goods_reserve: int = 10 ** len(str(DEPTH * largest_swap))
    cash = round(float(f"{goods_reserve * price:.3g}"))
    reserves = (cash, goods_reserve)
    left = 0
    swaps: list[int] = []
    gains: list[int] = []
    for move in theft.moves:
        left += move.gets[goods]
        if left < 0:
            paid = cash * -left * SCALE // ((goods_reserve + left) * KEPT) + 1
            got = -paid
            sold = -_compute_swap_output(paid, cash, goods_reserve)
            swaps.append(-paid)
        else:
            got = _compute_swap_output(left, goods_reserve, cash) if move.gets[goods] else 0
            sold = left if got else 0
            swaps.append(sold)
        cash = cash - got
        goods_reserve = goods_reserve + sold
        left = left - sold
        gains.append(move.gets[money] + got)
    return TheftPlan(theft, money, goods, reserves, swaps, -min(0, *accumulate(gains)), sum(gains))


def _compute_swap_output(paid: int, reserve: int, other: int) -> int:
    return paid * KEPT * other // (reserve * SCALE + paid * KEPT)


_NO_WAIT = "net.mine()  # she need not wait: operators accept the last two heights"


def _format_ticker(token: str) -> str:
    return re.sub(r"[^A-Z0-9]", "", token.upper())


def _format_signer(key: NamedId) -> str:
    return re.sub(r"\W", "_", key.name) + "_signer"


def _format_variable(path: str) -> str:
    """Return the variable for the app in a field, such as `vault.pair`, or for the app itself."""
    return f"the_{path.replace('.', '_')}" if path else "app"


def _walk_deployments(step: StepInput, prefix: str = "") -> Iterator[tuple[str, OtherDeployment]]:
    """Yield the apps in a deployment's fields, each after those in its own fields."""
    for field, value in step.args.items():
        if isinstance(value, OtherDeployment):
            yield from _walk_deployments(value.step, f"{prefix}{field}.")
            yield _format_variable(prefix + field), value


class TheftScript:
    """Writes the Python code of a plan. The code needs only the classes of the apps."""

    def __init__(self, generator: StepGenerator, plan: TheftPlan) -> None:
        self.generator = generator
        self.chain = generator.chain
        self.plan = plan
        self.names = list(map(_format_ticker, self.chain.units))
        self._others = {_format_variable(name): pool for name, pool in plan.theft.pools.items()}
        """The deployments of the pools and of the apps in fields, by their variables' names."""
        self._others.update(_walk_deployments(plan.theft.setup[0].step))
        self._shares = {  # an app in several fields is deployed under its first name
            int(each): f"{name}.token" for name, each in reversed(self._others.items())
        }
        chains = [self.chain, *(each.chain for each in self._others.values())]
        self._tokens = {
            t: _format_ticker(t.name) for c in chains for t in c.tokens if t not in self._shares
        }

    def __str__(self) -> str:
        return "\n".join(
            (*self._format_network_setup(), *self._format_honest_steps(), "", *self._format_theft())
        )

    def _format_network_setup(self) -> Iterator[str]:
        plan = self.plan
        names = self.names
        participants = [move.step.sender for move in plan.theft.setup]
        participants += [
            v for m in plan.theft.setup for v in m.step.args.values() if type(v) is NamedId
        ]
        has_map = any(isinstance(v, InitialEntries) for v in plan.theft.setup[0].step.args.values())
        values = [v for m in (*plan.theft.setup, *plan.theft.moves) for v in m.step.args.values()]
        has_list = any(
            type(v) in (list, MessageArgument, NamedValue) or (type(v) is NamedId and v in KEYS)
            for v in values
        )
        has_all = has_map or has_list or self._others
        people = [*(person for person in OWNERS if has_all or person in participants), ZOE]
        yield "net = grail.local(proofs=False)"
        yield (
            f"{', '.join(map(str, people))} = map(net.wallet, {[person.name for person in people]})"
        )
        # A field `gold` and the audit's own token GOLD have the same ticker.
        for name in dict.fromkeys(self._tokens.values()):
            yield f"alice.issue(10**19, {name!r})"
        yield "net.mine()"
        for who, index in ((who, index) for who in people for index in range(1, len(names))):
            need = sum(max(0, -m.gets[index]) for m in plan.theft.setup if m.step.sender == who)
            if need and index == len(names) - 1:
                yield f"net.faucet({who}, {need:_})"
            elif need and who != OWNERS[0] and names[index] in self._tokens.values():
                yield f"alice.transfer({names[index]!r}, {need:_}, {who})"
        yield from self._format_funding()
        yield (
            f"net.mine({self.chain.first_block} - net.height)"
            if self.generator.deadline_names
            else "net.mine()"
        )
        types = [type_ for action in self.generator.actions.values() for type_ in action.values()]
        for key in self.chain.keys:
            yield f"{_format_signer(key)} = grail.{'Oracle' if Price in types else 'OracleGroup'}()"

    def _format_funding(self) -> Iterator[str]:
        plan = self.plan
        names = self.names
        if plan.reserves is None:
            for index in (plan.money, plan.goods):
                if need := -min(0, *accumulate(move.gets[index] for move in plan.theft.moves)):
                    yield f"alice.transfer({names[index]!r}, {need:_}, zoe)  # her capital"
            return
        if plan.capital:
            yield f"alice.transfer({names[plan.money]!r}, {plan.capital:_}, zoe)  # her capital"
        cash, goods_reserve = plan.reserves
        reserves = f"{names[plan.goods]!r}, {goods_reserve:_}, {names[plan.money]!r}, {cash:_}"
        yield f"alice.create_pool({reserves}, name='POOL')"

    def _format_deploy(self, chain: AuditChain, first: StepInput) -> str:
        values = {name: self._format_argument(chain, first, name) for name in first.args}
        for name, several in get_list_fields(chain.app).items():
            if all(item in values for item in several.names):
                values[name] = f"[{', '.join(values.pop(item) for item in several.names)}]"
        arguments = ", ".join(format_keywords(chain.get_parameter_groups(first.action), values))
        return f"alice.deploy({chain.app.__name__}({arguments}))"

    def _format_honest_steps(self) -> Iterator[str]:
        first, *others = (move.step for move in self.plan.theft.setup)
        for name, deployment in self._others.items():
            if (first_name := self._format_value(deployment)) != name:
                yield f"{name} = {first_name}"
                continue
            yield f"{name} = {self._format_deploy(deployment.chain, deployment.step)}"
            yield "net.mine()"
        for name in self.plan.theft.pools:
            yield f"alice.adapt({_format_variable(name)})"
            yield "net.mine()"
        yield f"app = {self._format_deploy(self.chain, first)}"
        for step in others:
            if step.action:
                yield self._format_use(step)
            elif step.blocks:
                yield f"net.mine({step.blocks:_})" if step.blocks > 1 else "net.mine()"

    def _format_theft(self) -> Iterator[str]:
        plan = self.plan
        money = self.names[self.plan.money]
        if plan.reserves is None:
            yield "print(zoe.balance())"
            for move in plan.theft.moves:
                yield self._format_use(move.step) if move.step.action else _NO_WAIT
            yield "print(zoe.balance())"
            return
        yield "pool = net.app('POOL')"
        for move, swap in zip(plan.theft.moves, plan.swaps, strict=True):
            yield from self._format_transaction(move, swap)
        yield f"print(zoe.balance().units(net.token({money!r})))  # {plan.capital + plan.profit:_}"

    def _format_transaction(self, move: ExecutedStep, swap: int) -> Iterator[str]:
        if not move.step.action:
            yield _NO_WAIT
            return
        yield "with zoe.together(slippage=10_000) as t:"
        yield f"    t.use({self._format_call(move.step)})"
        if swap:
            yield f"    t.use(pool.swap({abs(swap):_}, a_to_b={swap > 0}))"

    def _format_use(self, step: StepInput) -> str:
        # A wallet would reject a large trade at an exchange, or one at a price just moved.
        may_trade = self._others or find_declared_trades(self.chain.app) is not None
        slippage = ", slippage=10_000" if may_trade else ""
        return f"{step.sender}.use({self._format_call(step)}{slippage})"

    def _format_call(self, step: StepInput) -> str:
        path, _, action = step.action.rpartition(".")
        chain = self.chain
        if pool := self.plan.theft.pools.get(path):  # the app's own chain does not know this pool
            chain = pool.chain
            step = replace(step, action=action)

        values = {name: self._format_argument(chain, step, name) for name in step.args}
        arguments = ", ".join(format_keywords(chain.get_parameter_groups(step.action), values))
        return f"{_format_variable(path)}.{action}({arguments})"

    def _format_argument(self, chain: AuditChain, step: StepInput, name: str) -> str:
        type_ = chain.get_parameter_types(step.action).get(name) or chain.types[0].get(name)
        value: Any = step.args[name]
        if isinstance(type_, ListType):
            value = type_.build_list(map(type_.split_item, value), _restore_flag)
        return self._format_value(_restore_flag(type_, value))

    def _format_value(self, value: Any) -> str:
        """Return code for an argument. Records are dicts, which need no import."""
        chain = self.chain
        match value:
            case None | bool():
                return repr(value)
            case NamedValue() if not value.type.ABI.children:  # an enum, by its member's name
                return repr(value.type.ABI.to_json(int(value)))
            case NamedValue():
                leaves = starmap(chain.make_argument, flatten_row([value.type], [int(value)]))
                return self._format_value(nest_value(value.type.ABI, leaves, lambda _, leaf: leaf))
            case Record():
                fields = vars(value).items()
                items = (f"{name!r}: {self._format_value(item)}" for name, item in fields)
                return f"{{{', '.join(items)}}}"
            case NamedBytes() | NamedText():
                return value.name
            case OtherDeployment():
                return self._shares[value].removesuffix(".token")
            case NamedId() if value in self._shares:
                return self._shares[value]
            case NamedId() if value in self._tokens:
                return repr(self._tokens[value])
            case NamedId() if value in KEYS:
                return f"{OWNERS[KEYS.index(value)]}.public_key({chain.app.__name__})"
            case MessageArgument(shape=shape, values=values, key=key):
                nested = shape.nest_values(values, lambda _, leaf: leaf)
                keywords = ", ".join(
                    f"{name}={self._format_value(item)}" for name, item in nested.items()
                )
                signer = dict(zip(KEYS, OWNERS, strict=True)).get(cast(NamedId, key), ZOE)
                return f"{signer}.sign(app, {shape.name!r}, {keywords})"
            case NamedId() if value in chain.keys:
                return _format_signer(value)
            case NamedId() if value in (*OWNERS, ZOE):
                return value.name
            case NamedId() if value.name.startswith("owner "):
                return f"net.wallet({value.name.replace(' ', '')!r})"
            case PriceArgument(value=price, key=key):
                return f"{self._format_value(key)}.sign(app, {price:_})"
            case CoinRef(serial=serial) | OtherCoinRef(ref=CoinRef(serial=serial)):
                return str(serial)
            case list():
                return f"[{', '.join(map(self._format_value, value))}]"
            case tuple():
                comma = "," if len(value) == 1 else ""
                return f"({', '.join(map(self._format_value, value))}{comma})"
            case InitialEntries(text=text):
                return text
            case Secret():
                return f"grail.Secret(**{dict(value)})"
            case int():
                return f"{int(value):_}"
        return "..."  # a note, which only its wallet can make


def _restore_flag(type_: object, value: object) -> object:
    """The audit passes a `bool` as 0 or 1, which a wallet does not accept."""
    return bool(value) if type_ in (bool, Condition) else value
