"""Every line gets one time, however it is written."""

from __future__ import annotations

import subprocess
import sys
from datetime import datetime

import pytest

from grail.runtime.timed_lines import timed_output


def without_times(text: str) -> list[str]:
    lines = [line.partition(" ") for line in text.splitlines()]
    assert all(datetime.fromisoformat(time).tzinfo is not None for time, _, _ in lines)
    return [rest for _, _, rest in lines]


def test_pieces_of_lines_and_a_traceback(capsys) -> None:
    def program() -> None:
        print("one", "line\n\ntwo", end="")
        raise ValueError("a\nbug")

    with pytest.raises(SystemExit) as ended, timed_output():
        program()
    out, err = capsys.readouterr()
    assert ended.value.code == 1
    assert without_times(out) == ["one line", "", "two"]
    assert without_times(err)[-2:] == ["ValueError: a", "bug"]


def test_a_hosts_warnings_and_uncaught_errors() -> None:
    program = "from grail_host.process import log_to_stderr as f; f(); import warnings; "
    program += "warnings.warn('careful'); raise ValueError('a\\nbug')"
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=False
    )
    lines = without_times(done.stderr)
    assert "careful" in lines[0]
    assert (lines[-2:], done.returncode) == (["ValueError: a", "bug"], 1)
