"""The kind of each rule that the compiler adds to an app. No other module reads a rule's message.

A description stores only the message, and the app's id is its hash. So the compiler's messages are
a format that never changes, and this module decodes it.
"""

from __future__ import annotations

import re
from functools import lru_cache

from grail.errors import RefusalKind

_MESSAGES = {
    RefusalKind.UNDERFLOW: "the difference is below zero|the number must not be negative here",
    RefusalKind.OVERFLOW: r"(fixed_pow: )?the (number|result|value|field \S+) does not fit "
    r"(\d+ bits|an I64)",
    RefusalKind.DIVISION: "a division by zero(, or by too small a number)?"
    "|the quotient does not fit 64 bits",
    RefusalKind.AMOUNT: "the amount in a coin does not fit 64 bits",
    RefusalKind.MAP_FULL: r"\w+ is full: it has room for [\d,]+ keys",
    RefusalKind.UNKNOWN_TOKEN: ".+ is none of the app's tokens",
}

_FULL_ERROR_PATTERN = r"(.{{1,200}}(:|, line )\d+: )?({})( \(.*\))?"
"""Where constants break a rule, a description has the whole error: place, rule and values."""

_PATTERNS = {
    kind: re.compile(_FULL_ERROR_PATTERN.format(message)) for kind, message in _MESSAGES.items()
}

_MAX_MESSAGE_LENGTH = 1_000
"""The compiler writes no longer message. A stranger's description may have one."""


@lru_cache(maxsize=1024)
def classify_rule_message(message: str) -> RefusalKind:
    """Return a rule's kind. An author's message that only mentions such words is a `RULE`."""
    patterns = _PATTERNS.items() if len(message) <= _MAX_MESSAGE_LENGTH else ()
    return next(
        (kind for kind, pattern in patterns if pattern.fullmatch(message)), RefusalKind.RULE
    )


def insert_field_name(message: str, field: str) -> str:
    """Return the message of an overflow with the name of the field whose value does not fit."""
    return re.sub("^the number(?= does not fit)", lambda _: f"the field {field}", message)


def is_unknown_token_message(message: str, parameter: str) -> bool:
    """Whether this is the rule that a parameter is one of the app's tokens."""
    return message == f"{parameter} is none of the app's tokens"


def is_overdraft_message(message: str) -> bool:
    """Whether the message says that an app pays out more than it holds."""
    return message.startswith("more than is there")


def is_wide_result_message(message: str) -> bool:
    """Whether the message says that an intermediate result is too large for a circuit."""
    return "the result does not fit 252 bits" in message


def is_duplicate_bound_message(message: str) -> bool:
    """Whether this is the rule that `pay=` and `get=` of a call have different tokens."""
    return re.fullmatch("the bounds of .+ name a token twice", message) is not None


def is_shift_message(message: str, operator: str) -> bool:
    """Whether this is the rule that limits the right operand of `<<` or `>>`."""
    return message.startswith(f"the shift of `{operator}` is too large")


def is_price_age_message(message: str) -> bool:
    """Whether this is a rule about the height at which an oracle has signed a price."""
    return message.startswith(("an old price", "a price of the future"))


def is_partial_sale_message(message: str) -> bool:
    """Whether this is the rule that an exchange takes the whole amount of a `tx.swap`."""
    return message.startswith("the exchange takes less than the amount of tx.swap")


def is_reentry_message(message: str) -> bool:
    """Whether this is the rule that no app is called during its own action."""
    return message.endswith(" would be called in the middle of its own action")
