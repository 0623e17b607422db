"""A start waits as long as the node and the operators make progress, and says what it sees."""

from types import SimpleNamespace

import anyio
import pytest

from grail.errors import Unavailable
from grail_devnet.backend import bitcoind_process
from grail_devnet.cli import manager_access
from grail_devnet.network.catch_up import find_keys_behind


class SlowNode:
    """Reads one of five blocks in 20 seconds, up to `stuck_at`."""

    def __init__(self, monkeypatch, stuck_at):
        self.now = 0
        self.stuck_at = stuck_at
        monkeypatch.setattr(bitcoind_process, "time", SimpleNamespace(monotonic=lambda: self.now))

    async def call(self, method):
        self.now += 20 * (method == "getmempoolinfo")
        height = min(self.now // 20, self.stuck_at)
        index = {"best_block_height": height, "synced": True}
        return {"loaded": height == 5, "blocks": height, "headers": 5, "txindex": index}


def test_a_slow_reindex_is_awaited_with_progress(monkeypatch):
    node = SlowNode(monkeypatch, stuck_at=5)
    totals = {}
    anyio.run(lambda: bitcoind_process.wait_until_whole(node, str, report_height=totals.setdefault))
    assert totals == dict.fromkeys([1, 2, 3, 4], 5)


def test_a_stuck_reindex_is_an_error(monkeypatch):
    with pytest.raises(Unavailable) as caught:
        anyio.run(bitcoind_process.wait_until_whole, SlowNode(monkeypatch, stuck_at=3), str)
    assert "block 3" in caught.value.hint


@pytest.mark.parametrize("megabytes", [30, 30_000])
def test_a_node_that_ends_on_a_full_disk_says_so(monkeypatch, tmp_path, megabytes):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=megabytes * 10**6))
    backend = SimpleNamespace(
        folder=tmp_path, get_exit_code=lambda _: 1, read_logs=lambda _: "Error"
    )
    with pytest.raises(Unavailable) as caught:
        anyio.run(bitcoind_process.wait_until_up, None, backend)
    assert ("MB free" in caught.value.hint) == (megabytes == 30)


def make_status(port="new", height=9, keys="ab"):
    return SimpleNamespace(port=port, keys=keys, best=SimpleNamespace(height=height))


@pytest.mark.parametrize(
    ("statuses", "behind"),
    [
        pytest.param(dict.fromkeys("abc", make_status("old")), "abc", id="all on an old roster"),
        pytest.param({"a": make_status(), "b": make_status("old")}, "b", id="one on an old roster"),
        pytest.param({"a": make_status(), "b": make_status(height=8)}, "b", id="missing header"),
        pytest.param({"a": make_status()}, "b", id="no answer"),
        pytest.param(dict.fromkeys("ab", make_status()), "", id="c is not a member"),
    ],
)
def test_members_are_awaited_until_they_have_the_chains_roster(statuses, behind):
    assert find_keys_behind("abc", statuses, 9, ["new"]) == set(behind)


def test_each_taken_port_is_reported(monkeypatch, capsys):
    monkeypatch.setattr(manager_access, "_LAST_PRINTED", {})
    for port in (4_001, 4_002):
        manager_access.print_progress(f"http://127.0.0.1:{port} is taken")
    assert len(capsys.readouterr().err.splitlines()) == 2
