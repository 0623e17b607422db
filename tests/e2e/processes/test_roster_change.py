"""A roster follows another, with real processes and a real node."""

from __future__ import annotations

import pytest
from harness.scale import scale_count
from scenarios.roster_story import Story, whole

from grail.connection.connection import connect
from grail.errors import InvalidInput, Unavailable
from grail_devnet.devnet import Devnet
from grail_devnet.network.roster_change import HANDED_OVER_FILE
from grail_devnet.security_key import SecurityKey

pytestmark = pytest.mark.devnet


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("outputs", "pools", "deposits"), [(scale_count(50, minimum=3), scale_count(3), 5)]
)
def test_R14_S31_G8_one_operator_is_replaced_and_nothing_is_left_behind(
    network: Devnet, outputs: int, pools: int, deposits: int
) -> None:
    """Vault outputs, pools, open deposits: sums and states equal, none stranded."""
    line = whole(network, outputs=outputs, pools=pools, deposits=deposits)
    assert "difference 0 sat" in line


@pytest.mark.nightly
def test_R14_several_changes_in_a_row(network: Devnet) -> None:
    """Operators come and go; a roster larger than the first; old ones are ended in between."""
    story = Story.begun(network, outputs=3, pools=1, deposits=2)
    with story.net:
        with pytest.raises(InvalidInput, match="operator-77"):
            network.change_roster(remove=["operator-77"])
        changed = story.change("operator-01")
        assert (changed.joined, changed.left) == (("operator-06",), ("operator-01",))
        again = network.change_roster(remove=["operator-03"], add=2, quorum=5)
        assert (again.epoch, len(again.joined)) == (2, 2)
        assert again.difference == 0
        network.retire("operator-01", "operator-03")
        roster = story.net.portal.call(story.net.session.refresh).roster
        assert (len(roster.keys), roster.quorum) == (6, 5)
        story.swap(story.pools[0])
        story.alice.peg_out(100_000)
        story.net.mine()
        assert story.recover() == 2
        found = story.books()
        assert found.supply == found.vault
        network.change_roster(remove=["operator-08"], quorum=4)
        network.retire("operator-08")
        assert network.change_roster(add=1, quorum=5).joined == ("operator-09",), "not 08 again"


def test_R14_a_backup_outlives_all_operators_that_stored_it(tmp_path_factory) -> None:
    key, folder = SecurityKey(), tmp_path_factory.mktemp("n") / "net"
    with Devnet(operators=1, quorum=1, folder=folder, progress=str) as network:
        with connect(network.file, progress=False) as net:
            alice = net.wallet("alice")
            alice.backup(key)
            address = alice.address
        network.change_roster(remove=["operator-01"], add=1)
        network.kill("operator-01")
        note = network.folder.path / HANDED_OVER_FILE
        hidden = note.rename(note.with_suffix(".hidden"))  # as after an interrupted change
        with pytest.raises(Unavailable):
            network.retire("operator-01")
        hidden.rename(note)
        network.retire("operator-01")
        with connect(network.file, progress=False) as net:
            assert net.restore("found", passkey=key).address == address
