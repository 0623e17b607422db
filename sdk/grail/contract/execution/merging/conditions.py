"""What a merged method calls instead of `bool`, `and`, `or`, `not`, `any` and `all`.

If a condition depends on the call, both sides run, and the circuit selects the result.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, NoReturn

from grail.contract.compiled.claims import OPPOSITE
from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.values import Condition, Number
from grail.contract.execution.merging import bools
from grail.contract.execution.merging.flow import Block
from grail.contract.execution.merging.plan import ExactOption
from grail.contract.execution.traced.refusals import RefusedHere
from grail.contract.language.running import get_flow
from grail.contract.language.texts import clean_message
from grail.zk import location


def identity(value: Any = None) -> Any:
    """Return the argument."""
    return value


def reject_call(message: object) -> NoReturn:
    """Reject every call that reaches the running line."""
    raise RefusedHere(clean_message(str(message)) or "does not hold", *location.find_app_line())


def truth(value: Any) -> Condition | bool:
    """As `bool`, but a condition that is unknown stays a condition."""
    if isinstance(value, Number):
        value = value != 0
    if isinstance(value, Choice):
        value = value._truth()  # noqa: SLF001
    is_undecided = isinstance(value, Condition) and value.answer is None
    return value if is_undecided and not value.element.is_constant else bool(value)


def negated(test: Condition | bool) -> Condition | bool:
    """Return the opposite of a result of `truth`."""
    if not isinstance(test, Condition):
        return not test
    opposite = Condition.__invert__(test)
    opposite.compared = {OPPOSITE.get(role, role): side for role, side in test.compared.items()}
    return opposite


def branch(test: Any, then: Block, otherwise: Block = identity) -> Any:
    """`then() if test else otherwise()`."""
    if isinstance(condition := truth(test), bool):
        return then() if condition else otherwise()
    return get_flow().branch(condition, then, otherwise)


def select_value(test: Any, if_true: object, if_false: object) -> Any:
    """`if_true if test else if_false`, for values that are already computed."""
    return branch(test, partial(identity, if_true), partial(identity, if_false))


def boolean(value: Any = False, /) -> Any:
    """`bool(value)`. The result is `True` or `False` on each side, so arithmetic works on it."""
    test = truth(value)
    result = select_value(test, if_true=True, if_false=False)
    if isinstance(result, Condition) and isinstance(test, Condition):
        result.compared = test.compared
    return result


def inverted(value: Any) -> Any:
    """`~value`."""
    if isinstance(value, bool | Condition):  # `~True` is -2, but `~condition` is its opposite
        get_flow().plan.require_option(ExactOption.BOOLS)
    return ~value


def _make_short_circuit_block(first: Any, constant: Condition) -> Block:
    """Return the side of `and` or `or` on which the first operand is the result."""
    if not isinstance(first, Condition):
        return partial(identity, first)
    is_condition = ExactOption.BOOLS in get_flow().plan.exact and not bools.may_be_bool(first)
    return partial(identity, constant if is_condition else bool(constant))


def both(first: Any, rest: Block) -> Any:
    """`first and rest()`."""
    second: list[object] = []

    def evaluate_rest() -> object:
        second.append(rest())
        return second[0]

    flow = get_flow()
    with flow.track_variables(rest):
        result = branch(first, evaluate_rest, _make_short_circuit_block(first, bools.FALSE))
    is_merged = isinstance(result, Condition) and second and result is not second[0]
    is_merged = is_merged and result is not bools.FALSE
    if is_merged and all(isinstance(operand, Condition) for operand in (first, *second)):
        vars(result)["conjuncts"] = first, *second  # a rule then shows the comparison that fails
    return result


def either(first: Any, rest: Block) -> Any:
    """`first or rest()`."""
    return branch(first, _make_short_circuit_block(first, bools.TRUE), rest)


def evaluate_any(items: Iterable[Any]) -> Any:
    """`any(items)`."""
    flow = get_flow()

    def find_true_item() -> bool:
        for item in items:
            branch(item, partial(flow.jump, "found", value=True))
        return False

    return flow.scope("found", find_true_item)


def evaluate_all(items: Iterable[Any]) -> Any:
    """`all(items)`."""
    has_false_item = evaluate_any(negated(truth(item)) for item in items)
    return boolean(negated(truth(has_false_item)))


def iter_conjuncts(condition: Any) -> Iterator[Any]:
    """Yield the conditions that `and` has joined."""
    parts = getattr(condition, "__dict__", {}).get("conjuncts")
    if not parts:
        yield condition
        return
    for part in parts:
        yield from iter_conjuncts(part)
