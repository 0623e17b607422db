"""Results can be printed to an output that is not UTF-8."""

import io
from contextlib import redirect_stdout

import pytest

from grail.course.exercise import Result, Tried


@pytest.mark.parametrize(("encoding", "marks"), [("cp1252", {"ok", "no"}), ("utf-8", {"✓", "✗"})])
def test_an_exercise_prints_marks_that_the_output_has(encoding, marks):
    with redirect_stdout(io.TextIOWrapper(io.BytesIO(), encoding)) as pipe:
        print(Result("fee", [Tried("first"), Tried("second", "too high")]), flush=True)
    assert marks <= set(pipe.buffer.getvalue().decode(encoding).split())
