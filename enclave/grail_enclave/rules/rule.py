"""A signing rule: a check with a name and a step, and the stages at which it runs."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

from grail.errors import Refused, SpellIncorrect
from grail.protocol.charms.rule import SpellRule
from grail_enclave.rules.case import RequestCase


class Stage(Enum):
    """What a request asks for. Each stage has its own rules."""

    ADMIT = "admit"
    """A vote in round 0, or the start of a later round (a ballot). All rules up to step 17 run."""
    FORCED = "forced"
    """A vote in a ballot. Rules that depend on the block height do not run
    (docs/internals/protocol.md, section 10, rule 3)."""
    SIGN = "sign"
    """Signatures, after a quorum has voted for the transaction."""


ALWAYS = frozenset(Stage)
FIRST = frozenset({Stage.ADMIT})

Check = Callable[[RequestCase], object]
"""Returns the result of the rule. Raises `Refused`."""


@dataclass(frozen=True, slots=True)
class RequestRule:
    """One signing rule.

    - `name`: the name of the rule's refusal. The name is hashed into the configuration's digest.
    - `step`: the step in docs/internals/protocol.md, section 9.
    - `threats`: the threats that the rule prevents.
    - `applies`: the rules for tokens and apps (`grail.protocol.charms.rules`) that the check runs,
      if any.
    """

    name: str
    step: int
    threats: tuple[str, ...]
    stages: frozenset[Stage]
    check: Check
    applies: tuple[SpellRule, ...] = ()


def rule(
    name: str, step: int, *threats: str, stages: frozenset[Stage] = ALWAYS
) -> Callable[[Check], RequestRule]:
    """Return a decorator that turns a function into a signing rule."""
    return lambda check: RequestRule(name, step, threats, stages, check)


def refused(exc: SpellIncorrect) -> Refused:
    """Return the refusal for a spell that breaks a rule."""
    return Refused(exc.rule, exc.detail, got=exc.got, expected=exc.expected)
