"""Moves a step's numbers to the boundary of what the app allows, where most bugs are."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from grail.auditing.leaves import (
    NUMBER_TYPES,
    clamp_to_type,
    flatten_arguments,
    get_argument_type,
    replace_arguments,
)
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    PriceArgument,
    StepInput,
    StepRejected,
)


def move_to_boundary(
    chain: AuditChain, state: AuditState | None, step: StepInput, name: str
) -> StepInput:
    """Move a number or a price of the step to the boundary of what the app allows.

    A refusal reports the difference between the two sides of the failed comparison. From two
    refusals, this method interpolates the argument at which both sides are equal.
    """
    start = get_number_argument(chain, step, name)
    if not start:
        return step
    seen: dict[int, tuple[int, int]] = {}
    for value in (start, start * 3, start * 999, start // 3, start // 999, start * 99_999):
        refusal = find_rejection(chain, state, replace_argument(chain, step, name, value))
        if refusal is None or refusal.difference is None:
            continue
        x, fx = seen.setdefault(refusal.line, (value, refusal.difference))
        if fx != refusal.difference:
            meeting = x - fx * (value - x) // (refusal.difference - fx)
            candidates = (
                replace_argument(chain, step, name, meeting + offset) for offset in (0, 1, -1)
            )
            allowed = (
                candidate for candidate in candidates if not find_rejection(chain, state, candidate)
            )
            return next(allowed, step)
    return step


def generate_boundary_steps(
    chain: AuditChain, state: AuditState | None, step: StepInput
) -> Iterator[StepInput]:
    """Yield the step, then copies with more and more arguments at a boundary, each once.

    The order of the moves matters, so the arguments are taken both forwards and backwards.
    """
    yield step
    parameters = list(flatten_arguments(chain, step))
    steps = [step]
    # Most moves change nothing, so both orders try the same ones. Steps are given by their indexes.
    moves: dict[tuple[int, str], int] = {}
    for names in (parameters, parameters[::-1]):
        index = 0
        for name in names:
            if (index, name) not in moves:
                moved = move_to_boundary(chain, state, steps[index], name)
                if moved not in steps:
                    steps.append(moved)
                    yield moved
                moves[index, name] = steps.index(moved)
            index = moves[index, name]


def find_rejection(
    chain: AuditChain, state: AuditState | None, step: StepInput
) -> StepRejected | None:
    """Return why the app rejects a step, or None if it allows the step."""
    try:
        chain.execute(step, state)
    except StepRejected as exc:
        exc.__context__ = None  # it keeps the frames of the call alive
        return exc.with_traceback(None)
    return None


def get_number_argument(chain: AuditChain, step: StepInput, name: str) -> int:
    """Return the value of an argument that is a number or a price, and 0 for any other argument."""
    value = flatten_arguments(chain, step)[name]
    if isinstance(value, PriceArgument):
        return value.value
    is_number = get_argument_type(chain, step, name) in NUMBER_TYPES
    return value if is_number and type(value) is int else 0


def replace_argument(chain: AuditChain, step: StepInput, name: str, number: int) -> StepInput:
    """Return the step with another number or price, clamped to the parameter's type."""
    number = clamp_to_type(get_argument_type(chain, step, name), number)
    old = step.args.get(name)
    new = replace(old, value=number) if isinstance(old, PriceArgument) else number
    return replace_arguments(chain, step, {name: new})
