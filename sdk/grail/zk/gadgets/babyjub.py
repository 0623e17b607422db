"""Points of the curve BabyJubJub in a circuit, for verifying EdDSA signatures.

The addition formula works for any two points of the curve. No denominator is ever zero, and each
quotient has one value. The reason is that the curve's coefficient a is a square, and d is not
(Bernstein and others, "Twisted Edwards Curves", section 6). For coordinates that are not on the
curve, the formula proves nothing. So `Point.checked` must prove that a point is on the curve before
the point is used.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

from grail.crypto import babyjub as reference
from grail.errors import InvalidInput
from grail.zk.circuit import Field, Provable, as_field, find_circuit, get_circuit
from grail.zk.gadgets.bits import Bool
from grail.zk.location import raise_unsatisfied
from grail.zk.program import Op
from grail.zk.r1cs import invert_field_element

A = reference.A
D = reference.D
_WINDOW_BITS = 3
"""Number of bits in one table look-up. A look-up and the addition of its result need ten
constraints."""


class Point(Provable):
    """A point of the curve. The constructor does not check the point, but `Point.checked` does."""

    __slots__ = ("x", "y")

    def __init__(self, x: Field, y: Field) -> None:
        self.x = x
        self.y = y

    @classmethod
    def checked(cls, x: Field | int, y: Field | int) -> Point:
        """Assert that these coordinates are on the curve. This needs four constraints."""
        point = cls(as_field(x), as_field(y))
        circuit = find_circuit(point.x, point.y)
        message = "the point is not on the curve"
        if circuit is None:
            try:
                reference.Point(point.x.value, point.y.value)
            except InvalidInput:
                raise_unsatisfied(message, {"x": point.x.value, "y": point.y.value})
            return point
        with circuit.open_statement(message, x=point.x, y=point.y):
            x2, y2 = point.x * point.x, point.y * point.y
            (D * x2 * y2).assert_equal(A * x2 + y2 - 1)
        return point

    @classmethod
    def constant(cls, point: reference.Point) -> Point:
        """Return a constant point."""
        return cls(Field.constant(point.x), Field.constant(point.y))

    def __repr__(self) -> str:
        return f"Point({self.x.name}, {self.y.name})"

    def __add__(self, other: Point) -> Point:
        """Return the sum of any two points. This needs six constraints."""
        cross = self.x * other.y
        other_cross = self.y * other.x
        product = (self.y - A * self.x) * (other.x + other.y)
        tau = D * (cross * other_cross)
        return Point(
            _divide_fields(cross + other_cross, 1 + tau),
            _divide_fields(product + A * cross - other_cross, 1 - tau),
        )

    def doubled(self) -> Point:
        """Return twice the point. This needs five constraints.

        On the curve, 1 + d * x^2 * y^2 equals a * x^2 + y^2, which saves a product.
        """
        xy = self.x * self.y
        ax2 = A * (self.x * self.x)
        y2 = self.y * self.y
        return Point(_divide_fields(2 * xy, ax2 + y2), _divide_fields(y2 - ax2, 2 - ax2 - y2))

    def times(self, bits: Sequence[Bool]) -> Point:
        """Return the point times a number, given by its bits, lowest first.

        Each pair of bits selects the identity, the point, its double or its triple. This needs 11
        constraints for each bit.
        """
        if not bits:
            return identity()
        double = self.doubled()
        triple = double + self
        padded_bits = [*bits, *[Bool.constant(value=False)] * (len(bits) % 2)]
        total: Point | None = None
        for low, high in reversed(list(zip(padded_bits[::2], padded_bits[1::2], strict=True))):
            multiple = Point(
                _select_one_of_four(low, high, Field.constant(0), self.x, double.x, triple.x),
                _select_one_of_four(low, high, Field.constant(1), self.y, double.y, triple.y),
            )
            total = multiple if total is None else total.doubled().doubled() + multiple
        assert total is not None
        return total

    def assert_equal(self, other: Point, message: str = "the two points differ") -> None:
        """Assert that both points are the same. This needs two constraints."""
        self.x.assert_equal(other.x, message)
        self.y.assert_equal(other.y, message)


def identity() -> Point:
    """Return the identity element of addition."""
    return Point(Field.constant(0), Field.constant(1))


def times_base(bits: Sequence[Bool]) -> Point:
    """Return the base point, circomlib's Base8, times a number, given as bits, lowest first.

    Each group of three bits selects one of eight known multiples, and these multiples are added.
    This needs ten constraints for three bits.
    """
    total: Point | None = None
    for start in range(0, len(bits), _WINDOW_BITS):
        window = list(bits[start : start + _WINDOW_BITS])
        multiple = _look_up_point(window, _compute_base_multiples(start, len(window)))
        total = multiple if total is None else total + multiple
    return identity() if total is None else total


@cache
def _compute_base_multiples(shift: int, width: int) -> tuple[tuple[int, int], ...]:
    """Return the multiples 0 * P to (2^width - 1) * P of the point P = 2^shift * base."""
    step = reference.BASE.times((1 << shift) % reference.ORDER)
    points = [reference.Point(0, 1)]
    while len(points) < 1 << width:
        points.append(points[-1] + step)
    return tuple((point.x, point.y) for point in points)


def _look_up_point(bits: Sequence[Bool], table: Sequence[tuple[int, int]]) -> Point:
    """Return the table entry whose index has these bits, as a sum over products of bits."""
    products = [Field.constant(1)]
    for bit in bits:
        products += [product * bit.field for product in products]
    coordinates = []
    for axis in (0, 1):
        values = [entry[axis] for entry in table]
        total = Field.constant(0)
        for mask, product in enumerate(products):
            total = total + product * _compute_moebius_coefficient(values, mask)
        coordinates.append(total)
    return Point(*coordinates)


def _compute_moebius_coefficient(values: Sequence[int], mask: int) -> int:
    """Return one coefficient of the polynomial that maps an index's bits to `values[index]`.

    The coefficient belongs to the product of the bits that are set in `mask`. It is computed by
    inclusion and exclusion.
    """
    submasks = [i for i in range(len(values)) if i & mask == i]
    return sum(-values[i] if (mask ^ i).bit_count() % 2 else values[i] for i in submasks)


def _select_one_of_four(low: Bool, high: Bool, *values: Field) -> Field:
    zero, one, two, three = values
    lower = zero + low.field * (one - zero)
    upper = two + low.field * (three - two)
    return lower + high.field * (upper - lower)


def _divide_fields(numerator: Field, denominator: Field) -> Field:
    """Divide in one constraint. For points on the curve, `denominator` is never zero."""
    if denominator.is_constant:
        return numerator * invert_field_element(denominator.value)
    circuit = get_circuit(numerator, denominator)
    quotient = circuit.hint(Op.DIV, numerator, denominator)
    with circuit.open_statement(
        "is not the sum of the two points", above=numerator, below=denominator
    ):
        circuit.enforce(denominator, quotient, numerator)
    return quotient
