"""The trace of a call: the lines that ran, and what they did to the app."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate, groupby
from typing import Any, NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import CoinClass, Description
from grail.contract.datatypes.abi.composites import (
    NOTE_PART,
    ForeignCoinType,
    Items,
    ListOf,
    SignedMessageType,
)
from grail.contract.datatypes.abi.names import NameLookup
from grail.contract.datatypes.abi.results import parse_result_type
from grail.contract.datatypes.abi.scalars import APP, ORACLE_KEY, OWNER, TOKEN, Internal
from grail.contract.datatypes.abi.types import AbiType, Scalar, join_path
from grail.contract.datatypes.maps.journal import MapShape, Numbers
from grail.contract.execution.debug.explanation import format_recorded_value
from grail.contract.execution.debug.recorded import CoinNumbers, Effects, Recorded, is_secret
from grail.contract.execution.debug.recorder import ExecutedStatement, Operand
from grail.contract.execution.plain.numbers import RoundedUp
from grail.display import (
    LINE,
    Cell,
    Html,
    Renderable,
    format_amount,
    render_html_table,
    tag,
    text_table,
)
from grail.display import format_cell_text as cell_text
from grail.display.amounts import (
    NO_DECIMALS,
    NO_LIMIT,
    NO_LIMIT_TEXT,
    Denomination,
    Denominations,
    format_amount_or_no_limit,
    make_amount_cell,
)
from grail.errors import InvalidInput, Unsatisfied, escaped
from grail.markup import NumberText, card
from grail.zk import location

MAX_LINES = 200
"""Maximum number of lines that a trace shows of one call. `lines` has all of them."""

Value = int | bool | str | None

TokenFinder = Callable[[str, Mapping[str, int]], Denomination | None]
"""Finds the token that `AmountOf` declares for a path, given the tokens beside it, as numbers."""

DeclaredTokens = Mapping[str, Denomination]
"""The tokens of a trace's amounts by kind and name, such as `field Loan 3: debt`."""

_IMMUTABLE_TYPES = (TOKEN, ORACLE_KEY)
"""The types of fields that are set when a coin is made. They are shown only where they differ."""
_SDK_FIELDS = ("shares", "opened", "last_block", "serial")
_CODE_STYLE = "white-space:pre-wrap;font:12px/1.6 ui-monospace,monospace;overflow-wrap:anywhere"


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
    - `refusal`: the error's text, if the app rejected the call.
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
    denominations: Denominations = field(default=NO_DECIMALS, compare=False, kw_only=True)
    _tokens: DeclaredTokens | None = field(default=None, compare=False, kw_only=True)

    def _get_token(self, kind: str, name: str) -> Denomination | None:
        return self._tokens.get(f"{kind} {name}") if self._tokens else None

    def _format_value(self, kind: str, name: str, value: Value) -> Cell:
        token = self._get_token(kind, name)
        if token is not None and type(value) is int:
            return NumberText(format_amount_or_no_limit(value, token))
        return _to_cell(value)

    def _format_entry(self, name: str, value: Value) -> Cell:
        return self._format_value("map", name.partition("[")[0], value)

    def _title(self) -> str:
        arguments = ", ".join(
            f"{name}={cell_text(self._format_value('argument', name, value))}"
            for name, value in self.arguments.items()
        )
        call = f"{self.app} {self.action}" + (f"({arguments})" if arguments else "")
        notes = [f"rejected: {self.refusal}"] * bool(self.refusal)
        notes += [self.lacks] * bool(self.lacks)
        return "\n".join([escaped(call + (f" by {self.sender}" if self.sender else "")), *notes])

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return []

    def _build_tables(self) -> Iterator[tuple[str, Sequence[str], Sequence[Sequence[Cell]]]]:
        """Yield the title, the head and the rows of each table below the lines."""
        rows = [self._format_field_row(name, change) for name, change in self.fields.items()]
        if self.refusal:
            yield "fields", ("field", "before"), [row[:2] for row in rows]
        else:
            yield "fields", ("field", "before", "after", "change"), rows
        entries: list[Sequence[Cell]] = [
            (n, "read", self._format_entry(n, v), None) for n, v in self.read.items()
        ]
        entries += [
            (name, "write", *(self._format_entry(name, value) for value in change))
            for name, change in self.wrote.items()
        ]
        head = (
            ("entry", "access", "before", "after") if self.wrote else ("entry", "access", "value")
        )
        yield "maps", head, [row[: len(head)] for row in entries]
        verbs = {True: "gets", False: "pays"}
        payment_rows = [
            (
                f"{party} {verbs[n > 0]}",
                format_amount(abs(n), self.denominations.get_denomination(token)),
            )
            for party, token, n in self.payments
        ]
        results = [*payment_rows, *(("emits", event) for event in self.events)]
        if self.returned is not None:
            results.append(
                ("returns", cell_text(self._format_value("result", self.action, self.returned)))
            )
        yield "payments and events" if self.events else "payments", ("", ""), results

    def _format_field_row(self, name: str, change: Change) -> Sequence[Cell]:
        if declared := self._get_token("field", name):
            amounts = [self._format_value("field", name, value) for value in change]
            # A change from or to "no limit" reads "set", since its size means nothing.
            change = Change(*(NO_LIMIT_TEXT if each == NO_LIMIT else each for each in change))
            return name, *amounts, _format_change(change, declared)
        token = self.denominations.get_denomination(name.partition("holds ")[2])
        cells = [
            make_amount_cell(value, token) if type(value) is int else _to_cell(value)
            for value in change
        ]
        return name, *cells, _format_change(change, token)

    def _truncate_lines(self) -> list[Line]:
        lines = list(self.lines)
        half = MAX_LINES // 2
        if len(lines) <= MAX_LINES:
            return lines
        gap = lines[half]._replace(code=f".. {len(lines) - MAX_LINES:,} more lines", values="")
        return [*lines[:half], gap, *lines[-half:]]

    def _group_lines_by_function(self) -> Iterator[tuple[str, list[Line]]]:
        """Yield each run of consecutive lines in one function, with its location as a heading."""
        for (file, function), group in groupby(
            self._truncate_lines(), lambda n: (n.file, n.function)
        ):
            lines = list(group)
            yield f"{location.format_location(file, lines[0].line)}, in {function}", lines

    def __str__(self) -> str:
        text = []
        for heading, lines in self._group_lines_by_function():
            text.append(heading)
            for line in lines:
                code = f"{line.line:5}  {line.code}"
                comment = f"  # {line.values}"
                if not line.values or len(code + comment) <= LINE:
                    text.append(code + comment * bool(line.values))
                else:
                    text += [code, " " * (len(line.code) - len(line.code.lstrip()) + 7) + comment]
        tables = [text_table(head, rows) for _, head, rows in self._build_tables() if rows]
        return "\n\n".join(filter(None, [super().__str__(), "\n".join(text), *tables]))

    def _render_parts(self) -> list[Html]:
        rows = []
        for heading, lines in self._group_lines_by_function():
            rows.append(tag("tr", tag("th", heading, colspan=3)))
            for line in lines:
                attributes = {"class_": "bad"} if self.refusal and line is self.lines[-1] else {}
                cells = (
                    tag("td", str(line.line), class_="number", style="opacity:.65"),
                    tag("td", line.code, style=_CODE_STYLE, **attributes),
                    tag("td", line.values, class_="long"),
                )
                rows.append(tag("tr", *cells))
        sections = [(f"lines ({len(self.lines):,})", tag("table", tag("tbody", *rows)))] * bool(
            rows
        )
        sections += [
            (name, render_html_table(head, rows))
            for name, head, rows in self._build_tables()
            if rows
        ]
        return [*super()._render_parts(), *(render_collapsible(*section) for section in sections)]


def render_collapsible(title: str, *children: Html, is_open: bool = True) -> Html:
    """Return an HTML section that collapses when its title is clicked."""
    return card.section(title, *children, is_open=is_open)


@dataclass(frozen=True, repr=False)
class Trace(Renderable):
    """What `net.trace` returns. `calls` has one trace for each app of the transaction."""

    calls: Sequence[CallTrace] = field(default=(), kw_only=True)

    def _label_calls(self) -> list[str]:
        """Number the user's own calls, if there are several. Apps make the others."""
        steps = list(accumulate(int(not call.is_called) for call in self.calls))
        labels = []
        for step, call in zip(steps, self.calls, strict=True):
            if call.is_called:
                labels.append("called: ")
            elif steps[-1] > 1:
                labels.append(f"step {step}: ")
            else:
                labels.append("")
        return labels

    def __str__(self) -> str:
        return "\n\n".join(map("{}{}".format, self._label_calls(), self.calls))

    def _render_parts(self) -> list[Html]:
        parts = [call._render_parts() for call in self.calls]  # noqa: SLF001 -- a class of this module
        if len(parts) < 2:
            return [part for call_parts in parts for part in call_parts]
        return [
            render_collapsible(
                f"{label}{call.app} {call.action}", tag("div", *call_parts, style="margin-left:1em")
            )
            for label, call, call_parts in zip(self._label_calls(), self.calls, parts, strict=True)
        ]


def get_rejected_call(error: Unsatisfied) -> Recorded:
    """Return the call that an app has rejected. Raises `InvalidInput` for another error."""
    if not isinstance(error.call, Recorded):
        raise make_no_trace_error("this error")
    return error.call


def make_no_trace_error(subject: str) -> InvalidInput:
    """Return the error for something that has no trace."""
    return InvalidInput(
        f"{subject} has no app call that can be traced",
        hint="pass the receipt of an action, its preview, or the error that rejected it",
    )


def _to_cell(value: Value) -> Cell:
    return str(value) if isinstance(value, bool) else value


def _format_change(change: Change, token: Denomination) -> str:
    before, after = change
    if type(before) is int and type(after) is int:
        sign = "+" if after > before else ""
        return sign + token.format_number(after - before) if after != before else ""
    if before == after:
        return ""
    if before is None:
        return "new"
    return "gone" if after is None else "set"


class CallTraceBuilder:
    """Makes the traces of one app's calls. `name` is the app's, and that of its own token."""

    def __init__(
        self,
        description: Description,
        name: str,
        name_of: NameLookup,
        find_denomination: Callable[[int], Denomination | None],
        find_declared_token: TokenFinder,
    ) -> None:
        """`find_denomination` takes a token's number. It may return None if no decimals apply."""
        self._find_denomination = find_denomination
        self._find_declared_token = find_declared_token
        self._description = description
        self._name = name
        self._name_of = name_of

    def build_trace(
        self, call: Recorded, rejection: str = "", no_lines_reason: str = ""
    ) -> CallTrace:
        """Return a call's trace. `rejection` is the error's message, if the app rejected it."""
        effects = call.effects
        run = call.replay.run if call.replay else None
        lines = [
            _build_trace_line(statement)
            for statement in (run.statements if run else ())
            if not statement.frame.f_globals.get("IS_HIDDEN_IN_TRACES")
        ]
        if call.private and call.arguments:
            lines = []
            no_lines_reason = "no lines: which of them ran may show a private argument"
        elif not lines and call.python is None:
            no_lines_reason = (
                no_lines_reason
                or "no lines without the app's class: open it with net.app(name, Class)"
            )
        elif run and not lines and not run.has_source:
            no_lines_reason = (
                "no lines: Python has no source of the app's methods, or it has been edited"
            )
        if effects is None:
            types = self._description.methods[call.name].types
            own_arguments = (
                argument
                for name, argument in call.arguments.items()
                if not isinstance(types[name], ForeignCoinType)
            )
            input_coins = [*filter(None, [call.main_utxo]), *_iter_coins(own_arguments)]
            reads = run.reads if run else []
            effects = Effects(input_coins, input_coins, [], [], 0, reads, [{} for _ in reads], [])
        refs: Any = self._description.tokens if effects.after else ()
        numbers = [effects.main_utxo_after[1][ref.field] for ref in refs]
        other_numbers, effects = effects.with_all_tokens(self._description.amounts)
        tokens = [
            self._find_denomination(number)
            or NO_DECIMALS.get_denomination(str(self._decode_value(TOKEN, number)))
            for number in (*numbers, *other_numbers)
        ]
        token_names = [self._name, *(token.name for token in tokens), "sats"]
        method = self._description.methods[call.name]
        sender = (
            str(self._decode_value(OWNER, call.sender)) if method.is_action and call.sender else ""
        )
        arguments = (
            (n, "hidden" if n in call.private else self._decode_argument(method.types[n], a))
            for n, a in call.arguments.items()
        )
        return CallTrace(
            self._name,
            call.name,
            sender,
            {name: value for name, value in arguments if value is not None},
            lines,
            self._fields(effects, token_names),
            *self._decode_map_accesses(effects, hides_reads=call.has_secrets),
            self._list_payments(effects, token_names, sender or "the sender"),
            [f"{s.name}({self._format_row(s.columns, row)})" for s, row in effects.events],
            None if effects.answer is None else self._decode_return_value(call, *effects.answer),
            rejection,
            no_lines_reason,
            denominations=Denominations({t.name: t.decimals for t in tokens if t.decimals}),
            _tokens=self._collect_declared_tokens(call, effects),
        )

    def _collect_declared_tokens(self, call: Recorded, effects: Effects) -> DeclaredTokens:
        find_token = self._find_declared_token
        tokens = {f"result {call.name}": find_token(join_path(call.name, "return"), {})}
        types = self._description.methods[call.name].types
        # The unit of a public amount must not reveal a private token.
        token_arguments = _select_tokens(
            (name, types[name], 0 if name in call.private else argument)
            for name, argument in call.arguments.items()
        )
        for name in call.arguments:
            tokens[f"argument {name}"] = find_token(join_path(call.name, name), token_arguments)
        for shape in self._description.maps:
            tokens[f"map {shape.name}"] = find_token(join_path(DEPLOY, shape.name), {})
        for side in self._label_coins(effects):
            for label, coin in side.items():
                coin_class = self._get_coin_class(coin)
                root = coin_class.name if label else DEPLOY
                names = dict(coin_class.fields)
                token_fields = _select_tokens(zip(names, coin_class.types, coin[1], strict=False))
                for name, list_name in zip(names, coin_class.lists, strict=False):
                    row = _label_row(label, _label_field(name, list_name))
                    tokens[f"field {row}"] = find_token(join_path(root, name), token_fields)
        return {key: token for key, token in tokens.items() if token is not None}

    def called(self, call: Recorded, user_call: Recorded, no_lines_reason: str = "") -> CallTrace:
        """Return the trace of a call that an app has made during `user_call`."""
        trace = replace(self.build_trace(call, no_lines_reason=no_lines_reason), is_called=True)
        if not user_call.has_secrets:
            return trace
        no_lines_reason = "no arguments and no lines: they may come from a secret"
        return replace(
            trace,
            arguments={},
            lines=[],
            read={},
            returned=None,
            lacks=no_lines_reason,
            _tokens=None,
        )

    def _decode_return_value(self, call: Recorded, type_name: str, number: int) -> Value:
        """Decode a return value, or hide it: it is not on chain, so it may reveal a secret."""
        return (
            "hidden"
            if call.has_secrets
            else self._decode_value(parse_result_type(type_name), number)
        )

    def _decode_value(self, type_: Scalar, number: int) -> Value:
        return type_.format_briefly(number, self._name_of)

    def _decode_argument(self, type_: AbiType, argument: Any) -> Value:
        match type_:
            case ForeignCoinType():
                return f"{type_.name} {argument[1][0]}"
            case Scalar() if isinstance(argument, int):
                return self._decode_value(type_, argument)
            case ListOf(types) if isinstance(argument, Items):
                rows = (map(self._decode_value, types, row) for row in argument.rows)
                items = [", ".join(map(cell_text, map(_to_cell, row))) for row in rows]
                return f"[{', '.join(f'({i})' if len(types) > 1 else i for i in items)}]"
            case SignedMessageType(shape) if argument:
                values = {
                    n: _to_cell(self._decode_value(t, argument[n])) for n, t in shape.types.items()
                }
                fields = ", ".join(f"{n}={cell_text(value)}" for n, value in values.items())
                return f"signed {shape.name}({fields})"
        if is_secret(argument):
            return "a note" if NOTE_PART in argument else "a sealed number"
        if isinstance(argument, Mapping):
            return f"a {type_.name}" if argument else None
        return " and ".join(
            self._label_coin(coin, index) for index, coin in enumerate(_iter_coins([argument]))
        )

    def _get_coin_class(self, coin: CoinNumbers) -> CoinClass:
        coin_class = self._description.escrow if coin[0] < 0 else self._description.coins[coin[0]]
        assert coin_class is not None
        return coin_class

    def _label_coin(self, coin: CoinNumbers, index: int) -> str:
        """Name a guarded coin by its serial number, and an escrow by its place in the call."""
        coin_class = self._get_coin_class(coin)
        serial = dict(zip(dict(coin_class.fields), coin[1], strict=False)).get("serial")
        kind = coin[0]
        if not kind:  # the main UTXO needs no label
            return ""
        number = index + 1 if kind < 0 else serial
        return f"{coin_class.name} {number}"

    def _label_coins(self, effects: Effects) -> list[dict[str, CoinNumbers]]:
        """Return the coins before the call, and those after it, by their labels."""
        sides: list[dict[str, CoinNumbers]] = [{}, {}]
        for side, coins in enumerate((effects.before, effects.after)):
            escrows = [pair[side] for pair in effects.escrows] or [c for c in coins if c[0] < 0]
            sides[side] |= {self._label_coin(coin, 0): coin for coin in coins if coin[0] >= 0}
            sides[side] |= {
                self._label_coin(coin, index): coin for index, coin in enumerate(escrows)
            }
        return sides

    def _fields(self, effects: Effects, tokens: Sequence[str]) -> dict[str, Change]:
        sides = self._label_coins(effects)
        changes = {}
        for label in {**sides[0], **sides[1]}:
            before, after = (self._decode_coin(side.get(label), tokens) for side in sides)
            coin_class = self._get_coin_class(sides[0].get(label) or sides[1][label])
            immutable_fields = {
                n
                for (n, _), t in zip(coin_class.fields, coin_class.types, strict=False)
                if t in _IMMUTABLE_TYPES
            }
            for name in {**before, **after}:
                change = Change(before.get(name), after.get(name))
                is_minor = name in _SDK_FIELDS or name in immutable_fields or name.endswith("]")
                is_empty = name.startswith("holds ") and not any(change)
                if not is_empty and not (is_minor and _is_unchanged(change, name)):
                    changes[_label_row(label, name)] = change
        return changes

    def _decode_coin(self, coin: CoinNumbers | None, tokens: Sequence[str]) -> dict[str, Value]:
        if coin is None:
            return {}
        coin_class = self._get_coin_class(coin)
        values = dict[str, Value]()
        fields = zip(coin_class.fields, coin_class.types, coin_class.lists, coin[1], strict=False)
        for (name, _), type_, list_name, number in fields:
            if not isinstance(type_, Internal) and not (coin[0] < 0 and name == "mark"):
                values[_label_field(name, list_name)] = self._decode_value(type_, number)
        return values | {f"holds {token}": n for token, n in zip(tokens, coin[2], strict=False)}

    def _decode_map_accesses(
        self, effects: Effects, *, hides_reads: bool
    ) -> tuple[dict[str, Value], dict[str, Change]]:
        """Return map reads and writes. Writes are public, but a read may reveal a secret key."""
        read_values = dict[str, Value]()
        changes = dict[str, Change]()
        maps = zip(self._description.maps, effects.reads, effects.writes, strict=False)
        for shape, reads, writes in maps:
            for key, old in reads.items():
                if key not in writes:
                    name = (
                        f"{shape.name}[hidden]"
                        if hides_reads
                        else self._format_entry_name(shape, key)
                    )
                    read_values[name] = (
                        "hidden" if hides_reads else self._decode_entry_value(shape, old)
                    )
            for key, new in writes.items():
                before = (
                    self._decode_entry_value(shape, reads[key]) if key in reads else "not known"
                )
                changes[self._format_entry_name(shape, key)] = Change(
                    before, self._decode_entry_value(shape, new)
                )
        return read_values, changes

    def _format_entry_name(self, shape: MapShape, key: Numbers) -> str:
        parts = (self._decode_value(c.abi, n) for c, n in zip(shape.keys, key, strict=True))
        return f"{shape.name}[{', '.join(map(cell_text, parts))}]"

    def _decode_entry_value(self, shape: MapShape, values: Numbers | None) -> Value:
        if shape.is_set:
            return bool(values and values[0])
        if shape.removes and not values:
            return "absent"
        if len(shape.values) > 1:
            return self._format_row(shape.values, values or shape.zeros)
        return self._decode_value(shape.values[0].abi, (values or shape.zeros)[0])

    def _format_row(self, columns: Sequence[Any], row: Numbers) -> str:
        pairs = zip(columns, row, strict=True)
        return ", ".join(f"{c.name} {cell_text(self._decode_value(c.abi, n))}" for c, n in pairs)

    def _list_payments(
        self, effects: Effects, tokens: Sequence[str], sender: str
    ) -> list[tuple[str, str, int]]:
        sender_amounts = effects.gets() if effects.after else [0] * len(tokens)
        payouts = [after for _, after in effects.escrows]
        other_payments = []
        for owner, place, units in effects.paid:
            other_payments.append((str(self._decode_value(OWNER, owner)), tokens[place], units))
        for index, coin in enumerate(payouts):
            recipient = f"the owner of {self._label_coin(coin, index)}"
            other_payments += [
                (recipient, token, n) for token, n in zip(tokens, coin[2], strict=True) if n
            ]
        sender_payments = [
            (sender, token, n) for token, n in zip(tokens, sender_amounts, strict=True) if n
        ]
        return [*sorted(sender_payments, key=lambda payment: payment[2] > 0), *other_payments]


def _label_field(name: str, list_name: str | None) -> str:
    return f"{list_name}[{name.rpartition('_')[2]}]" if list_name else name


def _label_row(coin_label: str, name: str) -> str:
    return f"{coin_label}: {name}" if coin_label else name


def _select_tokens(values: Iterable[tuple[str, AbiType, Any]]) -> dict[str, int]:
    """Return the number of each token among these values, which have a name and a type."""
    return {
        leaf.path: leaf.number or 0
        for name, type_, number in values
        if isinstance(type_, Scalar) and isinstance(number, int)
        for leaf in type_.iter_leaves(number, name)
        if leaf.type in (TOKEN, APP)
    }


def _is_unchanged(change: Change, name: str) -> bool:
    return name == "serial" or (change.before or 0) == (change.after or 0)


def _iter_coins(arguments: Any) -> Iterator[CoinNumbers]:
    for argument in arguments:
        if isinstance(argument, tuple) and argument and isinstance(argument[0], int):
            yield argument
        elif isinstance(argument, list | tuple):
            yield from _iter_coins(argument)


def _build_trace_line(statement: ExecutedStatement) -> Line:
    node = statement.node
    operands = [operand for operand in statement.operands if operand.value is not None]
    value_texts = [
        f"{o.of.text} = {_format_with_rounding(o, statement)}" for o in operands if o.of.is_result
    ]
    if isinstance(node, ast.If | ast.While | ast.Return):
        expression = node.value if isinstance(node, ast.Return) else node.test
        value_texts = [
            _format_with_rounding(operand, statement)
            for operand in operands
            if operand.of.node is expression
        ]
    code = statement.frame.f_code
    text = "  " * statement.indent + escaped(statement.text)
    return Line(code.co_filename, node.lineno, code.co_name, text, ", ".join(value_texts))


def _format_with_rounding(operand: Operand, statement: ExecutedStatement) -> str:
    """Return a value's text, and how it was rounded if it is a quotient of this statement."""
    assert operand.value is not None
    text = format_recorded_value(operand.value)
    if any(other.is_inexact and other.value is operand.value for other in statement.operands):
        return f"{text} (rounded {'up' if type(operand.value) is RoundedUp else 'down'})"
    return text
