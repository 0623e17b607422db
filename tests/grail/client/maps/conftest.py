"""One network with two deployed apps for all tests of this folder. Each test is undone."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from sample_apps.map_apps import Ledger, PrivatePool

import grail


@pytest.fixture(scope="session")
def _deployed():
    with grail.local(proofs=False) as net:
        alice, bob, carol = map(net.wallet, ("alice", "bob", "carol"))
        ledger, pool = alice.deploy(Ledger, name="LEDGER"), alice.deploy(PrivatePool, name="POOL")
        net.mine()
        alice.use(ledger.deposit(50_000))
        for wallet in (alice, bob):
            wallet.use(pool.deposit(wallet.note(pool, 0)))
        net.mine()
        net.funds = 0
        fresh = net.wallet("fresh")
        yield SimpleNamespace(
            net=net, alice=alice, bob=bob, carol=carol, fresh=fresh, ledger=ledger, pool=pool
        )


@pytest.fixture
def world(_deployed):
    """Alice has 50,000 sats in the ledger. She and bob have their note 0 in the private pool."""
    with _deployed.net.undo():
        yield _deployed
