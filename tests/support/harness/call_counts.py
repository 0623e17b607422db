"""Counts function calls, which measure work more steadily than a clock does."""

import gc
import sys
from collections import Counter
from contextlib import contextmanager


@contextmanager
def count_calls(*, builtins=False):
    """Yield a counter of the functions that the block calls in this thread, by name.

    cProfile also counts other threads, which earlier tests may leave running.
    The garbage collector pauses, because it would run the finalizers of those tests' objects.
    """
    counts = Counter()

    def record(frame, event, argument):
        if event == "call":
            counts[frame.f_code.co_name] += 1
        elif event == "c_call" and builtins:
            counts[argument.__name__] += 1

    outer_profiler = sys.getprofile()
    was_collecting = gc.isenabled()
    gc.disable()
    sys.setprofile(record)
    try:
        yield counts
    finally:
        sys.setprofile(outer_profiler)
        if was_collecting:
            gc.enable()
