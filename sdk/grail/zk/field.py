"""The numbers that circuits compute with: elements of BN254's scalar field.

All arithmetic is modulo the prime r. A `Field` is a linear combination of a circuit's wires
(variables). Sums and multiples by a constant need no constraint. A product of two combinations
needs one constraint and one wire. A combination without wires is a constant. Operations on
constants are computed immediately, so the same function works inside and outside a circuit.

The value of a wire exists only when a proof is made. So Python's `if`, `==`, `and` and `min` cannot
see the value. They raise an error with a suggestion (threat Z19 in docs/threats.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NoReturn

from grail.errors import InvalidInput
from grail.native import R
from grail.zk.location import centered, refuse

if TYPE_CHECKING:
    from grail.zk.circuit import Circuit

MODULUS = R
"""r, the order of BN254's groups."""

ONE = 0
"""The wire that is always 1. Its coefficient is the constant part of a combination."""

MAX_TERMS = 128
"""Maximum number of terms in a sum. A longer sum is replaced by one new wire."""

MAX_NAME = 100
"""Maximum number of characters in the name of a computed value. Longer names are left out."""


def inverse(value: int) -> int:
    """Return 1 / value in the field. Raises: InvalidInput for zero."""
    if value % MODULUS == 0:
        raise InvalidInput("zero has no inverse")
    return pow(value, -1, MODULUS)


class Provable:
    """A value that exists only when a proof is made, not when the circuit is built (threat Z19)."""

    __slots__ = ()

    def _misused(self, what: str, instead: str) -> InvalidInput:
        return InvalidInput(
            f"{what} cannot work on a provable {type(self).__name__}: it has no value yet",
            hint=instead,
        )

    def __bool__(self) -> bool:
        raise self._misused(
            "`if`, `while`, `assert`, `and`, `or`, `not`, `min` or a chained comparison",
            "use select(), &, |, ~, or one of the assert_... methods",
        )

    def __eq__(self, other: object) -> bool:
        raise self._misused("`==` or `in`", "use assert_equal() or equal()")

    def __ne__(self, other: object) -> bool:
        raise self._misused("`!=`", "use ~equal() or assert_nonzero()")

    def __hash__(self) -> int:
        raise self._misused("hash(), a set or a dictionary key", "use a string as the key")

    def __index__(self) -> int:
        raise self._misused("range(), an index or a slice", "use select() over constant indexes")

    def __int__(self) -> int:
        raise self._misused("int()", "compute with the provable value itself")

    def __float__(self) -> float:
        raise self._misused("float()", "compute with integers only")

    def __round__(self, digits: int | None = None) -> int:
        raise self._misused("round()", "use divide()")

    def __iter__(self) -> NoReturn:
        raise self._misused("iteration", "use to_bits() for its bits")

    def __len__(self) -> int:
        raise self._misused("len()", "use a Python list, whose length is a constant")

    def __reduce__(self) -> NoReturn:
        raise self._misused("pickling or copying", "use the value itself, in its own circuit")


class Field(Provable):
    """A linear combination of wires: the sum of each wire's value times its coefficient.

    Errors never show a `secret` value. All values that are computed from it are secret too (threat
    Z21).
    """

    __slots__ = ("circuit", "name", "register", "secret", "terms")

    def __init__(
        self,
        terms: Mapping[int, int],
        circuit: Circuit | None = None,
        *,
        name: str = "",
        secret: bool = False,
    ) -> None:
        self.terms = terms
        self.circuit = circuit
        self.name = name
        self.secret = secret
        self.register: int | None = None

    @classmethod
    def constant(cls, value: int) -> Field:
        """Return a constant. A negative number n becomes r + n."""
        reduced = value % MODULUS
        return cls({ONE: reduced} if reduced else {}, name=str(value))

    @property
    def is_constant(self) -> bool:
        """Whether the combination contains no wire except the wire that is always 1."""
        return not self.terms or (len(self.terms) == 1 and ONE in self.terms)

    @property
    def value(self) -> int:
        """The number of a constant. Raises: InvalidInput when the combination is not a constant."""
        if not self.is_constant:
            raise self._misused("reading .value", "read .value only if .is_constant is true")
        return self.terms.get(ONE, 0)

    def named(self, name: str) -> Field:
        """Return the same value with a name for error messages."""
        copy = Field(self.terms, self.circuit, name=name, secret=self.secret)
        copy.register = self.register
        return copy

    def __repr__(self) -> str:
        return f"Field({self.name or f'{len(self.terms)} terms'})"

    # ------------------------------------------------------------------ linear: no constraint

    def __add__(self, other: Field | int) -> Field:
        right = as_field(other)
        return self._sum(right, 1, "+")

    def __radd__(self, other: int) -> Field:
        return as_field(other) + self

    def __sub__(self, other: Field | int) -> Field:
        right = as_field(other)
        return self._sum(right, MODULUS - 1, "-")

    def __rsub__(self, other: int) -> Field:
        return as_field(other) - self

    def __neg__(self) -> Field:
        return self._scaled(MODULUS - 1)

    def _sum(self, right: Field, factor: int, sign: str) -> Field:
        terms = dict(self.terms)
        for wire, coefficient in right.terms.items():
            total = (terms.get(wire, 0) + factor * coefficient) % MODULUS
            if total:
                terms[wire] = total
            else:
                terms.pop(wire, None)
        circuit = circuit_of(self, right)
        name = _name(self.name, sign, right.name)
        result = Field(terms, circuit, name=name, secret=self.secret or right.secret)
        if circuit is not None and len(terms) > MAX_TERMS:
            return circuit.materialise(result)
        return result

    def _scaled(self, factor: int) -> Field:
        factor %= MODULUS
        terms = {w: c * factor % MODULUS for w, c in self.terms.items()} if factor else {}
        name = _name(str(centered(factor)), "*", self.name)
        return Field(terms, self.circuit, name=name, secret=self.secret)

    # ------------------------------------------------------------------ one constraint each

    def __mul__(self, other: Field | int) -> Field:
        right = as_field(other)
        if right.is_constant:
            return self._scaled(right.value)
        if self.is_constant:
            return right._scaled(self.value)
        product = existing_circuit(self, right).multiply(self, right)
        product.name = _name(self.name, "*", right.name)
        return product

    def __rmul__(self, other: int) -> Field:
        return self * other

    def __truediv__(self, other: Field | int) -> NoReturn:
        raise self._misused("`/`", "use divide() for whole numbers, or multiply by inverse()")

    __rtruediv__ = __floordiv__ = __rfloordiv__ = __mod__ = __rmod__ = __truediv__

    def inverse(self) -> Field:
        """Return 1 / self. This also proves that self is not zero."""
        if self.is_constant:
            return Field.constant(inverse(self.value))
        circuit = existing_circuit(self)
        with circuit.statement("zero has no inverse", value=self):
            return circuit.invert(self)

    def assert_equal(self, other: Field | int, message: str = "the two sides differ") -> None:
        """Assert that both values are the same number modulo r."""
        right = as_field(other)
        enforce_zero(self - right, message, left=self, right=right)

    def assert_zero(self, message: str = "the value is not zero") -> None:
        """Assert that the value is 0."""
        enforce_zero(self, message, value=self)

    def assert_nonzero(self, message: str = "the value is zero") -> None:
        """Assert that the value is not 0."""
        if self.is_constant:
            if self.value == 0:
                refuse(message, {"value": 0})
            return
        circuit = existing_circuit(self)
        with circuit.statement(message, value=self):
            circuit.invert(self)


def as_field(value: Any) -> Field:
    """Return a `Field` for a `Field` or an int. Raises: InvalidInput for any other type."""
    if isinstance(value, Field):
        return value
    if isinstance(value, int) and not isinstance(value, bool):
        return Field.constant(value)
    raise InvalidInput(
        f"a circuit computes with Field and int, got {type(value).__name__}",
        hint="for a Bool or a UInt, pass its .field",
    )


def circuit_of(*values: Field) -> Circuit | None:
    """Return the values' circuit, or None for constants. Raises: InvalidInput for two circuits."""
    found: Circuit | None = None
    for value in values:
        if value.circuit is None or value.circuit is found:
            continue
        if found is not None:
            raise InvalidInput("one expression mixes values of two circuits")
        found = value.circuit
    return found


def existing_circuit(*values: Field) -> Circuit:
    """Return the circuit of these values, at least one of which must not be a constant."""
    circuit = circuit_of(*values)
    assert circuit is not None
    return circuit


def enforce_zero(value: Field, message: str, /, **operands: Field) -> None:
    """Assert that a combination is zero. Constants are checked immediately.

    Raises: Unsatisfied when the value is a constant other than zero.
    """
    if value.is_constant:
        if value.value:
            refuse(message, {role: f.value for role, f in operands.items() if f.is_constant})
        return
    circuit = existing_circuit(value)
    with circuit.statement(message, **operands):
        circuit.enforce(value, Field.constant(1), Field.constant(0))


def assert_product(left: Field, right: Field, product: Field | int, message: str) -> None:
    """Assert that left * right = product. This needs one constraint.

    Raises `Unsatisfied` if all values are constants and left * right is not `product`.
    """
    result = as_field(product)
    circuit = circuit_of(left, right, result)
    if circuit is None:
        enforce_zero(left * right - result, message, left=left, right=right, product=result)
        return
    with circuit.statement(message, left=left, right=right, product=result):
        circuit.enforce(left, right, result)


def _name(left: str, sign: str, right: str) -> str:
    if not left or not right:
        return ""
    name = f"({left} {sign} {right})"
    return name if len(name) <= MAX_NAME else ""
