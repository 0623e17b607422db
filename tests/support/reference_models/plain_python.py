"""What an app's method means in plain Python: its source run on integers, without any circuit.

The numbers here are exact, and negative only if signed. What is refused raises `Refuses`.
Nothing of `grail.contract` is used, so that a fault there cannot hide here.
"""

from __future__ import annotations
import __future__

import ast
import math
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

MOST = (1 << 64) - 1

RANGES = {"big": range(1 << 128), "tick": range(-(1 << 63), 1 << 63)}
"""The values of the fields of type `U128` and `I64`. Lists of them end in an s."""


class Refuses(Exception):
    """The method refuses this transaction."""


def fits(number: int) -> int:
    """A number that a field or an amount has room for."""
    if not 0 <= number <= MOST:
        raise Refuses(f"{number} does not fit")
    return number


class Yes:
    """A condition, with the signs that combine them."""

    def __init__(self, yes: Any) -> None:
        self.yes = bool(yes)

    def __bool__(self) -> bool:
        return self.yes

    def __and__(self, other: Any) -> Yes:
        return Yes(self.yes and bool(other))

    def __or__(self, other: Any) -> Yes:
        return Yes(self.yes or bool(other))

    def __invert__(self) -> Yes:
        return Yes(not self.yes)

    def __eq__(self, other: object) -> Any:
        return Yes(self.yes == bool(other))

    def __ne__(self, other: object) -> Any:
        return Yes(self.yes != bool(other))

    __rand__, __ror__, __xor__, __rxor__, __hash__ = __and__, __or__, __ne__, __ne__, None


class Signed(int):
    """An argument or a field of type `I64`."""


def is_signed(*values: Any) -> bool:
    """Whether a result of these operands may be negative."""
    return any(each.signed if isinstance(each, Natural) else each < 0 for each in values)


class Natural:
    """A whole number. One that a division gave remembers, until somebody looks, what was left."""

    def __init__(self, number: int, *, left: bool = False, signed: bool = False) -> None:
        if number not in (range(-(1 << 251), 1 << 251) if signed else range(1 << 252)):
            raise Refuses("below zero, or too large for a circuit")
        self.number, self.left, self.signed = number, left and not signed, signed

    def __neg__(self) -> Natural:
        return Natural(-self.look(), signed=True)

    def __abs__(self) -> Natural:
        return Natural(abs(self.look()), signed=True)

    def look(self) -> int:
        """Its value, which no longer changes."""
        self.left = False
        return self.number

    def pay(self) -> int:
        """What is paid in for it: a quotient straight from its division is rounded up."""
        self.number += self.left
        return self.look()

    def __pow__(self, exponent: int) -> Natural:
        return Natural(self.look() ** exponent, signed=self.signed)

    def __rpow__(self, base: int) -> Natural:
        exponent = self.look()
        if exponent < 0 or (abs(base) > 1 and exponent > 1_000):
            raise Refuses(f"{base} ** {exponent} is no number of an app")
        return Natural(base**exponent, signed=base < 0)

    def __invert__(self) -> Natural:
        return Natural(~operands(self, -1)[1][0], signed=True)

    def __and__(self, other: Any) -> Natural:
        _, (a, b) = operands(self, other)
        return Natural(a & b, signed=is_signed(self) and is_signed(other))

    def __or__(self, other: Any) -> Natural:
        signed, (a, b) = operands(self, other)
        return Natural(a | b, signed=signed)

    def __xor__(self, other: Any) -> Natural:
        signed, (a, b) = operands(self, other)
        return Natural(a ^ b, signed=signed)

    __rand__, __ror__, __rxor__ = __and__, __or__, __xor__

    def __lshift__(self, bits: int | Natural) -> Natural:
        return Natural(self.look() << _shift(bits), signed=self.signed)

    def __rshift__(self, bits: int | Natural) -> Natural:
        return Natural(self.look() >> _shift(bits), signed=self.signed)

    def __rlshift__(self, value: int) -> Natural:
        return Natural(value, signed=value < 0) << self

    def __rrshift__(self, value: int) -> Natural:
        return Natural(value, signed=value < 0) >> self

    def __bool__(self) -> bool:
        return self.look() != 0

    def __hash__(self) -> int:
        return hash(self.look())

    def __index__(self) -> int:
        return self.look()

    def __divmod__(self, other: Any) -> tuple[Natural, Natural]:
        return _divmod(self, 1, other)

    def __floordiv__(self, other: Any) -> Natural:
        return divmod(self, other)[0]

    def __mod__(self, other: Any) -> Natural:
        return divmod(self, other)[1]

    def __rdivmod__(self, other: Any) -> tuple[Natural, Natural]:
        return _divmod(other, 1, self)

    def __rfloordiv__(self, other: Any) -> Natural:
        return _divmod(other, 1, self)[0]

    def __rmod__(self, other: Any) -> Natural:
        return _divmod(other, 1, self)[1]


def number(value: Any) -> int:
    """The integer that an operand is."""
    return value.look() if isinstance(value, Natural) else int(value)


def _shift(bits: int | Natural) -> int:
    return converted(7, bits).number if isinstance(bits, Natural) else bits


def operands(*values: Any) -> tuple[bool, list[int]]:
    """Whether an operation is signed, and its operands, which must be in range then."""
    signed = is_signed(*values)
    return signed, [Natural(number(each), signed=signed).number for each in values]


def _divmod(*values: Any) -> tuple[Natural, Natural]:
    signed, (a, b, c) = operands(*values)
    if c == 0:
        raise Refuses("a division by zero")
    whole, rest = divmod(a * b, c)
    return Natural(whole, left=rest > 0, signed=signed), Natural(rest, signed=signed)


def unsigned(value: Any) -> int:
    """An amount, or another number that must not be negative."""
    return Natural(number(value)).number


def _operator(name: str, made: Callable[..., Any], *, turned: bool = False) -> Callable[..., Any]:
    plain = getattr(int, name)

    def apply(one: Any, other: Any) -> Any:
        signed, (a, b) = operands(one, other)
        found = plain(b, a) if turned else plain(a, b)
        return Natural(found, signed=signed) if made is Natural else made(found)

    return apply


for _name in ("add", "mul", "sub"):
    setattr(Natural, f"__{_name}__", _operator(f"__{_name}__", Natural))
    setattr(Natural, f"__r{_name}__", _operator(f"__{_name}__", Natural, turned=True))
for _name in ("__lt__", "__le__", "__gt__", "__ge__", "__eq__", "__ne__"):
    setattr(Natural, _name, _operator(_name, Yes))


def ceil_div(a: Any, b: Any) -> Natural:
    if is_signed(a, b):
        return -_divmod(a, -1, b)[0]
    return Natural(_divmod(a, 1, b)[0].pay())


def mul_div(a: Any, b: Any, c: Any) -> Natural:
    if is_signed(a, b, c):
        return wide_mul_div(a, b, c)
    found = Natural(number(a) * number(b)) // c
    fits(found.number)
    return found


def wide_mul_div(a: Any, b: Any, c: Any, *, round_up: bool = False) -> Natural:
    if round_up:
        return (
            -_divmod(-Natural(number(a), signed=True), b, c)[0]
            if is_signed(a, b, c)
            else Natural(_divmod(a, b, c)[0].pay())
        )
    return _divmod(a, b, c)[0]


def converted(bits: int, value: Any) -> Natural:
    if (found := unsigned(value)) >> bits:
        raise Refuses(f"{found} does not fit {bits} bits")
    return Natural(found)


def isqrt(a: Any) -> Natural:
    return Natural(math.isqrt(unsigned(a)))


def where(condition: Any, a: Any, b: Any) -> Natural:
    signed, (one, other) = operands(a, b)
    return Natural(one if condition else other, signed=signed)


FUNCTIONS = {"ceil_div": ceil_div, "mul_div": mul_div, "isqrt": isqrt, "where": where}
FUNCTIONS |= {"SATS": "sats", "Map": dict, "Set": dict}  # a `Book` or `Keys` replaces each dict
FUNCTIONS |= {"I64": lambda value: Natural(number(value), signed=True)}
FUNCTIONS |= {
    "U64": lambda value: converted(64, value),
    "U128": lambda value: converted(128, value),
}


class Word(str):
    """A short text, whose comparisons are conditions."""

    __slots__ = ()

    def __eq__(self, other: object) -> Any:
        return Yes(str(self) == str(other))

    def __ne__(self, other: object) -> Any:
        return Yes(str(self) != str(other))

    __hash__ = str.__hash__


FUNCTIONS |= {"len": lambda value: Natural(len(value)) if type(value) is Word else len(value)}


class Holder:
    """A pool, a coin or an order: its fields, and what lies there."""

    def __init__(self, fields: Mapping[str, Any], holds: Mapping[str, int] = {}) -> None:
        vars(self).update(fields, units=Counter(holds))

    def __setattr__(self, name: str, value: Any) -> None:
        if isinstance(value, list):
            value = stored(value, name)
        elif not isinstance(value, Yes | bool):
            value = _kept(value, name)
        vars(self)[name] = value

    def holds(self, token: str) -> Natural:
        return Natural(self.units[token])


def _kept(value: Any, name: str) -> Any:
    """A value as the field with this name keeps it."""
    if isinstance(value, str):
        return Word(value)
    allowed = RANGES.get(name.removesuffix("s"), range(MOST + 1))
    if number(value) not in allowed:
        raise Refuses(f"{name} has no room for it")
    return Natural(number(value), signed=allowed.start < 0)


def stored(items: list[Any], name: str = "") -> list[Any]:
    """Check the items of a list field. The list stays Python's own, with all its aliases."""
    if isinstance(items, list):  # and not a map
        items[:] = [_kept(value, name) for value in items]
    return items


class _Entries:
    """The entries of a map or a set with `U64` keys and room for seven of them."""

    def __init__(self, entries: Mapping[int, int]) -> None:
        self.entries = dict(entries)

    def _put(self, key: Any, value: int) -> None:
        self.entries[fits(number(key))] = value
        if len(self.entries) > 7:
            raise Refuses("full")


class Book(_Entries):
    """A map. As in a `Counter`, a missing key reads as 0."""

    removes = False

    def __getitem__(self, key: Any) -> Natural:
        return self.get(key, 0)

    def __setitem__(self, key: Any, value: Any) -> None:
        self._put(key, fits(number(value)))

    def __delitem__(self, key: Any) -> None:
        if self.removes:
            self.entries.pop(fits(number(key)), None)
        else:
            self._put(key, 0)

    def __contains__(self, key: Any) -> bool:
        return fits(number(key)) in self.entries

    def get(self, key: Any, default: Any) -> Natural:
        return Natural(self.entries.get(fits(number(key)), number(default)))

    def after(self, key: Any, default: Any) -> Natural:
        key = fits(number(key))
        return Natural(min((n for n in self.entries if n > key), default=number(default)))

    def up_to(self, key: Any, default: Any) -> Natural:
        key = fits(number(key))
        return Natural(max((n for n in self.entries if n <= key), default=number(default)))


class RemovingBook(Book):
    """A map whose keys can leave."""

    removes = True


class Keys(_Entries):
    """A set. A key that is taken out keeps its room."""

    def __contains__(self, key: Any) -> bool:
        return bool(self.entries.get(fits(number(key))))

    def add(self, key: Any) -> None:
        self._put(key, 1)

    def discard(self, key: Any) -> None:
        self._put(key, 0)

    def remove(self, key: Any) -> None:
        if key not in self:
            raise Refuses("absent")
        self.discard(key)

    __delitem__ = remove


class _Stores(ast.NodeTransformer):
    """Calls `stored` after each statement that assigns an item of a list field."""

    def visit_Assign(self, node: ast.Assign | ast.AugAssign) -> list[ast.stmt]:
        found: list[ast.stmt] = [node]
        for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
            if isinstance(target, ast.Subscript) and isinstance(target.value, ast.Attribute):
                check = ast.parse(f"stored({ast.unparse(target.value)}, {target.value.attr!r})")
                found += ast.increment_lineno(check, node.lineno - 1).body
        return found

    def visit_AugAssign(self, node: ast.AugAssign) -> list[ast.stmt]:
        return self.visit_Assign(node)


@dataclass
class Call:
    """What `tx` is."""

    pool: Holder
    height: Any
    sender: str = Word("alice")
    coins: list[Holder] = field(default_factory=list)
    orders: list[Holder] = field(default_factory=list)
    paid: list[tuple[str, str, int]] = field(default_factory=list)
    events: list[tuple[str, dict[str, Any]]] = field(default_factory=list)
    made: int = 0

    def require(self, condition: Any, message: str = "") -> None:
        if not condition:
            raise Refuses(message)

    def pay_in(self, token: str, amount: Any, to: Holder | None = None) -> None:
        paid = amount.pay() if isinstance(amount, Natural) else amount
        (to or self.pool).units[token] += unsigned(paid)

    def pay_out(
        self, token: str, amount: Any, to: str | None = None, out_of: Holder | None = None
    ) -> None:
        coin, out = out_of or self.pool, number(amount)
        self.require((to is None) <= out <= coin.units[token], "nothing, or too much")
        coin.units[token] -= out
        self.paid += [(to, token, out)] if to else []

    def leave(self, token: str, amount: Any, there: Holder | None = None) -> None:
        (there or self.pool).units[token] = unsigned(amount)

    def mint(self, shares: Any, to: str | None = None) -> None:
        self.require(number(shares) > 0)
        self.pool.shares = self.pool.shares + shares
        self.made += number(shares)
        self.paid += [(to, "shares", number(shares))] if to else []

    def buy_shares(self, token: str, amount: Any, of: Any, to: str | None = None) -> None:
        count, price = self.pool.shares + 1, Natural(unsigned(of) + 1)
        shares = mul_div(unsigned(amount), count, price)
        self.pay_in(token, mul_div(shares, price, count))
        self.mint(shares, to)

    def mint_share(self, amount: Any, of: Any) -> None:
        self.mint(mul_div(unsigned(amount), self.pool.shares + 1, Natural(unsigned(of) + 1)))

    def burn_share(self, shares: Any, of: Any) -> Natural:
        worth = mul_div(unsigned(shares), Natural(unsigned(of) + 1), self.pool.shares + 1)
        self.burn(shares)
        return worth

    def burn(self, shares: Any) -> None:
        self.require(number(shares) > 0)
        self.pool.shares = self.pool.shares - number(shares)
        self.made -= number(shares)

    def open(self, coin: Holder, holding: Mapping[str, Any] = {}) -> None:
        self.pool.opened = self.pool.opened + 1
        coin.serial = self.pool.opened
        self.coins.append(coin)
        for token, amount in holding.items():
            coin.units[token] += unsigned(amount)

    def close(self, coin: Holder) -> None:
        self.coins.remove(coin)

    def give(self, coin: Holder, owner: str) -> None:
        coin.owner = owner

    def emit(self, name: str, /, **parts: Any) -> None:
        for value in parts.values():
            if isinstance(value, Natural):
                _kept(value, "tick" if value.signed else "big")
        self.events.append((name, parts))


def plain(value: Any) -> Any:
    """A result as Python's own number or answer."""
    if isinstance(value, list):
        return [*map(plain, value)]
    return value.yes if isinstance(value, Yes) else number(value)


def run(source: str, name: str, pool: Holder, tx: Call, given: Mapping[str, Any]) -> Any:
    """Run a method of a class body's source; returns its answer. Raises `Refuses`."""
    beside = {**FUNCTIONS, "action": lambda method: method, "Escrow": Holder, "Guarded": Holder}
    beside["stored"] = stored
    beside["mul_div"] = wide_mul_div if "U128" in source else mul_div
    exec(_compiled(source), beside)
    methods = {n: m for n, m in vars(beside["App"]).items() if callable(m) and n != "Box"}
    for method, function in methods.items():
        if not isinstance(function, type):
            vars(pool)[method] = function.__get__(pool)
    vars(pool).update(Box=_new, height=tx.height)
    try:
        answer = getattr(pool, name)(tx, **given)
    except (AssertionError, IndexError, ValueError) as refusal:
        raise Refuses(str(refusal)) from refusal
    for coin in (pool, *tx.coins, *tx.orders):
        for units in coin.units.values():
            fits(units)
    return answer


@lru_cache(maxsize=1)
def _compiled(source: str) -> Any:
    tree = _Stores().visit(ast.parse(f"class App:\n{source}"))
    return compile(tree, "plain", "exec", __future__.annotations.compiler_flag, dont_inherit=True)


def _new(**fields: Any) -> Holder:
    """A coin with these fields, which have to fit."""
    coin = Holder({"serial": 0, "marks": stored([0] * 3)})
    for name, value in fields.items():
        setattr(coin, name, value)
    return coin
