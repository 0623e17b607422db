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

from grail.contract import values
from grail.contract.language.public_names import mistyped
from grail.contract.plain.refusal import Compared, Refusal, is_looking
from grail.runtime.copying import Immutable
from grail.zk import location
from grail.zk.gadgets.signed import LIMIT
from grail.zk.gadgets.wide import BY_ZERO, MOST, TOO_LARGE

_digits = operator.index
"""Returns a number as a bare `int`, in half the time of `int`. It is wrong for a `RoundedUp`."""

_running = values.in_python.get


class Truth:
    """A condition. It prints as a bool. A comparison of numbers that fails keeps its sides.

    It is no `int`, because Python itself would then compute `True & condition`, as a bare number.
    Only `YES` is true.
    """

    compared: Compared | None = None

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
        right = condition(other)
        return right if self else self

    def __or__(self, other: object) -> Truth:
        return YES if condition(other) or self else NO

    def __ne__(self, other: object) -> Any:
        if not isinstance(other, Truth | bool) and is_looking():
            return int(self) != other
        return YES if other is None or (not self) != (not condition(other)) else NO

    def __eq__(self, other: object) -> Any:
        return NO if self != other else YES

    __rand__, __ror__, __xor__, __rxor__ = __and__, __or__, __ne__, __ne__
    __hash__ = __int__
    __index__ = __int__


YES, NO = Truth(), Truth()


def condition(value: object) -> Truth:
    """Convert a bool. Raises `InvalidInput` with the line for other types."""
    if type(value) is Truth:
        return value
    if type(value) is not bool:
        values.as_condition(value)  # raises
    return YES if value else NO


def state_that(holds: object, message: str) -> None:
    """Raise `Refusal` unless a condition holds."""
    if holds is not YES and not (found := condition(holds)):
        raise Refusal(message, compared=found.compared)


_EXACT = {"add", "subtract", "multiply", "floor_divide", "remainder", "minimum", "maximum"}
"""The functions of NumPy whose results can be an app's numbers."""


class PlainNumber(int, Immutable):
    """Base class of an app's numbers. `Unsigned` has shortcuts for the common cases."""

    __slots__ = ()

    def __neg__(self) -> Any:
        return _computed(operator.sub, _SIGNED_ZERO, self)

    def __pos__(self) -> Any:
        return self

    def __divmod__(self, other: Any) -> Any:
        return self // other, self % other

    def __rdivmod__(self, other: Any) -> Any:
        return other // self, other % self

    def __array_ufunc__(self, ufunc: Any, method: str, *inputs: Any, **options: Any) -> Any:
        """Make NumPy compute with Python's integers, as in a circuit, and not in 64 bits."""
        numpy = sys.modules["numpy"]
        bare = [*map(_bare, inputs)]
        is_whole = all(numpy.asarray(each).dtype.kind in "iuO" for each in bare)
        if is_whole and ufunc.__name__ in _EXACT and not is_looking():
            bare = [numpy.asarray(each).astype(object) for each in bare]
            for at, each in enumerate(inputs):
                if isinstance(each, PlainNumber):
                    bare[at][()] = each
        return getattr(ufunc, method)(*bare, **options)

    __hash__ = int.__hash__


class Unsigned(PlainNumber):
    """A number that cannot be negative."""

    __slots__ = ()

    def __add__(self, other: Any) -> Any:
        if type(other) is Unsigned:
            if (n := _digits(self) + _digits(other)) <= MOST:
                return Unsigned(n)
        elif type(other) is int and other >= 0 and (n := _digits(self) + other) <= MOST:
            return Unsigned(n)
        return _computed(operator.add, self, other)

    def __mul__(self, other: Any) -> Any:
        if type(other) is Unsigned:
            if (n := _digits(self) * _digits(other)) <= MOST:
                return Unsigned(n)
        elif type(other) is int and other >= 0 and (n := _digits(self) * other) <= MOST:
            return Unsigned(n)
        return _computed(operator.mul, self, other)

    __radd__, __rmul__ = __add__, __mul__

    def __sub__(self, other: Any) -> Any:
        if type(other) is Unsigned:
            if (n := _digits(self) - _digits(other)) >= 0:
                return Unsigned(n)
        elif type(other) is int and other >= 0 and (n := _digits(self) - other) >= 0:
            return Unsigned(n)
        return _computed(operator.sub, self, other)

    def __floordiv__(self, other: Any) -> Any:
        kind = type(other)
        if (kind is Unsigned and other) or (kind is int and other > 0):
            whole, rest = divmod(_digits(self), _digits(other))
            return Quotient(whole) if rest else Unsigned(whole)
        return _computed(operator.floordiv, self, other)

    def __mod__(self, other: Any) -> Any:
        kind = type(other)
        if (kind is Unsigned and other) or (kind is int and other > 0):
            return Unsigned(_digits(self) % _digits(other))
        return _computed(operator.mod, self, other)


class Signed(PlainNumber):
    """A number that may be negative. Arithmetic with it gives a signed number too."""

    __slots__ = ()

    def __abs__(self) -> Any:
        return signed(abs(int(self)))


class Quotient(PlainNumber):
    """A quotient with a remainder. Its first use makes it an `Unsigned`, or a `RoundedUp`."""

    __slots__ = ()

    def __format__(self, spec: str) -> str:
        if (call := values.in_python.get()) is not None and call.shows and call.is_looking:
            call.printed = [*call.printed, self]
        return format(int(self), spec)

    def __repr__(self) -> str:
        return format(self)


class RoundedUp(PlainNumber):
    """A quotient that `tx.pay_in` has rounded up: its value is one more than its digits."""

    __slots__ = ()

    def __int__(self) -> int:
        return _digits(self) + 1

    def __bool__(self) -> bool:
        return True

    def __repr__(self) -> str:
        return repr(int(self))

    def __format__(self, spec: str) -> str:
        return format(int(self), spec)

    def __hash__(self) -> int:
        return hash(int(self))


class Member(int):
    """Base class of an app's `IntEnum`. Beside a number of the app, it lets that number compute."""

    __hash__ = int.__hash__


ZERO, _SIGNED_ZERO = Unsigned(0), Signed(0)


def used(number: Any) -> Any:
    """Return a number with its final value. A quotient is rounded down from now on."""
    kind = type(number)
    if kind is Quotient:
        if (call := _running()) is not None and call.is_looking:
            return Unsigned(number)
        number.__class__ = Unsigned
    elif kind is RoundedUp:
        return Unsigned(number)
    elif kind is not Unsigned and kind is not Signed and kind is not int:
        if isinstance(number, int) and kind is not bool:
            return int(number)  # such as a member of an `IntEnum`
        _no_number(number)
    return number


def _no_number(value: object) -> NoReturn:
    if isinstance(getattr(value, "TYPE", None), str) and hasattr(value, "number"):
        values.misused(*mistyped(value, "a number"))
    values.as_number(bool(value) if isinstance(value, Truth) else value)
    values.misused("got a number of a circuit", "make numbers inside the method")


def is_signed(number: Any) -> bool:
    """Whether arithmetic with this number gives a signed number."""
    return type(number) is Signed or (type(number) is int and number < 0)


def signed(value: object) -> Signed:
    """`I64(value)`: the same number, with which results may be negative."""
    number = int(used(value))
    if not -LIMIT <= number < LIMIT:
        raise Refusal(TOO_LARGE, {"value": number})
    return Signed(number)


def unsigned(value: Any) -> Any:
    """Return a number that is not negative, or refuse it. A quotient stays unused."""
    if type(value) is Unsigned or type(value) is Quotient:
        return value
    number = int(used(value))
    if number < 0 and type(value) is Signed:
        raise Refusal("the number must not be negative here", {"value": number})
    if not 0 <= number <= MOST:
        values.as_number(number)  # raises
    return Unsigned(number)


def rounded_up(value: Any) -> Any:
    """Round a quotient up, unless it is used already. Any other number stays as it is."""
    if type(value) is Quotient:
        if (call := values.in_python.get()) is not None:
            if call.is_looking:
                return Unsigned(int(value) + 1)
            if call.printed and any(value is each for each in call.printed):
                at, down = location.place(*location.app_line()), int(value)
                sys.stderr.write(f"{at}: the printed {down:,} is rounded up to {down + 1:,} here\n")
        value.__class__ = RoundedUp  # type: ignore[assignment]
    return unsigned(value)


def _computed(op: Callable[[Any, Any], Any], left: Any, right: Any) -> Any:
    """Apply an arithmetic operator, with all checks."""
    kinds = type(left), type(right)
    if kinds in _WITH_SIGN and op is not operator.and_ and (b := _digits(right)):
        result, call = op(a := _digits(left), b), _running()
        if abs(a) | abs(b) | abs(result) < LIMIT and call is not None and not call.is_looking:
            return Signed(result)
    if is_looking():
        return op(_bare(left), _bare(right))
    if (Truth in kinds or bool in kinds) and op not in _BITWISE:
        left, right = (int(n) if type(n) in (Truth, bool) else n for n in (left, right))
        if op not in _DIVISIONS or type(right) is not int or right:
            return op(left, right)
    left, right = used(left), used(right)
    with_sign = kinds not in _WITHOUT_SIGN and (is_signed(left) or is_signed(right))
    a, b = (int(signed(left)), int(signed(right))) if with_sign else (int(left), int(right))
    if not b and op in _DIVISIONS:
        raise Refusal(BY_ZERO, {"dividend": a, "divisor": b})
    result = op(a, b)
    if result < 0 and not with_sign:
        raise Refusal("the difference is below zero", {"left": a, "right": b})
    if not (-LIMIT <= result < LIMIT if with_sign else result <= MOST):
        raise Refusal(TOO_LARGE, {"left": a, "right": b})
    if with_sign and (op is not operator.and_ or (is_signed(left) and is_signed(right))):
        return Signed(result)
    return Quotient(result) if op is operator.floordiv and a % b else Unsigned(result)


_BITWISE = operator.and_, operator.or_, operator.xor
_DIVISIONS = operator.floordiv, operator.mod

_WITH_SIGN = frozenset(
    each for each in product((Signed, Unsigned, int), repeat=2) if Signed in each
)
_WITHOUT_SIGN = frozenset(product((Unsigned, Quotient), repeat=2))


def _bare(value: object) -> Any:
    return int(value) if isinstance(value, PlainNumber | Truth) else value


# ---------------------------------------------------------------------- the classes' operators


def _arithmetic(op: Callable[[Any, Any], Any]) -> tuple[Callable[..., Any], Callable[..., Any]]:
    return (lambda a, b: _computed(op, a, b)), (lambda a, b: _computed(op, b, a))


def _comparison(name: str, expected: str) -> Callable[[Any, Any], Any]:
    holds = getattr(int, name)

    def compare(left: Any, right: Any) -> Any:
        kind = type(right)
        if type(left) is not Unsigned or not (kind is Unsigned or (kind is int and right >= 0)):
            if is_looking():
                return getattr(operator, name)(_bare(left), _bare(right))
            if right is None and name in {"__eq__", "__ne__"}:
                return YES if name == "__ne__" else NO
            left, right = used(left), used(right)
            if is_signed(left) or is_signed(right):
                left, right = signed(left), signed(right)
        if holds(left, right):
            return YES
        failed = Truth()
        failed.compared = left, expected, right
        return failed

    return compare


def _as_compiled(name: str) -> Callable[..., Any]:
    """Return the compiler's own operator. It is written with other operators, or it raises."""

    def apply(number: Any, *others: Any) -> Any:
        if not is_looking():
            return vars(values.Number)[name](number, *others)
        operands = int(number), *map(_bare, others)
        if name.startswith("__r") and not hasattr(operator, name):
            return getattr(operator, f"__{name[3:]}")(*operands[::-1])
        return getattr(operator, name)(*operands)

    return apply


def _first_use(name: str) -> Callable[..., Any]:
    plain, checked = getattr(Unsigned, name), getattr(PlainNumber, name)

    def apply(quotient: Any, other: Any) -> Any:
        call, caller = _running(), sys._getframe(1).f_code  # noqa: SLF001 -- `is_looking`, but faster
        if call is None or call.is_looking or not caller.co_flags & CO_OPTIMIZED:
            return checked(quotient, other)
        quotient.__class__ = Unsigned
        return plain(quotient, other)

    return apply


_DEFERRED = (
    *("add", "sub", "mul", "floordiv", "mod", "divmod"),
    *("and", "or", "xor", "lshift", "rshift"),
    *("lt", "le", "gt", "ge", "eq", "ne"),
)
"""The operators that a member of an enum leaves to a number of the app, as it does in a circuit."""


def _deferring(own: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    return lambda member, other: (
        NotImplemented if isinstance(other, PlainNumber) else own(member, other)
    )


def defer_arithmetic(flags: type[int]) -> None:
    """Let a number of the app compute `flags * number`, as `Member` does for an `IntEnum`.

    This changes the class itself, because `in` refuses the members of a copy. Beside any other
    operand, the flags act as before. The compiler ignores these methods: see `is_authors_method`.
    """
    for word in _DEFERRED:
        name = f"__{word}__"
        method = getattr(flags, name)
        if method is getattr(IntFlag, name):
            setattr(flags, name, _deferring(method))


def _add_operators() -> None:
    for word in _DEFERRED:
        setattr(Member, f"__{word}__", _deferring(getattr(int, f"__{word}__")))
    for word in ("add", "sub", "mul", "floordiv", "mod", "and", "or", "xor"):
        forward, reflected = _arithmetic(getattr(operator, f"__{word}__"))
        for each in (PlainNumber,) if word in {"and", "or", "xor"} else (PlainNumber, Truth):
            setattr(each, f"__{word}__", forward)
            setattr(each, f"__r{word}__", reflected)
    for name in (
        "__add__",
        "__radd__",
        "__sub__",
        "__mul__",
        "__rmul__",
        "__floordiv__",
        "__mod__",
    ):
        setattr(Quotient, name, _first_use(name))
    for word, expected in {
        "lt": "less than",
        "le": "at most",
        "gt": "more than",
        "ge": "at least",
        "eq": "",
        "ne": "other than",
    }.items():
        setattr(PlainNumber, f"__{word}__", _comparison(f"__{word}__", expected))
    for word in ("truediv", "pow", "lshift", "rshift"):
        for name in (f"__{word}__", f"__r{word}__"):
            setattr(PlainNumber, name, _as_compiled(name))
    setattr(PlainNumber, "__invert__", _as_compiled("__invert__"))  # noqa: B010
    setattr(Quotient, "__bool__", lambda quotient: bool(quotient != 0))  # noqa: B010


_add_operators()


# ---------------------------------------------------------------------- the language's functions


def fitting(bits: int) -> Callable[[Any], Any]:
    """Return the function that converts a number to `U64` or `U128`, or refuses it."""
    type_ = values.Number if bits == 64 else values.Wide

    def fit(value: Any) -> Any:
        """Convert a number to an unsigned field, or refuse it."""
        number = value
        if type(value) is not Unsigned:
            number = used(value if type(value) is Quotient else unsigned(value))
        if number.bit_length() > bits:
            if type(value) is int:
                type_.assigned(value)  # raises: no call could store this constant
            raise Refusal(f"the number does not fit {bits} bits", {"value": number})
        return number

    return fit


u64, u128 = fitting(64), fitting(128)


def i64(value: object) -> Signed:
    """Convert a number to a field of type `I64`, or refuse it."""
    number = signed(value)
    if int(number) not in values.Signed.RANGE:
        raise Refusal("the number does not fit an I64", {"value": number})
    return number


def where(holds: object, if_true: Any, if_false: Any) -> Any:
    """See `grail.where`."""
    is_true = holds is YES or (type(holds) is not Truth and condition(holds) is YES)
    if type(if_true) is Unsigned or (type(if_true) is int and 0 <= if_true <= MOST):  # noqa: SIM102
        if type(if_false) is Unsigned or (type(if_false) is int and 0 <= if_false <= MOST):
            return Unsigned(if_true if is_true else if_false)
    if either := getattr(if_true, "either", None) or getattr(if_false, "either", None):
        return either(is_true, if_true, if_false)
    if is_signed(if_true) or is_signed(if_false):
        sides = signed(if_true), signed(if_false)
    else:
        sides = used(unsigned(if_true)), used(unsigned(if_false))
    return sides[not is_true]


def isqrt(number: object) -> Any:
    """See `grail.isqrt`."""
    return Unsigned(math.isqrt(used(unsigned(number))))


NOT_NARROW = "the quotient does not fit 64 bits"


def narrow_quotient(dividend: Any, divisor: Any) -> Any:
    """Return `dividend // divisor`, and refuse a result above 64 bits."""
    quotient = unsigned(dividend) // divisor
    if quotient.bit_length() > 64:
        operands = {"dividend": dividend, "divisor": divisor}
        raise Refusal(NOT_NARROW, operands)
    return quotient


_PLAIN = frozenset({Unsigned, int})


def mul_div(a: Any, b: Any, c: Any, *, round_up: bool, has_wide: bool) -> Any:
    """See `grail.mul_div`. `has_wide` says whether the app has a `U128` or an `I64`."""
    kinds = {type(a), type(b), type(c)}
    is_plain = kinds <= _PLAIN
    with_sign = Signed in kinds or (int in kinds and (is_signed(a) or is_signed(b) or is_signed(c)))
    if not with_sign and not has_wide:
        quotient = narrow_quotient(unsigned(a) * b, c)
        return rounded_up(quotient) if round_up else quotient
    operands: Any = a, b, c
    if with_sign or not is_plain:
        operands = map(signed if with_sign else used, operands)
    x, y, z = map(int, operands)
    if not z:
        raise Refusal(BY_ZERO, {"dividend": x * y, "divisor": z})
    whole, rest = divmod(x * y, z)
    whole += bool(round_up and rest)
    if with_sign:
        return signed(whole)
    if whole > MOST:
        raise Refusal(TOO_LARGE, {"left": x, "right": y, "divisor": z})
    return Quotient(whole) if rest and not round_up else Unsigned(whole)


def ceil_div(left: Any, right: Any) -> Any:
    """See `grail.ceil_div`."""
    if is_signed(left) or is_signed(right):
        return -(-signed(left) // right)
    return rounded_up(unsigned(left) // right)
