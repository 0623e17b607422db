"""Private calls in a simulation: which hide their sender, and what pickles must leave out."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any

from grail.client.arguments.private_arguments import is_private_input
from grail.client.maps.secret_trials import vary_secrets
from grail.contract.compiled.description import Method
from grail.contract.compiled.private_calls import CallerPrivacy, classify_call
from grail.contract.datatypes.abi.composites import NOTE_PART, Items, ListOf, NoteType
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.errors import InvalidInput
from grail.runtime.copying import Immutable
from grail.simulation.engine.world import Deployed, World


def classify_plain_call(app: Deployed, action: str, tx: PlainCall) -> CallerPrivacy:
    """Classify a call that has run as plain Python."""
    return classify_call(
        app.outline,
        app.outline.get_method(action),
        has_note=any(isinstance(value, Note) for value in tx.arguments.values()),
        uses_sender=tx.reads_sender,
        reads_other_key=any(
            get_map_reads(entries).keys() - get_map_writes(entries).keys() for entries in tx.maps
        ),
        writes_map=any(map(get_map_writes, tx.maps)),
    )


def vary_secret_arguments(app: Deployed, action: str, arguments: Sequence[Any]) -> list[Any]:
    """Return a call's arguments with other secrets. See `vary_secrets`."""
    method = app.outline.get_method(action)

    def vary(name: str, argument: Any) -> Any:
        type_ = method.types[name]
        if isinstance(type_, NoteType):
            input_name = f"{name}.{NOTE_PART}"
            return {NOTE_PART: vary_secrets(method, {input_name: argument[NOTE_PART]})[input_name]}
        if isinstance(type_, ListOf) and isinstance(argument, Items):
            rows = type_.list_input_names(name, len(argument.rows))
            inputs = dict(zip(chain(*rows), chain(*argument.rows), strict=True))
            varied = vary_secrets(method, inputs)
            return Items(tuple(tuple(varied[each] for each in row) for row in rows))
        return vary_secrets(method, {name: argument})[name] if type(argument) is int else argument

    return [*map(vary, app.plain.methods[action].types, arguments)]


def store_private_arguments(
    world: World, app: Deployed, action: str, arguments: Sequence[Any]
) -> list[Any]:
    """Return the arguments for a log's row. A private one becomes an index in `world.secrets`."""
    method = app.plain.methods[action]
    values = dict(zip(method.types, arguments, strict=True))
    world.secrets.append({name: values[name] for name in method.private})
    values |= dict.fromkeys(method.private, len(world.secrets) - 1)
    return list(values.values())


def load_private_arguments(
    world: World, app: Deployed, action: str, arguments: Sequence[Any]
) -> list[Any]:
    """Undo `store_private_arguments`. Raises `InvalidInput` if the world comes from a pickle."""
    method = app.plain.methods[action]
    values = dict(zip(method.types, arguments, strict=True))
    for name in method.private:
        if (stored := world.secrets[values[name]]) is None:
            raise InvalidInput(
                f"the history has the private argument {name}, and those are never pickled",
                hint="replay the simulation in the process that ran it",
            )
        values[name] = stored[name]
    return list(values.values())


class PrivateValue(Immutable):
    """A private argument that `once=` compares. A pickle drops it, and it then equals any other."""

    __hash__ = None  # type: ignore[assignment]

    def __init__(self, value: object = None) -> None:
        self._value = value

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, PrivateValue):
            return NotImplemented
        return self._value is None or other._value is None or self._value == other._value

    def __reduce__(self) -> tuple[Any, ...]:
        return PrivateValue, ()


def wrap_private_values(method: Method, values: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return arguments or inputs by name, with a `PrivateValue` for each private one."""
    if not method.private:
        return values
    return {
        name: PrivateValue(value) if is_private_input(method, name) else value
        for name, value in values.items()
    }
