"""A program with a watch-only wallet gives the same results in a simulation as on a chain."""

import pickle

import pytest
from btclib_wallet import descriptors
from drivers.outside_wallet import OutsideWallet
from scenarios.risks import rejected

import grail
from grail import U64, Call, Owner, PooledApp, action
from grail.errors import InvalidInput, Refused
from grail.payments.prepared_call import NothingToSign, SignatureNeeded


class Club(PooledApp):
    admin: Owner
    dues: U64 = 0

    @action
    def set_dues(self, tx: Call, dues: U64):
        tx.require(tx.sender == self.admin, "only the admin sets the dues")
        self.dues = dues


def run_program(net):
    """Return what the user sees."""
    keys, alice = OutsideWallet(), net.wallet("alice")
    carol = net.import_wallet("carol", keys.descriptor, signer=keys.sign)
    seen = [carol.balance().sats]
    net.faucet(carol, 1_000_000)
    alice.issue(10**7, "GOLD")
    carol.issue(10**7, "USD")
    carol.transfer("USD", 10**6 + 100, alice)
    alice.create_pool("GOLD", 10**6, "USD", 10**6, name="POOL")
    carol.submit(keys.sign(carol.prepare.deploy(Club(admin=carol), name="CLUB").psbt))
    club = net.app("CLUB")
    seen.append(carol.swap("POOL", "USD", 1_000).amount_out)

    prepared = carol.prepare.swap("POOL", "USD", 1_000, once="k")
    seen += [dict(prepared.gets), prepared.rows[:2], carol.balance().units("GOLD")]
    with pytest.raises(InvalidInput):
        carol.submit(prepared.psbt)
    alice.swap("POOL", "USD", 100)
    with pytest.raises(Refused) as caught:
        carol.submit(keys.sign(prepared.psbt))
    signed = keys.sign(net.wallet("carol").prepare.swap("POOL", "USD", 1_000, once="k").psbt)
    seen += [caught.value.rule, carol.submit(signed).earlier, carol.submit(signed).earlier]
    with pytest.raises(NothingToSign):
        carol.prepare.swap("POOL", "USD", 1_000, once="k")

    with carol.prepare.together() as t:
        t.use(club.set_dues(4))
        t.use(net.app("POOL").swap(500, a_to_b=True))
    seen.append(club.state.dues)
    carol.submit(keys.sign(t.prepared.psbt))
    with carol.together() as t:
        t.use(club.set_dues(club.state.dues + 1))
    seen += [club.state.dues, t.receipt.earlier, carol.balance().units("USD"), len(keys.asked)]

    first, second = (carol.prepare.pay(5_000, alice) for _ in range(2))
    seen.append(carol.submit(keys.sign(first.psbt)).earlier)
    seen.append(carol.submit(keys.sign(second.psbt)).earlier)
    for call in (
        lambda: carol.note(club, 0),
        lambda: alice.prepare.pay(5_000, carol),
        lambda: net.import_wallet("alice", keys.descriptor),
    ):
        with pytest.raises(InvalidInput):
            call()
    with pytest.raises(SignatureNeeded):
        net.import_wallet("carol", keys.descriptor).pay(5_000, alice)
    return seen


def test_a_simulation_and_a_chain_agree_and_the_history_replays():
    sim = grail.simulate()
    with grail.local(1, 1, proofs=False, automine=True) as net, net.undo():
        assert run_program(sim) == run_program(net)
    with grail.local(1, 1, proofs=False, automine=True) as net:
        sim.replay(net)


def test_a_pickle_keeps_the_wallet_watch_only_and_drops_its_signer():
    keys, sim = OutsideWallet(), grail.simulate()
    carol = sim.import_wallet("carol", keys.descriptor, signer=lambda psbt: keys.sign(psbt))
    sim.faucet(carol, 50_000)
    sim.copy().wallet("carol").pay(5_000, sim.wallet("carol").name)
    assert len(keys.asked) == 1
    with pytest.raises(SignatureNeeded):
        pickle.loads(pickle.dumps(carol)).pay(5_000, "carol")


def test_a_second_import_adds_the_path_that_the_signer_needs():
    keys, sim = OutsideWallet(), grail.simulate()
    alice, carol = sim.wallet("alice"), sim.import_wallet("carol", f"tr({keys.xpub}/0/*)")
    sim.faucet(carol, 50_000)
    with pytest.raises(InvalidInput):
        carol.submit(keys.sign(carol.prepare.pay(5_000, alice).psbt))

    sim.import_wallet("carol", keys.descriptor)

    before = alice.balance().sats
    carol.submit(keys.sign(carol.prepare.pay(5_000, alice).psbt))
    assert alice.balance().sats == before + 5_000


def test_X8_tokens_go_to_the_programs_own_address_only_after_it_is_shared():
    with grail.local(1, 1, proofs=False, automine=True) as chain:
        for net in (grail.simulate(), chain):
            keys = OutsideWallet()
            carol = net.import_wallet("carol", keys.descriptor, signer=keys.sign)
            net.faucet(carol, 500_000)
            carol.issue(1_000, "GOLD")
            address = descriptors.parse(keys.descriptor, "regtest").address(0)
            with rejected("funds_at_risk"):
                carol.transfer("GOLD", 600, address)
            with pytest.warns(UserWarning, match="burn"):
                program = net.import_wallet("program", keys.descriptor, shared=True)
            carol.transfer("GOLD", 1, address)
            carol.transfer("GOLD", 599, program)
            assert carol.balance("GOLD") == 400
            assert program.balance("GOLD") >= 599
