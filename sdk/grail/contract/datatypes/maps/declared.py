"""How an app's class declares a map or a set: `balances: Map[Owner, U64] = {}`."""

from __future__ import annotations

import typing
from collections.abc import Iterator, Mapping
from dataclasses import MISSING, dataclass, fields, is_dataclass, replace
from functools import cache
from types import EllipsisType
from typing import TYPE_CHECKING, Any, Self

from grail.contract.datatypes.abi.results import join_pieces
from grail.contract.datatypes.bytes32.halves import count_elements
from grail.contract.datatypes.bytes32.traced import Bytes32, Split
from grail.contract.datatypes.declarations.positions import AnnotationPosition, resolve_traced_type
from grail.contract.datatypes.declarations.stored_names import get_stored_type_name
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.maps.hashes import to_checked_elements
from grail.contract.datatypes.maps.journal import (
    LEVEL_BITS,
    MAX_DEPTH,
    MAX_PARTS,
    Column,
    MapShape,
    RemovingShape,
)
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.values import Condition, Id, Number
from grail.contract.language.field_declaration import FieldDeclaration
from grail.contract.reflection.dataclass_defaults import is_missing
from grail.errors import InvalidInput
from grail.zk.circuit import Field

MAX_CAPACITY = (1 << LEVEL_BITS * MAX_DEPTH) - 1

ABSENT = object()
"""Stands for the default value of a map that has none, and so is given at the deployment."""


class _Default(FieldDeclaration):
    """The default value of a map or a set. It starts empty, unless its entries are `...`."""

    removes = False  # a pickled class may lack it

    def __init__(
        self,
        entries: EllipsisType | None = None,
        /,
        *,
        capacity: int = MAX_CAPACITY,
        removes: bool = False,
    ) -> None:
        """`capacity` is rounded up to 8^n - 1 keys. Proofs take time in proportion to n."""
        if entries is not None and entries is not ...:
            raise InvalidInput(
                f"got {entries!r:.40}, but a map must start empty or be passed to deploy",
                hint="write Map(capacity=500), or Map(..., capacity=500) and pass it to deploy",
            )
        self.is_given = entries is ...
        self.removes = removes
        if type(capacity) is not int or not 1 <= capacity <= MAX_CAPACITY:
            raise InvalidInput(f"capacity: got {capacity!r:.40}, expected 1 to {MAX_CAPACITY:,}")
        self.depth = -(-capacity.bit_length() // LEVEL_BITS)

    if not TYPE_CHECKING:

        def __setitem__(self, _key: object, _value: object) -> None:
            raise InvalidInput(
                "a map has no entries before its app is deployed",
                hint="write them in `start`; or declare it with Map(...), and pass them to deploy",
            )


if TYPE_CHECKING:

    class Map[K, V](_Default, dict[K, V]):
        """A map in an app's state. As in a `Counter`, a missing key reads as 0 and stays absent."""

        def has(self, key: K) -> bool:
            """Return `key in self` without a branch."""

        def after(self, key: int, default: int) -> int:
            """Return the smallest key above `key`, or `default` if there is none."""

        def up_to(self, key: int, default: int) -> int:
            """Return the greatest key that is at most `key`, or `default` if there is none."""

    class Set[K](_Default, set[K]):
        """A set in an app's state, with `in`, `add`, `discard` and `remove`."""

        def has(self, key: K) -> bool:
            """Return `key in self` without a branch."""

else:

    class Map[K, V](_Default):
        """A map in an app's state. As in a `Counter`, a missing key reads as 0 and stays absent.

        A key may be a tuple, and a value a `typing.NamedTuple`. `Map(capacity=500)` is an empty map
        with a smaller tree, whose proofs are faster. The deployer fills `Map(..., capacity=500)`.
        `capacity` is rounded up to 7, 63, 511, 4,095 and so on. `= {}` means `= Map()`.

        `del` removes a key if a method of the app looks for this map's keys, or with
        `removes=True`. Otherwise it writes the empty value, and the key keeps its slot.

        The deployer gives the first entries of a map as a dict, a list of pairs or of dicts, a
        `csv.reader`, a DataFrame, a Series with the keys as its index, or the path of a CSV or JSON
        file. A set or a list field takes a list in place of the dict.

        - CSV may have commas, semicolons, tabs, spaces or `=`, blank rows and columns, and titles
          above a header. It is UTF-8 or UTF-16. Save a workbook as "CSV UTF-8" first.
        - JSON may have its table inside an API's answer, or one object in each line.
        - Numbers are digits, also as texts. CSV may have `100.0`, as pandas writes it. `1,000`,
          `1.000` and floats are refused. A bool is `yes` or `no`, `true` or `false`, 1 or 0.
        - A set leaves out a repeated member, and says so. A map refuses a repeated key.
        - Without a header, the keys come first, then the values, and there are no other columns.
        - With a header, a column is found by its name: `key` (or `key 0`, `key 1`), `value`, or a
          field of a record. Else it is found by its type, and else by its order. Other columns
          are left out, unless one could as well be the one that is needed, or says `no` to a set's
          member. Amounts are never guessed from a column such as `id`, `rank` or `date`.
        - A field with a default needs no column. A nested record may have a column for each field,
          such as `terms.rate`. A column with an unrelated name is rejected.
        - An enum's member is its name, also as `Early Bird`, or its value. A gap is None, or else
          the field's default. A column that may have gaps also takes pandas' whole floats.
        - A header over texts could be an entry. It counts as a header only if it is `key` or the
          field's name (`code` or `codes` for the set `codes`).
        - Row numbers as keys (`frame["price"]`) get a warning. An order such as `price,seat`,
          amounts from `token_id`, and `Value` beside `Quantity` are rejected: rename the column.
        - A file or a table without rows, and a used-up iterator, are refused. `{}` and `[]` give an
          empty map, unless the deploy pays into the app; for a set, that is a warning.

        `app.state` shows an owner by name or address. If the chain never showed the address, only
        the deployer's machine knows it, and others show its hash.
        """

    class Set[K](_Default):
        """A set in an app's state, with `in`, `add`, `discard` and `remove`.

        With `removes=True`, a member that leaves frees its slot.
        """


class Root(Id):
    """The root of a map's tree. The SDK maintains it."""

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert a root that is known when the app is compiled."""
        return cls(Field.constant(value)) if isinstance(value, int) else super().assigned(value)


class Size(Number):
    """A map's `Tree.size`. The SDK maintains it."""


@dataclass(frozen=True)
class Declared:
    """A map of an app's class, with the classes of its key's parts and of its value's parts.

    - `record`: the `NamedTuple` of its values, or None.
    - `form`: for a dataclass, or a `NamedTuple` with records or None inside, its `Packed` class.
      `record` then only has the stored parts.
    - `is_given`: whether the deployer gives its first entries.
    """

    shape: MapShape
    keys: tuple[Any, ...]
    values: tuple[Any, ...]
    record: Any
    is_given: bool
    form: Any = None
    without_zero: str = ""
    """An enum in the value that has no empty member. Reading a missing entry is then refused."""

    def removing(self) -> Declared:
        """Return this map as one from which keys can be removed."""
        parts = (getattr(self.shape, field.name) for field in fields(self.shape))
        return replace(self, shape=RemovingShape(*parts))

    @property
    def fields(self) -> dict[str, type[Root | Size]]:
        """The main UTXO's fields for this map's root and size."""
        return {self.shape.root_field: Root, self.shape.size_field: Size}

    @property
    def defaults(self) -> dict[str, int]:
        """The values of `fields` at the deployment, unless the deployer gives them."""
        empty = {self.shape.root_field: _compute_empty_root(self.shape), self.shape.size_field: 0}
        return {} if self.is_given else empty


@cache
def _compute_empty_root(shape: MapShape) -> int:
    return Tree(shape).root


def column_of(name: str, type_: Any) -> Column:
    """Describe a part whose values have this class in a method."""
    if issubclass(type_, Split) and type_ is not Bytes32:
        return Column(name, get_stored_type_name(type_), f"text{type_.COUNT}")
    is_number = not issubclass(type_, Id | Condition)
    zero = type_.assigned(0).element.value if is_number else getattr(type_, "ZERO", 0)
    return Column(
        name, get_stored_type_name(type_), "bytes32" if type_ is Bytes32 else type_.TYPE, zero
    )


def declared(
    what: str, hint: Any, default: object, classes: Mapping[object, Any]
) -> Declared | None:
    """Return the map that the field `what`, such as "Bank.debts", declares. None for other fields.

    `classes` maps types to the classes of their values in a method. Raises `InvalidInput`.
    """
    origin = typing.get_origin(hint) or hint
    if origin in (dict, set) or hint in (Map, Set):
        raise InvalidInput(
            f"{what}: got the type {origin.__name__}, expected Map[key, value] or Set[key]",
            hint="write grail.Map[Owner, U64] or grail.Set[Owner]; a missing key then reads as 0",
        )
    if origin not in (Map, Set):
        return None
    levels, value = _split_nested_keys(what, hint)
    keys = [type_ for level in levels for type_ in level]
    is_set = value is None
    value = value or bool
    record = value if isinstance(value, type) and hasattr(value, "_fields") else None
    values = resolve_type_hints(record) if record else {"value": value}
    if record and list(values) != list(record._fields):
        raise InvalidInput(f"{what}: a part of {record.__name__} has no type")
    has_packed = record and any(hasattr(classes.get(type_), "ROW") for type_ in values.values())
    packed_class = classes.get(value) if has_packed or is_dataclass(value) else None
    if packed_class is not None:
        hints = resolve_type_hints(value)
        record = packed_class.ROW
        values = {name: hints[name] for name in packed_class.PARTS}
    if len(keys) > MAX_PARTS or not 0 < len(values) <= MAX_PARTS:
        raise InvalidInput(f"{what}: expected 1 to {MAX_PARTS} parts in a key and in a value")
    key_classes = tuple(
        resolve_traced_type(key, AnnotationPosition.MAP_KEY, what, classes) for key in keys
    )
    value_classes = tuple(
        resolve_traced_type(part, AnnotationPosition.MAP_VALUE, what, classes)
        for part in values.values()
    )
    columns = tuple(map(column_of, values, value_classes))
    names = (f"key{index or ''}" for index, level in enumerate(levels) for _ in level)
    key_columns = tuple(map(column_of, names, key_classes))
    if packed_class:  # a missing record reads as its defaults
        zeros = zip(columns, _iter_default_parts(packed_class), strict=True)
        columns = tuple(replace(column, zero=zero) for column, zero in zeros)
    elif typing.get_origin(value) is tuple:  # an empty I64 or enum is not stored as 0
        [tuple_class] = value_classes
        zero = tuple_class.ABI.joined(_iter_default_parts(tuple_class))
        columns = (replace(columns[0], zero=zero),)
    field_name = what.rpartition(".")[2]
    shape = MapShape(field_name, key_columns, columns, is_set, _get_tree_depth(what, default))
    if max(count_elements(shape.keys), count_elements(shape.values)) > MAX_PARTS:
        raise InvalidInput(
            f"{what}: expected at most {MAX_PARTS} parts; a Bytes32 counts twice, and a long text "
            "once for every 16 bytes"
        )
    is_given = default is ABSENT or (isinstance(default, _Default) and default.is_given)
    classes_by_part = dict(zip(values, value_classes, strict=True))
    without_zero = next(_find_enums_without_default(value, classes_by_part), "")
    declaration = Declared(
        shape, key_classes, value_classes, record, is_given, packed_class, without_zero
    )
    if isinstance(default, _Default) and default.removes:
        return declaration.removing()
    return declaration


def _split_nested_keys(label: str, hint: Any) -> tuple[list[tuple[Any, ...]], Any]:
    """Return the parts of the key of each nested map, and the value's type. A set has None."""
    levels = []
    while typing.get_origin(hint) in (Map, Set):
        key, hint = (*typing.get_args(hint), None)[:2]
        levels.append(typing.get_args(key) if typing.get_origin(key) is tuple else (key,))
        if typing.get_origin(key) is tuple and len(levels[-1]) < 2:
            raise InvalidInput(
                f"{label}: the key is a tuple of one part", hint="use the part itself"
            )
    return levels, hint


def _find_enums_without_default(record: Any, parts: Mapping[str, Any]) -> Iterator[str]:
    """Yield the enums among these parts that have neither a member 0 nor a default."""
    record_fields = fields(record) if is_dataclass(record) else ()
    defaults = {
        field.name
        for field in record_fields
        if not is_missing(field.default) or callable(field.default_factory)
    }
    for name, part in parts.items():
        if name not in defaults and hasattr(part, "ENUM") and not part.ABI.has_zero:
            yield part.ABI.written
        elif name not in defaults and getattr(part, "RECORD", None):
            yield from _find_enums_without_default(part.RECORD, part.PARTS)


def _iter_default_parts(packed_class: Any) -> Iterator[int]:
    """Yield the stored parts of a missing record: a dataclass's defaults, or else empty values."""
    record_fields = fields(packed_class.RECORD) if is_dataclass(packed_class.RECORD) else ()
    defaults = {
        field.name: field.default_factory() if callable(field.default_factory) else field.default
        for field in record_fields
    }
    for name, part in packed_class.PARTS.items():
        if not is_missing(defaults.get(name, MISSING)):
            yield join_pieces(
                element.value for element in to_checked_elements([part.assigned(defaults[name])])
            )
        elif getattr(part, "RECORD", None):
            yield part.ABI.joined(_iter_default_parts(part))
        else:
            yield column_of(name, part).zero


def _get_tree_depth(label: str, default: object) -> int:
    if isinstance(default, _Default):
        return default.depth
    if default is not ABSENT and (not isinstance(default, dict | set | tuple) or default):
        raise InvalidInput(
            f"{label}: got {default!r:.40}, but a map must start empty or be passed to deploy",
            hint="write `= {}` and fill it in `start`; or omit the value, and pass it to deploy",
        )
    return MAX_DEPTH
