"""What a transaction shows of an action's arguments: errors for `Private`, and else warnings."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Any, NamedTuple

from grail.contract.call import DEPLOY
from grail.contract.checks.privacy.dataflow import CLEAR, HASHED, Dataflow, Output, Sources
from grail.contract.escrow import escrows_of
from grail.contract.held import Pooled, coins_of, place
from grail.contract.maps.hashes import Note
from grail.contract.parameters import find_private_parameters, parameters
from grail.contract.secret import Secret
from grail.contract.traced.call import TracedCall
from grail.errors import InvalidInput
from grail.zk import location

Runs = Mapping[str, Sequence[TracedCall]]


class Disclosure(NamedTuple):
    """The transaction's part `where` depends on an argument, in the `way` of a `Source`."""

    action: str
    argument: str
    way: str
    where: str


def check_private_arguments(app: type[Pooled], runs: Runs) -> None:
    """Raise `InvalidInput` at the first line that would show a `Private` argument."""
    for action, calls in runs.items():
        method = _get_method(app, action)
        if not (names := find_private_parameters(method, app)):
            continue
        for name in _find_varying_lists(calls, names):
            raise InvalidInput(
                f"{place(method)}: {name} is private, but the circuit's number shows its length",
                hint="give it one length, as in Length(8), and pad shorter lists",
            )
        flows = [Dataflow(call, names) for call in calls]
        for flow, _, index, sources in _iter_forks(flows):
            if shown := _join_names(sources, CLEAR, HASHED):
                cause = flow.call.causes[index] or "a None, or a branch of another app"
                raise InvalidInput(
                    f"{location.place(*flow.call.asked[index])}: {shown} is private, but decides "
                    f"on {cause}. That takes two circuits, and the chain shows which one ran",
                    hint="do the same in both cases, or publish the choice: `if grail.reveal(..):`",
                )
        for flow in flows:
            for output in flow.outputs:
                if shown := _join_names(flow.sources(output.values), CLEAR):
                    raise InvalidInput(
                        f"{_find_branch(flow, output) or place(method)}: {shown} is private, but "
                        f"{output.label} depends on it, and everybody sees that",
                        hint="store grail.hash(.., note), or publish the value or the condition "
                        "with grail.reveal(..)",
                    )


def find_revealing_forks(app: type[Pooled], runs: Runs) -> Iterator[tuple[tuple[str, int], str]]:
    """Yield the forks that alone show an argument of an action with a note or a secret."""
    for action, calls in runs.items():
        types = dict(parameters(_get_method(app, action), app)) if len(calls) > 1 else {}
        if not any(type_ in (Note, Secret) for type_ in types.values()):
            continue
        flows = [Dataflow(call, types) for call in calls]
        effects = {flow: _summarize_outputs(flow) for flow in flows}
        for flow, other, index, sources in _iter_forks(flows):
            published = flow.sources(value for output in flow.outputs for value in output.values)
            shown = _join_names(sources - published, CLEAR)
            if shown and effects[flow] == effects[other]:
                text = (
                    f"{action} does not publish {shown}, but this line branches on it, and the "
                    "chain shows which circuit a call uses. Declare its type as grail.Private[..]"
                )
                yield flow.call.asked[index], text


def iter_disclosures(app: type[Pooled], runs: Runs) -> Iterator[Disclosure]:
    """Yield each public use of each argument, or one row with "hides" if it has none."""
    for action, calls in runs.items():
        names = dict(parameters(_get_method(app, action), app))
        flows = [Dataflow(call, names) for call in calls]
        parts = [(out.label, flow.sources(out.values)) for flow in flows for out in flow.outputs]
        parts += [
            (f"the circuit, by {location.place(*flow.call.asked[index])}", sources)
            for flow, _, index, sources in _iter_forks(flows)
        ]
        rows = {(each.parameter, each.way, label) for label, sources in parts for each in sources}
        rows |= {
            (n, CLEAR, "the circuit, by its length") for n in _find_varying_lists(calls, names)
        }
        rows |= {(n, CLEAR, "the inputs") for n, t in names.items() if coins_of(t) or escrows_of(t)}
        for name in names:
            own_rows = sorted(row for row in rows if row[0] == name) or [(name, "hides", "")]
            yield from (Disclosure(action, *row) for row in own_rows)


def _get_method(app: type[Pooled], action: str) -> Any:
    return app.start if action == DEPLOY else getattr(app, action)


def _join_names(sources: Sources, *ways: str) -> str:
    return " or ".join(sorted({source.parameter for source in sources if source.way in ways}))


def _find_varying_lists(calls: Sequence[TracedCall], names: Collection[str]) -> list[str]:
    return [name for name in names if len({call.lengths.get(name) for call in calls}) > 1]


def _iter_forks(flows: Sequence[Dataflow]) -> Iterator[tuple[Dataflow, Dataflow, int, Sources]]:
    """Yield each two paths that accept calls, with the index and the sources of their fork."""
    for flow, other in combinations(flows, 2):
        pairs = zip(flow.call.went, other.call.went, strict=False)
        position = next(i for i, (left, right) in enumerate(pairs) if left != right)
        if position in (conditions := flow.call.fork_conditions):  # else a list's length differs
            yield flow, other, [*conditions].index(position), flow.sources([conditions[position]])


def _summarize_outputs(flow: Dataflow) -> object:
    """Return a value that differs between paths whose outputs tell them apart anyway."""
    given = {0, *flow.call.circuit.given}
    return [
        (
            output.label,
            {source for source in flow.sources(output.values) if source.way != HASHED},
            [[n for wire, n in value.terms.items() if wire in given] for value in output.values],
        )
        for output in flow.outputs
    ]


def _find_branch(flow: Dataflow, output: Output) -> str:
    """Return the place of the last merged branch through which an output shows a private value."""
    log = flow.call.merged
    tests = {i: t for i, t in enumerate(log.tests) if _join_names(flow.sources([t]), CLEAR)}
    shown = flow.find_shown(tests, output)
    return location.place(*log.branches[max(shown)][1]) if shown else ""
