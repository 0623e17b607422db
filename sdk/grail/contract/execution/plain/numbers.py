"""The numbers and conditions of a method that runs as plain Python.

The numbers are `int`s, so `print`, debuggers and pandas show them as numbers. A bare `int`
would differ from the circuit in four ways, which these classes add:

- An unsigned difference is never negative.
- A result has at most 252 bits.
- `tx.pay_in` rounds a quotient up, unless the method has used it before.
- `~` negates a condition, where Python's `~True` is -2.
"""

from __future__ import annotations

import math
import operator
import sys
from collections.abc import Callable
from enum import IntFlag
from inspect import CO_OPTIMIZED
from itertools import product
from typing import Any, NoReturn

from grail.contract.datatypes import values
from grail.contract.execution.plain.refusal import FailedComparison, Refusal, is_inspecting
from grail.contract.language.known_values import to_python
from grail.contract.language.powers import require_constant_base
from grail.contract.language.public_names import mistyped
from grail.contract.language.running import current_plain_call, raise_misuse
from grail.display.notebook import print_status_line
from grail.runtime.copying import Immutable
from grail.zk import location
from grail.zk.gadgets.constant_power import find_max_exponent
from grail.zk.gadgets.signed import LIMIT
from grail.zk.gadgets.wide import DIVISION_BY_ZERO, MAX_UINT, TOO_LARGE

_to_raw_int = operator.index
"""Returns a number as a bare `int`, in half the time of `int`. It is wrong for a `RoundedUp`."""

_get_current_call = current_plain_call.get


class Truth:
    """A condition. It prints as a bool. A comparison of numbers that fails keeps its sides.

    It is no `int`, because Python itself would then compute `True & condition`, as a bare number.
    Only `YES` is true.
    """

    compared: FailedComparison | None = None

    def __bool__(self) -> bool:
        return self is YES

    def __int__(self) -> int:
        return 1 if self is YES else 0

    def __repr__(self) -> str:
        return repr(self is YES)

    def __reduce__(self) -> str:
        return "YES" if self else "NO"

    def __format__(self, spec: str) -> str:
        return format(bool(self), spec)

    def __neg__(self) -> int:
        return -int(self)

    def __invert__(self) -> Truth:
        return NO if self else YES

    def __and__(self, other: object) -> Truth:
        right = _to_bit_operand(other)
        return right if self else self

    def __or__(self, other: object) -> Truth:
        return YES if _to_bit_operand(other) or self else NO

    def __xor__(self, other: object) -> Any:
        if type(other) is not Truth and not is_inspecting():
            values.check_operand_of_condition(other)
        return self != other

    def __ne__(self, other: object) -> Any:
        if not isinstance(other, Truth | bool) and is_inspecting():
            return int(self) != other
        return YES if other is None or (not self) != (not to_condition(other)) else NO

    def __eq__(self, other: object) -> Any:
        return NO if self != other else YES

    __rand__ = __and__
    __ror__ = __or__
    __rxor__ = __xor__
    __hash__ = __int__
    __index__ = __int__


YES = Truth()
NO = Truth()


def to_condition(value: object) -> Truth:
    """Convert a bool. Raises `InvalidInput` with the line for other types."""
    if type(value) is Truth:
        return value
    if type(value) is not bool:
        values.as_condition(value)  # raises
    return YES if value else NO


def _to_bit_operand(value: object) -> Truth:
    """As `to_condition`, for the other operand of a condition's `&` or `|`."""
    if type(value) is Truth:
        return value
    values.check_operand_of_condition(value)
    return to_condition(value)


def require_condition(holds: object, message: str) -> None:
    """Raise `Refusal` unless a condition holds."""
    if holds is not YES and not (truth := to_condition(holds)):
        raise Refusal(message, compared=truth.compared)


_EXACT_UFUNCS = {"add", "subtract", "multiply", "floor_divide", "remainder", "minimum", "maximum"}
"""The functions of NumPy whose results can be an app's numbers."""


class PlainNumber(int, Immutable):
    """Base class of an app's numbers. `Unsigned` has shortcuts for the common cases."""

    __slots__ = ()

    def __neg__(self) -> Any:
        return _apply_arithmetic(operator.sub, _SIGNED_ZERO, self)

    def __pos__(self) -> Any:
        return self

    def __divmod__(self, other: Any) -> Any:
        return self // other, self % other

    def __rdivmod__(self, other: Any) -> Any:
        return other // self, other % self

    def __rpow__(self, base: Any, modulus: Any = None) -> Any:
        if is_inspecting():
            return pow(_unwrap_number(base), int(self), _unwrap_number(modulus))
        base = require_constant_base(base, modulus)
        exponent = int(finalize_number(to_unsigned(self)))
        if exponent > find_max_exponent(base):
            raise Refusal(TOO_LARGE, {"exponent": exponent})
        return Signed(base**exponent) if base < 0 else Unsigned(base**exponent)

    def __array_ufunc__(self, ufunc: Any, method: str, *inputs: Any, **options: Any) -> Any:
        """Make NumPy compute with Python's integers, as in a circuit, and not in 64 bits."""
        numpy = sys.modules["numpy"]
        operands = list(map(_unwrap_number, inputs))
        are_integers = all(numpy.asarray(operand).dtype.kind in "iuO" for operand in operands)
        if are_integers and ufunc.__name__ in _EXACT_UFUNCS and not is_inspecting():
            operands = [numpy.asarray(operand).astype(object) for operand in operands]
            for index, operand in enumerate(inputs):
                if isinstance(operand, PlainNumber):
                    operands[index][()] = operand
        return getattr(ufunc, method)(*operands, **options)

    __hash__ = int.__hash__


class Unsigned(PlainNumber):
    """A number that cannot be negative."""

    __slots__ = ()

    def __add__(self, other: Any) -> Any:
        if type(other) is Unsigned:
            if (n := _to_raw_int(self) + _to_raw_int(other)) <= MAX_UINT:
                return Unsigned(n)
        elif type(other) is int and other >= 0 and (n := _to_raw_int(self) + other) <= MAX_UINT:
            return Unsigned(n)
        return _apply_arithmetic(operator.add, self, other)

    def __mul__(self, other: Any) -> Any:
        if type(other) is Unsigned:
            if (n := _to_raw_int(self) * _to_raw_int(other)) <= MAX_UINT:
                return Unsigned(n)
        elif type(other) is int and other >= 0 and (n := _to_raw_int(self) * other) <= MAX_UINT:
            return Unsigned(n)
        return _apply_arithmetic(operator.mul, self, other)

    __radd__ = __add__
    __rmul__ = __mul__

    def __sub__(self, other: Any) -> Any:
        if type(other) is Unsigned:
            if (n := _to_raw_int(self) - _to_raw_int(other)) >= 0:
                return Unsigned(n)
        elif type(other) is int and other >= 0 and (n := _to_raw_int(self) - other) >= 0:
            return Unsigned(n)
        return _apply_arithmetic(operator.sub, self, other)

    def __floordiv__(self, other: Any) -> Any:
        kind = type(other)
        if (kind is Unsigned and other) or (kind is int and other > 0):
            quotient, remainder = divmod(_to_raw_int(self), _to_raw_int(other))
            return Quotient(quotient) if remainder else Unsigned(quotient)
        return _apply_arithmetic(operator.floordiv, self, other)

    def __mod__(self, other: Any) -> Any:
        kind = type(other)
        if (kind is Unsigned and other) or (kind is int and other > 0):
            return Unsigned(_to_raw_int(self) % _to_raw_int(other))
        return _apply_arithmetic(operator.mod, self, other)


class Signed(PlainNumber):
    """A number that may be negative. Arithmetic with it gives a signed number too."""

    __slots__ = ()

    def __abs__(self) -> Any:
        return to_signed(abs(int(self)))


class Quotient(PlainNumber):
    """A quotient with a remainder. Its first use makes it an `Unsigned`, or a `RoundedUp`."""

    __slots__ = ()

    def __format__(self, spec: str) -> str:
        if (call := current_plain_call.get()) is not None and call.shows and call.is_looking:
            call.printed = [*call.printed, self]
        return format(int(self), spec)

    def __repr__(self) -> str:
        return format(self)


class RoundedUp(PlainNumber):
    """A quotient that `tx.pay_in` has rounded up: its value is its underlying `int` plus one."""

    __slots__ = ()

    def __int__(self) -> int:
        return _to_raw_int(self) + 1

    def __bool__(self) -> bool:
        return True

    def __repr__(self) -> str:
        return repr(int(self))

    def __format__(self, spec: str) -> str:
        return format(int(self), spec)

    def __hash__(self) -> int:
        return hash(int(self))


class Member(int):
    """Base class of an app's `IntEnum`. It defers arithmetic to an operand of the app's types."""

    __hash__ = int.__hash__


ZERO = Unsigned(0)
_SIGNED_ZERO = Signed(0)


def finalize_number(number: Any) -> Any:
    """Return a number with its final value. A quotient is rounded down from now on."""
    kind = type(number)
    if kind is Quotient:
        if (call := _get_current_call()) is not None and call.is_looking:
            return Unsigned(number)
        number.__class__ = Unsigned
    elif kind is RoundedUp:
        return Unsigned(number)
    elif kind is not Unsigned and kind is not Signed and kind is not int:
        if isinstance(number, int) and kind is not bool:
            return int(number)  # such as a member of an `IntEnum`
        if isinstance(known := convert_known_value(number), PlainNumber):
            return known
        _raise_not_a_number(number)
    return number


def convert_known_value(value: Any) -> Any:
    """Convert what a math helper has returned outside the app. Other values stay as they are."""
    known = to_python(value)
    if known is value:
        return value
    if type(known) is bool:
        return to_condition(known)
    return Signed(known) if type(value) is values.Signed else Unsigned(known)


def _raise_not_a_number(value: object) -> NoReturn:
    if isinstance(getattr(value, "TYPE", None), str) and hasattr(value, "number"):
        raise_misuse(*mistyped(value, "a number"))
    values.as_number(bool(value) if isinstance(value, Truth) else value)
    raise_misuse("got a circuit value in plain Python", "create numbers inside the method")


def is_signed(number: Any) -> bool:
    """Whether arithmetic with this number gives a signed number."""
    kind = type(number)
    return kind is Signed or (kind is int and number < 0) or kind is values.Signed


def to_signed(value: object) -> Signed:
    """`I64(value)`: the same number, with which results may be negative."""
    number = int(finalize_number(value))
    if not -LIMIT <= number < LIMIT:
        raise Refusal(TOO_LARGE, {"value": number})
    return Signed(number)


def _reject_out_of_range(message: str, value: int) -> NoReturn:
    rejection = Refusal(message, {"value": int(value)})
    rejection.is_plain_int = not isinstance(value, PlainNumber)
    raise rejection


def to_unsigned(value: Any) -> Any:
    """Return a non-negative number, or reject the call. A quotient is not rounded yet."""
    if type(value) is Unsigned or type(value) is Quotient:
        return value
    number = int(finalize_number(value))
    if number < 0 and (type(value) is Signed or not is_inspecting()):
        _reject_out_of_range("the number must not be negative here", value)
    if not 0 <= number <= MAX_UINT:
        values.as_number(number)  # raises
    return Unsigned(number)


def round_quotient_up(value: Any) -> Any:
    """Round a quotient up, unless it is used already. Any other number stays as it is."""
    if type(value) is Quotient:
        if (call := current_plain_call.get()) is not None:
            if call.is_looking:
                return Unsigned(int(value) + 1)
            if call.printed and any(value is printed_quotient for printed_quotient in call.printed):
                source_location = location.format_location(*location.find_app_line())
                floor = int(value)
                print_status_line(
                    f"{source_location}: the printed {floor:,} is rounded up to {floor + 1:,} here"
                )
        value.__class__ = RoundedUp  # type: ignore[assignment]
    return to_unsigned(value)


def _apply_arithmetic(op: Callable[[Any, Any], Any], left: Any, right: Any) -> Any:
    """Apply an arithmetic operator, with all checks."""
    kinds = type(left), type(right)
    if kinds in _SIGNED_TYPE_PAIRS and op is not operator.and_ and (b := _to_raw_int(right)):
        a = _to_raw_int(left)
        result = op(a, b)
        call = _get_current_call()
        if abs(a) | abs(b) | abs(result) < LIMIT and call is not None and not call.is_looking:
            return Signed(result)
    if is_inspecting():
        return op(_unwrap_number(left), _unwrap_number(right))
    if kinds in _UNSIGNED_TYPE_PAIRS and type(right) is Quotient:
        return op(finalize_number(left), finalize_number(right))  # `Unsigned` has shortcuts
    if Truth in kinds or bool in kinds:
        if op in _BITWISE:
            values.reject_condition_beside_number()
        left, right = (int(n) if type(n) in (Truth, bool) else n for n in (left, right))
        if op not in _DIVISIONS or type(right) is not int or right:
            return op(left, right)
    left = finalize_number(left)
    right = finalize_number(right)
    with_sign = kinds not in _UNSIGNED_TYPE_PAIRS and (is_signed(left) or is_signed(right))
    a = int(to_signed(left) if with_sign else left)
    b = int(to_signed(right) if with_sign else right)
    if not b and op in _DIVISIONS:
        raise Refusal(DIVISION_BY_ZERO, {"dividend": a, "divisor": b})
    result = op(a, b)
    if result < 0 and not with_sign:
        call = _get_current_call()
        if call and call.on_underflow and (allowed := call.on_underflow(result)) is not None:
            return to_signed(allowed)
        raise Refusal("the difference is below zero", {"left": a, "right": b})
    fits = -LIMIT <= result < LIMIT if with_sign else result <= MAX_UINT
    if not fits:
        raise Refusal(TOO_LARGE, {"left": a, "right": b})
    if with_sign and (op is not operator.and_ or (is_signed(left) and is_signed(right))):
        return Signed(result)
    return Quotient(result) if op is operator.floordiv and a % b else Unsigned(result)


_BITWISE = operator.and_, operator.or_, operator.xor
_DIVISIONS = operator.floordiv, operator.mod

_NUMBER_TYPES: tuple[type, ...] = (Signed, Unsigned, int)
_SIGNED_TYPE_PAIRS = frozenset(pair for pair in product(_NUMBER_TYPES, repeat=2) if Signed in pair)
_UNSIGNED_TYPE_PAIRS = frozenset(product((Unsigned, Quotient), repeat=2))


def _unwrap_number(value: object) -> Any:
    return int(value) if isinstance(value, PlainNumber | Truth) else value


# ---------------------------------------------------------------------- the classes' operators


def _make_arithmetic_methods(
    op: Callable[[Any, Any], Any],
) -> tuple[Callable[..., Any], Callable[..., Any]]:
    return (lambda a, b: _apply_arithmetic(op, a, b)), (lambda a, b: _apply_arithmetic(op, b, a))


def _make_comparison_method(name: str, relation: str) -> Callable[[Any, Any], Any]:
    compare_ints = getattr(int, name)

    def compare(left: Any, right: Any) -> Any:
        kind = type(right)
        if type(left) is not Unsigned or not (kind is Unsigned or (kind is int and right >= 0)):
            if is_inspecting():
                return getattr(operator, name)(_unwrap_number(left), _unwrap_number(right))
            if right is None and name in {"__eq__", "__ne__"}:
                return YES if name == "__ne__" else NO
            left = finalize_number(left)
            right = finalize_number(right)
            if is_signed(left) or is_signed(right):
                left = to_signed(left)
                right = to_signed(right)
        if compare_ints(left, right):
            return YES
        failure = Truth()
        failure.compared = left, relation, right
        return failure

    return compare


def _borrow_compiler_operator(name: str) -> Callable[..., Any]:
    """Return the compiler's own operator. It is written with other operators, or it raises."""

    def apply(number: Any, *others: Any) -> Any:
        if not is_inspecting():
            if name in {"__lshift__", "__rshift__"} and type(others[0]) is int:
                to_unsigned(others[0])  # rejects a negative shift
            return vars(values.Number)[name](number, *others)
        operands = int(number), *map(_unwrap_number, others)
        if name.startswith("__r") and not hasattr(operator, name):
            return getattr(operator, f"__{name[3:]}")(*operands[::-1])
        return getattr(operator, name)(*operands)

    return apply


def _make_quotient_operator(name: str) -> Callable[..., Any]:
    fast_operator = getattr(Unsigned, name)
    checked_operator = getattr(PlainNumber, name)

    def apply(quotient: Any, other: Any) -> Any:
        call = _get_current_call()
        caller = sys._getframe(1).f_code  # noqa: SLF001 -- `is_inspecting`, but faster
        if call is None or call.is_looking or not caller.co_flags & CO_OPTIMIZED:
            return checked_operator(quotient, other)
        quotient.__class__ = Unsigned
        return fast_operator(quotient, other)

    return apply


_DEFERRED_OPERATORS = (
    *("add", "sub", "mul", "floordiv", "mod", "divmod"),
    *("and", "or", "xor", "lshift", "rshift"),
    *("lt", "le", "gt", "ge", "eq", "ne"),
)
"""The operators that a member of an enum leaves to a number of the app, as it does in a circuit."""


def _make_deferring_operator(original: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    return lambda member, other: (
        NotImplemented if isinstance(other, PlainNumber) else original(member, other)
    )


def defer_arithmetic(flags: type[int]) -> None:
    """Let a number of the app compute `flags * number`, as `Member` does for an `IntEnum`.

    This changes the class itself, because `in` refuses the members of a copy. Beside any other
    operand, the flags act as before. The compiler ignores these methods: see `is_user_method`.
    """
    for op_name in _DEFERRED_OPERATORS:
        name = f"__{op_name}__"
        method = getattr(flags, name)
        if method is getattr(IntFlag, name):
            setattr(flags, name, _make_deferring_operator(method))


def _add_operators() -> None:
    for op_name in _DEFERRED_OPERATORS:
        setattr(Member, f"__{op_name}__", _make_deferring_operator(getattr(int, f"__{op_name}__")))
    for op_name in ("add", "sub", "mul", "floordiv", "mod", "and", "or", "xor"):
        forward, reflected = _make_arithmetic_methods(getattr(operator, f"__{op_name}__"))
        for class_ in (PlainNumber,) if op_name in {"and", "or", "xor"} else (PlainNumber, Truth):
            setattr(class_, f"__{op_name}__", forward)
            setattr(class_, f"__r{op_name}__", reflected)
    for name in (
        "__add__",
        "__radd__",
        "__sub__",
        "__mul__",
        "__rmul__",
        "__floordiv__",
        "__mod__",
    ):
        setattr(Quotient, name, _make_quotient_operator(name))
    for op_name, relation in {
        "lt": "less than",
        "le": "at most",
        "gt": "more than",
        "ge": "at least",
        "eq": "",
        "ne": "other than",
    }.items():
        setattr(PlainNumber, f"__{op_name}__", _make_comparison_method(f"__{op_name}__", relation))
    for op_name in ("truediv", "lshift", "rshift"):
        for name in (f"__{op_name}__", f"__r{op_name}__"):
            setattr(PlainNumber, name, _borrow_compiler_operator(name))
    for name in ("__pow__", "__invert__"):
        setattr(PlainNumber, name, _borrow_compiler_operator(name))
    setattr(Quotient, "__bool__", lambda quotient: bool(quotient != 0))  # noqa: B010


_add_operators()


# ---------------------------------------------------------------------- the language's functions


def make_unsigned_converter(bits: int) -> Callable[[Any], Any]:
    """Return the function that converts a number to `U64` or `U128`, or rejects it."""
    type_ = values.Number if bits == 64 else values.Wide

    def fit(value: Any) -> Any:
        """Convert a number to an unsigned field, or reject it."""
        number = value
        if type(value) is not Unsigned:
            number = finalize_number(value if type(value) is Quotient else to_unsigned(value))
        if number.bit_length() > bits:
            if type(value) is int and is_inspecting():
                type_.assigned(value)  # raises: there is no call to reject
            _reject_out_of_range(f"the number does not fit {bits} bits", value)
        return number

    return fit


to_u64 = make_unsigned_converter(64)
to_u128 = make_unsigned_converter(128)


def to_i64(value: object) -> Signed:
    """Convert a number to a field of type `I64`, or reject it."""
    number = to_signed(value)
    if int(number) not in values.Signed.RANGE:
        raise Refusal("the number does not fit an I64", {"value": number})
    return number


def where(holds: object, if_true: Any, if_false: Any) -> Any:
    """Return `if_true` if the condition holds, else `if_false`: `grail.where` on plain values."""
    is_true = holds is YES or (type(holds) is not Truth and to_condition(holds) is YES)
    if type(if_true) is Unsigned or (type(if_true) is int and 0 <= if_true <= MAX_UINT):
        if type(if_false) is Unsigned or (type(if_false) is int and 0 <= if_false <= MAX_UINT):
            return Unsigned(if_true if is_true else if_false)
    if either := getattr(if_true, "either", None) or getattr(if_false, "either", None):
        return either(is_true, if_true, if_false)
    if is_signed(if_true) or is_signed(if_false):
        sides = to_signed(if_true), to_signed(if_false)
    else:
        sides = finalize_number(to_unsigned(if_true)), finalize_number(to_unsigned(if_false))
    return sides[not is_true]


def isqrt(number: object) -> Any:
    """Return the integer part of a square root: `grail.isqrt` on a plain number."""
    if type(number) is Signed and 0 <= (raw := _to_raw_int(number)) <= MAX_UINT:
        return Unsigned(math.isqrt(raw))
    return Unsigned(math.isqrt(finalize_number(to_unsigned(number))))


QUOTIENT_TOO_LARGE = "the quotient does not fit 64 bits"


def divide_to_u64(dividend: Any, divisor: Any) -> Any:
    """Return `dividend // divisor`, and reject a result above 64 bits."""
    quotient = to_unsigned(dividend) // divisor
    if quotient.bit_length() > 64:
        operands = {"dividend": dividend, "divisor": divisor}
        raise Refusal(QUOTIENT_TOO_LARGE, operands)
    return quotient


_FAST_PATH_TYPES = frozenset({Unsigned, int})


def mul_div(a: Any, b: Any, c: Any, *, round_up: bool, has_wide: bool) -> Any:
    """Return `a * b / c`, rounded down or with `round_up` up: `grail.mul_div` on plain numbers.

    `has_wide` says whether the app has a `U128` or an `I64`.
    """
    kinds = {type(a), type(b), type(c)}
    is_fast_path = kinds <= _FAST_PATH_TYPES
    with_sign = kinds != {Unsigned} and (is_signed(a) or is_signed(b) or is_signed(c))
    if not with_sign and not has_wide:
        quotient = divide_to_u64(to_unsigned(a) * b, c)
        return round_quotient_up(quotient) if round_up else quotient
    operands: Any = a, b, c
    if with_sign or not is_fast_path:
        operands = map(to_signed if with_sign else finalize_number, operands)
    x, y, z = map(int, operands)
    if not z:
        raise Refusal(DIVISION_BY_ZERO, {"dividend": x * y, "divisor": z})
    result, remainder = divmod(x * y, z)
    result += bool(round_up and remainder)
    if with_sign:
        return to_signed(result)
    if result > MAX_UINT:
        raise Refusal(TOO_LARGE, {"left": x, "right": y, "divisor": z})
    return Quotient(result) if remainder and not round_up else Unsigned(result)


def ceil_div(left: Any, right: Any) -> Any:
    """Return `left / right`, rounded up: `grail.ceil_div` on plain numbers."""
    if is_signed(left) or is_signed(right):
        return -(-to_signed(left) // right)
    return round_quotient_up(to_unsigned(left) // right)
