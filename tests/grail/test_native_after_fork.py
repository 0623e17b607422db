"""A forked process has none of the crate's threads, and must not wait for them."""

import os
import subprocess
import sys

import pytest

PROGRAM = """
import os, signal
from concurrent.futures import ThreadPoolExecutor
from grail import native

def work():
    return native.generator_multiples(1, range(1, 3_000))

expected = work()
for generation in range(2):
    if child := os.fork():
        os._exit(os.waitpid(child, 0)[1] != 0)
    signal.alarm(60)
    assert work() == expected
    with ThreadPoolExecutor(1) as executor:
        assert executor.submit(work).result() == expected
"""


@pytest.mark.skipif(not hasattr(os, "fork"), reason="this system cannot fork")
def test_a_child_and_a_grandchild_finish_parallel_work_in_any_thread():
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=180)
