"""Reads the steps of `grail app together` from the shell."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from typing import TYPE_CHECKING

from grail.commands.map_arguments import read_with_notes
from grail.commands.shared_options import amounts
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.client.async_app import Preview
    from grail.client.together.block import Together
    from grail.connection.connection import Connection
    from grail.contract.description import Method

LINK = re.compile(r"step(?P<step>\d{1,3})\.(?P<token>[^+]+)(?:\+(?P<plus>\d{1,40}))?")
"""An amount that follows an earlier step, such as `step1.GOLD` or `step1.GOLD+500`."""

HOW = 'put each step in quotes: "POOL swap 1000 yes"'


def add_steps(net: Connection, together: Together, steps: Sequence[str]) -> None:
    """Add each step, given as APP ACTION and the action's arguments. Raises `InvalidInput`."""
    previews: list[Preview] = []
    for step in steps:
        try:
            app, name, *words = shlex.split(step)
        except ValueError:
            raise InvalidInput(
                f"got {step[:60]!r}, expected APP ACTION, then the action's arguments", hint=HOW
            ) from None
        found = net.app(app)
        action = found.action(name)
        method = action.method
        values, named = read_with_notes(net, found, method, words, LINK)
        for at, (parameter, value) in enumerate(zip(method.parameters, values, strict=False)):
            values[at] = _linked(method, parameter, value, previews)
        named = {key: _linked(method, key, value, previews) for key, value in named.items()}
        previews.append(together.use(action(*values, **named)))


def _linked(method: Method, parameter: str, value: object, earlier: Sequence[Preview]) -> object:
    """The amount that a value such as `step1.GOLD` stands for; any other value as it is."""
    link = LINK.fullmatch(value) if isinstance(value, str) else None
    if link is None or parameter not in method.types or method.types[parameter].kind != "number":
        return value
    if not 1 <= int(link["step"]) <= len(earlier):
        raise InvalidInput(
            f"{value} stands in step {len(earlier) + 1}, expected a step before it",
            hint="steps count from 1; write a step before those that use its amounts",
        )
    gets = earlier[int(link["step"]) - 1].gets
    try:
        return abs(gets[link["token"]]) + int(link["plus"] or 0)
    except KeyError:
        raise InvalidInput(
            f"{value}: that step moves no {link['token']}",
            hint=f"it moves {', '.join(gets) or 'no token'}",
        ) from None


def read_limits(texts: Sequence[str]) -> dict[str, int]:
    """Read each TOKEN:UNITS, where UNITS may be negative. Raises `InvalidInput`."""
    limits: dict[str, int] = {}
    for text in texts:
        token, units = amounts(text.replace(":-", ":", 1))
        units = -units if ":-" in text else units
        limits[token] = max(units, limits.get(token, units))
    return limits
