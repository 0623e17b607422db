"""Finds code that overlooks that `tx.pay_in` rounds a quotient up, if that is its first use."""

from __future__ import annotations

import ast
import math
from collections import Counter
from collections.abc import Collection, Iterator
from itertools import combinations
from types import FunctionType

from grail.contract.checks.departures.operations import (
    Invocation,
    Opcode,
    SourcePath,
    TracedOperation,
    collect_inputs,
    collect_reachable,
)
from grail.contract.datatypes.values import I64, U64, U128
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source
from grail.zk import location

_CONSTANT_TERM = -1
_MAX_TERMS = 64
_SIGN_PRESERVING = "mul_div", "ceil_div", "where", "min", "max", "abs", "sum"


def find_rounding_mistakes(
    path: SourcePath, views: Collection[FunctionType], signed_names: Collection[str]
) -> Iterator[Doubt]:
    """Yield a warning for each paid quotient whose rounding the other code contradicts."""
    for payment in (op for op in path.operations if op.is_call("tx.pay_in")):
        quotient = payment.get_argument(1, "amount")
        if not quotient or not _is_quotient(quotient) or not _is_unsigned(quotient, signed_names):
            continue
        if _is_exact(quotient, path):
            continue
        if quotient.uses[0] is payment:
            problem = _explain_rounding_up(quotient, path, views)
        else:
            problem = _explain_rounding_down(quotient)
        if problem:
            line = payment.line if _is_from_divmod(quotient) else quotient.line
            yield Doubt(line, problem, _suggest_explicit_rounding(quotient))


def _is_quotient(value: TracedOperation) -> bool:
    if value.is_call("mul_div"):
        return len(value.operands) == 3 and not any(
            flag.constant is not False for flag in value.keywords.values()
        )
    return value.operator == "FloorDiv" and value.operands[1].constant != 1


def _is_exact(quotient: TracedOperation, path: SourcePath) -> bool:
    """Recognize `n * (n + 1) // 2`, and a factor that is a multiple of the divisor on this path."""
    *dividends, divisor = quotient.operands
    factors = {factor for dividend in dividends for factor in _collect_factors(dividend)}
    if any(_is_multiple(factor, divisor) for factor in factors):
        return True
    if divisor.constant == 2 and any(_differ_by_odd(*pair) for pair in combinations(factors, 2)):
        return True
    keys = {factor.key for factor in factors}
    remainders = (op.operands for op in path.zeros if op.operator == "Mod")
    return any(value.key in keys and _is_multiple(step, divisor) for value, step in remainders)


def _collect_factors(product: TracedOperation) -> set[TracedOperation]:
    return collect_reachable(product, lambda op: op.inputs if op.operator == "Mult" else [])


def _is_multiple(value: TracedOperation, divisor: TracedOperation) -> bool:
    if isinstance(value.constant, int) and isinstance(divisor.constant, int) and divisor.constant:
        return value.constant % divisor.constant == 0
    return value.key == divisor.key


def _differ_by_odd(left: TracedOperation, right: TracedOperation) -> bool:
    """Return whether one of two values is always even, and the other odd."""
    odd_terms = set[int]()
    for term, _ in (*_list_terms(left), *_list_terms(right)):
        constants = (factor.constant for factor in _collect_factors(term))
        is_even = any(isinstance(number, int) and number % 2 == 0 for number in constants)
        if not is_even and (isinstance(term.constant, int) or term.operator not in {"Add", "Sub"}):
            odd_terms ^= {_CONSTANT_TERM if isinstance(term.constant, int) else term.key}
    return odd_terms == {_CONSTANT_TERM}


def _is_from_divmod(quotient: TracedOperation) -> bool:
    return quotient.operator == "FloorDiv" and isinstance(quotient.node, ast.Call)


def _is_unsigned(quotient: TracedOperation, signed_names: Collection[str]) -> bool:
    """Return False for a signed number and for Python's own `int`, which are never rounded up."""

    def list_operands(op: TracedOperation) -> list[TracedOperation]:
        is_transparent = op.opcode in (Opcode.ARITHMETIC, Opcode.ITEM, Opcode.COLLECTION)
        return op.inputs if is_transparent or op.is_call(*_SIGN_PRESERVING) else []

    operands = collect_reachable(quotient, list_operands)
    signs = {I64.__name__, "USub", "fixed_ln", *signed_names}
    if any(op.name in signs or (type(op.constant) is int and op.constant < 0) for op in operands):
        return False
    return not all(
        op.opcode is Opcode.CONSTANT
        or op.is_call("int", "len", "range", "bit_length", "bit_count")
        or op.constant is math.isqrt
        for op in operands
        if not list_operands(op)
    )


def _explain_rounding_up(
    quotient: TracedOperation, path: SourcePath, views: Collection[FunctionType]
) -> str:
    prefix = f"tx.pay_in rounds `{ast.unparse(quotient.node)}` up"
    if _is_rounding_idiom(quotient):
        return f"{prefix}, although the formula already rounds, so it can take one unit too much"
    if product := _find_product_with_divisor(quotient):
        return (
            f"{prefix}, so the product at {location.format_location(*product.line)} can "
            "exceed the dividend"
        )
    if _is_from_divmod(quotient):
        remainder = path.operations[path.operations.index(quotient) + 1]
        if remainder.uses or quotient.uses[1:]:
            return f"{prefix}, so the quotient no longer matches the remainder"
    invocation: Invocation | None = quotient.invocation
    while invocation:
        result = invocation.result
        if result and invocation.function in views:
            results = result.operands if result.opcode is Opcode.COLLECTION else [result]
            if quotient in results:
                return (
                    f"{prefix}, but the view method {invocation.function.__name__} rounds it down"
                )
        invocation = invocation.caller
    for twin in (op for op in path.operations if op.key == quotient.key and op.uses):
        use = twin.uses[0]
        # `n - n // 100` deducts a fee of its own, which only has the same rate.
        is_deduction = use.operator == "Sub" and use.operands[0] in collect_inputs(twin)
        if not is_deduction and not use.is_call("tx.pay_in", U64.__name__, U128.__name__):
            place = location.format_location(*twin.line)
            return f"{prefix}, but the same division at {place} rounds down; change both"
    return ""


def _find_product_with_divisor(quotient: TracedOperation) -> TracedOperation | None:
    factors = {quotient.key, quotient.operands[-1].key}
    products = (use for use in quotient.uses if use.name in {"Mult", "mul_div"})
    return next((op for op in products if {a.key for a in op.operands[:2]} == factors), None)


def _explain_rounding_down(quotient: TracedOperation) -> str:
    if quotient.uses[0].is_call("tx.pay_in") or _is_rounding_idiom(quotient):
        return ""
    if _is_from_divmod(quotient) or not all(
        use.opcode in (Opcode.COMPARISON, Opcode.BRANCH, Opcode.RESULT)
        or use.is_call("tx.emit", "tx.pay_in")
        for use in quotient.uses
    ):
        return ""
    return (
        f"tx.pay_in takes `{ast.unparse(quotient.node)}` rounded down, in the sender's favour, "
        f"because {location.format_location(*quotient.uses[0].line)} uses it first"
    )


def _list_terms(value: TracedOperation, sign: int = 1) -> list[tuple[TracedOperation, int]]:
    """Return a sum, its partial sums and its terms, each with its sign."""
    terms = [(value, sign)]
    for term, term_sign in terms:  # grows
        if term.operator in {"Add", "Sub"} and len(terms) < _MAX_TERMS:
            left, right = term.operands
            terms += [
                (left, term_sign),
                (right, term_sign if term.operator == "Add" else -term_sign),
            ]
    return terms


def _sum_terms(value: TracedOperation, *subtrahends: TracedOperation) -> Counter[int]:
    """Return the coefficient of each term of a difference, by its key."""
    coefficients = Counter[int]()
    negative_terms = (term for other in subtrahends for term in _list_terms(other, -1))
    for term, sign in (*_list_terms(value), *negative_terms):
        if isinstance(term.constant, int):
            coefficients[_CONSTANT_TERM] += sign * term.constant
        elif term.operator not in {"Add", "Sub"}:
            coefficients[term.key] += sign
    return coefficients


def _is_rounding_idiom(quotient: TracedOperation) -> bool:
    """Recognize `(a + b - 1) // b` and `(a + b // 2) // b`, in any order of their terms."""
    if quotient.operator != "FloorDiv":
        return False
    dividend, divisor = quotient.operands
    rest = _sum_terms(dividend, divisor)
    divisor_terms = _sum_terms(divisor).keys() - {_CONSTANT_TERM}
    if rest[_CONSTANT_TERM] == -1 and not any(rest[key] for key in divisor_terms):
        return True
    for term in (term for term, sign in _list_terms(dividend)[1:] if sign > 0):
        if isinstance(divisor.constant, int) and isinstance(term.constant, int):
            if term.constant in (divisor.constant - 1, divisor.constant // 2):
                return True
        elif term.operator in {"FloorDiv", "RShift"} and term.operands[0].key == divisor.key:
            halving_operand = 2 if term.operator == "FloorDiv" else 1
            if term.operands[1].constant == halving_operand:
                return True
    return False


def _suggest_explicit_rounding(quotient: TracedOperation) -> str:
    ceil_div, u64 = (
        name if source.resolve_name(quotient.invocation.function, name) else f"grail.{name}"
        for name in ("ceil_div", U64.__name__)
    )
    node = quotient.node
    assignment = ""
    if isinstance(node, ast.AugAssign):
        assignment = f"{ast.unparse(node.target)} = "
        node = ast.BinOp(node.target, node.op, node.value)
    floor = f"{assignment}{u64}({ast.unparse(node)})"
    if isinstance(node, ast.Call):
        arguments = ", ".join(map(ast.unparse, node.args))
        if _is_from_divmod(quotient):
            return f"wrap the amount in `{u64}(...)` for Python's result"
        ceiling = f"{ast.unparse(node.func)}({arguments}, round_up=True)"
    else:
        assert isinstance(node, ast.BinOp)
        is_idiom = _is_rounding_idiom(quotient)
        dividend = _find_original_dividend(quotient, node) if is_idiom else node.left
        if dividend is None:
            return f"write `{floor}` for Python's result. To round up, prefer {ceil_div}"
        ceiling = f"{assignment}{ceil_div}({ast.unparse(dividend)}, {ast.unparse(node.right)})"
    if _find_product_with_divisor(quotient) and not _is_rounding_idiom(quotient):
        return f"write `{floor}` for Python's result; or `{ceiling}` if you mean to round up"
    return f"write `{ceiling}` to round up, or `{floor}` for Python's result"


def _find_original_dividend(quotient: TracedOperation, node: ast.BinOp) -> ast.AST | None:
    """Return the `a` of `(a + b - 1) // b`, if it is one expression there."""
    for part in ast.walk(node.left):
        value = quotient.invocation.values.get(part)
        if value and _sum_terms(*quotient.operands, value) == Counter({_CONSTANT_TERM: -1}):
            return part
    return None
