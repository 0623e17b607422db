"""Formulas over integers. Equal terms are one object, so `is` compares them.

Each constructor simplifies, also by the least and greatest value that a term can have. The order of
operands depends only on their content, so one class gives the same queries in every run.
"""

from __future__ import annotations

import math
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Any
from weakref import WeakValueDictionary

INFINITY = math.inf
_HUGE = 1 << 500
"""A larger limit counts as infinite, so that products of limits still convert to floats."""

BINDERS = frozenset({"all", "sum", "rest"})
"""The operators whose `data` has bound variables. A "rest" is a sum that is not taken apart."""

CONDITIONS = frozenset({"bool", "not", "and", "<=", "=", "all"})


class Term:
    """An integer from `low` to `high`, or a condition. `free` has its variables of outer loops."""

    __slots__ = ("__weakref__", "args", "data", "depth", "free", "high", "low", "op", "rank")

    def __init__(self, op: str, args: Terms, data: Any, low: float, high: float) -> None:
        self.op = op
        self.args = args
        self.data = data
        self.low = -INFINITY if low < -_HUGE else min(low, _HUGE)
        self.high = INFINITY if high > _HUGE else max(high, -_HUGE)
        self.free: frozenset[Term] = frozenset().union(*(arg.free for arg in args))
        self.depth: int = max((arg.depth for arg in args), default=0)
        label = f"{data:x}" if op == "int" else getattr(data, "name", data)
        if op in BINDERS:
            self.free = self.free.difference(data)
            self.depth += 1
            label = ""
        elif op == "bound":
            self.free = frozenset([self])
        self.rank: int = hash((zlib.crc32(f"{op} {label}".encode()), *map(_rank, args)))


Terms = tuple[Term, ...]
_rank = attrgetter("rank")
_terms: WeakValueDictionary[object, Term] = WeakValueDictionary()


def _intern_term(
    op: str, args: Terms = (), data: Any = None, low: float = -INFINITY, high: float = INFINITY
) -> Term:
    key = op, args, data, low, high
    return _terms.get(key) or _terms.setdefault(key, Term(*key))


@dataclass(frozen=True, eq=False)
class Function:
    """A function of which the solver knows only its limits, and `facts(result, *arguments)`.

    A hash has `compute`. A column of a map has the name of its `table` instead.
    """

    name: str
    low: float = -INFINITY
    high: float = INFINITY
    facts: Callable[..., Term] | None = None
    compute: Callable[..., int] | None = None
    table: str = ""

    def __call__(self, *args: Term) -> Term:
        """Return the function's result."""
        return _intern_term("apply", args, self, self.low, self.high)


def integer(value: int) -> Term:
    """Return a constant."""
    return _intern_term("int", (), int(value), int(value), int(value))


def variable(name: str, allowed: range) -> Term:
    """Return the unknown with this name."""
    return _intern_term("variable", (), name, allowed.start, allowed.stop - 1)


def bound(sort: str, name: object) -> Term:
    """Return a variable for `for_all` or `total`. Its sort is the name of its type."""
    return _intern_term("bound", (), (sort, name))


TRUE = _intern_term("bool", data=True)
FALSE = _intern_term("bool", data=False)
ZERO = integer(0)
ONE = integer(1)

# ---- integers


def _split_factors(term: Term) -> tuple[int, Terms]:
    parts = term.args if term.op == "*" else (term,)
    return (parts[0].data, parts[1:]) if parts[0].op == "int" else (1, parts)


def _build_product(scale: int, factors: Terms) -> Term:
    if not scale or not factors:
        return integer(scale)
    args = factors if scale == 1 else (integer(scale), *factors)
    if len(args) == 1:
        return args[0]
    low = args[0].low
    high = args[0].high
    for factor in args[1:]:
        ends = [a * b if a and b else 0 for a in (low, high) for b in (factor.low, factor.high)]
        low = -INFINITY if min(ends) < -_HUGE else min(*ends, _HUGE)
        high = INFINITY if max(ends) > _HUGE else max(*ends, -_HUGE)
    return _intern_term("*", args, None, low, high)


def add(*terms: Term) -> Term:
    """Return a sum."""
    scales: dict[Terms, int] = {}
    for term in terms:
        for scale, factors in map(_split_factors, term.args if term.op == "+" else (term,)):
            scales[factors] = scales.get(factors, 0) + scale
    args = sorted(
        (_build_product(scale, factors) for factors, scale in scales.items() if scale), key=_rank
    )
    if len(args) < 2:
        return args[0] if args else ZERO
    return _intern_term("+", tuple(args), None, sum(a.low for a in args), sum(a.high for a in args))


def mul(*terms: Term) -> Term:
    """Return a product."""
    parts = list(map(_split_factors, terms))
    scale = math.prod(coefficient for coefficient, _ in parts)
    factors = sorted((factor for _, several in parts for factor in several), key=_rank)
    if len(factors) == 1 and factors[0].op == "+":
        return add(*(mul(integer(scale), addend) for addend in factors[0].args))
    if len(factors) > 64:
        raise OverflowError("a product of more than 64 unknown numbers")
    return _build_product(scale, tuple(factors))


def neg(a: Term) -> Term:
    """Return `-a`."""
    return mul(integer(-1), a)


def sub(a: Term, b: Term) -> Term:
    """Return `a - b`."""
    return add(a, neg(b))


def div(a: Term, b: Term) -> Term:
    """Return `a // b`, and 0 if `b` is 0."""
    if a is ZERO or b is ZERO or (a.low >= 0 and a.high < b.low):
        return ZERO
    if b is ONE:
        return a
    if a.op == b.op == "int":
        return integer(a.data // b.data)
    limit = max(-a.low, a.high)
    if b.low > 0 and limit < INFINITY:
        limit = -(-limit // b.low)
    return _intern_term("//", (a, b), None, 0 if min(a.low, b.low) >= 0 else -limit, limit)


def mod(a: Term, b: Term) -> Term:
    """Return `a % b`, and `a` if `b` is 0."""
    quotient = div(a, b)
    if b.op == "int" and b.data > 1 and quotient.op != "int":
        return _intern_term("%", (a, b), None, 0, b.data - 1)
    return sub(a, mul(b, quotient))


def root(a: Term) -> Term:
    """Return `isqrt(a)`, and 0 if `a` is negative."""
    if a.op == "int":
        return integer(math.isqrt(max(0, a.data)))
    limit = math.isqrt(max(0, int(a.high))) if a.high < INFINITY else INFINITY
    return _intern_term("root", (a,), None, 0, limit)


def choice(test: Term, a: Term, b: Term) -> Term:
    """Return `a if test else b`, for two integers or two conditions."""
    if test.op == "bool" or a is b:
        return b if test is FALSE else a
    if test.op == "not":
        return choice(test.args[0], b, a)
    if a.op not in CONDITIONS:
        return _intern_term("ite", (test, a, b), None, min(a.low, b.low), max(a.high, b.high))
    if a is FALSE or b is FALSE:
        return and_(test, a) if b is FALSE else and_(not_(test), b)
    return and_(implies(test, a), or_(test, b))


def bit(test: Term) -> Term:
    """Return 1 if a condition holds, and else 0."""
    if test.op == "=" and ONE in test.args and all(0 <= a.low <= a.high <= 1 for a in test.args):
        return test.args[1] if test.args[0] is ONE else test.args[0]
    return choice(test, ONE, ZERO)


# ---- conditions


def boolean(value: object) -> Term:
    """Return a constant condition."""
    return TRUE if value else FALSE


def at_most(a: Term, b: Term) -> Term:
    """Return `a <= b`."""
    gap = sub(b, a)
    if gap.low >= 0:
        return TRUE
    if gap.high < 0:
        return FALSE
    return _intern_term("<=", (a, b))


def less(a: Term, b: Term) -> Term:
    """Return `a < b`."""
    return not_(at_most(b, a))


def equal(a: Term, b: Term) -> Term:
    """Return `a == b`, for integers."""
    if a is b or a.high < b.low or b.high < a.low:
        return boolean(a is b)
    if (gap := sub(b, a)).op == "int":
        return boolean(gap is ZERO)
    for one, other in (a, b), (b, a):
        if one.op == "ite" and other.op == one.args[1].op == one.args[2].op == "int":
            return choice(one.args[0], *(equal(branch, other) for branch in one.args[1:]))
    return _intern_term("=", tuple(sorted((a, b), key=_rank)))


def rows_equal(left: Sequence[Term], right: Sequence[Term]) -> Term:
    """Return whether two rows are equal."""
    return and_(*(equal(a, b) for a, b in zip(left, right, strict=True)))


def within(a: Term, allowed: range) -> Term:
    """Return `a in allowed`."""
    return and_(at_most(integer(allowed.start), a), less(a, integer(allowed.stop)))


def not_(a: Term) -> Term:
    """Return `not a`."""
    if a.op == "bool":
        return boolean(a is FALSE)
    return a.args[0] if a.op == "not" else _intern_term("not", (a,))


def conjuncts(term: Term) -> Terms:
    """Return the conditions that `and_` joined into this term."""
    if term.op == "and":
        return term.args
    return () if term is TRUE else (term,)


def and_(*terms: Term) -> Term:
    """Return whether all conditions hold."""
    args = dict.fromkeys(conjunct for term in terms for conjunct in conjuncts(term))
    if FALSE in args or any(arg.op == "not" and arg.args[0] in args for arg in args):
        return FALSE
    return _intern_term("and", tuple(args)) if len(args) > 1 else next(iter(args), TRUE)


def or_(*terms: Term) -> Term:
    """Return whether some condition holds."""
    return not_(and_(*map(not_, terms)))


def implies(a: Term, b: Term) -> Term:
    """Return `not a or b`."""
    return not_(and_(a, not_(b)))


# ---- loops. Their `guard` must hold for only finitely many keys.


def _build_binder(op: str, keys: Terms, guard: Term, body: Term) -> Term:
    if op == "all":
        return TRUE if implies(guard, body) is TRUE else _intern_term(op, (guard, body), keys)
    if guard is FALSE or body is ZERO:
        return ZERO
    return _intern_term(op, (guard, body), keys, 0 if body.low >= 0 else -INFINITY)


def _build_canonical_binder(op: str, keys: Terms, *args: Term) -> Term:
    """Name the keys after the depth of the inner loops, so that equal loops are one term."""
    depth = max(arg.depth for arg in args)
    names = {key: bound(key.data[0], (depth, index)) for index, key in enumerate(keys)}
    return _build_binder(op, tuple(names.values()), *(substitute(arg, names) for arg in args))


def for_all(keys: Terms, guard: Term, body: Term) -> Term:
    """Return `all(body for keys if guard)`."""
    return _build_canonical_binder("all", keys, guard, body)


def exists(keys: Terms, guard: Term) -> Term:
    """Return whether the guard holds for some key."""
    return not_(for_all(keys, guard, FALSE))


def total(keys: Terms, guard: Term, body: Term, op: str = "sum") -> Term:
    """Return `sum(body for keys if guard)`. The sums of all inner maps become one sum."""
    if body.op == "sum" and guard is exists(body.data, body.args[0]):
        return _build_canonical_binder(op, (*keys, *body.data), *body.args)
    return _build_canonical_binder(op, keys, guard, body)


# ---- whole terms


def walk(terms: Iterable[Term], enters: Callable[[Term], object] = bool) -> Iterator[Term]:
    """Yield each subterm once, after its operands. Operands count only if `enters(term)`."""
    seen = set[Term]()
    stack = [(term, False) for term in terms][::-1]
    while stack:
        term, is_ready = stack.pop()
        if is_ready:
            yield term
        elif term not in seen:
            seen.add(term)
            stack.append((term, True))
            if term.args and enters(term):
                stack += [(operand, False) for operand in term.args[::-1]]


def is_no_loop(term: Term) -> bool:
    """Return whether a term is not a loop, for a `walk` that stays outside of loops."""
    return term.op not in BINDERS


_CONSTRUCTORS: Mapping[str, Callable[..., Term]] = {
    "+": add,
    "*": mul,
    "//": div,
    "%": mod,
    "root": root,
    "ite": choice,
    "not": not_,
    "and": and_,
    "<=": at_most,
    "=": equal,
}


def substitute(expression: Term, replacements: Mapping[Term, Term]) -> Term:
    """Replace bound variables, or terms that have them."""
    keys = frozenset[Term]().union(*(term.free for term in replacements))
    results = dict(replacements)
    for term in walk([expression], lambda each: each.free & keys and is_no_loop(each)):
        if term in results or not term.args or not term.free & keys:
            results.setdefault(term, term)
        elif term.op in BINDERS:
            outer = {
                old: new for old, new in replacements.items() if old.free.isdisjoint(term.data)
            }
            if any(new.free.intersection(term.data) for new in outer.values()):
                raise OverflowError("loops that are nested too deeply")
            results[term] = _build_binder(
                term.op, term.data, *(substitute(a, outer) for a in term.args)
            )
        else:
            constructor = _CONSTRUCTORS.get(term.op, term.data)
            results[term] = constructor(*(results[operand] for operand in term.args))
    return results[expression]
