"""Checks a function that a user passes, before anything calls it."""

from __future__ import annotations

import inspect
from collections.abc import Callable

from grail.errors import WrongArguments


def check_accepts_arguments(function: Callable[..., object], option: str, *names: str) -> None:
    """Raise `WrongArguments` unless the `option` can be called with these positional arguments."""
    try:
        signature = inspect.signature(function)
    except ValueError:  # some built-in functions have no signature
        return
    try:
        signature.bind(*names)
    except TypeError:
        parameters = ", ".join(names)
        raise WrongArguments(
            f"{option}: got a function of ({', '.join(signature.parameters)}), "
            f"expected one of ({parameters})",
            hint=f"change its parameters, as in lambda {parameters}: ...",
        ) from None
