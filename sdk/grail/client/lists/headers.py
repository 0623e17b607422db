"""Finds the header of a table, and the columns that hold the keys and the values.

A row that could be a faulty entry is never taken for a header, and a column is never guessed among
several of its type. Both would lose or change entries without an error. A table that can be right
as it stands is read, with a doubt for the user.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.client.lists.sources import SAMPLE, Row, is_gap
from grail.contract.abi.scalars import BOOL, HASH, OWNER, SEAL, TEXT, U64, Integer, TextType
from grail.contract.maps.journal import Column, MapShape
from grail.display.user_input import as_given
from grail.errors import InvalidInput

Reads = Callable[[Column, Any], bool]
"""Whether a cell is a valid value of a column."""

_OWNERS = {"address", "addr", "wallet", "owner", "account", "recipient", "receiver", "holder"}
_OWNERS |= {"member", "winner", "signer", "voter", "payee", "user", "who", "name", "to", "key"}
_KEYS = {"key", "id", "no", "nr", "number", "index", "serial", "seat", "tick", "code", "label"}
_VALUES = {"value", "amount", "price", "balance", "unit", "sat", "weight", "share", "quantity"}
_VALUES |= {"qty", "count", "vote", "token", "reward", "cost", "fee", "score", "point"}
_VALUES |= {"prize", "payout"}
"""Words that headers use for owners, for other keys, and for values; without a plural's s."""

_COUNTERS = _KEYS | {"row", "line", "rank", "place", "position", "date", "year", "phone"}
"""Words for which a guess of amounts is refused. A further word would refuse users' files."""

_NO_AMOUNTS = _COUNTERS | {"percent", "percentage", "pct", "block", "time", "timestamp", "decimal"}
"""Words that headers use for numbers that are seldom amounts. They choose among columns."""

_FLAG_OR_LIST = re.compile(r"(?i)yes|no|true|false|\[.*\]")

_NO_VALUE = re.compile(r"#.*|n/?a|nan|none|null|nil|tb[adc]|todo|unknown|missing", re.IGNORECASE)
"""What people and programs write in place of a value."""


@dataclass(frozen=True)
class Table:
    """The rows that are entries, with the cells of keys and values only; and how they were found.

    `notes` say what was left out or assumed, and `doubts` what may be a mistake.
    """

    rows: list[Row]
    notes: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)


def columns_of(shape: MapShape) -> tuple[Column, ...]:
    """The parts of an entry that a deployer gives."""
    return shape.keys if shape.is_set else shape.columns


def names_of(shape: MapShape) -> list[str]:
    """The names of these parts, as a map's `to_frame()` has them."""
    keys = [f"key {at}" for at in range(len(shape.keys))] if len(shape.keys) > 1 else ["key"]
    return keys if shape.is_set else [*keys, *(column.name for column in shape.values)]


def _words(cell: str) -> set[str]:
    spaced = re.sub("(?<=[a-z])(?=[A-Z])", " ", cell[:100])
    found = re.findall(r"[^\W_]+", spaced.lower())
    return {*found, *(word.removesuffix(end) for word in found for end in ("s", "es"))}


def _plain(name: str) -> str:
    return re.sub(r"[\W_]", "", name.lower())


def _names_field(cell: str, shape: MapShape) -> bool:
    name = _plain(shape.name)
    return _plain(cell) in {name, name.removesuffix("s"), name.removesuffix("es")} - {""}


def _is_known(cell: str, shape: MapShape) -> bool:
    """Whether a cell has a word that headers use. A wallet's name such as user7 has none."""
    known = _OWNERS | _KEYS | _VALUES | {part.name.lower() for part in shape.values}
    return _names_field(cell, shape) or not known.isdisjoint(_words(cell))


def _looks_like_data(cell: str) -> bool:
    """Whether a cell is a number, an address or a hash, even a mistyped one."""
    return bool(
        re.match(r"\W*\d|(?=\S*\d)[0-9A-Za-z]{26}", cell[:100]) or _NO_VALUE.fullmatch(cell)
    )


def _is_name(cell: str) -> bool:
    return bool(re.search(r"[^\W\d_]|\ufffd", cell)) and not _looks_like_data(cell)


# ------------------------------------------------------------------------------------- the header


def of_text(shape: MapShape, rows: list[Row], reads: Reads) -> Table:
    """The entries among the rows of a CSV file. Raises `InvalidInput`."""
    rows = _without_blank_columns(rows, len(columns_of(shape)))
    at = _header_at(shape, rows[:SAMPLE], reads)
    if at is None:
        return Table(rows, *_without_header(shape, rows))
    head, *body = _without_blank_columns(rows[at:], len(columns_of(shape)))
    table = _below(shape, head, body, reads)
    left_out = f"{head.place} is the header" + ", below a title" * bool(at)
    return Table(table.rows, [left_out, *table.notes], table.doubts)


def _without_blank_columns(rows: list[Row], needed: int) -> list[Row]:
    """Remove the blank columns that a spreadsheet saves around a table."""
    used = {at for row in rows for at, cell in enumerate(row.cells) if cell}
    width = max((len(row.cells) for row in rows), default=0)
    spare = [at for at in range(width) if at not in used]
    kept = used | {*spare[: max(needed - len(used), 0)]}
    if len(kept) == width:
        return rows
    return [Row(place, [c for at, c in enumerate(cells) if at in kept]) for place, cells in rows]


def _header_at(shape: MapShape, rows: Sequence[Row], reads: Reads) -> int | None:
    """The position of the first row that is a header, if only titles stand above it."""
    columns = columns_of(shape)
    owners = [column for column in columns if column.abi is OWNER]
    for at, row in enumerate(rows):
        if _is_header(shape, row, reads):
            below = rows[at + 1 : at + 2]  # a title can look like a header too
            return at + any(_is_plain_header(shape, each, reads) for each in below)
        filled = [cell for cell in row.cells if cell]
        is_entry = len(columns) == 1 and reads(columns[0], filled[0])
        has_owner = any(reads(owner, filled[0]) for owner in owners[:1])
        is_address = len(filled[0]) > 25 and " " not in filled[0]
        # A title has one cell. In a map without owners, that could also be a key without its value.
        is_key = (
            not owners and not isinstance(columns[0].abi, TextType) and reads(columns[0], filled[0])
        )
        if len(filled) > 1 or is_entry or has_owner or is_address or is_key:
            return None
    return None


def _is_plain_header(shape: MapShape, row: Row, reads: Reads) -> bool:
    is_typed = any(not isinstance(column.abi, TextType) for column in columns_of(shape))
    is_known = all(cell.isalpha() and _is_known(cell, shape) for cell in row.cells)
    return is_typed and is_known and _is_header(shape, row, reads)


def _is_header(shape: MapShape, row: Row, reads: Reads) -> bool:
    columns, cells = columns_of(shape), [*row.cells]
    if cells[0] in {"", "Unnamed: 0"} and len(cells) > 1:  # pandas' index
        cells[0] = "key"
        if cells[1:] == [*map(str, range(len(cells) - 1))]:
            return True
    if cells == [*map(str, range(len(cells)))]:  # pandas' names for columns without names
        return len(cells) >= len(columns) and not all(map(reads, columns, cells))
    names = [cell for cell in cells if cell]
    if len(names) < len(columns) or any(map(_looks_like_data, names[: len(columns)])):
        return False
    return sum(map(_is_name, names)) >= len(columns) and _has_names(shape, names, reads)


def _has_names(shape: MapShape, cells: Sequence[str], reads: Reads) -> bool:
    """Whether a row of words is a header, and not an entry, even a mistyped one."""
    columns = columns_of(shape)
    typed = [
        (c, cell)
        for c, cell in zip(columns, cells, strict=False)
        if not isinstance(c.abi, TextType)
    ]
    if not typed:
        return _names_all(shape, cells)
    is_known = all(_is_known(cell, shape) for _, cell in typed)
    if any(reads(column, cell) for column, cell in typed):  # a wallet may be called "owner"
        return is_known and not all(reads(column, cell) for column, cell in typed)
    if all(re.fullmatch(r"(?i)column ?\d+", cell) for cell in cells):  # a spreadsheet's own names
        return True
    if all(column.abi is OWNER for column, _ in typed):
        return any(_is_known(cell, shape) and not re.search(r"\d", cell) for cell in cells)
    # "USD 100" may be an amount. "amount 2027" is none.
    return all(_is_known(cell, shape) or not re.search(r"\d", cell) for _, cell in typed)


def _names_all(shape: MapShape, cells: Sequence[str]) -> bool:
    """Whether a row of texts, which could be an entry, has the names of the field or its parts."""
    if len(cells) > len(columns_of(shape)):
        return any(_is_known(cell, shape) for cell in cells)
    is_ours = [*map(_plain, cells)] == [*map(_plain, names_of(shape))]
    return is_ours or any(_names_field(cell, shape) for cell in cells)


def _without_header(shape: MapShape, rows: Sequence[Row]) -> tuple[list[str], list[str]]:
    """The notes and the doubts about a first entry that could be a header."""
    if not rows:
        return [], []
    place, cells = rows[0]
    said = f"{place}, {as_given(','.join(cells), 60)}, is read as an entry"
    if len(cells) > 1 and cells == [*map(str, range(len(cells)))]:
        header = ",".join(names_of(shape))
        cure = f"If it is the header that pandas writes, delete it; else write {header} above it"
        return [], [f"{said}. {cure}"]
    if cells != ["0"] and any(not isinstance(column.abi, TextType) for column in columns_of(shape)):
        return [], []
    if all(_words(cell) & (_OWNERS | _KEYS | _VALUES) for cell in cells):
        return [], [f"{said}. If it is a header, write {','.join(names_of(shape))} there"]
    return [said], []


# ------------------------------------------------------------------------------------ the columns


def of_named(shape: MapShape, head: Row, rows: list[Row], reads: Reads) -> Table:
    """The entries of a DataFrame, or of a list of dicts. Raises `InvalidInput`."""
    pairs = zip(columns_of(shape), head.cells, strict=False)
    valid = [
        reads(c, n) and not _is_known(n, shape) for c, n in pairs if not isinstance(c.abi, TextType)
    ]
    if any(valid) and [*head.cells] != [*map(str, range(len(head.cells)))]:
        raise InvalidInput(
            f"{head.place} has the columns {as_given(', '.join(head.cells), 100)}, which look "
            "like an entry",
            hint="if the file has no header, read it with header=None; else rename the columns",
        )
    return _below(shape, head, rows, reads)


def _below(shape: MapShape, head: Row, rows: list[Row], reads: Reads) -> Table:
    """The entries below a header."""
    if not rows:
        return Table([])
    names = [*head.cells]
    while names and not names[-1]:
        names.pop()
    for place, cells in rows:
        if any(cells[len(names) :]):
            raise InvalidInput(
                f"{place}: got {len(cells)} values, but the header has {len(names)}",
                hint="name each column in the header; and write 1000, not 1,000",
            )
    chosen, doubts = _chosen(shape, Row(head.place, names), rows[:SAMPLE], reads)
    first, keys = chosen[0], [cells[chosen[0]] for _, cells in rows if len(cells) > chosen[0]]
    is_unnamed = names[first] in {"", "Unnamed: 0"} and not shape.is_set
    if is_unnamed and [*map(str, keys)] == [*map(str, range(len(keys)))]:
        doubts.append(
            f"{head.place}: the keys are the row numbers, whose column has no name. If that is "
            "meant, call their column key. Else add a column of keys"
        )
    for at in sorted({*range(len(names))} - {*chosen}):
        _check_left_out(shape, names[at], at, chosen, rows)
    picked = [Row(place, [_cell(cells, at) for at in chosen]) for place, cells in rows]
    parts = zip(names_of(shape), chosen, strict=True)
    told = ", ".join(f"{part} from {as_given(names[at], 40)}" for part, at in parts)
    is_plain = [_plain(names[at]) for at in chosen] == [*map(_plain, names_of(shape))]
    kinds = {_kind(column) for column in columns_of(shape)}
    is_evident = len(names) == len(chosen) == len(kinds)
    return Table(picked, [] if is_plain or is_evident else [told], doubts)


def _check_left_out(
    shape: MapShape, name: str, at: int, chosen: Sequence[int], rows: Sequence[Row]
) -> None:
    """Refuse to leave out a column that says who is no member, or has the end of an amount."""
    texts = [str(_cell(cells, at)).lower() for _, cells in rows]
    if shape.is_set and {*texts} <= {"yes", "no", "true", "false", "", "none", "nan"}:
        for row, text in zip(rows, texts, strict=True):
            if text in {"no", "false"}:
                raise InvalidInput(
                    f"{row.place}: {as_given(name, 40)} is {text}, but a set takes every row",
                    hint="keep only the rows of members, and delete that column",
                )
    before = dict(zip(chosen, columns_of(shape), strict=True)).get(at - 1)
    if before is None or not isinstance(before.abi, Integer):
        return
    is_numbers = all(text.isdigit() for text in texts)
    for row, text in zip(rows, texts, strict=True):
        joined = f"{_cell(row.cells, at - 1)},{text}"
        if re.fullmatch(r"-?\d{1,3},\d{3}", joined) and (text[0] == "0" or not is_numbers):
            raise InvalidInput(
                f"{row.place}: {joined} can be one number, or two values",
                hint=f"write a number without commas, or delete the column {as_given(name, 40)}",
            )


def _cell(cells: Sequence[Any], at: int) -> Any:
    return cells[at] if at < len(cells) else None


_NUMBER = Column("", U64.name, "")


def _kind(column: Column) -> Column:
    return _NUMBER if isinstance(column.abi, Integer) else Column("", column.abi.name, "")


def _chosen(
    shape: MapShape, head: Row, rows: Sequence[Row], reads: Reads
) -> tuple[list[int], list[str]]:
    """The position of each part's column: by its name, else by its type, else by the order.

    Also returns the doubts about that choice.
    """
    columns, parts, names = columns_of(shape), names_of(shape), head.cells
    free = [*range(len(names))]
    if len(free) > len(columns) and names[0] in {"", "Unnamed: 0"}:
        free.remove(0)
    chosen = _by_name(shape, names, free)
    free = [at for at in free if at not in chosen.values()]
    lacking = [part for part in range(len(columns)) if part not in chosen]
    by_type = _by_type([columns[part] for part in lacking], names, free, rows, reads)
    if by_type is None and len(free) != len(lacking):
        cause = _rivals({parts[part]: columns[part] for part in lacking}, names, free, rows, reads)
        raise InvalidInput(
            f"{head.place} has the columns {as_given(', '.join(names), 200)}, expected "
            f"{len(columns)}: {', '.join(parts)}{cause}",
            hint=f"give only these columns, or call them {', '.join(parts)}",
        )
    chosen |= zip(lacking, by_type or free, strict=False)
    doubts = []
    if not shape.is_set and {0, len(shape.keys)} <= {*lacking}:
        key, value = (names[chosen[part]] for part in (0, len(shape.keys)))
        if _kind(shape.keys[0]) == _kind(shape.values[0]) and _leaning(key) > _leaning(value):
            doubts.append(
                f"{head.place}: the keys come from {as_given(key, 40)}, and the values from "
                f"{as_given(value, 40)}. To say which is which, call the columns key and value"
            )
    for part in lacking:
        # as the only column after the keys, it is where the author has put the values
        is_guess = len(names) > len(columns) or chosen[part] < chosen[0]
        if is_guess and part >= len(shape.keys) and isinstance(columns[part].abi, Integer):
            doubts += _check_amounts(shape, head, names[chosen[part]], parts[part])
    if parts[-1] == "value" and len(columns) - 1 not in lacking and _kind(columns[-1]) == _NUMBER:
        # An explorer lists a holder's units as Quantity, and their worth in dollars as Value.
        value = names[chosen[len(columns) - 1]]
        doubts += [
            f"{head.place}: the values come from {as_given(value, 40)}, and not from "
            f"{as_given(names[at], 40)}. Delete the column that is not meant"
            for at in free
            if at not in chosen.values() and _is_amounts(names[at])
        ][:1]
    return [chosen[part] for part in range(len(columns))], doubts


def _rivals(
    parts: Mapping[str, Column],
    names: Sequence[str],
    free: Sequence[int],
    rows: Sequence[Row],
    reads: Reads,
) -> str:
    """A further sentence for an error, if too many columns fit one of these parts."""
    kinds = [*map(_kind, parts.values())]
    cells = {at: [_cell(row.cells, at) for row in rows] for at in free}
    for part, kind in zip(parts, kinds, strict=True):
        fitting = [names[at] for at in free if _could_be(kind, names[at], cells[at], reads)]
        if len(fitting) > kinds.count(kind) and not isinstance(kind.abi, TextType):
            return f". The {part} could be {' or '.join(as_given(n, 40) for n in fitting[:10])}"
    return ""


def _is_amounts(name: str) -> bool:
    """Whether a column's name suggests amounts, and nothing else. `token_id` does not."""
    words = _words(name)
    return bool(words & _VALUES - {"token"}) and not words & _NO_AMOUNTS


def _check_amounts(shape: MapShape, head: Row, name: str, part: str) -> list[str]:
    """Refuse to guess that a column has the amounts, if its name suggests row numbers or dates.

    Returns a doubt if its name may mean something else, as `token_id` and `time` do.
    """
    words = _words(name)
    is_other = name in {"", "Unnamed: 0", "#"} or (words & _COUNTERS and not words & _VALUES)
    if is_other and not _names_field(name, shape):
        raise InvalidInput(
            f"{head.place}: {part} would come from the column {as_given(name, 40)}, which does not "
            "look like amounts",
            hint=f"add a column of amounts, or fill it in; if this is the one, call it {part}",
        )
    if words & _NO_AMOUNTS and not _names_field(name, shape):
        said = f"{head.place}: {part} comes from {as_given(name, 40)}, which may not be amounts"
        return [f"{said}. If it is meant, call it {part}"]
    return []


def _leaning(name: str) -> int:
    """1 if a column's name suggests a value, -1 if it suggests a key, and else 0."""
    return bool(_words(name) & _VALUES) - bool(_words(name) & _KEYS)


def _by_name(shape: MapShape, names: Sequence[str], free: Sequence[int]) -> dict[int, int]:
    parts, found = [*map(_plain, names_of(shape))], dict[int, int]()
    for part, name in enumerate(parts):
        places = [at for at in free if _plain(names[at]) == name]
        if len(parts) == 1 and not places:
            places = [at for at in free if _names_field(names[at], shape)]
        if len(places) == 1 and places[0] not in found.values():
            found[part] = places[0]
    if parts == ["key", "value"] and [*found] == [1] and len(free) == 2:
        return {}  # in "value,count", the first column has the keys
    return found


def _by_type(
    columns: Sequence[Column],
    names: Sequence[str],
    free: Sequence[int],
    rows: Sequence[Row],
    reads: Reads,
) -> list[int] | None:
    """The columns that look like each type, if there are exactly as many as that type needs."""
    chosen: dict[int, int] = {}
    order = [OWNER, HASH, SEAL, U64, BOOL, TEXT]
    for kind in sorted({*map(_kind, columns)}, key=lambda k: (*order, k.abi).index(k.abi)):
        parts = [part for part, column in enumerate(columns) if _kind(column) == kind]
        places = [
            at
            for at in free
            if at not in chosen.values()
            and _could_be(kind, names[at], [_cell(cells, at) for _, cells in rows], reads)
        ]
        if len(places) > len(parts) == 1:
            cells = {at: [str(_cell(row.cells, at)) for row in rows] for at in places}
            places = _likely(kind, names, cells)
            if len(free) == len(columns):  # the order reads this table if the names mislead
                part = columns[parts[0]]
                places = [n for n in places if any(reads(part, _cell(c, n)) for _, c in rows)]
        if len(places) != len(parts):
            return None
        chosen |= zip(parts, places, strict=True)
    return [chosen[part] for part in range(len(columns))]


def _likely(kind: Column, names: Sequence[str], cells: Mapping[int, Sequence[str]]) -> list[int]:
    """Of several columns that fit a type, those that are not plainly something else."""
    left = [at for at in cells if not all(map(_FLAG_OR_LIST.fullmatch, cells[at]))]
    if kind == _NUMBER:  # as in index,address,amount
        left = [at for at in left if not _words(names[at]) & _NO_AMOUNTS]
        return left if all(_is_amounts(names[at]) for at in left) else [*cells]
    # An explorer's label for an address could be a wallet's name.
    if any(_words(names[at]) & {"address", "wallet"} for at in left):
        return [at for at in left if not _words(names[at]) & {"tag", "nametag", "label"}]
    return left


def _could_be(kind: Column, name: str, cells: Sequence[Any], reads: Reads) -> bool:
    """Whether a column may be meant for this type, even if some or all of its cells are faulty."""
    filled = [cell for cell in cells if not is_gap(cell) and str(cell)]
    if isinstance(kind.abi, TextType):
        return True
    if kind.abi is U64:
        amounts = (re.fullmatch(r"\D{0,4}\d[\d\s.,'_eE+-]*\D{0,12}", str(c)[:99]) for c in filled)
        is_amounts = any(found and not re.search(r"@|\d-\d+-\d", found[0]) for found in amounts)
        return is_amounts or _leaning(name) > 0
    is_addresses = kind.abi is OWNER and bool(_words(name) & {"address", "wallet"})
    return any(reads(kind, cell) for cell in filled) or (
        is_addresses and "mail" not in name.lower()
    )
