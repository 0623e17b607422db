"""What to write in place of the functions and attributes of `int` that an app's numbers lack."""

from __future__ import annotations

import math
import operator
from collections.abc import Mapping

_DIGITS_HINT = "compute with the number, not with its digits: bit i of n is (n >> i) & 1"
_TABLE_HINT = "compute a tuple of the results outside the class, and write TABLE[n]"
_GCD_HINT = "write Euclid's loop with a fixed number of rounds: if b: a, b = b, a % b"
_RATIO_HINT = "an integer n is the ratio (n, 1): write n or 1"

_FUNCTION_HINTS: Mapping[object, str] = {
    **dict.fromkeys((bin, oct, hex), _DIGITS_HINT),
    **dict.fromkeys((chr, math.factorial), _TABLE_HINT),
    **dict.fromkeys((math.comb, math.perm), f"multiply, as in n * (n - 1) // 2; or {_TABLE_HINT}"),
    bytearray: "use a Bytes32, or a list of numbers",
    **dict.fromkeys((math.log, math.log10), "write grail.fixed_ln(n)"),
    math.log2: "write n.bit_length() - 1 for its integer part",
    math.exp: "write grail.fixed_exp(n)",
    math.pow: "write n ** 2 for a constant exponent, or grail.fixed_pow(base, exponent)",
    math.gcd: _GCD_HINT,
    math.lcm: f"divide a * b by the greatest common divisor. For that, {_GCD_HINT}",
    enumerate: "count from 0, and add the start: start + i",
    slice: "write the slice in its brackets: items[:n]",
    operator.index: "write int(n)",
}

HINTS_BY_FUNCTION_ID = {id(function): hint for function, hint in _FUNCTION_HINTS.items()}
"""By `id`, since not everything that a method calls can be hashed."""

BIT_METHODS = frozenset({"bit_length", "bit_count"})
"""The methods of `int` that `merging.integers` provides."""

ATTRIBUTE_HINTS: Mapping[str, str] = {
    **dict.fromkeys(BIT_METHODS, "call it in a function of the app that has source, and no `try`"),
    **dict.fromkeys(("real", "conjugate"), "write the number itself"),
    **dict.fromkeys(("numerator", "denominator", "as_integer_ratio"), _RATIO_HINT),
    "imag": "the value is always 0: remove it",
    "is_integer": "it is always true; to test a division, write a % b == 0",
    "to_bytes": "to hash numbers, write grail.hash(a, b); byte i of n is (n >> 8 * i) & 255",
    "from_bytes": "take the number as a parameter; or add up its bytes: high * 256 + low",
}
