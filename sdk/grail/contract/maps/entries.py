"""A map as a method sees it: `self.balances[tx.sender] += amount`.

Each map has at most one open entry. It is written back when the method turns to another key, or
ends. Every opening sees the writes before it, so two keys may be equal, as in a dict.

Inside merged branches, reads and writes are proven for every call. On a side that the call does not
take, a write keeps the entry as it is, and a key that may be out of range becomes 0.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from itertools import repeat
from typing import Any, NoReturn, cast

from grail.contract.bytes32.halves import split_row, width
from grail.contract.bytes32.traced import Split
from grail.contract.language.edition import Correction
from grail.contract.language.running import guard, merging
from grail.contract.maps.declared import Declared, Size
from grail.contract.maps.hashes import checked_elements
from grail.contract.maps.journal import Column
from grail.contract.maps.recorder import Recorder
from grail.contract.maps.tree import end_rank
from grail.contract.values import Condition, Number, Signed, misused, state_that, where
from grail.zk import location
from grail.zk.circuit import Field, enforce_zero
from grail.zk.gadgets.bits import Bool, choose, equal, select
from grail.zk.gadgets.integers import UInt


@dataclass
class Open:
    """The open entry of a map: its key, whether it was present, two ranks, and its value.

    `low` is the key's own rank if it was present, and else the rank before it. `stays` says whether
    the key is present after the writes so far.
    """

    key: list[Field]
    found: Bool
    low: Field
    next: Field
    values: list[Any]
    stays: Bool
    at: int
    """The position of the read among the run's accesses."""
    asked: list[object]
    """The terms of the key that the method gave."""
    mask: Any = None
    """The `Guard` outside which `key` is 0, and not the key that the method gave."""
    used: Field | None = None
    """Not 0 if the call reaches a line that uses the entry. None if all calls do."""
    is_written: bool = False
    when: Field | None = None
    """1 if the call reaches a line that writes the entry. None if all calls do."""
    has_slot: tuple[Any, ...] = ()
    """The guards under which a rule has shown that the map has the key, or room for it."""


class Entries:
    """A map whose reads are not proven, for queries and trial runs. Subclasses change that.

    `fields` are the pool's fields, among them the map's root and size.
    """

    def __init__(self, of: Declared, fields: dict[str, Any], recorder: Recorder) -> None:
        self._of, self._fields, self._recorder = of, fields, recorder
        self._shape, self._name = of.shape, of.shape.name
        self._open: Open | None = None
        self._is_starting = False
        self._written_at: tuple[str, int] | None = None

    # ---- for subclasses

    def _read(self, key: list[Field]) -> tuple[Bool, Sequence[Field]]:
        """Return whether a key is present, and its leaf: rank, next rank and values."""
        found, *leaf = self._recorder.access(self._shape, key, 3 + width(self._shape.values))
        return Bool(found), leaf

    def _write(self, entry: Open, values: list[Field]) -> Field:
        """Store the entry that `_read` has opened last. Returns the map's new size."""
        if self._shape.removes:
            return self._recorder.access(self._shape, self._written(entry, values), 1)[0]
        self._recorder.access(self._shape, self._written(entry, values), 0)
        return self._size + entry.stays.field - entry.found.field

    def _written(self, entry: Open, values: list[Field]) -> list[Field]:
        """Return the numbers of `MapShape.written`."""
        return [*entry.key, *values, *[entry.stays.field] * self._shape.removes]

    def _store_root(self) -> None:
        """Put the root after all writes into the pool's field."""

    # ---- for `Call`, through the functions below: a method must not reach these

    def _write_back(self) -> None:
        """Prove the open entry's write for all calls: any side may have made it, not only this."""
        entry, self._open = self._open, None
        if entry is not None:
            self._recorder.only_if(entry.at, entry.used)
        if entry is not None and entry.is_written:
            with _unguarded(), location.on_behalf_of(self._written_at):
                values = checked_elements(entry.values)
                size = self._write(entry, values)
                self._recorder.only_if(-1, entry.when)
                self._recorder.publish(self._shape, self._written(entry, values), entry.when)
                self._fields[self._shape.size_field] = Size.read(size)

    @property
    def _size(self) -> Field:
        return cast(Field, self._fields[self._shape.size_field].element)

    def _at(self, key: object) -> Open:
        types = self._of.keys
        parts = key if isinstance(key, tuple) and len(types) > 1 else (key,)
        if len(parts) != len(types):
            misused(f"{self._name}: got a key of {len(parts)} parts", f"give {len(types)} parts")
        fields = checked_elements(t.assigned(part) for t, part in zip(types, parts, strict=True))
        asked: list[object] = [each.terms for each in fields]
        entry, flow = self._open, merging.get()
        now = None if flow is None else flow.guard
        is_open = entry is not None and entry.asked == asked
        if entry and is_open and (entry.mask is None or (now and now.implies(entry.mask))):
            if entry.used is not None and not (
                now and now.field.terms.keys() <= entry.used.terms.keys()
            ):
                entry.used = None if now is None else entry.used + now.field
            return entry
        mask = None
        if now is not None and not all(map(_is_always_valid, parts, types, repeat(flow))):
            fields, mask = [now.field * each for each in fields], now
        with _unguarded():
            self._write_back()
            at = len(self._recorder.accesses)
            found, (low, next_, *stored) = self._read(fields)
            name = f"{self._name}[{', '.join(field.name or '..' for field in fields)}]"
            rest, zeros = iter(stored), iter(split_row(self._shape.values, self._shape.zeros))
            values = self._values(
                lambda column: select(found, next(rest), next(zeros)).named(
                    f"{name}.{column.name}" if self._of.record else name
                )
            )
        used = None if now is None else now.field
        self._open = Open(fields, found, low, next_, values, found, at, asked, mask, used)
        return self._open

    def _values(self, element: Callable[[Column], Field]) -> list[Any]:
        """Return the parts of a value. `element` gives its field elements, one after the other."""
        return [
            type_.of(*map(element, [of] * of.elements))
            if issubclass(type_, Split)
            else type_.read(element(of))
            for type_, of in zip(self._of.values, self._shape.values, strict=True)
        ]

    def _check_not_given(self, of: Declared) -> None:
        if of.is_given:
            misused(
                f"{self._name} is given at the deployment, so `start` cannot write it",
                f"give all entries to deploy, or let it start empty: {self._name}: .. = {{}}",
            )

    def _set(self, key: object, values: Sequence[object], *, stays: bool = True) -> None:
        if self._is_starting:
            self._check_not_given(self._of)
        new = [t.assigned(value) for t, value in zip(self._of.values, values, strict=True)]
        entry, most = self._at(key), self._shape.capacity
        if stays and not _is_known_to_fit(entry):
            is_full = ~entry.found & equal(self._size, most)
            enforce_zero(is_full.field, f"{self._name} is full: it has room for {most:,} keys")
            _note_slot(entry)
        if (flow := merging.get()) is not None:
            flow.log.writes += 1
        self._recorder.reserve(self._shape, entry.at)
        if (when := guard()) is None:
            entry.values, entry.stays, entry.when = new, Bool.constant(stays), None
        else:
            pairs = zip(checked_elements(new), checked_elements(entry.values), strict=True)
            entry.values = self._values(lambda _: choose(Bool(when), *next(pairs)))
            entry.stays = Bool(choose(Bool(when), Field.constant(int(stays)), entry.stays.field))
            if not entry.is_written:
                entry.when = when
            elif entry.when is not None:
                entry.when = choose(Bool(when), Field.constant(1), entry.when)
        entry.is_written = True
        self._written_at = location.app_line()

    def _count(self) -> Any:
        if self._shape.removes:  # its field has the next free slot
            self._has_no_count()
        self._recorder.counted.add(self._name)
        size, entry = self._size, self._open
        if entry is not None:
            size += entry.stays.field - entry.found.field
        return Number(UInt(size.named(f"len({self._name})"), self._shape.capacity))

    def _has_no_count(self) -> NoReturn:
        misused(
            f"len() does not work on {self._name}, because keys can leave it",
            "count its keys in a field",
        )

    def _empty(self, key: object) -> None:
        self._recorder.emptied.add(self._name)
        if not self._shape.removes and not self._shape.is_set:
            self._recorder.deletes.setdefault(self._name, location.app_line())
        rest = iter(split_row(self._shape.values, self._shape.zeros))
        zeros = self._values(lambda _: Field.constant(next(rest)))
        self._set(key, zeros, stays=not self._shape.removes)

    def _require(self, key: object) -> None:
        state_that(self.has(key), f"the key is not in {self._name}")
        if merging.get() is not None:
            _note_slot(cast(Open, self._open))

    def _finds_keys(self) -> None:
        self._recorder.finds.setdefault(self._name, location.app_line())

    # ---- for methods

    def has(self, key: object) -> Any:
        """Return `key in self` without a branch, for `where`, `&` and `|`."""
        entry = self._at(key)
        if self._shape.is_set:
            return Condition(entry.values[0].yes)
        self._finds_keys()
        return Condition(entry.stays)

    __contains__ = has

    def __getitem__(self, key: object) -> Any:
        self._expect("[..]", is_set=False)
        values = self._at(key).values
        return self._of.record(*values) if self._of.record else values[0]

    def __setitem__(self, key: object, value: Any) -> None:
        self._expect("[..]", is_set=False)
        if self._of.record and not isinstance(value, self._of.record):
            misused(f"{self._name}: got {value!r:.40}", f"give a {self._of.record.__name__}")
        self._set(key, value if self._of.record else [value])

    def __delitem__(self, key: object) -> None:
        """Remove a key. `maps.removing` says in which maps it stays, with the empty value."""
        if self._shape.is_set:
            self.remove(key)
        else:
            self._empty(key)

    def get(self, key: object, default: Any = None) -> Any:
        """Return a key's value, or `default` if it is absent. Only numbers need no branch."""
        self._expect("get()", is_set=False)
        value = self[key]
        if isinstance(value, Number) and (type(default) is int or isinstance(default, Number)):
            is_zero = type(default) is int and not default  # as a deleted key reads
            has: Any = Condition(self._at(key).stays) if is_zero else self.has(key)
            return where(has, value, default)  # type: ignore[call-overload]
        return value if self.has(key) else default

    def pop(self, key: object, *default: Any) -> Any:
        """Remove a key, and return its value. Without a `default`, a missing key is refused."""
        self._expect("pop()", is_set=False)
        if not default:
            self._require(key)
        self._finds_keys()
        value = self.get(key, *default) if default else self[key]
        self._empty(key)
        return value

    def after(self, key: object, default: Any) -> Any:
        """Return the least key above `key` in a map with `U64` or `I64` keys, else `default`."""
        self._expect_order("after()")
        return self._key_at(self._at(key).next, end_rank(self._shape), default)

    def up_to(self, key: object, default: Any) -> Any:
        """Return the greatest key that is at most `key`, else `default`. See `after`."""
        self._expect_order("up_to()")
        entry = self._at(key)
        if entry.is_written and self._shape.removes:  # the key may have left: read its neighbour
            self._write_back()
            entry = self._at(key)
        rank = choose(entry.stays, entry.key[0] + 1, entry.low) if entry.is_written else entry.low
        return self._key_at(rank, 0, default)

    def _key_at(self, rank: Field, end: int, default: Any) -> Any:
        self._finds_keys()
        is_end = equal(rank, end)
        found = self._of.keys[0].read(select(is_end, 0, rank - 1))
        return where(Condition(is_end), default, found)  # type: ignore[call-overload]

    def _expect_order(self, what: str) -> None:
        self._expect(what, is_set=False)
        if not self._shape.is_ordered:
            misused(f"the keys of {self._name} have no order", "use keys of type U64 or I64")

    def add(self, key: object) -> None:
        """Add a key to a set."""
        self._expect("add()", is_set=True)
        self._set(key, [True])

    def discard(self, key: object) -> None:
        """Take a key out of a set, if it is there. It has a slot then, unless keys can leave."""
        self._expect("discard()", is_set=True)
        self._empty(key)

    def remove(self, key: object) -> None:
        """Take a key out of a set. Refuses the call if the key is not there."""
        self._expect("remove()", is_set=True)
        self._require(key)
        self._empty(key)

    def _expect(self, what: str, *, is_set: bool) -> None:
        if self._shape.is_set != is_set:
            self._lacks(what)

    def _lacks(self, what: str) -> NoReturn:
        misused(
            f"{what} does not work on {self._name}",
            "use `in`, add(), discard() and remove()"
            if self._shape.is_set
            else "use map[key], map[key] = value, del map[key], `in`, get() and pop()",
        )

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        if name in {"keys", "values", "items", "copy"}:
            self._whole()
        self._lacks(f"{name}()")

    def _whole(self, *_: object) -> NoReturn:
        misused(
            f"a method cannot use all of {self._name} at once",
            "use one key at a time; keep a sum in a field",
        )

    __iter__ = __reversed__ = __len__ = __bool__ = __eq__ = __ne__ = __hash__ = _whole
    __or__ = __ror__ = __and__ = __rand__ = __sub__ = __rsub__ = __xor__ = __rxor__ = _whole
    __lt__ = __le__ = __gt__ = __ge__ = __reduce_ex__ = _whole

    def __repr__(self) -> str:
        return self._name


def _unguarded() -> AbstractContextManager[None]:
    return nullcontext() if (flow := merging.get()) is None else flow.circuit.guarded(None)


def _note_slot(entry: Open) -> None:
    entry.has_slot += (None if (flow := merging.get()) is None else flow.guard,)


def _is_known_to_fit(entry: Open) -> bool:
    """Return whether an earlier write spares the rule that the map is not full."""
    if not (entry.is_written and entry.when is None and entry.stays.field.terms):
        return False
    if entry.stays.field.is_constant or not Correction.EXACT_MERGING.applies:
        return True
    return any(map(merging.get().holds, entry.has_slot))


def _is_always_valid(key: object, type_: Any, flow: Any) -> bool:
    """Return whether a part of a key is in range even on a side that the call does not take."""
    if isinstance(key, Number):
        if not flow.is_certain(key) or isinstance(key, Signed) != (type_ is Signed):
            return False
        low, high = (
            (key.sint.low, key.sint.high) if isinstance(key, Signed) else (0, key.uint.bound)
        )
        return low in type_.RANGE and high in type_.RANGE
    return (
        not isinstance(key, Condition)
        and not isinstance(key, Split)
        and not issubclass(type_, Split)
    )


def count(entries: Entries) -> Any:
    """`len(entries)`, as a number of the app."""
    return entries._count()  # noqa: SLF001 -- public names belong to the app's methods


def begin(entries: Entries) -> None:
    """Tell a map that the running method is `start`."""
    entries._is_starting = True  # noqa: SLF001 -- public names belong to the app's methods


def finish(entries: Entries) -> None:
    """Write back a map's open entry and store its root, when the method has ended."""
    entries._write_back()  # noqa: SLF001
    with location.on_behalf_of(entries._written_at):  # noqa: SLF001
        entries._store_root()  # noqa: SLF001
