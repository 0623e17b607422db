"""A test's limit on memory does not depend on the tests before it."""

import mmap

import pytest
from harness.memory_limit import assert_memory_growth_below


def allocate(mib):
    """Touch new pages. The allocator could reuse pages that are already resident."""
    with mmap.mmap(-1, mib << 20) as memory:
        for offset in range(0, len(memory), mmap.PAGESIZE):
            memory[offset] = 1


def test_an_earlier_peak_neither_hides_an_allocation_nor_counts_as_one():
    allocate(128)
    with assert_memory_growth_below(mib=32):
        allocate(1)
    with pytest.raises(AssertionError), assert_memory_growth_below(mib=32):
        allocate(64)
