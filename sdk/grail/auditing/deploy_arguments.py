"""The deploy arguments that an author gives to `audit(deploy=..)`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any

from grail.auditing.leaves import flatten_arguments, replace_arguments
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import get_field_defaults, get_list_fields, get_maps
from grail.contract.audit.named_values import OWNERS, ExampleNote, NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput, Value
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.signed.keys import PublicKey
from grail.contract.datatypes.values import NOBODY, OracleKey, Token
from grail.errors import InvalidInput
from grail.user_input.amount_text import AmountText


class FixedDeployArguments:
    """Values for some fields and parameters of `start`. The audit chooses the others."""

    def __init__(self, chain: AuditChain, values: Mapping[str, object]) -> None:
        """Raises `InvalidInput` for an unknown name, or a value that does not fit its type."""
        self._chain = chain
        self.values: dict[str, Value] = {}
        if not isinstance(values, Mapping):
            raise InvalidInput(
                f"deploy: got a value of type {type(values).__name__}, expected a dict",
                hint='pass fields and parameters of start by name, as in deploy={"fee": 30}',
            )
        for name, value in values.items():
            with prefix_errors(f"deploy: {name}"):
                self.values |= _convert_argument(chain, name, value)
        self.paths = list(flatten_arguments(chain, StepInput(None, DEPLOY, self.values)))
        """The path of each leaf of the given values."""

    def apply_all(self, step: StepInput) -> StepInput:
        """Return a random deployment with the given values in it."""
        return replace(step, args={**step.args, **self.values})

    def apply_all_but_one(self, step: StepInput, random: Random) -> StepInput:
        """As `apply_all`, but one leaf may stay random, so that `start` rejects some samples."""
        if not self.paths:
            return step
        path = random.choice(("", *self.paths))
        leaves = flatten_arguments(self._chain, step)
        changes = {path: leaves[path]} if path in leaves else {}
        return replace_arguments(self._chain, self.apply_all(step), changes)


def _convert_argument(chain: AuditChain, name: str, value: object) -> dict[str, Value]:
    types: dict[str, Any] = {**chain.types[0], **chain.get_parameter_types(DEPLOY)}
    lists = {n: field for n, field in get_list_fields(chain.app).items() if ... in field.start}
    maps = get_maps(chain.app)
    defaults = get_field_defaults(chain.app)
    hidden = {
        *defaults,
        *(item for list_field in lists.values() for item in list_field.names),
        *(field for app_map in maps.values() for field in app_map.fields),
    }.difference(chain.get_parameter_types(DEPLOY))
    names = [*(each for each in types if each not in hidden), *lists, *maps]
    if name not in names:
        raise InvalidInput(
            f"{chain.app.__name__} has no deploy argument with this name",
            hint=f"it takes: {', '.join(names) or 'none'}",
        )
    if name not in lists:
        return {name: convert_value(chain, types.get(name), value)}
    fields = lists[name].names
    items = zip(fields, _read_items(value, [len(fields)]), strict=True)
    return {
        field: convert_value(chain, types[field], item)
        for field, item in items
        if field not in defaults
    }


def convert_list(
    type_: ListType, value: object, convert: Callable[[Any, object], Value]
) -> list[Any]:
    """Convert an author's list. `convert` takes a cell's class and the cell."""
    items = _read_items(type_.from_json(value), type_.lengths)
    width = len(type_.parts)
    rows = [_read_items(item, [width]) if width > 1 else [item] for item in items]
    return type_.build_list(rows, convert)


def convert_value(chain: AuditChain, type_: Any, value: object) -> Value:
    """Convert an author's value to the argument of a step. Raises `InvalidInput`."""
    if isinstance(type_, ListType):
        return convert_list(type_, value, partial(convert_value, chain))
    if type_ is Note and isinstance(value, Note):
        notes = chain.example_notes
        return notes.setdefault(value, ExampleNote(value.secret, len(notes) + 1))
    if type_ is Secret and isinstance(value, Secret):
        return value
    class_: Any = FIELD_CLASSES.get(type_, type_)
    if not hasattr(class_, "ABI") or issubclass(class_, Token | OracleKey | PublicKey):
        raise _make_unsupported_error()
    parsed = class_.ABI.from_text(value) if isinstance(value, str) else value
    number = class_.ABI.from_python(parsed, _AuditResolver(chain))
    argument: Value = chain.make_argument(class_, number)
    return argument


def _read_items(value: object, lengths: Sequence[int]) -> Sequence[object]:
    items = value.strip("[]").split(",") if isinstance(value, str) else value
    if not isinstance(items, list | tuple) or len(items) not in lengths:
        expected = " or ".join(map(str, lengths))
        raise InvalidInput(f"got {value!r:.60}, expected a list of {expected} items")
    return items


def _make_unsupported_error() -> InvalidInput:
    return InvalidInput(
        "the audit chooses its own tokens, apps, keys, prices, secrets and map entries",
        hint="omit this argument",
    )


class _AuditResolver:
    """Resolves the names of the audit's own users and tokens."""

    def __init__(self, chain: AuditChain) -> None:
        self._chain = chain

    def owner(self, value: object, /) -> int:
        return 0 if value is NOBODY else _find_named_id(OWNERS, value)

    def token(self, value: object, /) -> int:
        return _find_named_id(self._chain.tokens, value)

    def app(self, _value: object, /) -> int:
        raise _make_unsupported_error()

    exchange = app

    def units(self, text: AmountText, /) -> int:
        raise InvalidInput(
            f"got {text!r}, expected a whole number, digits only",
            hint="use the smallest units: the audit's own tokens have no decimals",
        )

    def oracle_key(self, value: object, /) -> object:
        return getattr(value, "key", value)

    def seal(self, number: int, salt: int, /) -> int:
        return Secret(number, salt).seal


def _find_named_id(ids: Sequence[NamedId], value: object) -> int:
    name = getattr(value, "name", value)
    for each in ids:
        if each.name == name:
            return int(each)
    raise InvalidInput(
        f"got {name!r:.60}, expected one of {', '.join(repr(each.name) for each in ids)}",
        hint="the audit simulates its own users and tokens",
    )
