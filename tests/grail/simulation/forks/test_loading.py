"""A fork has the state of its network, and cannot affect that network."""

import pickle

import pytest
from forked_networks import fork_completely, list_contracts, read_state
from sample_apps.forked_apps import ADDRESS, Notary, Permit, Savings

import grail
from grail.bitcoin.addresses import to_address
from grail.errors import InvalidInput, Unsatisfied

ORACLE = grail.Oracle()


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        bank = alice.deploy(Savings(usd=alice.issue(1_000, "USD").token), name="BANK")
        alice.deploy(Notary(oracle=ORACLE, signer=alice.public_key(Notary)), name="NOTARY")
        alice.use(bank.put(200, ADDRESS))
        yield net


@pytest.fixture
def net(started):
    with started.undo():
        yield started


def test_calls_on_a_fork_leave_the_network_unchanged(net):
    sim = fork_completely(net)
    before = read_state(net, list_contracts(sim))
    bank = sim.app("BANK")
    assert not bank.history()
    assert sim.wallet(bank.positions[0].owner).use(bank.take(200)).gets == {"USD": 200}
    sim.wallet("carol").issue(5, "NEW")
    with pytest.raises(InvalidInput):
        sim.replay(net)
    assert [event.action for event in bank.history()] == ["take"]
    assert read_state(net, list_contracts(sim)) == before
    assert "NEW" not in net.labels.names


@pytest.mark.parametrize("action", ["mark", "permit"])
def test_nothing_signed_on_a_fork_is_valid_on_its_network(net, action):
    def sign(network):
        app = network.app("NOTARY")
        if action == "mark":
            return ORACLE.sign(app, 7)
        return network.wallet("alice").sign(app, Permit(7))

    def send(network, signed):
        network.wallet("alice").use(network.app("NOTARY").action(action)(signed))

    networks = net, grail.simulate(fork=net), grail.simulate(fork=net)
    signatures = [*map(sign, networks)]
    for network, own_signature in zip(networks, signatures, strict=True):
        for signature in signatures:
            if signature is not own_signature:
                with pytest.raises(Unsatisfied):
                    send(network, signature)
        send(network, own_signature)
        assert network.app("NOTARY").state.value == 7


def test_a_fork_and_its_network_reject_each_others_handles(net):
    sim = grail.simulate(fork=net)
    for here, there in (net, sim), (sim, net):
        alice = here.wallet("alice")
        foreign = there.app("BANK")
        with pytest.raises(InvalidInput):
            alice.sign(there.app("NOTARY"), Permit(7))
        with pytest.raises(InvalidInput):
            alice.use(foreign.put, 1, "alice")
        with pytest.raises(InvalidInput):
            alice.use(foreign.preview(there.wallet("alice"), foreign.put(1, "alice")))
        with pytest.raises(InvalidInput):
            alice.use(here.app("BANK").leak(foreign.positions[0]))
        with pytest.raises(InvalidInput):
            here.app("BANK").history(since=foreign.history())


def test_a_past_block_has_neither_later_calls_nor_later_names(net):
    height = net.height
    net.wallet("alice").issue(5, "LATER")
    past = grail.simulate(fork=net, height=height - 1)
    assert (past.height, past.app("BANK").credit_of(ADDRESS)) == (height - 1, 0)
    assert past.wallet("alice").balance()["USD"] == 1_000
    with pytest.raises(InvalidInput):
        past.token("LATER")
    assert (net.height, net.app("BANK").credit_of(ADDRESS)) == (height + 1, 200)


def test_only_a_fork_without_a_height_has_the_mempool():
    with grail.local(1, 1, proofs=False) as net:
        net.wallet("alice").pay(5_000, ADDRESS)
        forks = grail.simulate(fork=net), grail.simulate(fork=net, height=net.height)
    assert [sim.wallet(ADDRESS).balance().sats for sim in forks] == [5_000, 0]


def test_a_fork_needs_a_real_network_and_one_of_its_blocks(net):
    for fork, height in (net, 5), (net, net.height + 1), (grail.simulate(), None), ("net", None):
        with pytest.raises(InvalidInput):
            grail.simulate(fork=fork, height=height)


def test_real_notes_work_but_no_pickle_has_a_secret(net):
    sim = grail.simulate(fork=net)
    for network in net, sim:
        alice = network.wallet("alice")
        note = alice.note(network.app("NOTARY"), 0)
        alice.use(network.app("NOTARY").commit(note), once="commit")
    assert sim.app("NOTARY").state.digest == net.app("NOTARY").state.digest
    raw = pickle.dumps(sim)
    assert note.secret.to_bytes(32, "little")[:28] not in raw
    loaded = pickle.loads(raw)
    assert loaded.app("BANK").guarded_script == net.app("BANK").inner.guarded_script
    assert loaded.wallet(ADDRESS).use(loaded.app("BANK").take(1)).gets == {"USD": 1}
    with pytest.raises(InvalidInput, match="alice"):
        loaded.wallet("alice").note(loaded.app("NOTARY"), 0)


def test_an_invariant_stops_the_first_call_that_breaks_it(net):
    sim = grail.simulate(fork=net, invariants=True)
    with pytest.raises(grail.InvariantBroken):
        sim.wallet("alice").use(sim.app("BANK").leak(1))
    assert sim.app("BANK").state.holds["USD"] == 200


def test_an_invariant_that_is_already_false_warns_at_any_transaction(net):
    net.wallet("alice").use(net.app("BANK").leak(1))
    sim = grail.simulate(fork=net, invariants=True)
    with pytest.warns(grail.InvariantWarning, match="is_solvent"):
        sim.wallet("alice").pay(5_000, ADDRESS)


def test_zkbtc_keeps_its_id_and_its_vault(net):
    deposit = net.wallet("alice").deposit(100_000)
    net.mine(6)
    net.wallet("alice").peg_in(deposit)
    sim = fork_completely(net)
    assert sim.zkbtc == net.zkbtc
    sim.mint("zkBTC", 50_000, "alice")
    alice = sim.wallet("alice")
    alice.peg_out(alice.balance()["zkBTC"], ADDRESS)
    assert 140_000 < sim.wallet(ADDRESS).balance().sats < 150_000


def test_an_apps_address_is_not_a_wallet(net):
    sim = grail.simulate(fork=net)
    address = to_address(net.app("BANK").inner.guarded_script, "bcrt")
    with pytest.raises(InvalidInput, match="BANK"):
        sim.wallet(address)
    with pytest.raises(InvalidInput, match="BANK"):
        sim.wallet("alice").transfer("USD", 1, address)


def test_sats_that_a_selective_ledger_skips_are_reported_as_unknown(net, monkeypatch):
    net.wallet("alice").transfer("USD", 3, ADDRESS)
    monkeypatch.setattr(net.session.ledger, "selective", True)
    sim = grail.simulate(fork=net)
    balance = sim.wallet(ADDRESS).balance()
    assert balance["USD"] == 3
    assert balance.as_dict()["has_unknown_sats"]
    for read in lambda: balance.sats, sim.balances().table:
        with pytest.warns(grail.ForkWarning, match=ADDRESS):
            read()
    assert sim.wallet("alice").balance().sats == net.wallet("alice").balance().sats
    assert sim.wallet("new").balance().sats == sim.funds


def test_a_real_wallet_does_not_trade_at_a_forks_pool(net):
    alice = net.wallet("alice")
    gold, silver = (alice.issue(10**7, name).token for name in ("GOLD", "SILVER"))
    alice.create_pool(gold, 10**6, silver, 10**6, name="POOL")
    sim = grail.simulate(fork=net)
    view = sim.pool("POOL")
    calls = [(alice.swap, view.quote(gold, 1_000)), (alice.swap, sim.route(gold, silver, 1_000))]
    for pool in (sim.app("POOL"), view, pickle.loads(pickle.dumps(view))):
        calls += [
            (alice.swap, pool, gold, 1_000),
            (alice.swap, [pool], gold, 1_000),
            (alice.add_liquidity, pool, 1_000, 1_000),
            (alice.remove_liquidity, pool, 1_000),
        ]
    height = net.height
    for method, *arguments in calls:
        with pytest.raises(InvalidInput):
            method(*arguments)
    with pytest.raises(InvalidInput) as caught:
        alice.use(sim.app("BANK").put(1, ADDRESS))
    assert "sim.wallet" in caught.value.hint
    assert net.height == height
    rehearsal = sim.wallet("alice").swap(view.quote(gold, 1_000))
    assert alice.swap(net.app(sim.app("POOL")), gold, 1_000).amount_out == rehearsal.amount_out
