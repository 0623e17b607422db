"""A merged number whose kind depends on the side that the call takes.

A method has three kinds of numbers: Python's `int`, unsigned numbers and signed numbers. They
differ: `0 - 1` is -1, while an unsigned 0 minus 1 refuses the call. After `s = 0 if c else a`, a
`Mixed` keeps both kinds, and `s - 1` does what Python does on the side that was taken.
"""
# ruff: noqa: SLF001 -- the public names of a number belong to the app's author

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from enum import KEEP, Enum, Flag
from functools import reduce
from typing import Any, NamedTuple, NoReturn, cast

from grail.contract.forms.enums import is_authors_method
from grail.contract.language.edition import Correction, get_variant
from grail.contract.language.running import merging
from grail.contract.language.texts import formatted
from grail.contract.merging.bools import MergedBool
from grail.contract.merging.plan import NOWHERE, CannotMerge, Exact, Origins, origins_of
from grail.contract.values import Condition, Number, Signed, Wide, as_number, mark_used, where
from grail.errors import Unsatisfied
from grail.zk import location
from grail.zk.circuit import Field, circuit_of, enforce_zero
from grail.zk.gadgets import wide
from grail.zk.gadgets.integers import MAX_BITS, UInt
from grail.zk.gadgets.signed import LIMIT, SInt

ZERO, ONE = Field.constant(0), Field.constant(1)

Operator = Callable[..., Any]


class Kind(Enum):
    """What a number is in a simulation."""

    INT = 1
    UNSIGNED = 2
    SIGNED = 3


class Part(NamedTuple):
    """A number, and the condition under which it counts. An `int` is kept as a signed number."""

    when: Field
    number: Any


Parts = Mapping[Kind, Part]

Enums = frozenset[type[Enum]]

_BITWISE = operator.and_, operator.or_, operator.xor
_NO_OPERATORS = frozenset(
    {"__new__", "__new_member__", "__init__", "__repr__", "__str__", "__format__", "__reduce_ex__"}
)


def is_number(value: object) -> bool:
    """Return whether a value is a number that `parts_of` takes."""
    is_int = type(value) is int or (isinstance(value, int) and isinstance(value, Enum))
    return isinstance(value, Number) or (is_int and -LIMIT <= int.__int__(value) < LIMIT)  # type: ignore[arg-type]


def enums_of(*numbers: object) -> Enums:
    """Return the enums of which one of these numbers may be a member."""
    own = {type(n) for n in numbers if isinstance(n, Enum) and Correction.EXACT_MERGING.applies}
    return frozenset(own).union(*(n._enums for n in numbers if isinstance(n, Mixed)))


def has_own_operators(enum: type[Enum]) -> bool:
    """Return whether the author of an enum has given it an operator, or a truth value."""
    if enum in get_variant().forked_flags:
        return True
    return any(
        name.startswith("__") and not name.startswith("__annotate") and name not in _NO_OPERATORS
        for base in enum.__mro__
        for name, member in vars(base).items()
        if is_authors_method(member)
    )


def parts_of(value: Any) -> Parts:
    """Return the kinds that a number may have."""
    if isinstance(value, Mixed):
        return value._parts
    if isinstance(value, Number):
        return {Kind.SIGNED if isinstance(value, Signed) else Kind.UNSIGNED: Part(ONE, value)}
    return {Kind.INT: Part(ONE, Signed(int(value)))}


def number_of(parts: Parts, origins: Origins, enums: Enums = frozenset()) -> Any:
    """The reverse of `parts_of`. Exactly one part counts."""
    if len(parts) > 1:
        return Mixed(parts, origins, enums)
    [(kind, (_, number))] = parts.items()
    if kind is not Kind.INT:
        return number
    field = number.sint.unchecked
    if field.is_constant and not enums:
        return location.centered(field.value)
    return Mixed({kind: Part(ONE, number)}, origins, enums)


@contextmanager
def only_if(when: Field) -> Iterator[None]:
    """Run a block whose rules hold only under a condition. It must not branch."""
    if (circuit := circuit_of(when)) is None:
        yield
        return
    both = when if circuit.guard is None else circuit.guard * when
    try:
        with circuit.guarded(both):
            yield
    except Unsatisfied as refusal:  # constants break a rule
        with circuit.guarded(None):
            enforce_zero(both, message_of(refusal))


def message_of(refusal: Unsatisfied) -> str:
    """Return the text of a refusal without its place, which must be no part of an app's id."""
    return str(refusal.args[0]).removeprefix(f"{location.place(refusal.file, refusal.line)}: ")


def _arithmetic(op: Operator) -> tuple[Operator, Operator]:
    return (lambda a, b: _computed(op, a, b)), (lambda a, b: _computed(op, b, a))


def _kind_decides(number: Any, compared: Any, other: Any) -> bool:
    """Return whether a merged number meets one so large that only its unsigned sides may."""
    is_unsigned = isinstance(other, Number) and not isinstance(other, Signed)
    if not (isinstance(number, Mixed) and is_unsigned and other._uint.bound >= LIMIT):
        return False
    has_sign = isinstance(compared, Signed) or Kind.SIGNED in number._parts
    return has_sign and _may_be_unsigned(number._parts) and Correction.EXACT_MERGING.applies


def _comparison(op: Operator) -> Operator:
    def compare(left: Mixed, right: Any) -> Condition:
        a, b = (
            each._for_comparing() if isinstance(each, Mixed) else each for each in (left, right)
        )
        found: Condition
        if a is None or b is None or _kind_decides(left, a, b) or _kind_decides(right, b, a):
            found = Mixed._by_kind(lambda x, y: where(op(x, y), 1, 0), left, right) == 1
        else:
            found = op(a, b)
        vars(found)["merged_at"] = origins_of(left, right)
        return found

    return compare


class Mixed(Signed, Wide):  # type: ignore[misc]
    """A number of several kinds, or an `int` that is unknown when the app is compiled.

    As a subclass of all other numbers, it computes the result even as the right operand.
    """

    def __init__(self, parts: Parts, origins: Origins, enums: Enums = frozenset()) -> None:
        self._parts, self.merged_at, self._enums = parts, origins, enums
        self._products: dict[Kind, tuple[Field, Field]] = {}

    # ---- as a number of one kind

    def _masked(self, kind: Kind) -> SInt:
        """Return a part's number where it counts, and else 0. An unsigned one may have 252 bits."""
        when, number = self._parts[kind]
        if kind is Kind.UNSIGNED:
            field, low, high = number.uint.field, 0, number.uint.bound
        else:
            field, low, high = number.sint.field, number.sint.low, number.sint.high
        if len(self._parts) == 1:
            return SInt(field, low, high)
        if kind not in self._products or self._products[kind][0] is not field:
            self._products[kind] = field, when * field  # once, so that a map sees one key
        return SInt(self._products[kind][1], min(low, 0), max(high, 0))

    def _unchecked(self) -> SInt:
        parts = [*map(self._masked, self._parts)]
        field = sum((each.field for each in parts[1:]), parts[0].field)
        return SInt(field, min(each.low for each in parts), max(each.high for each in parts))

    @property
    def sint(self) -> SInt:  # type: ignore[override]
        """The number as a signed one."""
        if Kind.UNSIGNED in self._parts:
            _ = self._masked(Kind.UNSIGNED).narrowed(MAX_BITS, wide.TOO_LARGE)
        found = self._unchecked()
        return SInt(found.field, found.low, min(found.high, LIMIT - 1))

    @property
    def uint(self) -> UInt:
        """The number as an unsigned one. Reading it refuses the call if it is negative."""
        found = self._unchecked()
        return found.unsigned("the number must not be negative here")

    def _hashed(self) -> Field:
        """Return the value for `grail.hash`, whatever its kind and size."""
        return self._unchecked().field if Correction.EXACT_MERGING.applies else self.sint.field

    def _used_as_index(self, items: list[Any]) -> None:
        """A write at a number converts all items of a list field. A write at an `int` does not."""
        if Kind.INT in self._parts and Correction.EXACT_MERGING.applies:
            merging.get().converted[id(items)] = items, self.merged_at

    def rounded_up(self) -> Number:
        """Round the unsigned part up, if it is a quotient."""
        if Kind.UNSIGNED in self._parts:
            self._parts[Kind.UNSIGNED].number.rounded_up()
        return as_number(self)

    @property
    def _may_be_signed(self) -> bool:
        ints = self._parts.get(Kind.INT)
        return Kind.SIGNED in self._parts or (ints is not None and ints.number.sint.low < 0)

    def _settled(self) -> Number:
        """Return the number as a method's result, which has one type for all sides."""
        if not self._may_be_signed:
            return as_number(self)
        if (found := self._unchecked()).high >= LIMIT:
            found = self.sint
        return Signed(found)

    def _for_comparing(self) -> Number | None:
        """Return a number with the same value, or None if no single kind has all its values."""
        found = self._unchecked()
        if found.low >= 0 and Kind.UNSIGNED in self._parts:
            return Number(UInt(found.field, found.high))
        return Signed(found) if found.high < LIMIT else None

    # ---- operators

    @staticmethod
    def _by_kind(
        function: Operator, *operands: Any, on_ints: Operator | None = None, is_blind: bool = False
    ) -> Any:
        """Call a function once for each kind that its result may have, under that case's guard.

        The result is signed if an operand is. Without `on_ints`, it is never an `int`.
        `is_blind` says that its value does not depend on the kinds.
        """
        if is_blind and any(isinstance(each, Masked) for each in operands):
            return Masked.through(function, *operands)
        origins = origins_of(*operands)
        if not all(map(is_number, operands)):
            raise TypeError(f"expected numbers, got {[type(each).__name__ for each in operands]}")
        views, parts = (
            [Mixed(parts_of(n), origins) if not isinstance(n, Mixed) else n for n in operands],
            {},
        )
        for kind, when in _cases(views, keeps_ints=on_ints is not None).items():
            given = [view._as(kind, raw) for view, raw in zip(views, operands, strict=True)]
            with only_if(when):
                result = (on_ints if on_ints and kind is Kind.INT else function)(
                    *(g() for g in given)
                )
                parts[kind] = Part(when, Signed(result) if kind is Kind.INT else result)
        if not parts:
            location.refuse(wide.BY_ZERO, {})
        return number_of(parts, origins)

    def _as(self, kind: Kind, raw: Any) -> Callable[[], Any]:
        """Return a function that gives this operand in the case that the result has this kind."""
        if kind is Kind.INT:
            return lambda: self._parts[Kind.INT].number
        if not isinstance(raw, Mixed):
            return lambda: Signed(raw) if kind is Kind.SIGNED else raw
        if kind is Kind.SIGNED:
            return lambda: Signed(self.sint)
        found = self._unchecked()
        return lambda: Number(UInt(found.field, max(found.high, 0)))

    __add__, __radd__ = _arithmetic(operator.add)
    __sub__, __rsub__ = _arithmetic(operator.sub)
    __mul__, __rmul__ = _arithmetic(operator.mul)
    __floordiv__, __rfloordiv__ = _arithmetic(operator.floordiv)
    __mod__, __rmod__ = _arithmetic(operator.mod)
    __and__, __rand__ = _arithmetic(operator.and_)
    __or__, __ror__ = _arithmetic(operator.or_)
    __xor__, __rxor__ = _arithmetic(operator.xor)
    __lt__, __le__, __gt__, __ge__, __eq__, __ne__ = map(
        _comparison, (operator.lt, operator.le, operator.gt, operator.ge, operator.eq, operator.ne)
    )
    __hash__: Any = Number.__hash__

    def __divmod__(self, other: object) -> tuple[Number, Number]:
        return self // other, self % other

    def __rdivmod__(self, other: object) -> tuple[Number, Number]:
        return other // self, other % self

    def __neg__(self) -> Number:
        found: Number = _relabelled(self._by_kind(operator.neg, self, on_ints=operator.neg))
        return found

    def __invert__(self) -> Number:
        if any(issubclass(each, Flag) for each in self._enums):
            self._needs_a_constant()
        return cast(Number, -1 - self)

    def __abs__(self) -> Number:
        found: Number = self._by_kind(abs, self, on_ints=abs)
        return found

    def __rlshift__(self, other: Any) -> Any:
        return other << self._as_shift(other)

    def __rrshift__(self, other: Any) -> Any:
        return other >> self._as_shift(other)

    def __lshift__(self, other: Any) -> Any:
        return Number.__lshift__(self, other._as_shift(self) if isinstance(other, Mixed) else other)

    def __rshift__(self, other: Any) -> Any:
        return Number.__rshift__(self, other._as_shift(self) if isinstance(other, Mixed) else other)

    def _as_shift(self, shifted: Any) -> Number:
        """An `int` shifts further than a number of the app, and leaves another `int` an `int`."""
        ints = self._parts.get(Kind.INT)
        if ints and (Kind.INT in parts_of(shifted) or ints.number.sint.high >= 128):
            self._needs_a_constant()
        return as_number(self)

    def _needs_a_constant(self) -> NoReturn:
        raise CannotMerge(self.merged_at, "a constant that depends on a condition")

    def __format__(self, spec: str = "") -> str:
        return formatted("a number", self)

    __str__ = __repr__ = __format__


def _kind_blind(op: Operator) -> tuple[Operator, Operator]:
    return (lambda a, b: Masked.through(op, a, b)), (lambda a, b: Masked.through(op, b, a))


def _difference(left: Any, right: Any) -> Any:
    """Subtract with a `Masked`. Its kind matters if an unsigned difference could be negative."""
    if any(isinstance(n, Signed) and not isinstance(n, Mixed) for n in (left, right)):
        return operator.sub(*unmasked(left, right))
    if not (isinstance(right, Masked) and any(left is each for each in right._operands)):
        _needs_its_kind()
    return Masked.through(operator.sub, left, right)  # `x & y` is at most an unsigned `x`


class Masked(Mixed):
    """The result of `a & b` as a signed number, although it is unsigned if one operand is.

    Ids of released apps depend on that form. It serves only for what gives the same value with
    either kind. Any other use reads `_parts`, and so gives the method `Exact.AND`.
    """

    _enums: Enums = frozenset()

    def __init__(self, number: Any, *operands: Any, is_quotient: bool = False) -> None:
        self._number, self.merged_at = number, origins_of(number)
        self._operands, self._is_quotient = operands, is_quotient
        if _fills_a_signed_number(number):
            _needs_its_kind()

    @property
    def _parts(self) -> NoReturn:  # type: ignore[override]
        _needs_its_kind()

    @staticmethod
    def through(function: Operator, *operands: Any) -> Any:
        """Apply a function whose value does not depend on the kinds of its operands."""
        result = function(*unmasked(*operands))
        if not isinstance(result, Signed) or isinstance(result, Masked):
            return result
        divides = any(isinstance(n, Masked) and n._is_quotient for n in operands)
        return Masked(result, is_quotient=divides or function is operator.floordiv)

    @property
    def uint(self) -> UInt:
        """The number as an unsigned one."""
        return cast(UInt, self._number.uint)

    @property
    def sint(self) -> SInt:  # type: ignore[override]
        """The number as a signed one."""
        return cast(SInt, self._number.sint)

    def rounded_up(self) -> Number:
        """Only an unsigned quotient is rounded up."""
        if self._is_quotient:
            _needs_its_kind()
        number = self._number
        return number.rounded_up() if isinstance(number, Mixed) else as_number(number)

    def _hashed(self) -> Field:
        return self.sint.field

    def _used_as_index(self, items: list[Any]) -> None:
        if isinstance(self._number, Mixed):
            self._number._used_as_index(items)

    def __invert__(self) -> Any:
        return ~self._number

    def __neg__(self) -> Any:
        return -self._number

    def __sub__(self, other: object) -> Any:
        return _difference(self, other)

    def __rsub__(self, other: object) -> Any:
        return _difference(other, self)

    __add__, __radd__ = _kind_blind(operator.add)
    __mul__, __rmul__ = _kind_blind(operator.mul)
    __floordiv__, __rfloordiv__ = _kind_blind(operator.floordiv)
    __mod__, __rmod__ = _kind_blind(operator.mod)
    __and__, __rand__ = _kind_blind(operator.and_)
    __or__, __ror__ = _kind_blind(operator.or_)
    __xor__, __rxor__ = _kind_blind(operator.xor)
    __lshift__, __rlshift__ = _kind_blind(operator.lshift)
    __rshift__, __rrshift__ = _kind_blind(operator.rshift)
    __lt__, __le__, __gt__, __ge__, __eq__, __ne__ = (
        _kind_blind(getattr(operator, name))[0] for name in ("lt", "le", "gt", "ge", "eq", "ne")
    )
    __hash__: Any = Number.__hash__


def unmasked(*values: Any) -> list[Any]:
    """Return the operands of an operation in which the kind of a number does not matter."""
    plain = [n._number if isinstance(n, Masked) else n for n in values]
    if any(isinstance(n, Masked) for n in values) and any(map(_fills_a_signed_number, plain)):
        _needs_its_kind()
    return plain


def _needs_its_kind() -> NoReturn:
    raise CannotMerge([Exact.AND], "the result of `&`")


def _fills_a_signed_number(value: object) -> bool:
    """At that size the kind matters, since an unsigned number may be twice as large."""
    if not isinstance(value, Number):
        return isinstance(value, int) and value >= LIMIT
    numbers = (part.number for part in parts_of(value).values())
    return any(
        (n.sint.high if isinstance(n, Signed) else n._uint.bound) >= LIMIT - 1 for n in numbers
    )


def _anded(result: Any, *operands: Any) -> Any:
    """Return `a & b`, given that result as `_by_kind` has it: signed if one operand is."""
    parts = dict(parts_of(result))
    views = [n if isinstance(n, Mixed) else Mixed(parts_of(n), NOWHERE) for n in operands]
    if Kind.SIGNED not in parts or not any(_may_be_unsigned(each._parts) for each in views):
        return result
    if Exact.AND not in merging.get().plan.exact:
        return Masked(result, *operands)
    when, number = parts.pop(Kind.SIGNED)
    signs = [_cases([each], keeps_ints=False).get(Kind.SIGNED, ZERO) for each in views]
    stays = _product([*signs, when])
    field, bound = number.sint.field, max(number.sint.high, 0)
    was, other = parts.get(Kind.UNSIGNED, (ZERO, None))
    if other is not None:
        field, bound = field + was * (other.uint.field - field), max(bound, other.uint.bound)
    parts[Kind.UNSIGNED] = Part(was + when - stays, Number(UInt(field, bound)))
    if stays.terms:
        parts[Kind.SIGNED] = Part(stays, number)
    return number_of(parts, origins_of(*operands), enums_of(result))


def _flags(*operands: Any) -> Enums:
    """Return the flags that `&`, `|` or `^` may give. Forks where they compute unlike an `int`."""
    flags = frozenset(each for each in enums_of(*operands) if issubclass(each, Flag))
    ints = [parts[Kind.INT].number for n in operands if Kind.INT in (parts := parts_of(n))]
    if not flags or len(ints) < len(operands):
        return frozenset()
    is_strict = any(vars(each)["_boundary_"] is not KEEP for each in flags)
    if is_strict or any(each.sint.low < 0 for each in ints):
        raise CannotMerge(origins_of(*operands), "a flag that depends on a condition")
    return flags


def _relabelled(value: Any) -> Any:
    """Return the result of `-x`, whose part for unsigned numbers is signed."""
    if not isinstance(value, Mixed) or Kind.UNSIGNED not in value._parts:
        return value
    parts = dict(value._parts)
    when, number = parts.pop(Kind.UNSIGNED)
    if Kind.SIGNED in parts:
        other_when, other = parts[Kind.SIGNED]
        a, b = number.sint, other.sint
        field = b.field + when * (a.field - b.field)
        when, number = (
            when + other_when,
            Signed(SInt(field, min(a.low, b.low), max(a.high, b.high))),
        )
    return number_of({**parts, Kind.SIGNED: Part(when, number)}, value.merged_at)


def _cases(operands: Sequence[Mixed], *, keeps_ints: bool) -> dict[Kind, Field]:
    """Return each kind that a result may have, with the condition that it has this kind."""
    every = [each._parts for each in operands]
    possible = [Kind.INT] if keeps_ints and all(Kind.INT in each for each in every) else []
    if all(map(_may_be_unsigned, every)) and (
        not keeps_ints or any(Kind.UNSIGNED in each for each in every)
    ):
        possible.append(Kind.UNSIGNED)
    for at, each in enumerate(operands):
        others = (kind for i, parts in enumerate(every) if i != at for kind in parts)
        meets_a_number = not keeps_ints or any(kind is not Kind.INT for kind in others)
        if Kind.SIGNED in each._parts or (each._may_be_signed and meets_a_number):
            possible.append(Kind.SIGNED)
            break
    cases: dict[Kind, Field] = {}
    for kind in possible[:-1]:
        if kind is Kind.INT:
            cases[kind] = _product([each[Kind.INT].when for each in every])
            continue
        natural = [*map(_is_natural, operands)]
        unsigned = (each[Kind.UNSIGNED].when if Kind.UNSIGNED in each else ZERO for each in every)
        cases[kind] = _product([n + u for n, u in zip(natural, unsigned, strict=True)])
        cases[kind] -= _product(natural) if keeps_ints else ZERO
    cases[possible[-1]] = ONE - sum(cases.values(), ZERO)
    return {kind: when for kind, when in cases.items() if when.terms}


def _may_be_unsigned(parts: Parts) -> bool:
    return Kind.UNSIGNED in parts or (Kind.INT in parts and parts[Kind.INT].number.sint.high >= 0)


def _is_natural(number: Mixed) -> Field:
    """Return the condition that a number is an `int` of 0 or more."""
    if Kind.INT not in number._parts:
        return ZERO
    when, ints = number._parts[Kind.INT]
    if ints.sint.high < 0:
        return ZERO
    is_negative = number._masked(Kind.INT).less(SInt.constant(0)).field
    mark_used(is_negative)
    return when - is_negative


def _product(factors: Sequence[Field]) -> Field:
    return reduce(operator.mul, factors)


def _computed(op: Operator, left: Any, right: Any) -> Any:
    def checked(a: Any, b: Any) -> Any:
        if op in {operator.floordiv, operator.mod} and not _may_divide(b):
            location.refuse(wide.BY_ZERO, {})
        return op(a, b)

    def on_ints(a: Signed, b: Signed) -> Any:
        sizes = [max(-each.sint.low, each.sint.high) for each in (a, b)]
        if (sizes[0] * sizes[1] if op is operator.mul else sum(sizes)) >= LIMIT:
            raise CannotMerge(
                origins_of(left, right), "a huge constant that depends on a condition"
            )
        if op is operator.sub or min(a.sint.low, b.sint.low) < 0:
            return checked(a, b)
        return checked(as_number(a), as_number(b))  # the same result, with fewer constraints

    result = Mixed._by_kind(checked, left, right, on_ints=on_ints)
    if op not in _BITWISE or not Correction.EXACT_MERGING.applies:
        return result
    if flags := _flags(left, right):
        result = number_of(parts_of(result), origins_of(left, right), flags)
    return _anded(result, left, right) if op is operator.and_ else result


def _may_divide(divisor: Any) -> bool:
    """Return False for a divisor that is the constant 0."""
    if isinstance(divisor, int):
        return divisor != 0
    return bool((divisor.sint.unchecked if isinstance(divisor, Signed) else divisor.element).terms)


def each_kind(values: Mapping[str, Any], use: Callable[[Mapping[str, Any]], None]) -> None:
    """Call `use` under a guard for each way in which the numbers among these may be signed."""
    for name, value in values.items():
        if isinstance(value, Mixed):
            for kind, when in _cases([value], keeps_ints=False).items():
                given = value._as(kind, value)
                with only_if(when):
                    each_kind({**values, name: given()}, use)
            return
    use({n: v.as_stored() if isinstance(v, MergedBool) else v for n, v in values.items()})


def settled(result: Any) -> Any:
    """Return a method's result without `Mixed` numbers, and use the quotients in it."""
    if isinstance(result, tuple):
        return tuple.__new__(type(result), map(settled, result))
    if isinstance(result, Mixed):
        return result._settled()
    if isinstance(result, MergedBool):
        return result.as_stored()
    if isinstance(result, Number) and not isinstance(result, Signed):
        _ = result.uint
    return result
