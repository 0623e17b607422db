"""Starting operators' nodes."""

from unittest.mock import MagicMock

import anyio
import pytest

from grail.errors import Unavailable
from grail_devnet.network import startup
from grail_devnet.network.state import StateFolder


@pytest.mark.parametrize("dead_process", ["nsm-5/nsm", "nsm/nsm"])
def test_a_joiner_reports_the_death_of_its_modules_or_the_key_service(
    tmp_path, monkeypatch, dead_process
):
    crash = Unavailable("the process ended")

    def check_runs(name):
        if name == dead_process:
            raise crash

    monkeypatch.setattr(startup, "READY_SECONDS", 0)
    backend = MagicMock(check_runs=check_runs)
    launcher = MagicMock(folder=StateFolder(tmp_path), modules_node="nsm-5")
    with pytest.raises(Unavailable) as caught:
        anyio.run(startup.start_replicas, ["operator-05"], backend, launcher)
    assert caught.value is crash
