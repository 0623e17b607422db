"""A mock for a result that Python would compute and a circuit cannot, such as `name.lower()`.

All that is computed from the mock is unknown too, and the SDK accepts it nowhere. So a trace with
the mock shows whether the result reaches a rule.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from grail.contract.datatypes.values import Number
from grail.contract.execution.tracer_checks.python_values import find_outside_caller
from grail.contract.language.texts import SYMBOLIC_MARK

_MAX_GUESSES = 1_000

_PARTIAL_METHODS = frozenset({"decode", "format", "format_map", "index", "rindex", "to_bytes"})
"""Methods that raise for some values. So they may reject a call even if their result is unused."""


class TooManyGuesses(BaseException):
    """Ends a loop that an unknown result keeps running. No `except Exception` catches this."""


@dataclass
class Guesses:
    """What a trace assumes where Python needs an unknown result's value, and how often it did."""

    answer: bool
    count: int = 0

    def guess(self) -> bool:
        """Count an assumption, and return it."""
        self.count += 1
        if self.count > _MAX_GUESSES:
            raise TooManyGuesses
        return self.answer


class UnknownResult:
    """An attribute of a runtime value, or anything that is computed from it."""

    def __init__(self, guesses: Guesses, name: str = "") -> None:
        self._guesses = guesses
        self._name = name

    def _derive(self, *_: object) -> Any:
        return UnknownResult(self._guesses)

    def __getattr__(self, name: str) -> Any:
        # The SDK recognises its own values by their attributes, so this must not have them all.
        if any(hasattr(kind, name) for kind in (str, bytes, int, list)):
            return UnknownResult(self._guesses, name)
        self._guess_unless_displayed()
        raise AttributeError(name)

    def __call__(self, *args: object, **kwargs: object) -> Any:
        """Return the result of a method."""
        has_codec = self._name == "encode" and bool(args or kwargs)
        if self._name in _PARTIAL_METHODS or has_codec:
            self._guesses.guess()
        return self._derive()

    def __getitem__(self, index: object) -> Any:
        if not isinstance(index, slice):
            self._guesses.guess()  # that the item exists
        return self._derive()

    def __bool__(self) -> bool:
        return self._guesses.guess()

    def __contains__(self, _: object) -> bool:
        return self._guesses.guess()

    def __index__(self) -> int:
        self._guess_unless_displayed()
        return int(self._guesses.answer)

    def __iter__(self) -> Iterator[Any]:
        return iter([self._derive()] if self._guesses.guess() else [])

    def __format__(self, _: str) -> str:
        return f"{SYMBOLIC_MARK}unknown"

    def __repr__(self) -> str:
        # `str(name.lower()) == "admin"` uses the value, and `print(name.lower())` does not.
        if {"str", "repr"}.intersection(sys._getframe(1).f_code.co_names):  # noqa: SLF001
            self._guess_unless_displayed()
        return format(self)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        self._guess_unless_displayed()  # `isinstance` reads this before it returns False
        return UnknownResult

    def _guess_unless_displayed(self) -> None:
        if find_outside_caller(sys._getframe(2)):  # noqa: SLF001 -- inspect.stack() is slow
            self._guesses.guess()

    __len__ = __hash__ = __index__
    __eq__ = __ne__ = __lt__ = __le__ = __gt__ = __ge__ = __neg__ = __invert__ = _derive
    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = _derive
    __floordiv__ = __mod__ = __and__ = __rand__ = __or__ = __ror__ = _derive


def mock_attribute(placeholder: object, name: str, guesses: Guesses) -> object:
    """Return an attribute that a placeholder lacks: exactly if a circuit can, or else a mock."""
    if isinstance(placeholder, Number):
        exact = {
            "real": placeholder,
            "imag": 0,
            "numerator": placeholder,
            "denominator": 1,
            "conjugate": lambda: placeholder,
            "as_integer_ratio": lambda: (placeholder, 1),
            "is_integer": lambda: True,
        }
        if name in exact:
            return exact[name]
    return UnknownResult(guesses, name)
