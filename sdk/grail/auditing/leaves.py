"""The leaves of an audit's values, from the type tree, each with its traced class.

The search treats `order.amount` as it treats a parameter `amount`, so that grouping values into
records hides no bug from it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from grail.contract.audit.leaf_classes import get_leaf_classes
from grail.contract.audit.named_values import NamedValue
from grail.contract.audit.steps import StepInput, Value
from grail.contract.datatypes.composites.packed import Packed
from grail.contract.datatypes.values import Number, Signed, Wide

if TYPE_CHECKING:
    from grail.contract.audit.simulation import AuditChain

NUMBER_TYPES = (int, Number, Wide, Signed)


def build_stored(class_: Any, path: str, get_leaf: Callable[[str, Any], int]) -> int:
    """Build a stored value. `get_leaf` takes a leaf's path and class, and returns its number."""
    if not issubclass(class_, Packed):
        return get_leaf(path, class_)
    classes = get_leaf_classes(class_, path)
    return int(class_.ABI.build(lambda leaf, _: get_leaf(leaf, classes[leaf]), path))


@lru_cache(maxsize=1024)
def get_leaf_name(path: str) -> str:
    """Return the last name in a path: `ends` for `terms.ends`, and `span` for `span[1]`."""
    return re.sub(r"\[\d+\]", "", path).rpartition(".")[2]


def flatten_arguments(chain: AuditChain, step: StepInput) -> dict[str, Value]:
    """Return a step's arguments, with the leaves of each record in place of that record."""
    arguments: dict[str, Value] = {}
    for name, value in step.args.items():
        if not isinstance(value, NamedValue):
            arguments[name] = value
            continue
        classes = get_leaf_classes(value.type, name)
        for path, _, number in value.type.ABI.iter_leaves(int(value), name):
            if number is not None:
                arguments[path] = chain.make_argument(classes[path], number)
    return arguments


def get_argument_type(chain: AuditChain, step: StepInput, path: str) -> Any:
    """Return the type of one of `flatten_arguments`. A deploy's arguments include fields."""
    for name, value in step.args.items():
        if isinstance(value, NamedValue) and path in get_leaf_classes(value.type, name):
            return get_leaf_classes(value.type, name)[path]
    return chain.get_parameter_types(step.action).get(path) or chain.types[0].get(path)


def get_amounts(chain: AuditChain, step: StepInput) -> dict[str, int]:
    """Return those of `flatten_arguments` that are quantities, and no flags or ids."""
    return {
        path: value
        for path, value in flatten_arguments(chain, step).items()
        if type(value) is int and get_argument_type(chain, step, path) in NUMBER_TYPES
    }


def clamp_to_type(type_: Any, number: int) -> int:
    """Return the nearest number that a type has. `int` and prices have the range of `U64`."""
    allowed: range = getattr(type_, "RANGE", Number.RANGE)
    return min(max(number, allowed[0]), allowed[-1])


def replace_arguments(chain: AuditChain, step: StepInput, changes: Mapping[str, Any]) -> StepInput:
    """Return the step with other values for some of its `flatten_arguments`."""
    arguments = {}
    for name, value in step.args.items():
        if isinstance(value, NamedValue):
            arguments[name] = _replace_leaves(chain, name, value, changes)
        else:
            arguments[name] = changes.get(name, value)
    return replace(step, args=arguments)


def _replace_leaves(
    chain: AuditChain, name: str, value: NamedValue, changes: Mapping[str, Any]
) -> Any:
    old_numbers = {
        leaf.path: leaf.number or 0 for leaf in value.type.ABI.iter_leaves(int(value), name)
    }

    def get_leaf(path: str, class_: Any) -> int:
        if path not in changes:
            return old_numbers[path]
        if class_ in NUMBER_TYPES:  # a larger number would spill into the next leaf
            return chain.encode_value(class_, clamp_to_type(class_, changes[path]))
        return chain.encode_value(class_, changes[path])

    return chain.make_argument(value.type, build_stored(value.type, name, get_leaf))
