"""Snapshots of a stored map, beside plain copies of a dict."""

import pickle

import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.contract.execution.plain import stored
from grail.contract.execution.plain.stored import Snapshot, Stored

KEYS = [(n,) for n in range(6)]
WRITES = st.dictionaries(st.sampled_from(KEYS), st.tuples(st.integers(0, 3)), max_size=3)
STEPS = st.tuples(st.sampled_from(("write", "write", "look", "read", "drop")), WRITES)


def check(snapshot, copy):
    assert [*snapshot.items()] == [*copy.items()]
    assert [*map(snapshot.get, KEYS), len(snapshot)] == [*map(copy.get, KEYS), len(copy)]
    assert snapshot.sorted_keys() == sorted(copy)


@given(st.lists(STEPS, max_size=40))
def test_a_snapshot_is_a_copy_that_later_writes_leave(steps):
    entries, taken = Stored(), []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stored, "UNDO_LOG_SLACK", 1)
        for what, writes in steps:
            if what == "write":
                entries.write(writes)
            elif what == "look":
                taken.append((Snapshot(entries, writes), {**entries, **writes}))
            elif what == "drop":
                del taken[:1]
            elif taken:
                check(*taken[0])
    for snapshot, copy in taken:
        check(snapshot, copy)
        assert pickle.loads(pickle.dumps((entries, snapshot))) == (entries, copy)


def test_a_kept_snapshot_holds_no_more_than_a_copy_would():
    entries = Stored({(0,): (0,)})
    first = Snapshot(entries)
    for n in range(1_000):
        entries.write({(0,): (n,)})
    assert len(first._log) <= stored.UNDO_LOG_SLACK + 2
    assert first == {(0,): (0,)}
