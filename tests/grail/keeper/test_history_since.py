"""`app.history(since=)` gives what is new, reads nothing old, and misses no reorganisation."""

from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scenarios.keeper_world import Bell, rung, undo_call

from grail.client.chain.apps import main_versions
from grail.errors import InvalidInput, Reorganised
from grail.simulation.engine import log


def test_each_action_comes_once(scene):
    bell, height = scene.bell, scene.net.height
    start = bell.history(0)
    scene.ring(1)
    scene.net.mine()
    scene.ring(2)
    new, deep = bell.history(since=start), bell.history(since=start, confirmations=1)
    assert (len(start), rung(new), rung(deep), rung(bell.history(1))) == (0, [1, 2], [1], [2])
    assert [rung(bell.history(since=height + n)) for n in range(3)] == [[1, 2], [2], []]
    scene.net.mine()
    assert not (new := bell.history(since=new))
    scene.ring(3)
    assert rung(bell.history(since=new)) == [3]
    assert rung(bell.history(since=deep, confirmations=1)) == [2]


def test_an_undone_action_is_noticed_behind_an_equal_one(scene):
    start = scene.bell.history()
    with scene.net.undo():
        scene.ring(1)
        scene.ring(9)
        empty = scene.bell.history(since=scene.bell.history())
    scene.ring(2)
    scene.ring(9)
    with pytest.raises(Reorganised):
        scene.bell.history(since=empty)
    assert rung(scene.bell.history(since=start)) == [2, 9]


@pytest.mark.parametrize("confirmed", [False, True])
def test_a_reorganisation_is_never_missed(chain, confirmed):
    receipt = chain.ring(1)
    if confirmed:
        chain.net.mine()
    seen, deep = chain.bell.history(), chain.bell.history(confirmations=2)
    chain.net.mine()
    if confirmed:
        chain.net.reorg(2, drop=receipt)
    else:
        undo_call(chain, receipt, 1)
    with pytest.raises(Reorganised):
        chain.bell.history(since=seen)
    assert not rung(chain.bell.history(since=deep, confirmations=2))


def test_neither_a_history_nor_an_idle_round_reads_an_old_action(chain):
    keeper = chain.erin.keep()
    keeper.on_event(chain.bell, "Rang", confirmations=1)(lambda _: None)
    *_, last = map(chain.ring, range(3))
    chain.net.mine()
    seen = chain.bell.history()
    list_stages = main_versions.list_accepted_stages
    with patch.object(main_versions, "list_accepted_stages", wraps=list_stages) as reads:
        chain.bell.history(since=seen)
        keeper.step()
    assert {call.args[1].txid for call in reads.call_args_list} == {last.txid}


def test_what_cannot_be_continued_is_refused(scene):
    whole, other = scene.bell.history(), scene.fred.deploy(Bell).history()
    for since in (whole[0], whole[:], other, "5", 1.5):
        with pytest.raises(InvalidInput):
            scene.bell.history(since=since)
    with pytest.raises(InvalidInput):
        scene.bell.history(-1)


ROWS = st.lists(st.sampled_from([(1,), (1, "a"), (2, "a")]), max_size=8)


@given(ROWS, ROWS, ROWS, st.integers(0, 16))
def test_logs_compare_like_lists_wherever_their_chunks_end(common, ours, theirs, count):
    def extended(old, rows):
        new = old.copy()
        for row in rows:
            new.put(len(new), row)
        return new

    count = min(count, len(common + theirs))
    with patch.object(log, "CHUNK_ROWS", 3):
        base = extended(log.Log(), common)
        same = extended(base, ours).starts_with(extended(base, theirs), count)
    assert same == ((common + ours)[:count] == (common + theirs)[:count])
