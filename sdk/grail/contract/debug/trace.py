"""The trace of a call: the lines that ran, and what they did to the app."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate, groupby
from typing import Any, NamedTuple

from grail.contract.abi.composites import ForeignCoin, Items, ListOf, Message
from grail.contract.abi.names import NameOf
from grail.contract.abi.results import result_type
from grail.contract.abi.scalars import ORACLE_KEY, OWNER, TOKEN, Internal
from grail.contract.abi.types import AbiType, Scalar
from grail.contract.debug.explanation import value_text
from grail.contract.debug.recorded import CoinNumbers, Effects, Recorded, is_secret
from grail.contract.debug.recorder import Operand, Statement
from grail.contract.description import CoinClass, Description
from grail.contract.maps.hashes import NOTE_PART
from grail.contract.maps.journal import MapShape, Numbers
from grail.contract.plain.numbers import RoundedUp
from grail.display import LINE, Cell, Html, Renderable, amount, html_table, tag, text_table
from grail.display import text_of as cell_text
from grail.errors import InvalidInput, Unsatisfied, escaped
from grail.zk import location

MAX_LINES = 200
"""Maximum number of lines that a trace shows of one call. `lines` has all of them."""

Value = int | bool | str | None

_FIXED = (TOKEN, ORACLE_KEY)
"""The types of fields that are set when a coin is made. They are shown only where they differ."""
_OF_THE_SDK = ("shares", "opened", "last_block", "serial")
_CODE = "white-space:pre-wrap;font:12px/1.6 ui-monospace,monospace;overflow-wrap:anywhere"


class Line(NamedTuple):
    """A statement that ran. `values` has what it assigned, or the result of its condition."""

    file: str
    line: int
    function: str
    code: str
    values: str


class Change(NamedTuple):
    """A field, a holding or a map's entry. None stands for one that does not exist."""

    before: Value
    after: Value


@dataclass(frozen=True, repr=False)
class CallTrace(Renderable):
    """What one app did in a call.

    - `fields`: the pool's fields and holdings, then those of other coins, such as `Loan 3: debt`.
    - `read`, `wrote`: entries of maps by name, such as `balances[bob]`.
    - `payments`: who gets how many units of which token; negative for what the sender pays.
    - `refusal`: the error's text, if the app refused.
    - `lacks`: why the trace has no lines, if it has none.
    - `is_called`: whether another app has called it. That app is its `sender`.
    """

    app: str
    action: str
    sender: str
    arguments: Mapping[str, Value]
    lines: Sequence[Line]
    fields: Mapping[str, Change]
    read: Mapping[str, Value] = field(default_factory=dict)
    wrote: Mapping[str, Change] = field(default_factory=dict)
    payments: Sequence[tuple[str, str, int]] = ()
    events: Sequence[str] = ()
    returned: Value = None
    refusal: str = ""
    lacks: str = ""
    is_called: bool = False

    def _title(self) -> str:
        given = ", ".join(f"{name}={cell_text(value)}" for name, value in self.arguments.items())
        call = f"{self.app} {self.action}" + (f"({given})" if given else "")
        notes = [f"refused: {self.refusal}"] * bool(self.refusal) + [self.lacks] * bool(self.lacks)
        return "\n".join([escaped(call + (f" by {self.sender}" if self.sender else "")), *notes])

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return []

    def _tables(self) -> Iterator[tuple[str, Sequence[str], Sequence[Sequence[Cell]]]]:
        """Yield the title, the head and the rows of each table below the lines."""
        fields = self.fields.items()
        if self.refusal:
            yield "fields", ("field", "before"), [(n, _cell(c.before)) for n, c in fields]
        else:
            rows = [(n, _cell(c.before), _cell(c.after), _difference(c)) for n, c in fields]
            yield "fields", ("field", "before", "after", "change"), rows
        entries: list[Sequence[Cell]] = [(n, "read", _cell(v), None) for n, v in self.read.items()]
        entries += [(n, "write", *map(_cell, each)) for n, each in self.wrote.items()]
        head = (
            ("entry", "access", "before", "after") if self.wrote else ("entry", "access", "value")
        )
        yield "maps", head, [row[: len(head)] for row in entries]
        verbs = {True: "gets", False: "pays"}
        paid = [(f"{who} {verbs[n > 0]}", amount(abs(n), token)) for who, token, n in self.payments]
        results = [*paid, *(("emits", each) for each in self.events)]
        results += [] if self.returned is None else [("returns", cell_text(self.returned))]
        yield "payments and events" if self.events else "payments", ("", ""), results

    def _shown_lines(self) -> list[Line]:
        lines, half = [*self.lines], MAX_LINES // 2
        if len(lines) <= MAX_LINES:
            return lines
        gap = lines[half]._replace(code=f".. {len(lines) - MAX_LINES:,} more lines", values="")
        return [*lines[:half], gap, *lines[-half:]]

    def _groups(self) -> Iterator[tuple[str, list[Line]]]:
        """Yield the lines that ran in a row in one function, below its place."""
        for (file, function), group in groupby(self._shown_lines(), lambda n: (n.file, n.function)):
            lines = [*group]
            yield f"{location.place(file, lines[0].line)}, in {function}", lines

    def __str__(self) -> str:
        text = []
        for place, lines in self._groups():
            text.append(place)
            for each in lines:
                code, said = f"{each.line:5}  {each.code}", f"  # {each.values}"
                if not each.values or len(code + said) <= LINE:
                    text.append(code + said * bool(each.values))
                else:
                    text += [code, " " * (len(each.code) - len(each.code.lstrip()) + 7) + said]
        tables = [text_table(head, rows) for _, head, rows in self._tables() if rows]
        return "\n\n".join(filter(None, [super().__str__(), "\n".join(text), *tables]))

    def _parts(self) -> list[Html]:
        rows = []
        for place, lines in self._groups():
            rows.append(tag("tr", tag("th", place, colspan=3)))
            for each in lines:
                looks = {"class_": "bad"} if self.refusal and each is self.lines[-1] else {}
                cells = (
                    tag("td", str(each.line), class_="number", style="opacity:.65"),
                    tag("td", each.code, style=_CODE, **looks),
                    tag("td", each.values, class_="long"),
                )
                rows.append(tag("tr", *cells))
        folds = [(f"lines ({len(self.lines):,})", tag("table", tag("tbody", *rows)))] * bool(rows)
        folds += [(name, html_table(head, rows)) for name, head, rows in self._tables() if rows]
        return [*super()._parts(), *(folded(*each) for each in folds)]


def folded(title: str, *inside: Html, is_open: bool = True) -> Html:
    """Return a part of a page that a click on its title folds."""
    return tag("details", tag("summary", title), *inside, **({"open": ""} if is_open else {}))


@dataclass(frozen=True, repr=False)
class Trace(Renderable):
    """What `net.trace` returns. `calls` has one trace for each app of the transaction."""

    calls: Sequence[CallTrace] = field(default=(), kw_only=True)

    def _labels(self) -> list[str]:
        """Number the user's own calls, if there are several. Apps make the others."""
        steps = [*accumulate(not call.is_called for call in self.calls)]
        return [
            "called: " if call.is_called else f"step {n}: " * (steps[-1] > 1)
            for n, call in zip(steps, self.calls, strict=True)
        ]

    def __str__(self) -> str:
        return "\n\n".join(map("{}{}".format, self._labels(), self.calls))

    def _parts(self) -> list[Html]:
        parts = [call._parts() for call in self.calls]  # noqa: SLF001 -- a class of this module
        if len(parts) < 2:
            return [part for each in parts for part in each]
        return [
            folded(f"{label}{call.app} {call.action}", tag("div", *each, style="margin-left:1em"))
            for label, call, each in zip(self._labels(), self.calls, parts, strict=True)
        ]


def refused_call(error: Unsatisfied) -> Recorded:
    """Return the call that an app has refused. Raises `InvalidInput` for another error."""
    if not isinstance(error.call, Recorded):
        raise no_call("this error")
    return error.call


def no_call(what: str) -> InvalidInput:
    """Return the error for something that has no trace."""
    return InvalidInput(
        f"{what} has no call of an app that this program could trace",
        hint="give the receipt of an action, its preview, or the error of its refusal",
    )


def _cell(value: Value) -> Cell:
    return str(value) if isinstance(value, bool) else value


def _difference(change: Change) -> str:
    before, after = change
    if type(before) is int and type(after) is int:
        return f"{after - before:+,}" if after != before else ""
    return "" if before == after else "new" if before is None else "gone" * (after is None) or "set"


class Tracer:
    """Makes the traces of one app's calls. `name` is the app's, and that of its own token."""

    def __init__(self, description: Description, name: str, name_of: NameOf) -> None:
        self._description, self._name, self._name_of = description, name, name_of

    def trace(self, call: Recorded, refusal: str = "", lacks: str = "") -> CallTrace:
        """Return a call's trace. `refusal` is the text of the error, if the app refused."""
        effects, run = call.effects, call.replay.run if call.replay else None
        lines = [_line(each) for each in run.statements] if run else []
        if not lines and call.python is None:
            lacks = lacks or "no lines without the app's class: open it with net.app(name, Class)"
        elif run and not lines and not run.has_source:
            lacks = "no lines: Python has no source of the app's methods, or it has been edited"
        if effects is None:
            types = self._description.methods[call.name].types
            own = (
                given
                for name, given in call.arguments.items()
                if not isinstance(types[name], ForeignCoin)
            )
            before = [*filter(None, [call.pool]), *_coins_in(own)]
            reads = run.reads if run else []
            effects = Effects(before, before, [], [], 0, reads, [{} for _ in reads], [])
        refs: Any = self._description.tokens if effects.after else ()
        tokens = [self._value(TOKEN, effects.after[0][1][ref.field]) for ref in refs]
        more, effects = effects.with_all_tokens(self._description.amounts)
        tokens += [self._value(TOKEN, token) for token in more]
        names = [self._name, *map(str, tokens), "sats"]
        method = self._description.methods[call.name]
        sender = str(self._value(OWNER, call.sender)) if method.is_action and call.sender else ""
        given = ((n, self._argument(method.types[n], a)) for n, a in call.arguments.items())
        return CallTrace(
            self._name,
            call.name,
            sender,
            {name: value for name, value in given if value is not None},
            lines,
            self._fields(effects, names),
            *self._entries(effects, hides_reads=call.has_secrets),
            self._payments(effects, names, sender or "the sender"),
            [f"{s.name}({self._listed(s.columns, row)})" for s, row in effects.events],
            None if effects.answer is None else self._answer(call, *effects.answer),
            refusal,
            lacks,
        )

    def called(self, call: Recorded, by: Recorded, lacks: str = "") -> CallTrace:
        """Return the trace of a call that an app has made. `by` is the user's own call."""
        found = replace(self.trace(call, lacks=lacks), is_called=True)
        if not by.has_secrets:
            return found
        lacks = "no arguments and no lines: they may come from a secret"
        return replace(found, arguments={}, lines=[], read={}, returned=None, lacks=lacks)

    def _answer(self, call: Recorded, means: str, number: int) -> Value:
        """A return value is not on chain, so it may give a secret away."""
        return "hidden" if call.has_secrets else self._value(result_type(means), number)

    def _value(self, type_: Scalar, number: int) -> Value:
        return type_.brief(number, self._name_of)

    def _argument(self, type_: AbiType, given: Any) -> Value:
        match type_:
            case ForeignCoin():
                return f"{type_.name} {given[1][0]}"
            case Scalar() if isinstance(given, int):
                return self._value(type_, given)
            case ListOf(types) if isinstance(given, Items):
                rows = (map(self._value, types, row) for row in given.rows)
                items = [", ".join(map(cell_text, map(_cell, row))) for row in rows]
                return f"[{', '.join(f'({i})' if len(types) > 1 else i for i in items)}]"
            case Message(shape) if given:
                values = {n: _cell(self._value(t, given[n])) for n, t in shape.types.items()}
                fields = ", ".join(f"{n}={cell_text(value)}" for n, value in values.items())
                return f"signed {shape.name}({fields})"
        if is_secret(given):
            return "a note" if NOTE_PART in given else "a sealed number"
        if isinstance(given, Mapping):
            return f"a {type_.name}" if given else None
        return " and ".join(self._label(coin, at) for at, coin in enumerate(_coins_in([given])))

    def _class_of(self, coin: CoinNumbers) -> CoinClass:
        found = self._description.escrow if coin[0] < 0 else self._description.coins[coin[0]]
        assert found is not None
        return found

    def _label(self, coin: CoinNumbers, at: int) -> str:
        """Name a guarded coin by its serial number, and an escrow by its place in the call."""
        held = self._class_of(coin)
        serial = dict(zip(dict(held.fields), coin[1], strict=False)).get("serial")
        return f"{held.name} {at + 1 if coin[0] < 0 else serial}" if coin[0] else ""

    def _fields(self, effects: Effects, tokens: Sequence[str]) -> dict[str, Change]:
        sides: list[dict[str, CoinNumbers]] = [{}, {}]
        for side, coins in enumerate((effects.before, effects.after)):
            escrows = [pair[side] for pair in effects.escrows] or [c for c in coins if c[0] < 0]
            sides[side] |= {self._label(coin, 0): coin for coin in coins if coin[0] >= 0}
            sides[side] |= {self._label(coin, at): coin for at, coin in enumerate(escrows)}
        found = {}
        for label in {**sides[0], **sides[1]}:
            before, after = (self._named(side.get(label), tokens) for side in sides)
            held = self._class_of(sides[0].get(label) or sides[1][label])
            fixed = {n for (n, _), t in zip(held.fields, held.types, strict=False) if t in _FIXED}
            for name in {**before, **after}:
                change = Change(before.get(name), after.get(name))
                is_minor = name in _OF_THE_SDK or name in fixed or name.endswith("]")
                is_empty = name.startswith("holds ") and not any(change)
                if not is_empty and not (is_minor and _is_unchanged(change, name)):
                    found[f"{label}: {name}" if label else name] = change
        return found

    def _named(self, coin: CoinNumbers | None, tokens: Sequence[str]) -> dict[str, Value]:
        if coin is None:
            return {}
        held, found = self._class_of(coin), dict[str, Value]()
        fields = zip(held.fields, held.types, held.lists, coin[1], strict=False)
        for (name, _), type_, listed, number in fields:
            if not isinstance(type_, Internal) and not (coin[0] < 0 and name == "mark"):
                shown = f"{listed}[{name.rpartition('_')[2]}]" if listed else name
                found[shown] = self._value(type_, number)
        return found | {f"holds {token}": n for token, n in zip(tokens, coin[2], strict=False)}

    def _entries(
        self, effects: Effects, *, hides_reads: bool
    ) -> tuple[dict[str, Value], dict[str, Change]]:
        """Writes are public. A key that is only read may come from a secret."""
        read, wrote = dict[str, Value](), dict[str, Change]()
        maps = zip(self._description.maps, effects.reads, effects.writes, strict=False)
        for shape, reads, writes in maps:
            for key, old in reads.items():
                if key not in writes:
                    name = f"{shape.name}[hidden]" if hides_reads else self._entry(shape, key)
                    read[name] = "hidden" if hides_reads else self._content(shape, old)
            for key, new in writes.items():
                before = self._content(shape, reads[key]) if key in reads else "not known"
                wrote[self._entry(shape, key)] = Change(before, self._content(shape, new))
        return read, wrote

    def _entry(self, shape: MapShape, key: Numbers) -> str:
        parts = (self._value(c.abi, n) for c, n in zip(shape.keys, key, strict=True))
        return f"{shape.name}[{', '.join(map(cell_text, parts))}]"

    def _content(self, shape: MapShape, values: Numbers | None) -> Value:
        if shape.is_set:
            return bool(values and values[0])
        if shape.removes and not values:
            return "absent"
        if len(shape.values) > 1:
            return self._listed(shape.values, values or shape.zeros)
        return self._value(shape.values[0].abi, (values or shape.zeros)[0])

    def _listed(self, columns: Sequence[Any], row: Numbers) -> str:
        pairs = zip(columns, row, strict=True)
        return ", ".join(f"{c.name} {cell_text(self._value(c.abi, n))}" for c, n in pairs)

    def _payments(
        self, effects: Effects, tokens: Sequence[str], sender: str
    ) -> list[tuple[str, str, int]]:
        gets = effects.gets() if effects.after else [0] * len(tokens)
        left = [after for _, after in effects.escrows]
        others = []
        for owner, place, units in effects.paid:
            others.append((str(self._value(OWNER, owner)), tokens[place], units))
        for at, coin in enumerate(left):
            who = f"the owner of {self._label(coin, at)}"
            others += [(who, token, n) for token, n in zip(tokens, coin[2], strict=True) if n]
        own = [(sender, token, n) for token, n in zip(tokens, gets, strict=True) if n]
        return [*sorted(own, key=lambda each: each[2] > 0), *others]


def _is_unchanged(change: Change, name: str) -> bool:
    return name == "serial" or (change.before or 0) == (change.after or 0)


def _coins_in(arguments: Any) -> Iterator[CoinNumbers]:
    for each in arguments:
        if isinstance(each, tuple) and each and isinstance(each[0], int):
            yield each
        elif isinstance(each, list | tuple):
            yield from _coins_in(each)


def _line(statement: Statement) -> Line:
    node, done = statement.node, [each for each in statement.operands if each.value is not None]
    said = [f"{o.of.text} = {_with_rounding(o, statement)}" for o in done if o.of.is_result]
    if isinstance(node, ast.If | ast.While | ast.Return):
        main = node.value if isinstance(node, ast.Return) else node.test
        said = [_with_rounding(each, statement) for each in done if each.of.node is main]
    code = statement.frame.f_code
    text = "  " * statement.indent + escaped(statement.text)
    return Line(code.co_filename, node.lineno, code.co_name, text, ", ".join(said))


def _with_rounding(operand: Operand, statement: Statement) -> str:
    """Return a value's text, and how it was rounded if it is a quotient of this statement."""
    assert operand.value is not None
    text = value_text(operand.value)
    if any(each.is_inexact and each.value is operand.value for each in statement.operands):
        return f"{text} (rounded {'up' if type(operand.value) is RoundedUp else 'down'})"
    return text
