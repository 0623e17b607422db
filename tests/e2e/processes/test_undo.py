"""A devnet undoes by its saved states, and mines by itself if it has a block time."""

from __future__ import annotations

import gc
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from drivers import shell

import grail
from grail.errors import InvalidInput, Unavailable
from grail_devnet import Devnet
from grail_devnet.network import saved_states, state_lock

pytestmark = [pytest.mark.devnet, pytest.mark.usefixtures("state")]


def check_that_a_second_program_is_kept_out(net, monkeypatch):
    """While one thread copies the devnet, another tries every way to save or revert it."""
    devnet, copy, refused = net.network, saved_states.save, []
    calls = [(each, "first") for each in (net.save, net.revert, devnet.save, devnet.revert)]
    calls += [(net.snapshot,), (net.undo().__enter__,)]

    def copy_with_a_rival(*given):
        patch.setattr(saved_states, "save", copy)
        with ThreadPoolExecutor(1) as other:
            refused.extend(other.submit(*call).exception() for call in calls)
        return copy(*given)

    with monkeypatch.context() as patch:
        patch.setattr(state_lock, "WAIT_SECONDS", 0)
        patch.setattr(saved_states, "save", copy_with_a_rival)
        saved_states.delete_state(devnet.save("first"))
    assert [type(each) for each in refused] == [Unavailable] * len(calls)


def test_an_undo_sets_back_chain_wallets_and_votes(monkeypatch):
    with (
        Devnet(operators=1, quorum=1, progress=str) as devnet,
        grail.connect(devnet.file, progress=False, funds=2_000_000) as net,
    ):
        assert net.network is devnet
        check_that_a_second_program_is_kept_out(net, monkeypatch)
        alice = net.wallet("alice")
        deposit = alice.deposit(500_000)
        height, receipts = net.travel(6), len(net.receipts)
        with net.undo():
            bob = net.wallet("bob")
            alice.peg_in(deposit)
            net.mine()
            log = devnet.logs("operator-01/host")
            devnet.kill("operator-01")
        assert (net.height, len(net.receipts)) == (height, receipts)
        assert [each.name for each in net.wallets()] == ["alice"]
        assert alice.balance().units(net.zkbtc) == 0
        assert net.wallet("bob").address == bob.address
        assert alice.peg_in(deposit).signers == 1
        gc.collect()
        assert list(saved_states.folder_of("any").parent.iterdir()) == []
        assert "the enclave is up" in log
        assert "the enclave is down" not in log
        assert all(re.match(r"\d{4}-\d\d-\d\dT", line) for line in log.splitlines())
    assert not devnet.folder.path.exists()


@pytest.mark.nightly
def test_a_devnet_of_the_command_mines_by_itself_also_after_a_revert(monkeypatch):
    shell.told("devnet", "up", "--operators", "1", "--quorum", "1", "--block-time", "0.5")
    try:
        with grail.connect(progress=False, funds=2_000_000) as net:
            alice, bob = net.wallet("alice"), net.wallet("bob")
            net.save("before")
            earlier = Devnet.attach()
            assert net.wait(alice.pay(50_000, bob), 2) >= 2
            net.revert("before")
            assert bob.balance().sats == 2_000_000
            with earlier, monkeypatch.context() as patch:  # it knows only the replaced processes
                found = net.network.processes()
                patch.setattr(saved_states, "save", lambda *_: {each.paused for each in found})
                assert earlier.save("later") == {True}
            assert net.wait(alice.pay(60_000, bob), 2) >= 2
            net.network.kill("operator-01/host")
            with net.undo():
                net.network.restart("operator-01")
            assert [p.name for p in net.network.processes() if not p.alive] == ["operator-01/host"]
            with Devnet(operators=1, quorum=1, progress=str) as other:
                other.save("other")
            with pytest.raises(InvalidInput, match="another network"):
                net.revert("other")
    finally:
        shell.grail("devnet", "down")
