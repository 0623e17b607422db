"""`SpellRule`, the type of the checks that a spell must pass, and helpers to write such a rule.

A spell says where a transaction's tokens and app states go. Rules are objects in an ordered tuple,
`grail.protocol.charms.rules.RULES`. So a test can leave one out, and an operator's configuration or
a log of its checks can list them by name.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn

from grail.errors import SpellIncorrect
from grail.protocol.charms.case import SpellCase


@dataclass(frozen=True, slots=True)
class SpellRule:
    """A rule for spells.

    - `name`: name of the rule in errors
    - `threats`: ids of the threats that the rule prevents (docs/internals/threats.md)
    - `check`: raises `SpellIncorrect` with this name if the rule is broken
    """

    name: str
    threats: tuple[str, ...]
    check: Callable[[SpellCase], None]


def rule(name: str, *threats: str) -> Callable[[Callable[[SpellCase], None]], SpellRule]:
    """Turn the decorated function into a rule."""
    return lambda check: SpellRule(name, threats, check)


def refuse(name: str, message: str, *, got: object, expected: object) -> NoReturn:
    """Raise `SpellIncorrect` for the rule `name`, with the found and the expected value."""
    raise SpellIncorrect(name, message, got=str(got)[:200], expected=str(expected)[:200])
