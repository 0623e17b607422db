"""True facts about loops over maps and coins, for a solver that sees each loop as one unknown.

- An `all` holds for each key that the query names. If it is false, some key shows that.
- A sum has an addend for each key that the query names, and a rest. The rest is split into sums of
  products of columns, which are the same unknowns before and after a call.

A fact that is left out can cost a proof, but cannot make a false one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache

from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms

MAX_KEYS = 24
MAX_PRODUCTS = 64


def find_pinned_key(test: Term, keys: Terms) -> Terms | None:
    """Return the only key for which a condition can hold, if the condition names it."""
    values: dict[Term, Term] = {}
    for condition in t.conjuncts(test):
        if condition.op == "=":
            # The key may be on either side of the equation.
            pairs = (condition.args, condition.args[::-1])
            values |= {side: other_side for side, other_side in pairs if not other_side.free}
    if values.keys() >= set(keys):
        return tuple(values[key] for key in keys)
    return None


@lru_cache(256)
def _find_pins(loop: Term) -> dict[Term, Terms]:
    inside = t.walk(loop.args, lambda term: term.free)
    return {term: key for term in inside if term.free and (key := find_pinned_key(term, loop.data))}


Pattern = tuple[str, tuple[int, ...]]
"""A table, and the parts of its keys at which a loop has its variables."""


@lru_cache(1024)
def _find_patterns(part: Term, keys: Terms) -> frozenset[Pattern]:
    patterns: set[Pattern] = set()
    for term in t.walk([part], lambda subterm: subterm.free):
        if term.op == "apply" and term.data.table and set(keys) <= set(term.args):
            positions = tuple(map(term.args.index, keys))
            patterns.add((term.data.table, positions))
    return frozenset(patterns)


def _find_accessed_keys(loops: Sequence[Term], reads: Sequence[Term]) -> list[Terms]:
    """Return the keys at which the tables of some loops are written or read."""
    keys = [key for loop in loops for key in _find_pins(loop).values()]
    patterns: set[Pattern] = set()
    for loop in loops:
        for part in loop.args:
            patterns.update(_find_patterns(part, loop.data))
    for table, positions in sorted(patterns):
        for read in reads:
            if read.data.table != table:
                continue
            keys.append(tuple(read.args[index] for index in positions))
    closed_keys = [key for key in dict.fromkeys(keys) if not any(term.free for term in key)]
    return closed_keys[:MAX_KEYS]


@lru_cache(1024)
def _instantiate_loop(loop: Term, key: Terms) -> Terms:
    replacements = dict(zip(loop.data, key, strict=True))
    return tuple(t.substitute(operand, replacements) for operand in loop.args)


@lru_cache(1024)
def _measure_nesting(loop: Term) -> int:
    """Return the depth of a loop, without the inner loops that do not depend on it."""
    inner = t.walk(loop.args, lambda each: each.free and t.is_no_loop(each))
    return 1 + max(
        (_measure_nesting(term) for term in inner if term.free and term.op in t.BINDERS), default=0
    )


def loop_facts(query: Sequence[Term]) -> list[Term]:
    """Return facts about the loops in a query, from the outer loops to the inner ones."""
    facts: list[Term] = []
    assumed = set(query)
    has_alls = any(term.op == "all" for term in t.walk(query))

    def with_op(op: str) -> list[Term]:
        terms = (term for term in t.walk([*query, *facts]) if term.op == op)
        return [
            term
            for term in terms
            if op == "apply" or (not term.free and _measure_nesting(term) == depth)
        ]

    for depth in range(max((term.depth for term in query), default=0), 0, -1):  # noqa: B007
        groups: dict[object, list[Term]] = {}
        for loop in with_op("sum"):
            groups.setdefault(_find_patterns(loop.args[0], loop.data) or loop, []).append(loop)
        reads = with_op("apply")
        for sums in groups.values():
            keys = _find_accessed_keys(sums, reads)
            facts += [fact for loop in sums for fact in _split_sum(loop, keys, has_alls)]
        alls = with_op("all")
        for loop in (term for term in alls if term not in assumed):
            key = tuple(t.Function(f"key {len(facts)}.{at}")() for at in range(len(loop.data)))
            facts.append(t.or_(loop, t.not_(t.implies(*_instantiate_loop(loop, key)))))
        reads = with_op("apply")
        for loop in alls:
            facts += [
                t.implies(loop, t.implies(*_instantiate_loop(loop, key)))
                for key in _find_accessed_keys([loop], reads)
            ]
        for loop in with_op("sum") if alls else ():
            facts.extend(_bound_count(loop, reads))
    return list(dict.fromkeys(facts))


def _bound_count(loop: Term, reads: Sequence[Term]) -> Iterator[Term]:
    """Yield that a count includes each key, also one that only shows an `all` to be false."""
    _, body = loop.args
    if body.low >= 0 and body.high <= 1:
        for key in _find_accessed_keys([loop], reads):
            guard, addend = _instantiate_loop(loop, key)
            yield t.implies(guard, t.at_most(addend, loop))


def _split_sum(loop: Term, keys: Sequence[Terms], has_alls: bool) -> Iterator[Term]:
    """Yield the facts about a sum. Some are of use only if the query `has_alls`."""
    addends = []
    for index, key in enumerate(keys):
        guard, value = _instantiate_loop(loop, key)
        addends.append(t.choice(t.and_(guard, _is_other(key, keys[:index])), value, t.ZERO))
    impossible = {test: t.FALSE for test, key in _find_pins(loop).items() if key in keys}
    guard, value = (t.substitute(operand, impossible) for operand in loop.args)
    guard = t.and_(guard, _is_other(loop.data, keys))
    rests = {
        product: t.total(loop.data, guard, product, "rest")
        for _, product in _expand_products(value)
    }
    remainder = t.add(
        *(t.mul(factor, rests[product]) for factor, product in _expand_products(value))
    )
    yield t.equal(loop, t.add(*addends, remainder))
    for addend, rest in (rests | {value: remainder} if has_alls else rests).items():
        is_natural = t.for_all(loop.data, guard, t.at_most(t.ZERO, addend))
        yield t.implies(is_natural, t.at_most(t.ZERO, rest))
    if has_alls:
        yield t.implies(
            t.for_all(loop.data, guard, t.equal(value, t.ZERO)), t.equal(remainder, t.ZERO)
        )


def _is_other(key: Terms, keys: Sequence[Terms]) -> Term:
    return t.not_(t.or_(*(t.rows_equal(key, other) for other in keys)))


@lru_cache(256)
def _expand_products(term: Term) -> list[tuple[Term, Term]]:
    """Write a term as a sum of products: a factor without the key, and a factor with it."""
    if not term.free:
        return [(term, t.ONE)]
    parts = [(t.ONE, term)]
    if term.op == "+":
        parts = [part for operand in term.args for part in _expand_products(operand)]
    elif term.op == "*":
        parts = [(t.ONE, t.ONE)]
        for operand in term.args:
            parts = [
                (t.mul(a, b), t.mul(x, y)) for a, x in parts for b, y in _expand_products(operand)
            ]
            if len(parts) > MAX_PRODUCTS:
                break
    elif term.op == "ite":
        condition, if_true, if_false = term.args
        parts = []
        for test, side in ((condition, if_true), (t.not_(condition), if_false)):
            for coefficient, keyed_factor in _expand_products(side):
                if coefficient is t.ZERO:
                    continue
                if test.free:  # the test depends on the key, so it cannot leave the sum
                    parts.append((coefficient, t.choice(test, keyed_factor, t.ZERO)))
                else:
                    parts.append((t.choice(test, coefficient, t.ZERO), keyed_factor))
    return parts if len(parts) <= MAX_PRODUCTS else [(t.ONE, term)]
