"""A default network on Bitcoin Core signs nothing that its cluster has no room for."""

from unittest.mock import AsyncMock

import pytest
from scenarios.full_clusters import ClusterScenario

import grail
from grail.errors import ChainFull
from grail.payments.checks import cluster_room
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet


@pytest.mark.usefixtures("state")
def test_S23_a_large_cluster_keeps_room_for_a_fee_bump(monkeypatch):
    with (
        Devnet(operators=1, quorum=1, progress=str) as devnet,
        grail.connect(devnet.file, progress=False, funds=10**7) as net,
    ):
        scenario = ClusterScenario(net)
        first = scenario.fill_to_last_place("size")
        scenario.expect_full(scenario.tip, scenario.bob)

        with monkeypatch.context() as patch:
            patch.setattr(cluster_room, "check_cluster_room", AsyncMock())
            with pytest.raises(ChainFull) as caught:
                scenario.tip(scenario.carol)
        assert caught.value.__cause__.rule == "ClusterFull"

        # A child of 111 vB would pay 27,000 sat/vB.
        child = scenario.alice.raise_fee(first, 30, fee_limit=4_000_000)
        scenario.mine_all([first, child])
        scenario.mine_all([scenario.tip(scenario.carol)])
        assert scenario.jar.state.total == 2_000
