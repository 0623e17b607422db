"""The `grail` command without an interpreter of its own, which takes longer than most verbs."""

from __future__ import annotations

import contextlib
import io
import json
import subprocess
import sys
from typing import Any
from unittest.mock import patch

from grail.cli import main


def grail(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Exit code, stdout and stderr, as a shell would have them."""
    out, err = io.StringIO(), io.StringIO()
    code: Any = 0
    with (
        patch.object(sys, "argv", ["grail", *arguments]),
        contextlib.redirect_stdout(out),
        contextlib.redirect_stderr(err),
    ):
        try:
            main()
        except SystemExit as exc:
            code = exc.code or 0
    return subprocess.CompletedProcess(arguments, code, out.getvalue(), err.getvalue())


def told(*arguments: str) -> Any:
    """What a verb that goes well says as JSON, and nothing beside it."""
    done = grail(*arguments, "--json")
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return json.loads(done.stdout)
