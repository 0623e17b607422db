"""Variants of an audit's calls with extreme arguments, in states that no game has reached.

A limit such as `self.members < 1_000` rejects no call of a short game, and yet it can fail.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache
from random import Random
from typing import Any

from grail.auditing.leaves import NUMBER_TYPES, build_stored, clamp_to_type
from grail.auditing.random_steps import StepGenerator
from grail.contract.app_class.utxo_classes import get_field_defaults, get_list_fields
from grail.contract.audit.leaf_classes import flatten_row
from grail.contract.audit.messages import MessageArgument
from grail.contract.audit.named_values import OWNERS, NamedValue
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    EscrowArgument,
    OtherState,
    PriceArgument,
    Sample,
    StepInput,
)
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.composites.packed import Packed
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps.journal import Numbers
from grail.contract.datatypes.values import Condition, Number, Owner, Signed, Wide
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.stored import Content
from grail.contract.reflection import source

EXTREME_SAMPLES = 1_500
"""Number of variants for one rule."""

MAX_HEIGHT = 2**32 - 1


class ExtremeSampler:
    """Changes a few values of calls that have succeeded."""

    def __init__(self, chain: AuditChain) -> None:
        self._chain = chain
        self._random = Random(0)  # noqa: S311 -- reproducible
        self._generator = StepGenerator(chain, self._random)
        self._constant_fields = _find_constant_fields(chain)
        self._get_sampler = cache(ExtremeSampler)  # for the apps in fields

    def generate_variants(self, samples: Sequence[Sample]) -> Iterator[Sample]:
        """Yield variants of these calls. A variant's state may break the app's invariants."""
        random = self._random
        for _ in range(EXTREME_SAMPLES if samples else 0):
            step, state = random.choice(samples)
            for _ in range(random.choice((1, 1, 2, 4))):
                if state is None or random.random() < 0.4:
                    step = self._vary_argument(step)
                else:
                    state = self.vary_state(state)
            yield step, state

    def _choose_number(self, class_: Any, old: int) -> int:
        random = self._random
        near_constant = random.choice([0, *self._generator.constants]) + random.choice((-1, 0, 1))
        any_size = random.getrandbits(random.randint(1, 128 if class_ is Wide else 64))
        number = random.choice((0, 1, 2**128, old + 1, old - 1, near_constant, any_size, any_size))
        return clamp_to_type(
            class_, number * random.choice((1, -1)) if class_ is Signed else number
        )

    def _vary_argument(self, step: StepInput) -> StepInput:
        if not step.args:
            return step
        name = self._random.choice(list(step.args))
        type_ = self._chain.get_parameter_types(step.action).get(name) or self._chain.types[0].get(
            name
        )
        return replace(step, args={**step.args, name: self._vary_value(type_, step.args[name])})

    def _vary_value(self, type_: Any, value: Any) -> Any:
        chain = self._chain
        if isinstance(value, PriceArgument):
            return replace(value, value=self._choose_number(Number, value.value))
        if isinstance(value, MessageArgument):
            fields = list(value.values)
            index = self._random.randrange(len(fields))
            fields[index] = self._vary_value(type_.parts[index], fields[index])
            return replace(value, values=tuple(fields))
        if isinstance(type_, ListType):
            return type_.build_list(map(type_.split_item, value), self._vary_value)
        if isinstance(value, EscrowArgument):
            owner, *terms = value.numbers
            holds = (0, *self._vary_amounts(value.holds[1:]))
            return replace(value, holds=holds, numbers=(owner, *self._vary_amounts(terms)))
        if isinstance(value, tuple):  # several escrows or coins
            return tuple(self._vary_value(None, item) for item in value)
        if isinstance(value, NamedValue) or type_ in (*NUMBER_TYPES, Owner):
            class_ = FIELD_CLASSES[type_]
            [stored] = self._vary_row([class_], [chain.encode_value(class_, value)])
            return chain.make_argument(class_, stored)
        return value

    def _vary_amounts(self, amounts: Sequence[int]) -> Numbers:
        return self._vary_row([Number] * len(amounts), amounts)

    def _vary_row(self, classes: Sequence[Any], row: Sequence[int]) -> Numbers:
        """Change one leaf of some stored values."""
        leaves = list(flatten_row(classes, row))
        numbers = [number for _, number in leaves]
        if leaves:
            index = self._random.randrange(len(leaves))
            numbers[index] = self._vary_leaf(*leaves[index])
        rest = iter(numbers)
        return tuple(build_stored(class_, "", lambda *_: next(rest)) for class_ in classes)

    def _vary_leaf(self, class_: Any, stored: int) -> int:
        if class_ in NUMBER_TYPES:
            number = self._choose_number(class_, self._chain.decode_value(class_, stored))
            return self._chain.encode_value(class_, number)
        if class_ is Condition:
            return 1 - stored
        if class_ is Owner:
            return int(self._random.choice((0, *OWNERS)))
        if issubclass(class_, Choice):
            return int(self._random.choice(class_.stored_numbers()))
        return stored

    def vary_state(self, state: AuditState) -> AuditState:
        """Return a state with another height, or with other values in some coins or maps."""
        chance = self._random.random()
        if chance < 0.1:
            return state.copy_at_height(
                min(state.height + self._choose_number(Number, 1), MAX_HEIGHT)
            )
        if chance < 0.25 and state.others:
            field = self._random.choice(list(state.others))
            chain, other = state.others[field]
            varied = OtherState(chain, self._get_sampler(chain).vary_state(other))
            return replace(state, others={**state.others, field: varied})
        if chance < 0.4 and any(state.maps):
            return replace(state, maps=self._vary_maps(state.maps))
        if chance < 0.6 and state.coins:
            return replace(state, coins=tuple(map(self._vary_coin, state.coins)))
        return replace(state, main_utxo=self._vary_coin(state.main_utxo))

    def _vary_maps(self, maps: Sequence[Content]) -> list[Content]:
        varied = list(maps)
        index = self._random.randrange(len(maps))
        declaration = self._chain.plain.maps[index].of
        if not declaration.shape.is_set:
            entries = maps[index].items()
            varied[index] = {key: self._vary_row(declaration.values, row) for key, row in entries}
        return varied

    def _vary_coin(self, coin: Coin) -> Coin:
        if self._random.random() < 0.25:
            return coin._replace(holds=(coin.holds[0], *self._vary_amounts(coin.holds[1:])))
        types = self._chain.types[coin.kind]
        fields = dict(zip(types, coin.fields, strict=True))
        names = [name for name in types if coin.kind or name not in self._constant_fields]
        varied = self._vary_row([types[name] for name in names], [fields[name] for name in names])
        fields.update(zip(names, varied, strict=True))
        return coin._replace(fields=tuple(fields.values()))


def _find_constant_fields(chain: AuditChain) -> set[str]:
    """Return the author's single-value fields that have a default, and that nothing assigns."""
    if "setattr" in chain.used_names:
        return set()
    fields = set(get_field_defaults(chain.app)) - {"shares", "opened", "last_block"}
    for list_field in get_list_fields(chain.app).values():
        fields -= set(list_field.names)
    for function in chain.layout.code.functions:
        tree = source.parse_function(function)
        for node in () if tree is None else ast.walk(tree):
            if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
                fields.discard(node.attr)
    return {name for name in fields if not issubclass(chain.types[0][name], Packed)}
