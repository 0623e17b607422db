"""Removes unnecessary parentheses from formulas in error messages.

The compiler names a computed value with parentheses around each step, such as `((a + b) * c)`. This
module returns `(a + b) * c`. Text that is not such a formula is returned unchanged, because the
description of a third party's app may contain any name.
"""

from __future__ import annotations

import ast
import re

MAX_FORMULA_LENGTH = 200
"""Maximum number of characters in a name that the compiler makes."""

OPERATORS = ("<=", ">=", "==", "!=", "//", "<", ">", "+", "-", "*", "%", "&", "|", "is")

_SEPARATORS = re.compile(rf"( (?:{'|'.join(map(re.escape, OPERATORS))}) |, |[()~])")

_SIGN_TEST = re.compile(r"\(0 - -\d{10}")
"""The compiler finds a sign by subtracting the lowest value. Names are part of an app's id."""


def simplify_formula(name: str, factor: int = 1) -> str:
    """Return the formula that names a value, without unnecessary parentheses.

    With `factor`, returns the name without this leading factor. The result is empty if the name
    does not begin with the factor, or if it is the compiler's own formula for a number's sign.
    """
    if _SIGN_TEST.search(name):
        return ""
    if len(name) > MAX_FORMULA_LENGTH:
        return name if factor == 1 else ""
    parts = _SEPARATORS.split(name)  # for Python's parser, `USD in the pool` must become one word
    words = [f"_{i}" if i % 2 == 0 and part else part for i, part in enumerate(parts)]
    try:
        expression = ast.parse("".join(words), mode="eval").body
    except SyntaxError:
        return name if factor == 1 else ""
    if factor > 1:
        match expression:
            case ast.BinOp(ast.Name(placeholder), ast.Mult(), rest) if parts[
                int(placeholder[1:])
            ] == str(factor):
                expression = rest
            case _:
                return ""
    return re.sub(r"_(\d+)", lambda match: parts[int(match[1])], ast.unparse(expression))
