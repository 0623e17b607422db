"""The page about several apps in one transaction runs, and shows what it prints."""

from __future__ import annotations

import re
import shlex
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import pytest
from drivers.shell import told

import grail

PAGE = Path(__file__).parents[4] / "docs/how-to/multi-app-transactions.md"


@pytest.mark.docs
def test_python_and_commands_of_the_page_run(capsys, monkeypatch):
    monkeypatch.setattr(grail, "local", partial(grail.local, operators=4, quorum=3, proofs=False))
    code, names = re.compile(r"```python\n(.*?)```", re.DOTALL), {}
    exec(compile("\n".join(code.findall(PAGE.read_text())), PAGE, "exec"), names)
    printed = " ".join(capsys.readouterr().out.split())
    with names["net"] as net:
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        for line in re.findall(r"^    (.*)$", code.sub("", PAGE.read_text()), re.MULTILINE):
            if line.startswith("grail "):
                assert told(*shlex.split(line)[1:])
            else:
                assert " ".join(line.split()) in printed
