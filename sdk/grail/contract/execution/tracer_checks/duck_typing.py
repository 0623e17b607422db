"""Finds code that takes another branch because a placeholder is not a `str`, an `int` or a `list`.

    try:
        return name.lower()
    except AttributeError:  # only in a trace, so the circuit would never change the case
        return name

Python itself raises such errors, so `caught_errors` does not see them. One trace finds each line at
which an attribute or a `TypeError` differs from Python. For each line, further traces mock what
Python would do there:

- If the rules stay the same, the line is harmless.
- If they depend on what Python computes from a string, the class is rejected.
- Otherwise the fallback may be right, as a loop in place of `n.bit_count()` is. The line gets a
  warning, and the class is rejected if a sample call differs.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from types import CodeType, FrameType
from typing import Any, NamedTuple

from grail.contract.datatypes.composites.enums import Choice
from grail.contract.datatypes.values import Text
from grail.contract.execution.tracer_checks.python_values import (
    PLACEHOLDERS,
    Line,
    find_outside_caller,
    get_line,
    is_arbitrary_string,
    list_examples,
)
from grail.contract.execution.tracer_checks.type_errors import is_due_to_placeholder
from grail.contract.execution.tracer_checks.unknown_results import (
    Guesses,
    TooManyGuesses,
    UnknownResult,
    mock_attribute,
)
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import debuggers, source, traced_code
from grail.contract.reflection.instructions import is_at_raise, summarize_own_bytecode
from grail.errors import GrailError

_HINT = (
    "call this code only with constants. For a value of the app, write the rule without `try`, "
    "`hasattr` or `getattr`; a string can only be compared, stored, hashed and passed to len()"
)

_SAMPLE_VALUES = ("ab", "42", "é-!", 1 << 32, 1 << 61)
"""Values for sample calls: letters, digits, neither, and numbers with many bits."""

_STRING_OPERATORS = ("getitem", "add", "radd", "mul", "rmul", "lt", "le", "gt", "ge")
"""`in` and `for` fall back on `getitem`. Their own methods would stay in the caches of `abc`."""

_LANGUAGE_ATTRIBUTES = frozenset({"rounded_up"})
"""Attributes that Python's values lack, but that an app's values have on purpose."""


class _FallbackDoubt(Doubt):
    """A line at which a placeholder differs from Python's value, with its function's constants."""

    constants: tuple[object, ...] = ()


class _Outcome(NamedTuple):
    """The rules that a trace has found, or None if the SDK has rejected one of its values."""

    rules: object
    has_crashed: bool = False


def may_use_duck_typing(code: CodeType) -> bool:
    """Return whether a function may go on after a missing attribute or a `TypeError`."""
    # Generators have an exception table too. Most functions have none, and need no summary.
    has_handler = bool(code.co_exceptiontable) and summarize_own_bytecode(code).has_handler
    return has_handler or not {"hasattr", "getattr"}.isdisjoint(code.co_names)


def check_duck_typing(trace_rules: Callable[[], object]) -> list[Doubt]:
    """Raise `InvalidInput` if duck typing changes a rule. Returns the lines where that is open."""
    probe = _Probe()
    probe.run(trace_rules)
    if not probe.differences:
        return []
    rules = trace_rules()  # the probe has evaluated expressions twice, which may add constraints
    doubts = []
    for line, doubt in probe.differences.items():
        if not _is_harmless(doubt, probe.differences.keys() - {line}, rules, trace_rules):
            doubts.append(doubt)
    return doubts


def list_sample_values(doubts: Iterable[Doubt]) -> list[object]:
    """Return values with which sample calls may show that one of these lines loses a rule."""
    values: list[object] = []
    for doubt in doubts:
        if isinstance(doubt, _FallbackDoubt):
            for constant in (*doubt.constants, *_SAMPLE_VALUES):
                values += constant if isinstance(constant, frozenset) else [constant]
    return values


def _is_harmless(
    doubt: Doubt, other_lines: Collection[Line], rules: object, trace_rules: Callable[[], object]
) -> bool:
    """Return whether Python's behavior at a line surely keeps the rules. Raises if it cannot."""
    for answer in (False, True):
        guesses = Guesses(answer)
        probe = _Probe(guesses, other_lines)
        outcome = probe.run(trace_rules)
        if outcome.has_crashed or probe.has_unmocked_error:
            return False
        if outcome.rules != rules:
            if probe.mocks_only_strings:
                raise doubt.make_error()
            return False
        if not guesses.count:
            return True
    return False


class _Probe:
    """Records where placeholders differ from Python's values in one trace.

    With `guesses`, it also mocks what Python would do, except at the `ignored_lines`.
    """

    def __init__(
        self, guesses: Guesses | None = None, ignored_lines: Collection[Line] = ()
    ) -> None:
        self.differences: dict[Line, Doubt] = {}
        self.has_unmocked_error = False
        self.mocks_only_strings = True
        self._guesses = guesses
        self._ignored_lines = ignored_lines
        self._thread = threading.get_ident()
        self._last_error: TypeError | None = None

    def run(self, trace_rules: Callable[[], object]) -> _Outcome:
        try:
            with self._patch_placeholders(), debuggers.use_trace_function(self._trace_call):
                return _Outcome(trace_rules())
        except GrailError as error:
            # An error of Python, as in `" ".join([mock])`, tells nothing about the rules.
            return _Outcome(None, has_crashed=not isinstance(error.__cause__, GrailError | None))
        except TooManyGuesses:
            return _Outcome(None, has_crashed=True)

    @contextmanager
    def _patch_placeholders(self) -> Iterator[None]:
        # `hasattr` and `getattr` catch their error in C, where no trace function sees it.
        patches: list[tuple[type, str, object]] = [
            (kind, "__getattribute__", self._make_attribute_reader()) for kind in PLACEHOLDERS
        ]
        if self._guesses is not None:
            patches += [
                (Text, f"__{name}__", self._make_operator(name, self._guesses))
                for name in _STRING_OPERATORS
            ]
        with ExitStack() as stack:
            for patch in patches:
                stack.enter_context(traced_code.replace_attribute(*patch))
            yield

    def _find_caller(self, frame: FrameType) -> FrameType | None:
        """Return the outside code that this probe watches, if `frame` works for such code."""
        caller = find_outside_caller(frame) if threading.get_ident() == self._thread else None
        return None if caller is None or get_line(caller) in self._ignored_lines else caller

    def _record(self, caller: FrameType, difference: str) -> None:
        message = f"{difference}, so the circuit may take a different branch than Python"
        doubt = _FallbackDoubt(get_line(caller), message, _HINT)
        doubt.constants = summarize_own_bytecode(caller.f_code).constants
        self.differences.setdefault(doubt.line, doubt)

    def _make_attribute_reader(self) -> Callable[[object, str], object]:
        def read_placeholder_attribute(value: object, name: str) -> object:
            reader = sys._getframe(1)  # noqa: SLF001 -- inspect.stack() is slow
            # `copy` is meant to see a placeholder's internals.
            is_copying = reader.f_globals.get("__name__") in {"copy", "copyreg"}
            if is_copying or (caller := self._find_caller(reader)) is None:
                return object.__getattribute__(value, name)
            return self._compare_attribute(value, name, caller)

        return read_placeholder_attribute

    def _compare_attribute(self, value: object, name: str, caller: FrameType) -> object:
        examples = list_examples(value)
        kind = type(examples[0]).__name__
        is_in_python = any(hasattr(example, name) for example in examples)
        try:
            attribute = object.__getattribute__(value, name)
        except AttributeError:
            # Python goes on to `Choice.__getattr__`, which finds these.
            is_forwarded = (
                isinstance(value, Choice) and name[:1] != "_" and hasattr(examples[0], name)
            )
            if is_forwarded or not is_in_python:
                raise
            self._record(caller, f"the compiler's placeholder lacks `{kind}.{name}`")
            if self._guesses is None:
                raise
            self.mocks_only_strings &= is_arbitrary_string(value)
            return mock_attribute(value, name, self._guesses)
        # For example, `hasattr(prices, "items")` takes a list field for a dict.
        is_internal = not is_in_python and name not in _LANGUAGE_ATTRIBUTES
        if is_internal and may_use_duck_typing(caller.f_code):
            self._record(caller, f"the compiler's placeholder has `{name}`, which `{kind}` lacks")
            if self._guesses is not None:
                self.mocks_only_strings = False
                raise AttributeError(name)
        return attribute

    def _make_operator(self, name: str, guesses: Guesses) -> Callable[[Text, Any], object]:
        def apply_operator(text: Text, operand: Any) -> object:
            is_watched = self._find_caller(sys._getframe(1)) is not None  # noqa: SLF001
            if not (is_watched and _is_valid_operand(name, operand)):
                if name == "getitem":
                    raise TypeError(f"{type(text).__name__!r} object is not subscriptable")
                return NotImplemented
            self.mocks_only_strings &= is_arbitrary_string(text)
            if name in {"add", "radd"} and isinstance(operand, str) and not operand:
                return text  # `value + ""` is an old test for a string
            if name == "getitem" and isinstance(operand, int):
                guesses.guess()  # that the string has one character, so that a loop over it ends
                if operand > 0:
                    raise IndexError(operand)
            return UnknownResult(guesses)

        return apply_operator

    def _trace_call(self, frame: FrameType, _event: str, _argument: object) -> Any:
        if source.is_foreign(frame.f_globals.get("__name__") or "", frame.f_code.co_filename):
            return None
        frame.f_trace_lines = False
        return self._trace_exception

    def _trace_exception(self, frame: FrameType, event: str, argument: Any) -> Any:
        # The ordinary trace has succeeded, so something catches each of its errors.
        if event == "exception":
            _, error, traceback = argument
            if isinstance(error, TypeError) and error is not self._last_error:
                self._last_error = error  # it comes again in each frame that it leaves
                # In Python 3.15, the error of `(x for x in 5)` first comes without a traceback.
                is_explicit = traceback is not None and is_at_raise(traceback)
                if self._find_caller(frame) and not is_explicit:
                    self._compare_type_error(error, frame)
        return self._trace_exception

    def _compare_type_error(self, error: TypeError, frame: FrameType) -> None:
        if UnknownResult.__name__ in str(error) or is_due_to_placeholder(error, frame):
            self.has_unmocked_error = True
            self._record(frame, "the compiler's placeholder causes a TypeError that is caught")


def _is_valid_operand(operator: str, operand: object) -> bool:
    """Return whether this operator of `str` takes such an operand."""
    example = next(iter(list_examples(operand)), operand)
    kind = {"getitem": (int, slice), "mul": (int,), "rmul": (int,)}.get(operator, (str,))
    return isinstance(example, (*kind, UnknownResult))
