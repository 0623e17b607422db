"""Rewrites the SDK's hints for clients of the JSON API, who cannot make Python calls."""

from __future__ import annotations

import re

_CALL = r"\([^()]*\)"

_REWRITES = (
    (r"net\.mine\((\d+)\)(, or `[^`]*`)?", r"mine \1 blocks"),
    (r"net\.mine\(\)(, or `[^`]*`)?", "mine a block"),
    (r"mine 1 blocks", "mine a block"),
    (r"give a \w+\(([^()]*)\), a tuple or a dict", r"give an object with \1"),
    (r"app\.positions", "the list of the app's coins"),
    (r"wallet\.deposits\(\)", "the wallet's deposits"),
    (r"wallet\.balance\(\)", "the wallet's balance"),
    (rf"call wallet\.take_back{_CALL}", "take it back"),
    (rf"[\w.]+{_CALL},? or (`grail [^`]*`)", r"\1"),
    (rf": \w+\.\w+{_CALL}(?=\. |; |$)", ""),  # an example of the words before it
    (r"(?:\bonce=KEY or --once KEY)", "an Idempotency-Key"),
    (r"\bmin_out\b", "least"),  # its name in the API's requests
    (r"\b(slippage|least|fee_rate)=(\d+)(,? or --[\w-]+( \d+)?)?", r'"\1": \2'),
    (r"\b(slippage|least|fee_rate)=,? or --[\w-]+", r'"\1"'),
    (r'"least": (\d+)', r'"least": "\1"'),
)

_CLAUSE = re.compile(r"(; |\. |,? or )")

PYTHON_SYNTAX = re.compile(r"\w\(|\w=|\b(?:app|wallet|net|grail|oracle)\.\w|(?<![\w`] )--\w|^--\w")
"""Finds a call, a keyword argument, an attribute or a command's flag."""


def rewrite_hint_for_api(hint: str) -> str:
    """Return a hint in the API's terms. Advice that only a Python program can follow is left out.

    A hint that names Python is meant for the API: some values, such as a hash, are made there.
    """
    if "Python" in hint:
        return hint
    for pattern, replacement in _REWRITES:
        hint = re.sub(pattern, replacement, hint)
    parts = ["", *_CLAUSE.split(hint)]
    clauses = zip(parts[::2], parts[1::2], strict=True)
    api_clauses = [
        (separator, text) for separator, text in clauses if not PYTHON_SYNTAX.search(text)
    ]
    new_hint = "".join(
        separator * bool(index) + text for index, (separator, text) in enumerate(api_clauses)
    )
    return new_hint.removeprefix("or ")
