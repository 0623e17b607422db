"""Finds what chooses among the circuits of an action. A transaction names the one that it uses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations
from typing import NamedTuple

from grail.contract.checks.privacy.dataflow import Dataflow, Sources
from grail.contract.execution.traced.call import TracedCall


class Fork(NamedTuple):
    """The branch at which two execution paths part, both of which accept calls."""

    paths: tuple[Dataflow, Dataflow]
    line: tuple[str, int]
    cause: str
    """What has kept it from merging, if that is known."""
    sources: Sources
    """The sources of its condition."""


def iter_forks(flows: Sequence[Dataflow]) -> Iterator[Fork]:
    """Yield the fork of each two paths, unless they part at the length of a list."""
    for first, second in combinations(flows, 2):
        call = first.call
        decisions = enumerate(zip(call.decisions, second.call.decisions, strict=False))
        position = next(index for index, (left, right) in decisions if left != right)
        if position in call.fork_conditions:
            index = list(call.fork_conditions).index(position)
            # A rule after the fork may fix the condition on one path, and not on the other.
            sources = first.find_sources(call.fork_conditions[position])
            sources |= second.find_sources(second.call.fork_conditions[position])
            yield Fork((first, second), call.branch_sites[index], call.causes[index], sources)


def find_varying_lists(calls: Sequence[TracedCall], names: Iterable[str]) -> list[str]:
    """Return those of these parameters that have a circuit for each length."""
    return [name for name in names if len({call.lengths.get(name) for call in calls}) > 1]
