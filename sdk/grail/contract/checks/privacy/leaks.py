"""Rejects an action whose transaction would show a `Private` argument."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.parameters import find_private_parameters
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    get_field_defaults,
    get_fields,
    get_list_fields,
    get_maps,
)
from grail.contract.checks.privacy.dataflow import Dataflow, list_shown_parameters
from grail.contract.checks.privacy.forks import find_varying_lists, iter_forks
from grail.contract.checks.privacy.outputs import Output
from grail.contract.datatypes.declarations.methods import locate_method
from grail.contract.execution.traced.call import TracedCall
from grail.contract.language.private import PrivacyError
from grail.contract.reflection import source
from grail.zk import location

SourceLine = tuple[str, int]


def check_private_arguments(layout: Layout, calls: Sequence[TracedCall]) -> None:
    """Raise `PrivacyError` at the first leak. `calls` are an action's paths that accept calls."""
    names = find_private_parameters(calls[0].method, layout.app) if calls else []
    if not names:
        return
    _check_declarations(layout, calls, names)
    flows = [Dataflow.from_parameters(call, names) for call in calls]
    _check_forks(flows)
    for flow in flows:
        _check_outputs(layout, flow)


def _check_declarations(layout: Layout, calls: Sequence[TracedCall], names: Sequence[str]) -> None:
    position = locate_method(calls[0].method)
    action = calls[0].method_name
    if action in layout.offers:
        raise PrivacyError(
            f"{position}: {names[0]} is private, but unknown apps call {action} through an "
            "interface, and may publish its arguments and its result",
            hint="take the private value in an action that is not part of an interface",
        )
    if action == DEPLOY and (fields := _find_given_fields(layout.app).intersection(names)):
        raise PrivacyError(
            f"{position}: {min(fields)} is private, but a deploy also stores this argument in the "
            "field of the same name, which is public",
            hint="rename the parameter, or give the field a default",
        )
    if lists := find_varying_lists(calls, names):
        raise PrivacyError(
            f"{position}: {lists[0]} is private, but each length has its own circuit, and the "
            "chain shows which one a call uses",
            hint="give it one length, as in Annotated[list[U64], Length(8)], and pad shorter lists",
        )


def _find_given_fields(app: type[MainUtxo]) -> set[str]:
    """Return the fields that take their first values from the arguments of a deploy."""
    given = get_fields(app).keys() - get_field_defaults(app).keys()
    lists = {
        name for name, field in get_list_fields(app).items() if given.intersection(field.names)
    }
    maps = {name for name, declared in get_maps(app).items() if declared.is_given}
    return given | lists | maps


def _check_forks(flows: Sequence[Dataflow]) -> None:
    for fork in iter_forks(flows):
        if shown := list_shown_parameters(fork.sources):
            cause = fork.cause or "a branch of another app"
            hint = "do the same in both cases, or publish the choice: `if grail.reveal(...):`"
            position = location.format_location(*fork.line)
            if position == locate_method(
                flows[0].call.method
            ):  # it forks while it reads its arguments
                cause = "whether a value is None"
                hint = "instead of `X | None`, take an X and a bool"
            raise PrivacyError(
                f"{position}: {_format_subject(shown)}, but determines {cause}. "
                "That takes two circuits, and the chain shows which one a call uses",
                hint=hint,
            )


def _check_outputs(layout: Layout, flow: Dataflow) -> None:
    for output, sources in flow.outputs:
        if not (shown := list_shown_parameters(sources)):
            continue
        hint = "publish only a grail.hash(..., note) of it, or allow this with grail.reveal(...)"
        position = locate_method(flow.call.method)
        if branch := _find_branch(flow, output):
            position = location.format_location(*branch)
            hint = (
                "do the same in both cases, or publish the choice with `if grail.reveal(...):`, "
                "or only its result with grail.reveal(result)"
            )
        lines = sorted(set(_iter_writing_lines(layout, flow, output)))
        places = ", ".join(location.format_location(*line) for line in lines)
        label = f"{output.label} ({places})" if places else output.label
        raise PrivacyError(
            f"{position}: {_format_subject(shown)}, but {label} depends on it, and is public",
            hint=hint,
        )


def _format_subject(names: Sequence[str]) -> str:
    first, *others = names
    return f"{first} is private (like {', '.join(others)})" if others else f"{first} is private"


def _find_branch(flow: Dataflow, output: Output) -> SourceLine | None:
    """Return the last merged branch through which an output shows a private value."""
    call = flow.call
    origins = {}
    for side in call.merged.sides:
        if list_shown_parameters(flow.find_sources(side.test.element)):
            [register] = call.circuit.list_registers(side.field.terms)
            origins[register] = str(side.number // 2)
    branches = list_shown_parameters(Dataflow(call, origins).find_output_sources(output))
    return call.merged.branches[max(map(int, branches))][1] if branches else None


def _iter_writing_lines(layout: Layout, flow: Dataflow, output: Output) -> Iterator[SourceLine]:
    """Yield the lines that may have put a private value into an output, for its error."""
    if output.line:
        yield output.line
    elif output.field or output.operations:
        for function in layout.code.find_called_functions(flow.call.method.__name__):
            tree = source.parse_function(function)
            for node in ast.walk(tree) if tree else ():
                if isinstance(node, ast.expr) and _may_write(node, output):
                    yield function.__code__.co_filename, node.lineno
    else:
        for move in flow.call.moves:
            if list_shown_parameters(flow.find_sources(move.amount)):
                yield move.line


def _may_write(target: ast.expr, output: Output) -> bool:
    """Return whether an expression is an operation of the output, or a store into its field."""
    if isinstance(target, ast.Call):
        return isinstance(target.func, ast.Attribute) and target.func.attr in output.operations
    if not isinstance(getattr(target, "ctx", None), ast.Store):
        return False
    while isinstance(target, ast.Attribute | ast.Subscript):
        if isinstance(target, ast.Attribute) and target.attr == output.field:
            return True
        target = target.value
    return False
