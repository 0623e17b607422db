"""An exercise: it checks a student's answer, gives hints, and has a solution."""

from __future__ import annotations

import math
import numbers
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import dedent
from typing import Any

from grail.course import results
from grail.display import Cell, Html, Renderable, notebook, tag
from grail.errors import GrailError

PROJECT = str(Path(__file__).parents[1])
"""The folder of this project's code. In a traceback, code outside it counts as the student's."""

GOOD, BAD = "\N{CHECK MARK}", "\N{BALLOT X}"


@dataclass(frozen=True)
class Tried:
    """One step of a check. `wrong` says what went wrong, and is "" if nothing did."""

    what: str
    wrong: str = ""


Test = Callable[..., Iterator[Tried]]
"""A function that tries a student's answer on a network of its own, and yields the steps."""


def plain(got: Any) -> Any:
    """A student's result in Python's plain types: 3948.0 becomes 3948, and a tuple a list."""
    if hasattr(got, "tolist"):  # a number or an array of numpy
        got = got.tolist()
    if isinstance(got, list | tuple):
        return [plain(each) for each in got]
    if isinstance(got, numbers.Real) and not isinstance(got, int):
        return math.floor(got) if math.isfinite(got) and got == math.floor(got) else float(got)
    return got


def is_number(got: object) -> bool:
    """Whether a result of `plain` is a finite number."""
    return type(got) is int or (type(got) is float and math.isfinite(got))


def returns(got: object) -> str:
    """What a student's function returned, in words."""
    if got is None:
        return "your function returns nothing (is there a `return`?)"
    return f"your function returns {got!r}"


def compared(what: str, got: object, right: object) -> Tried:
    """Compare the result of a student's function with the right answer."""
    got = plain(got)
    if got == right and type(got) is type(right):
        return Tried(what)
    return Tried(what, f"{returns(got)}; the right answer is {right!r}")


def refusal_of(error: GrailError) -> str:
    """An error's message, with its hint."""
    return f"{error}. Hint: {error.hint}" if error.hint else str(error)


@dataclass(frozen=True, repr=False)
class Result(Renderable):
    """The result of a check: all its steps. As a condition, it is `solved`."""

    title: str
    tried: Sequence[Tried]
    exercise: Exercise | None = field(default=None, compare=False)

    def hint(self) -> None:
        """Print the exercise's next hint."""
        if self.exercise is not None:
            self.exercise.hint()

    def solution(self) -> None:
        """Print a solution of the exercise."""
        if self.exercise is not None:
            self.exercise.solution()

    @property
    def solved(self) -> bool:
        """Whether there were steps, and none of them went wrong."""
        return bool(self.tried) and not any(each.wrong for each in self.tried)

    def __bool__(self) -> bool:
        return self.solved

    def _title(self) -> str:
        if self.solved:
            return f"{self.title} Solved."
        title = f"{self.title} Not yet: change your cell, and run it again."
        if self.exercise is None:
            return title
        return f"{title}\nFor a hint, run course.{self.exercise.name.split()[-1]}.hint()"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return ()

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        lines: list[Sequence[Cell]] = []
        for each in self.tried:
            lines.append((BAD if each.wrong else GOOD, each.what))
            if each.wrong:
                lines.append(("", each.wrong))
        return lines

    def _picture(self) -> Html:
        return tag("div", *map(_line, self.tried))


def _line(tried: Tried) -> Html:
    if not tried.wrong:
        return tag("div", tag("b", GOOD, style="color:var(--green)"), " ", tried.what)
    wrong = tag("div", tried.wrong, style="margin-left:20px")
    return tag("div", tag("b", BAD, style="color:var(--red)"), " ", tried.what, wrong)


@dataclass
class Exercise:
    """An exercise of the course. `test` checks a student's answer, and `answer` is a solution."""

    name: str
    title: str
    test: Test = field(repr=False)
    hints: tuple[str, ...] = field(repr=False)
    answer: str = field(repr=False)
    _hinted: int = field(default=0, repr=False)

    def check(self, *given: object, **named: object) -> Result:
        """Check an answer, and record in `course-results.json` whether it was right."""
        tried = list[Tried]()
        try:
            with notebook.quiet():  # hide the notes about wallets that the check creates
                tried.extend(self.test(*given, **named))
        except GrailError as refusal:
            tried.append(Tried("your code was refused", refusal_of(refusal)))
        except Exception as error:  # noqa: BLE001 -- report a student's mistake in one line
            tried.append(Tried("your code stopped with an error", _said(error)))
        result = Result(self.title, tried, self)
        results.keep(self.name, solved=result.solved, hints=self._hinted)
        return result

    def hint(self) -> None:
        """Print the next hint."""
        self._hinted = min(self._hinted + 1, len(self.hints))
        said = self.hints[self._hinted - 1]
        sys.stdout.write(f"Hint {self._hinted} of {len(self.hints)}: {said}\n")

    def solution(self) -> None:
        """Print a solution."""
        self._hinted = len(self.hints)
        sys.stdout.write(f"{dedent(self.answer).strip()}\n")


def _said(error: BaseException) -> str:
    """An error in one line, with the line of the student's code that caused it."""
    place = notebook.place_of(error) if notebook.shell() is not None else ""
    steps = traceback.extract_tb(error.__traceback__)
    lines = [each for each in steps if not each.filename.startswith(PROJECT)]
    code = f" at `{lines[-1].line}`" if lines and lines[-1].line else ""
    return f"{type(error).__name__}: {error}{code}" + (f" ({place})" if place else "")
