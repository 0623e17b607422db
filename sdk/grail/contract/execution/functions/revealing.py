"""`grail.reveal`, with which an author publishes something about a private argument."""

from __future__ import annotations

from enum import Enum
from typing import Any, NoReturn, cast

from grail.contract.datatypes.abi.scalars import Digest
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.values import (
    Condition,
    Id,
    Number,
    Signed,
    any_number,
    as_condition,
    where,
)
from grail.contract.execution.merging.numbers import (
    ConditionalNumber,
    Mixed,
    PlainNumberKind,
    split_by_kind,
)
from grail.contract.execution.plain.ids import PlainId
from grail.contract.execution.plain.numbers import Truth, to_condition
from grail.contract.language.public_names import describe_app_value
from grail.contract.language.running import (
    branch_decider,
    current_plain_call,
    find_kind_dispatcher,
    raise_misuse,
)
from grail.zk.circuit import Field, get_circuit
from grail.zk.gadgets.bits import Bool
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt
from grail.zk.program import Op


def reveal[T](value: T) -> T:
    """Return a value, and allow the chain to show it although it depends on a `Private` argument.

    `if grail.reveal(bid > self.best):` shows who leads, and keeps the bid hidden. Only the result
    may be published: other uses of the value stay private.

    It takes one value, such as a bool, a number, a string, an owner, a hash or an enum's member.
    Like any use, it rounds a quotient down. Outside a method, it does nothing.
    """
    if isinstance(value, Enum | Digest | str | bytes):
        return value
    if current_plain_call.get():
        return cast(T, _reveal_plain(value))
    return value if branch_decider.get(None) is None else cast(T, _reveal_traced(value))


def _reveal_plain(value: Any) -> object:
    """Convert Python's own bools and integers, as a circuit must to hide their origin."""
    if isinstance(value, bool | Truth):
        return to_condition(value)
    if isinstance(value, int | Number):
        return where(True, cast(int, value), cast(int, value))
    if not isinstance(value, PlainId | Id):
        _reject_value(value)
    return value


def _reveal_traced(value: Any) -> object:
    if isinstance(value, bool | Condition):
        return Condition(Bool(_copy_as_revealed(as_condition(value).element)))
    if isinstance(value, Id):
        return _reveal_id(value)
    # A choice among members of an enum that the app neither stores nor takes is only a number.
    if not isinstance(value, int | Number) or getattr(value, "_enums", None):
        _reject_value(value)
    if isinstance(value, Mixed):
        value = _reveal_sign(value)
    dispatch = find_kind_dispatcher(value)
    return dispatch(_reveal_number) if dispatch else _reveal_number(value)


def _reveal_sign(number: Mixed) -> Mixed:
    """Python's `int` becomes signed if it is negative. Let the revealed value decide that."""
    cases = split_by_kind(number)
    if (
        PlainNumberKind.SIGNED in cases
        or PlainNumberKind.INT not in cases
        or cases[PlainNumberKind.INT].number.sint.low >= 0
    ):
        return number
    revealed = ConditionalNumber(Field.constant(1), _reveal_number(Signed(number.sint)))
    return Mixed({PlainNumberKind.INT: revealed}, number.merged_at)


def _reveal_number(value: object) -> Number:
    number = any_number(value)
    if isinstance(number, Signed):
        signed = number.sint
        return Signed(SInt(_copy_as_revealed(signed.field), signed.low, signed.high))
    unsigned = number.uint
    return Number(UInt(_copy_as_revealed(unsigned.field), unsigned.bound))


def _reveal_id(value: Id) -> Id:
    if value.ref is not None:  # a token that a field names
        return value
    copy: Id
    if isinstance(value, Split):
        copy = value.proven(*map(_copy_as_revealed, value.pieces))
    else:
        copy = type(value)(_copy_as_revealed(value.field))
    if "_is_true" in vars(value):  # the X of an `X | None`
        vars(copy)["_is_true"] = True
    return copy


def _reject_value(value: object) -> NoReturn:
    raise_misuse(
        f"grail.reveal got {describe_app_value(value)}, "
        "expected one value such as a number or a bool",
        "reveal the parts of a record or a list one by one; of a secret, reveal its .number",
    )


def _copy_as_revealed(value: Field) -> Field:
    """Return a copy with its own register, so that other uses of the value stay private."""
    if value.is_constant:
        return value
    circuit = get_circuit(value)
    key = frozenset(value.terms.items())
    if key not in circuit.revealed:  # only once, so that a map sees both uses as one key
        with circuit.use_guard(None):
            copy = circuit.hint(Op.ADD, value, Field.constant(0))
            circuit.define_wire(copy, Op.ADD, value)
            copy.assert_equal(value, "is not the revealed value")
        [circuit.revealed[key]] = copy.terms
    return Field({circuit.revealed[key]: 1}, circuit, name=value.name)
