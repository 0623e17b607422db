"""Errors as Python shows them."""

import subprocess
import sys


def test_an_uncaught_refusal_of_an_app_is_printed_with_its_hint():
    script = "from grail.errors import Unsatisfied; raise Unsatisfied('too late', hint='wait')"
    ended = subprocess.run([sys.executable, "-c", script], capture_output=True, check=False)
    assert ended.stderr.splitlines()[-2:] == [b"grail.errors.Unsatisfied: too late", b"hint: wait"]
