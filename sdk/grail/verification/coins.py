"""The main UTXO, guarded coins and their lists, as a method or an invariant sees them."""

# ruff: noqa: D102 -- `Modelled` explains the methods
from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from grail.contract.audit.leaf_classes import get_leaf_classes
from grail.contract.datatypes.composites.packed import find_mutable_record
from grail.contract.datatypes.values import Number
from grail.verification import loops, numbers, stored
from grail.verification.balances import SymbolicBalances
from grail.verification.containers import SymbolicSequence, resolve_index, resolve_slice
from grail.verification.maps import SymbolicMap
from grail.verification.model import CoinRecord, get_current_run
from grail.verification.numbers import Num
from grail.verification.paths import Unreadable, current, mark_owned
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.stored import StorageSlot, SymbolicTable
from grail.verification.values import Modelled, SymbolicId, is_sequence


class SymbolicListField(Modelled):
    """A list field in a method. If it was assigned a list, that `source` sees all writes."""

    WHAT = "a list field"

    def __init__(self, type_: Any, rows: list[Terms], source: list[Any] | None = None) -> None:
        self.type = type_
        self.rows = rows
        self._source = source
        self._is_shared = source is not None and current().owned.pop(id(source), None) is None

    def _locate_item(self, key: object) -> tuple[int, StorageSlot]:
        index = resolve_index(numbers.use_number(key), len(self.rows))
        write = partial(self.rows.__setitem__, index)
        return index, StorageSlot((self, index), (), self.type, write)

    def item(self, key: object) -> Any:
        if isinstance(key, slice):
            indices = range(len(self.rows))[resolve_slice(key, len(self.rows))]
            return mark_owned(list(map(self.item, indices)))
        index, place = self._locate_item(key)
        return get_current_run().references.read(place, self.rows[index])

    def set_item(self, key: object, value: object) -> None:
        if self._source is not None and (self._is_shared or get_current_run().references.is_shared):
            raise Unreadable("a change of a list that several fields may share")
        index, place = self._locate_item(key)
        get_current_run().references.write(place, value)
        if self._source is not None:
            self._source[index] = value
            if numbers.convert_to_num(key).kind is not numbers.NumberKind.PLAIN:
                self._source[:] = self.stream()

    def stream(self) -> Iterator[Any]:
        return map(self.item, range(len(self.rows)))

    def contains(self, value: object) -> Term:
        return loops.has_item(self.stream(), value)

    def length(self) -> int:
        return len(self.rows)

    def do_index(self, value: object) -> Num | int:
        if len(get_leaf_classes(self.type)) > 1 or hasattr(self.type, "ENUM"):
            self.raise_unsupported("`.index`")
        index = SymbolicSequence(list(self.stream())).do_index(value)
        if isinstance(self.item(index), SymbolicId) and len(self.rows) > 1:
            return Num(t.integer(index))
        return index

    def do_copy(self) -> Any:
        return self.item(slice(None))


class SymbolicCoin(Modelled):
    """A coin. `objects` finds the methods and constants of its class `held`."""

    WHAT = "a coin"

    def __init__(
        self,
        record: CoinRecord,
        height: Callable[[], Term] | None = None,
        tables: dict[str | int, SymbolicTable] | None = None,
    ) -> None:
        model = get_current_run().model
        self._model = model
        self.kind = record.kind
        self.height = height
        self._tables = tables or {}
        self.held = model.classes[self.kind]
        self._types = model.types[self.kind]
        self._fields = {**record.fields}
        self.units = SymbolicBalances(model, record.holds, self._tables)
        list_fields = model.chain.plain.kinds[self.kind].lists
        self._lists = {name: field.of.names for name, field in list_fields.items()}
        self._cells: dict[str, SymbolicListField] = {}
        for name, item_names in self._lists.items():
            if self._fields.keys() >= set(item_names):
                item_type = self._types[item_names[0]]
                rows = [self._fields.pop(item_name) for item_name in item_names]
                self._cells[name] = SymbolicListField(item_type, rows)

    # `Call` reads these three.
    shares = property(lambda self: self.attribute("shares"))
    opened = property(lambda self: self.attribute("opened"))
    last_block = property(lambda self: self.attribute("last_block"))

    def stores(self, name: str) -> bool:
        """Return whether a name is that of a field, a list or a map."""
        return name in self._model.chain.types[self.kind] or name in {*self._lists, *self._tables}

    def _locate_field(self, name: str) -> StorageSlot:
        if name not in self._types or any(
            name in item_names for item_names in self._lists.values()
        ):
            self.raise_unsupported(f"`.{name}`")
        return StorageSlot(
            (self, name), (), self._types[name], partial(self._fields.__setitem__, name)
        )

    def _check_not_app(self, name: str) -> None:
        if not self.kind and name in self._model.app_fields:
            raise Unreadable(f"the other app `{name}`")

    def attribute(self, name: str) -> Any:
        self._check_not_app(name)
        if name in self._tables:
            return SymbolicMap(self._model.maps[name], self._tables)
        if name in self._cells:
            return list(self._cells[name].stream()) if current().in_invariant else self._cells[name]
        return get_current_run().references.read(self._locate_field(name), self._fields[name])

    def assign(self, name: str, value: Any) -> None:
        """Set a field or a whole list."""
        self._check_not_app(name)
        references = get_current_run().references
        if name not in self._lists:
            references.write(self._locate_field(name), value)
            return
        items = self._lists[name]
        type_ = self._types[items[0]]
        is_list = type(value) is list
        if isinstance(value, SymbolicListField) and value.type is type_:
            cells = value
            references.is_shared = True
        elif is_sequence(value):
            references.is_shared |= is_list and id(value) not in current().owned
            rows = [stored.encode_value(type_, item) for item in value]
            cells = SymbolicListField(type_, rows, value if is_list else None)
        else:
            raise Unreadable("this value as a list field")
        if current().in_invariant or find_mutable_record(type_) or len(cells.rows) != len(items):
            raise Unreadable("this change of a whole list")
        self._cells[name] = cells

    def record(self) -> CoinRecord:
        """Return what the coin stores now."""
        fields = {**self._fields}
        for name, cells in self._cells.items():
            fields.update(zip(self._lists[name], cells.rows, strict=True))
        holds = self.units.list_amounts()
        return CoinRecord(self.kind, {name: fields[name] for name in self._types}, holds)

    def holds(self, token: object) -> Any:
        key = self._model.resolve_token_key(token)
        return stored.decode_value(Number, (self.units[key].term,))

    def truth(self) -> Term:
        return t.TRUE

    def compare(self, op: str, other: object) -> Term:
        return t.FALSE if op == "eq" and other is None else super().compare(op, other)

    def as_owner(self) -> Term:
        return super().as_owner() if self.kind else t.integer(self._model.chain.owner)


def new_coin(kind: int, /, **fields: object) -> SymbolicCoin:
    """Return a coin that is not opened yet."""
    if current().in_invariant:
        raise Unreadable("a new coin in an invariant")
    coin = SymbolicCoin(CoinRecord(kind, get_current_run().model.defaults(kind), ()))
    for name, value in fields.items():
        coin.assign(name, value)
    return coin
