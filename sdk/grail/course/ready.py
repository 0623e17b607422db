"""`course.ready()` checks whether this machine can run the course."""

from __future__ import annotations

import platform
import sys
import time
from collections.abc import Iterator
from importlib.metadata import version

import grail
from grail import browser
from grail.course.exercise import Result, Tried
from grail.errors import GrailError


def ready() -> Result:
    """Start a network, make a payment, and ask the operators for a signature."""
    return Result("Does it run?", list(_run_readiness_checks()))


def _run_readiness_checks() -> Iterator[Tried]:
    yield Tried(f"Python {platform.python_version()}, Grail Pro {version('grail-pro')}")
    started_at = time.monotonic()
    try:
        with grail.local() as net:
            alice, bob = net.wallet("alice"), net.wallet("bob")
            yield Tried(f"a local network started, after {time.monotonic() - started_at:.1f} s")
            alice.pay(1_000, bob)
            deposit = alice.deposit(100_000)
            net.mine(6)
            signers = alice.peg_in(deposit).signers
            yield Tried(f"a payment was made, and {signers} operators signed a peg-in")
    except GrailError as error:
        yield Tried("a local network", f"{error}. {error.hint}")
    memory = _get_peak_memory_mb()
    if memory:
        yield Tried(f"{memory:,} MB of memory in use")


def _get_peak_memory_mb() -> int:
    """The largest amount of memory that this process has used, in MB. 0 if it is unknown."""
    if browser.IN_BROWSER:
        return browser.get_heap_size() // 1_000_000
    if sys.platform == "win32":
        return 0
    import resource

    max_rss = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return max_rss // (1_000_000 if sys.platform == "darwin" else 1_000)
