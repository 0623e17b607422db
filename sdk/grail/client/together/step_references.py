"""Reads `step1.GOLD`, with which the shell and the JSON API refer to an earlier step."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.client.app_results import ActionResult
    from grail.contract.compiled.description import Method

STEP_REFERENCE = re.compile(r"step(?P<step>\d{1,3})\.(?P<token>[^+]+)(?:\+(?P<plus>\d{1,40}))?")
"""A number that follows an earlier step, such as `step1.GOLD` or `step1.GOLD+500`.

Unless the step moves a token of that name, `step1.returned` is its result, and `step1.opened` the
serial number of the coin that it opens.
"""


def match_reference(value: object) -> re.Match[str] | None:
    """Return the parts of a reference; None for any other value."""
    return STEP_REFERENCE.fullmatch(value) if isinstance(value, str) else None


def takes_reference(method: Method, parameter: str) -> bool:
    """Whether a parameter is a number or a coin. For any other, a reference is ordinary text."""
    return parameter in method.types and method.types[parameter].kind in {"number", "coin"}


def get_referenced_step[R](reference: re.Match[str], previews: Sequence[R]) -> R:
    """Return the preview of the step that a reference names. Raises `InvalidInput`."""
    if not 1 <= int(reference["step"]) <= len(previews):
        raise InvalidInput(
            f"{reference[0]} is used in step {len(previews) + 1}, but must refer to a step "
            "before it",
            hint="steps count from 1; write a step before those that use its amounts",
        )
    return previews[int(reference["step"]) - 1]


def resolve_reference(reference: re.Match[str], previews: Sequence[ActionResult]) -> int:
    """Return the linked number that a reference stands for. Raises `InvalidInput`."""
    preview = get_referenced_step(reference, previews)
    name = reference["token"]
    numbers = dict[str, int]()
    if isinstance(preview.returned, int) and not isinstance(preview.returned, bool):
        numbers["returned"] = preview.returned
    if len(preview.opened) == 1:
        numbers["opened"] = preview.opened[0].serial
    if name in preview.gets:
        number = abs(preview.gets[name])
    elif name in numbers:
        number = numbers[name]
    else:
        raise InvalidInput(
            f"{reference[0]}: that step moves no {name}",
            hint=f"it moves {', '.join(preview.gets) or 'no token'}"
            + "".join(f", and has step{reference['step']}.{other}" for other in numbers),
        )
    return number + int(reference["plus"] or 0)
