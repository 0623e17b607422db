"""The public inputs that a transaction gives to the proof of an app's action.

docs/internals/protocol.md, section 2, calls them `x`. The value of `x` is null, or
`[args, rows, pays, signers]`:

- Args are numbers for the action's circuit.
- Rows are escrows that the transaction spends.
- Pays are outputs that the action counts as payments.
- Signers are users' inputs. They tell the action which users authorise the transaction.
"""

from __future__ import annotations

import itertools
from dataclasses import dataclass
from typing import NoReturn

from grail.bitcoin.addresses import MAX_RECOVERY, MIN_RECOVERY
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms.app import Data
from grail.types import XOnlyKey

MAX_U32 = (1 << 32) - 1
MAX_U64 = (1 << 64) - 1
MAX_ARGS = 8
MAX_ROWS = 32
MAX_TERMS = 8
MAX_PAYS = 8
MAX_SIGNERS = 8


@dataclass(frozen=True, slots=True)
class Row:
    """An escrow that the transaction spends, and the output that pays the escrow's owner.

    `n` is the number of blocks after which the owner could take the escrow back with `user_key`.
    """

    input: int
    output: int
    owner_script: bytes
    terms: tuple[int, ...]
    n: int
    user_key: XOnlyKey


@dataclass(frozen=True, slots=True)
class Inputs:
    """The public inputs of one contract. `pays` are output indexes, and `signers` input indexes."""

    args: tuple[int, ...] = ()
    rows: tuple[Row, ...] = ()
    pays: tuple[int, ...] = ()
    signers: tuple[int, ...] = ()

    def to_cbor(self) -> list[Data]:
        """The array `[args, rows, pays, signers]`."""
        rows = [
            [row.input, row.output, row.owner_script, list(row.terms), row.n, bytes(row.user_key)]
            for row in self.rows
        ]
        return [list(self.args), rows, list(self.pays), list(self.signers)]


NO_INPUTS = Inputs()
"""The public inputs of a contract whose x is null."""


def read_inputs(value: Data) -> Inputs:
    """Read an `x` that is not null. Raises `SpellIncorrect` with rule SpellInvalid."""
    match value:
        case [list() as args, list() as rows, list() as pays, list() as signers]:
            pass
        case _:
            invalid("x: expected [args, rows, pays, signers]")
    if not (args or rows or pays or signers):
        invalid("x must be null when all four lists are empty")
    for name, values, cap in (
        ("args", args, MAX_ARGS),
        ("rows", rows, MAX_ROWS),
        ("pays", pays, MAX_PAYS),
        ("signers", signers, MAX_SIGNERS),
    ):
        if len(values) > cap:
            invalid(f"x: too many {name}", got=len(values), expected=f"at most {cap}")
    _check_unsigned("args", args, MAX_U64)
    strictly_rising("pays", pays)
    strictly_rising("signers", signers)
    read_rows = tuple(_read_row(row) for row in rows)
    strictly_rising("rows' inputs", [row.input for row in read_rows])
    strictly_rising("rows' outputs", [row.output for row in read_rows])
    return Inputs(tuple(args), read_rows, tuple(pays), tuple(signers))


def _read_row(value: Data) -> Row:
    match value:
        case [i, o, bytes() as owner, list() as terms, n, bytes() as key]:
            pass
        case _:
            invalid("x: a row is not [input, output, owner script, terms, n, user key]")
    _check_unsigned("row", [i, o, n], MAX_U32)
    _check_unsigned("terms", terms, MAX_U64)
    if not 1 <= len(terms) <= MAX_TERMS:
        invalid("x: count of terms is out of range", got=len(terms), expected=f"1 to {MAX_TERMS}")
    if not MIN_RECOVERY <= n <= MAX_RECOVERY:
        invalid(
            "x: n of a row, the escrow's delay, is out of range",
            got=n,
            expected=f"{MIN_RECOVERY} to {MAX_RECOVERY}",
        )
    try:
        return Row(i, o, owner, tuple(terms), n, XOnlyKey(key))
    except InvalidInput as exc:
        invalid(f"x: {exc}")


def _check_unsigned(name: str, values: list[Data], maximum: int) -> None:
    for value in values:
        if type(value) is not int or not 0 <= value <= maximum:
            invalid(
                f"x: {name}: a value is out of range",
                got=value,
                expected=f"an integer from 0 to {maximum}",
            )


def strictly_rising(name: str, values: list[Data]) -> None:
    """Refuse a list unless it contains unsigned integers, in order and without duplicates."""
    _check_unsigned(name, values, MAX_U32)
    if any(a >= b for a, b in itertools.pairwise(values)):
        invalid(f"{name}: the numbers are not sorted, or have duplicates", got=values)


def invalid(
    message: str,
    *,
    got: object = "another form",
    expected: object = "the form of protocol.md, section 2",
) -> NoReturn:
    """Raise `SpellIncorrect` with rule SpellInvalid."""
    raise SpellIncorrect("SpellInvalid", message, got=str(got)[:200], expected=str(expected))
