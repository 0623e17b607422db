"""Proposes the invariant that an app's books balance: what it holds equals what it owes.

An equality that all actions but one keep is proposed too, with the call that breaks it. That action
may be the bug.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import combinations
from textwrap import indent
from typing import NamedTuple

from grail.auditing.counterexamples import format_step
from grail.auditing.redemptions import count_shares
from grail.contract.app_class.utxo_classes import get_list_fields
from grail.contract.audit.invariant import Step
from grail.contract.audit.leaf_classes import flatten_types
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput, StepResult
from grail.contract.datatypes.values import Number, Signed, Wide

MAX_RECORDS, MAX_TERMS = 14, 4
"""Number of an app's records that are tried, and of those in one equality."""

ROUNDING = 3
"""A call may leave this many units unaccounted for, such as by splitting a fee."""

EQUAL = "return {total} == {owed}"

NEARLY_EQUAL = """\
old, new = ({total} - ({owed}) for app in (step.before, self))
return 0 <= new - old <= {rounding}  # rounding favors the app"""

PRO_RATA = """\
old = step.before
if not old.shares or self.shares == old.shares:
    return True
fair = [  # rounding may cost one share and two units
    abs(self.holds(t) * old.shares - old.holds(t) * self.shares) <= old.holds(t) + 2 * old.shares
    for t in [{tokens}]
]
return any(fair) if self.shares > old.shares else all(fair)"""


class ObservedCall(NamedTuple):
    """A step that the app has accepted, with the state before it."""

    step: StepInput
    before: AuditState
    result: StepResult
    pays_only_owners: bool

    @property
    def action(self) -> str:
        """The action's name, or "" for a wait."""
        return self.step.action

    @property
    def after(self) -> AuditState:
        """The state after the call."""
        return self.result.state

    @property
    def gets(self) -> Sequence[int]:
        """What the sender got, in the order of `Coin.holds`."""
        return self.result.gets.get(self.step.sender or 0, (0,))

    def growth(self, place: int) -> int:
        """Return the change of one of the main UTXO's holdings."""
        return self.after.main_utxo.holds[place] - self.before.main_utxo.holds[place]


class _ExpressionColumn(NamedTuple):
    """An expression's value after some deployments, and its change in each call, by action."""

    initial: Sequence[int]
    changes: Mapping[str, Sequence[int]]
    totals: Mapping[str, int]


class Equality(NamedTuple):
    """`total` equals the sum of the `terms`, each with its sign, except in `violating_calls`."""

    total: str
    terms: Mapping[str, int]
    rounding: int
    violating_calls: Sequence[ObservedCall]


class Books:
    """An app's holdings and records. Each is named by the code that an invariant reads it with."""

    def __init__(
        self,
        chain: AuditChain,
        tokens: Mapping[int, str],
        deployed: Sequence[AuditState],
        calls: Mapping[str, Sequence[ObservedCall]],
    ) -> None:
        """`tokens` has each token's code by its place in `Coin.holds`, and `calls` is by action."""
        self._chain = chain
        self._tokens = tokens
        self._calls = calls
        self._columns: dict[str, _ExpressionColumn] = {}
        holdings = {f"self.holds({token})": place for place, token in tokens.items()}
        ends = (s for group in calls.values() for c in group for s in (c.before, c.after))
        steps = {state: _view_state(chain, state) for state in {*deployed, *ends}}
        for code, place in holdings.items():
            self._add_column(
                code, {state: state.main_utxo.holds[place] for state in steps}, deployed
            )
        for code in _list_records(chain):
            read = eval(f"lambda self, step: int({code})", {})  # noqa: S307 -- our templates
            with suppress(AttributeError, TypeError):  # a record is None, or a map is nested
                values = {state: read(step.after, step) for state, step in steps.items()}
                self._add_column(code, values, deployed)
        records = [code for code in self._columns if code not in holdings]
        self._records = sorted(records, key=lambda code: not self._list_writers(code))[:MAX_RECORDS]

    def find_backing(self, place: int) -> Equality | None:
        """Return the records whose sum is what the app holds of a token."""
        total = f"self.holds({self._tokens[place]})"
        equality = self._find_equality(total, self._records, MAX_TERMS)
        calls = equality.violating_calls if equality else ()
        # A crowdfund pays everything to its creator, and keeps the list of pledges.
        is_swept = calls and all(
            c.pays_only_owners and not c.after.main_utxo.holds[place] for c in calls
        )
        return None if is_swept else equality

    def propose_backing(self, place: int, equality: Equality) -> str:
        """Return the code of an invariant for a result of `find_backing`."""
        name = f"{_make_name(self._tokens[place])}_holdings_match_records"
        return self._write_equality(name, "What the app holds equals what it owes.", equality)

    def propose_totals(self) -> Iterator[str]:
        """Yield an invariant for each field that is the sum of a map, or of the guarded coins."""
        sums = [code for code in self._records if code.startswith("sum(")]
        for total in (code for code in self._records if code not in sums):
            if equality := self._find_equality(total, sums, 1):
                name = f"{_make_name(total)}_is_the_sum"
                yield self._write_equality(name, "The total equals the sum of its parts.", equality)

    def propose_share_price(self) -> Iterator[str]:
        """Yield the invariant for an app that owes all that it holds to its shareholders."""
        chain = self._chain
        calls = [
            call
            for group in self._calls.values()
            for call in group
            if 0 < count_shares(chain, call.before) != count_shares(chain, call.after)
        ]
        places = [place for place in self._tokens if any(call.growth(place) for call in calls)]
        violating_calls = [call for call in calls if not self._is_pro_rata(call, places)]
        suspects = {call.action for call in violating_calls}
        if places and len(suspects) <= 1 and {call.action for call in calls} - suspects:
            body = PRO_RATA.format(tokens=", ".join(self._tokens[place] for place in places))
            description = "Shares are issued and redeemed for their part of what the app holds."
            yield self._write_invariant("shares_match_holdings", description, body, violating_calls)

    def _is_pro_rata(self, call: ObservedCall, places: Sequence[int]) -> bool:
        old, new = (count_shares(self._chain, state) for state in (call.before, call.after))
        holdings = ((call.before.main_utxo.holds[i], call.after.main_utxo.holds[i]) for i in places)
        fair = [abs(has * old - had * new) <= had + 2 * old for had, has in holdings]
        return any(fair) if new > old else all(fair)

    def _add_column(
        self, code: str, values: Mapping[AuditState, int], deployed: Sequence[AuditState]
    ) -> None:
        if any(values.values()):
            changes = {
                action: [values[call.after] - values[call.before] for call in calls]
                for action, calls in self._calls.items()
            }
            totals = {action: sum(numbers) for action, numbers in changes.items()}
            self._columns[code] = _ExpressionColumn(
                [values[state] for state in deployed], changes, totals
            )

    def _list_writers(self, code: str) -> list[str]:
        """Return the actions that change an expression."""
        changes = self._columns[code].changes if code in self._columns else {}
        return [action for action, numbers in changes.items() if any(numbers)]

    def _find_equality(self, total: str, records: Sequence[str], size: int) -> Equality | None:
        if not self._list_writers(total):
            return None
        best = None
        for terms in _generate_sums(records, size):
            if not (equality := self._test_equality(total, terms)):
                continue
            if not (equality.violating_calls or equality.rounding):
                return equality
            if best is None or len(equality.violating_calls) < len(best.violating_calls):
                best = equality
        return best

    def _test_equality(self, total: str, terms: Mapping[str, int]) -> Equality | None:
        """Return the equality, if it holds after a deployment and in all actions but one."""
        parts = [(self._columns[total], 1), *((self._columns[c], -n) for c, n in terms.items())]
        # `step.before` has no coins, so their sum cannot be compared with the earlier one.
        limit = 0 if any("step." in code for code in terms) else ROUNDING
        suspects = {  # the totals rule out most sums, without a look at each call
            action
            for action, calls in self._calls.items()
            if not 0 <= sum(sign * c.totals[action] for c, sign in parts) <= limit * len(calls)
        }
        if len(suspects) > 1 or any(_add_rows([(c.initial, sign) for c, sign in parts])):
            return None
        rounding = 0
        is_supported = False
        violating_calls: list[ObservedCall] = []
        for action, calls in self._calls.items():
            gaps = _add_rows([(column.changes[action], sign) for column, sign in parts])
            if wrong := [c for c, gap in zip(calls, gaps, strict=True) if not 0 <= gap <= limit]:
                if violating_calls:
                    return None
                violating_calls = wrong
            else:
                rounding = max(rounding, *gaps)
                is_supported |= max(map(abs, self._columns[total].changes[action])) > ROUNDING
        return Equality(total, terms, rounding, violating_calls) if is_supported else None

    def _write_equality(self, name: str, description: str, equality: Equality) -> str:
        terms = sorted(equality.terms.items(), key=lambda term: -term[1])
        owed = " ".join(f"{'+' if sign > 0 else '-'} {code}" for code, sign in terms)
        template = NEARLY_EQUAL if equality.rounding else EQUAL
        body = template.format(
            total=equality.total, owed=owed.removeprefix("+ "), rounding=ROUNDING
        )
        if equality.rounding:
            body = re.sub(r"\bself\.", "app.", body)
        return self._write_invariant(name, description, body, equality.violating_calls)

    def _write_invariant(
        self, name: str, description: str, body: str, violating_calls: Sequence[ObservedCall]
    ) -> str:
        lines = [f'"""{description}"""']
        if violating_calls:
            calls = (format_step(self._chain, call.step, call.result) for call in violating_calls)
            suspect = violating_calls[0].action or "waiting"
            lines.append(
                f"# Only {suspect} breaks this. Either it has a bug, or this guess is wrong:"
            )
            lines.append(f"# {min(calls, key=len)}")
        code = indent("\n".join((*lines, body)), "    ")
        return f"@grail.invariant\ndef {name}(self, step):\n{code}\n"


def format_field(chain: AuditChain, name: str) -> str:
    """Return the code that reads a stored field, which may be an item of a list."""
    for list_name, list_field in get_list_fields(chain.app).items():
        if name in list_field.names:
            return f"self.{list_name}[{list_field.names.index(name)}]"
    return f"self.{name}"


def _list_records(chain: AuditChain) -> Iterator[str]:
    """Yield the code of each stored amount. Users' claims come first, and then fields."""
    for app_map in chain.plain.maps:
        declared = app_map.of
        values = f"self.{app_map.name}.values()"
        if declared.record:
            parts = zip(declared.record._fields, declared.values, strict=True)
            for path in _list_amounts(declared.form.PARTS if declared.form else dict(parts)):
                yield f"sum(entry.{path} for entry in {values})"
        elif _list_amounts({app_map.name: declared.values[0]}):
            yield f"sum({values})"
            yield f"sum(sum(inner.values()) for inner in {values})"
    for class_, types in zip(chain.layout.classes[1:], chain.types[1:], strict=True):
        for path in _list_amounts(types):
            yield f"sum(coin.{path} for coin in step.coins(self.{class_.__name__}))"
    yield from (format_field(chain, path) for path in _list_amounts(chain.types[0]))


def _list_amounts(types: Mapping[str, type]) -> list[str]:
    return [
        path
        for path, type_ in flatten_types(types).items()
        if type_ in (Number, Wide, Signed) and path not in ("serial", "opened", "last_block")
    ]


def _view_state(chain: AuditChain, state: AuditState) -> Step:
    visible = chain.get_visible_state(state)
    return Step(chain, StepInput(None), visible, visible, StepResult(state, {}))


def _generate_sums(records: Sequence[str], max_size: int) -> Iterator[dict[str, int]]:
    """Yield records with their signs, the shortest sums first. One may be a loan or a payout."""
    for size in range(1, max_size + 1):
        for codes in combinations(records, size):
            for negative in ("", *codes) if size > 1 else ("",):
                yield {code: -1 if code == negative else 1 for code in codes}


def _add_rows(rows: Sequence[tuple[Sequence[int], int]]) -> list[int]:
    signed = ([sign * number for number in row] for row, sign in rows)
    return list(map(sum, zip(*signed, strict=True)))


def _make_name(code: str) -> str:
    """Return `tokens_0` for `self.tokens[0]`, and `sats` for `grail.SATS`."""
    return "_".join(re.findall(r"\w+", code.replace("grail.SATS", "grail.sats"))[1:])
