"""zkBTC is deployed on any chain with a ceremony's keys, and only on regtest with the seed's."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest
from generators import ptau_file

from grail.apps.shipped import compile_shipped_apps
from grail.apps.zkbtc.deploy import draft_deploy
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import MAINNET, REGTEST, SIGNET, Network
from grail.contract.circuits.keys.zkeys import with_bundle_keys
from grail.crypto.schnorr import KeyPair
from grail.draft.draft import Purse
from grail.errors import SpellIncorrect
from grail.protocol.charms.bundle import Setup
from grail.types import OutPoint, TxOut
from grail.wallet.coins import Coin
from grail.zk import phase2
from grail.zk.snarkjs import Zkey


def deploy(app, chain):
    *members, group = sorted(KeyPair(bytes([n]) * 32).public for n in range(1, 6))
    script = b"\x51\x20" + bytes(group)
    coin = Coin(OutPoint.from_text("22" * 32 + ":0"), TxOut(500_000, script))
    network, roster = Network(chain, coin.outpoint), Roster(0, tuple(members), 3, group)
    draft_deploy(network, app, roster, coin, Purse((), script, 2), height=200).prove().check()


def test_Z8_the_deploy_off_regtest_needs_the_keys_of_a_ceremony():
    """Only the deploy's key is made, since no other is loaded."""
    seeded = compile_shipped_apps(simulated=True).zkbtc
    r1cs = seeded.circuits["deploy"].r1cs
    power = phase2.compute_min_ptau_power(r1cs)
    zkey = phase2.add_contribution(
        phase2.PowersOfTau(ptau_file.quick(power), power).create_initial_key(r1cs), "ann"
    )
    actions = {n: replace(a, vk=Zkey(zkey).vk) for n, a in seeded.bundle.actions.items()}
    setup = Setup(bytes(32), (hashlib.sha256(zkey).digest(),) * len(actions), single_party=False)
    app = with_bundle_keys(
        seeded, replace(seeded.bundle, actions=actions, setup=setup), lambda _: zkey
    )
    deploy(seeded, REGTEST)
    for chain in (SIGNET, MAINNET):
        deploy(app, chain)
        with pytest.raises(SpellIncorrect, check=lambda exc: exc.rule == "SingleParty"):
            deploy(seeded, chain)
