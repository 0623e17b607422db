"""`Bounded` does what a plain list of entries, ordered by their last use, does."""

from __future__ import annotations

from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.runtime.lru import Bounded

MAX_SIZE = 6
STEP = st.tuples(
    st.sampled_from(["put", "put", "get", "setdefault", "in", "clear"]),
    st.integers(0, 7),
    st.integers(1, MAX_SIZE + 1),
)


@settings(derandomize=True, max_examples=sample_size(60))
@given(st.lists(STEP, min_size=10, max_size=40))
def test_the_least_recently_used_entries_go_first(steps: list[tuple[str, int, int]]) -> None:
    cache: Bounded[int, int] = Bounded(MAX_SIZE)
    entries: list[tuple[int, int, int]] = []  # key, value, size
    for value, (call, key, size) in enumerate(steps):
        own = [entry for entry in entries if entry[0] == key]
        others = [entry for entry in entries if entry[0] != key]
        match call:
            case "put":
                cache.put(key, value, size)
                entries = entries if size > MAX_SIZE else [*others, (key, value, size)]
            case "get":
                assert cache.get(key) == (own[0][1] if own else None)
                entries = others + own
            case "setdefault":
                entries = others + (own or [(key, value, 1)])
                assert cache.setdefault(key, value) == entries[-1][1]
            case "in":
                assert (key in cache) == bool(own)
            case _:
                cache.clear()
                entries = []
        while sum(entry[2] for entry in entries) > MAX_SIZE:
            del entries[0]
        assert cache.values() == [entry[1] for entry in entries]
        assert len(cache) == len(entries)
