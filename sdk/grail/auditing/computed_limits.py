"""Tries amounts at the limits that an app computes, such as `1_000_000 * USD`.

This is a stage of its own, so that a seed still produces the same calls in the main search.
"""

from __future__ import annotations

from random import Random

from grail.auditing.boundaries import replace_argument
from grail.auditing.constants import find_computed_constants
from grail.auditing.leaves import get_amounts
from grail.auditing.random_steps import StepGenerator
from grail.auditing.search import Search
from grail.auditing.sequences import try_step
from grail.auditing.violations import Violation
from grail.contract.audit.steps import SearchNode

CALLS_PER_GAME, TURNS = 20, 8
"""One game of `TURNS` steps is played for this many calls of the main search."""

WEIGHT = 30
"""Together, the limits are as likely as this many of the app's stored numbers."""


def make_limit_generator(search: Search, random: Random) -> StepGenerator | None:
    """Return a generator that prefers the computed limits, or None if the app has none."""
    limits = sorted({*find_computed_constants(search.app)} - {0, *search.generator.constants})
    if not limits:
        return None
    generator = StepGenerator(search.chain, random)
    generator.constants = limits * (1 + WEIGHT // len(limits))
    return generator


def try_computed_limits(search: Search, seed: int) -> Violation | None:
    """Repeat accepted calls with an amount at a limit, and continue with a few random steps."""
    random = Random(seed)  # noqa: S311 -- reproducible
    if not (generator := make_limit_generator(search, random)):
        return None
    chain = search.chain
    groups = [calls for action, calls in search.accepted.items() if action and calls]
    for _ in range(search.count // CALLS_PER_GAME):
        node, step = random.choice(random.choice(groups))
        if paths := list(get_amounts(chain, step)):
            limit = random.choice(generator.constants)
            amount = random.choice((limit, limit, limit + 1, 2 * limit))
            step = replace_argument(chain, step, random.choice(paths), amount)
        for _ in range(TURNS):
            if move := try_step(chain, step, node.state):
                if violation := search.checker.check_step(chain, node, step, move.result):
                    return violation
                node = SearchNode(move.result.state, step, node)
            step = generator.choose_step(node.state)
    return None
