"""What a call costs, to be compared with what another costs: seconds alone are the machine's."""

from __future__ import annotations

import gc
import time
from collections.abc import Callable


def seconds(run: Callable[[], object], *, tries: int = 3) -> float:
    """CPU seconds of the cheapest of some runs, without the garbage of other tests."""
    spent = []
    gc.disable()
    try:
        for _ in range(tries):
            begun = time.thread_time()
            run()
            spent.append(time.thread_time() - begun)
    finally:
        gc.enable()
    return min(spent)
