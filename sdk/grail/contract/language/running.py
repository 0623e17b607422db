"""What the values of the language know about the method that is running now."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

answering: ContextVar[Callable[[Any], bool]] = ContextVar("who answers an `if`")
"""While a method runs, holds the function that decides which branch an `if` takes on this path."""

in_python: ContextVar[Any] = ContextVar("in_python", default=None)
"""While a method runs as plain Python, holds its `PlainCall`, which then does the computing."""

any_tokens: ContextVar[Any] = ContextVar("any_tokens", default=None)
"""While a method is traced whose app has coins of any token, holds its `AnyTokens`."""

skipping: ContextVar[bool] = ContextVar("skipping", default=False)
"""True while `grail.contract.branches` tests whether padding a list of orders with zeros changes
what a method does. During that test, `x - 0` and `0 // x` add no constraints."""

has_wide: ContextVar[bool] = ContextVar("has_wide", default=False)
"""True while a method runs whose app has a `U128` or an `I64`. `mul_div` then has no limit."""
