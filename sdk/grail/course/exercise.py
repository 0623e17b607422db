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
from grail.display.encoding import can_print
from grail.errors import GrailError

PACKAGE_FOLDER = str(Path(__file__).parents[1])
"""The folder of this project's code. In a traceback, code outside it counts as the student's."""

PASS_MARK = "\N{CHECK MARK}"  # noqa: S105 -- not a secret
FAIL_MARK = "\N{BALLOT X}"


@dataclass(frozen=True)
class Tried:
    """One step of a check. `wrong` says what went wrong, and is "" if nothing did."""

    what: str
    wrong: str = ""


Test = Callable[..., Iterator[Tried] | None]
"""A function that tries a student's answer on a network of its own. It yields steps, or asserts."""


def normalize_answer(answer: Any) -> Any:
    """A student's result in Python's plain types: 3948.0 becomes 3948, and a tuple a list."""
    if hasattr(answer, "tolist"):  # a number or an array of numpy
        answer = answer.tolist()
    if isinstance(answer, list | tuple):
        return [normalize_answer(item) for item in answer]
    if isinstance(answer, numbers.Real) and not isinstance(answer, int):
        return (
            math.floor(answer)
            if math.isfinite(answer) and answer == math.floor(answer)
            else float(answer)
        )
    return answer


def is_finite_number(answer: object) -> bool:
    """Whether a result of `normalize_answer` is a finite number."""
    return type(answer) is int or (type(answer) is float and math.isfinite(answer))


def describe_return_value(answer: object) -> str:
    """What a student's function returned, in words."""
    if answer is None:
        return "your function returns nothing (is there a `return`?)"
    return f"your function returns {answer!r}"


def compare_answer(label: str, answer: object, expected: object) -> Tried:
    """Compare the result of a student's function with the right answer."""
    answer = normalize_answer(answer)
    if answer == expected and type(answer) is type(expected):
        return Tried(label)
    return Tried(label, f"{describe_return_value(answer)}; the right answer is {expected!r}")


def format_error_with_hint(error: GrailError) -> str:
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
        return bool(self.tried) and not any(step.wrong for step in self.tried)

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
        passed = PASS_MARK if can_print(PASS_MARK) else "ok"
        failed = FAIL_MARK if can_print(FAIL_MARK) else "no"
        lines: list[Sequence[Cell]] = []
        for step in self.tried:
            lines.append((failed if step.wrong else passed, step.what))
            if step.wrong:
                lines.append(("", step.wrong))
        return lines

    def _picture(self) -> Html:
        return tag("div", *map(_render_check_step, self.tried))


def _render_check_step(step: Tried) -> Html:
    if not step.wrong:
        return tag("div", tag("b", PASS_MARK, style="color:var(--good)"), " ", step.what)
    problem = tag("div", step.wrong, style="margin-left:20px")
    return tag("div", tag("b", FAIL_MARK, style="color:var(--bad)"), " ", step.what, problem)


@dataclass
class Exercise:
    """An exercise of the course. `test` checks a student's answer, and `answer` is a solution."""

    name: str
    title: str
    test: Test = field(repr=False)
    hints: tuple[str, ...] = field(repr=False)
    answer: str = field(repr=False)
    _hinted: int = field(default=0, repr=False)

    def check(self, *args: object, **kwargs: object) -> Result:
        """Check an answer, and record in `course-results.json` whether it was right."""
        steps = list[Tried]()
        try:
            with notebook.quiet():  # hide the notes about wallets that the check creates
                test_steps = self.test(*args, **kwargs)
                steps.extend([Tried("the test passed")] if test_steps is None else test_steps)
        except GrailError as rejection:
            steps.append(Tried("your code was rejected", format_error_with_hint(rejection)))
        except Exception as error:  # noqa: BLE001 -- report a student's mistake in one line
            steps.append(Tried("your code stopped with an error", _format_student_error(error)))
        result = Result(self.title, steps, self)
        results.record_attempt(self.name, solved=result.solved, hints=self._hinted)
        return result

    def hint(self) -> None:
        """Print the next hint."""
        self._hinted = min(self._hinted + 1, len(self.hints))
        text = self.hints[self._hinted - 1]
        sys.stdout.write(f"Hint {self._hinted} of {len(self.hints)}: {text}\n")

    def solution(self) -> None:
        """Print a solution."""
        self._hinted = len(self.hints)
        sys.stdout.write(f"{dedent(self.answer).strip()}\n")


def _format_student_error(error: BaseException) -> str:
    """An error in one line, with the line of the student's code that caused it."""
    location = notebook.place_of(error) if notebook.get_ipython_shell() is not None else ""
    frames = traceback.extract_tb(error.__traceback__)
    student_frames = [frame for frame in frames if not frame.filename.startswith(PACKAGE_FOLDER)]
    code = f" at `{student_frames[-1].line}`" if student_frames and student_frames[-1].line else ""
    return f"{type(error).__name__}: {error}{code}" + (f" ({location})" if location else "")
