"""What a program loads for a line of HTTP."""

from __future__ import annotations

import subprocess
import sys


def test_httpx_comes_without_its_command_line() -> None:
    code = (
        "import sys; from grail.http_library import httpx;"
        "assert not {'click', 'rich', 'httpx._main'} & sys.modules.keys();"
        "import httpx; from httpx._main import main"
    )
    subprocess.run([sys.executable, "-c", code], check=True)


def test_a_node_on_this_machine_needs_no_httpx() -> None:
    code = (
        "import sys; from grail.bitcoin.node import Node; from grail.http_url import parse;"
        "parse(Node('http://127.0.0.1:18443', 'cookie').url + '/v1/vote');"
        "assert 'httpx' not in sys.modules"
    )
    subprocess.run([sys.executable, "-c", code], check=True)
