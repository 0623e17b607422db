"""A devnet with the certificates and enclaves of an earlier release, years after their end."""

import pytest
from generators.old_releases import certificates_made, make_old

from grail.connection.connection import connect
from grail_devnet.devnet import Devnet
from grail_devnet.image import launch
from grail_devnet.image.measure import measure_image

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("years", [1, 5, 30])
def test_a_stored_devnet_signs_and_upgrades_years_later(years, monkeypatch, tmp_path_factory):
    def old_image(folder):
        made(folder)
        make_old(folder)
        return measure_image(folder)

    def peg_in(net):
        with connect(net.file, progress=False) as client:
            alice = client.wallet("alice")
            client.faucet(alice, 1_000_000)
            deposit = alice.deposit(500_000)
            client.mine(6)
            assert alice.peg_in(deposit).signers == 2

    made = launch.write_image
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))
    with certificates_made(years), monkeypatch.context() as earlier:
        earlier.setattr(launch, "write_image", old_image)
        Devnet("old", operators=2, quorum=2, progress=str).stop()
    with Devnet.start("old", progress=str) as net:
        peg_in(net)
        net.upgrade()
        peg_in(net)
