"""A set-up with `net.mint` runs on a chain too, directly and in a replay."""

import re

import pytest

import grail
from grail import U64, action
from grail.connection.connection import Connection
from grail.errors import InsufficientFunds, InvalidInput, NotOnThisNetwork, SimulationDiffers
from grail.simulation.engine.changes import commit_cheat


class Meter(grail.PooledApp):
    token: grail.Token
    deadline: U64
    since: U64 = 0

    def start(self, tx):
        self.since = tx.height

    @action
    def pay(self, tx):
        tx.require(tx.height <= self.deadline, "too late")
        tx.pay_in(self.token, 1 + tx.height - self.since)


@pytest.fixture(scope="module", params=[True, False], ids=["automine", "manual"])
def network(request):
    with grail.local(1, 1, proofs=False, automine=request.param) as net:
        yield net


@pytest.fixture
def net(network):
    with network.undo():
        yield network


only_automine = pytest.mark.parametrize("network", [True], indirect=True)


@pytest.mark.filterwarnings("error::UserWarning")
def test_the_receiver_gets_the_exact_amount_and_pays_nothing(net):
    alice = net.wallet("alice")
    sats = alice.balance().sats
    net.mint(net.zkbtc, 1, alice)
    net.mint("zkBTC", "10 BTC", "alice")
    net.mint(grail.SATS, 5_000, alice)
    assert (alice.balance()["zkBTC"], alice.balance().sats) == (10**9 + 1, sats + 5_000)
    assert [wallet.name for wallet in net.wallets()] == ["alice"]
    alice.peg_out(10**9)


def test_a_mint_without_operators_suggests_a_new_mint():
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        net.network.kill("operator-01")
        with pytest.raises(grail.errors.QuorumNotReached) as caught:
            net.mint(net.zkbtc, 5_000, alice)
        assert "mint again" in caught.value.hint
        assert "retry" not in caught.value.hint
        net.network.restart("operator-01")
        net.mint(net.zkbtc, 5_000, alice)
        assert alice.balance()[net.zkbtc] == 5_000


@only_automine
def test_a_rejected_mint_sends_nothing(net):
    alice = net.wallet("alice")
    alice.issue(100, "USD", decimals=2)
    meter = alice.deploy(Meter(token="zkBTC", deadline=0), name="METER")
    height = net.height
    for error, arguments in [
        (NotOnThisNetwork, ("USD", 5, alice)),
        (NotOnThisNetwork, ("zkBTC", 5, meter)),
        (NotOnThisNetwork, ("zkBTC", 5, "METER")),
        (InvalidInput, ("zkBTC", 0, alice)),
        (InvalidInput, ("zkBTC", "1 USD", alice)),
        (InvalidInput, ("zkBTC", 5, "alise")),
        (InsufficientFunds, ("zkBTC", 10**14, alice)),
    ]:
        with pytest.raises(error):
            net.mint(*arguments)
    with pytest.raises(NotOnThisNetwork):  # the class of shared and joined networks
        Connection(net.session, net.portal, shown=False).mint("zkBTC", 5, alice)
    assert net.height == height


def simulate_meter(blocks, **options):
    sim = grail.simulate(**options)
    alice = sim.wallet("alice")
    meter = alice.deploy(Meter(token="zkBTC", deadline=sim.height + blocks), name="METER")
    sim.mine()
    sim.mint("zkBTC", 500, alice)
    alice.use(meter.pay())
    return sim


def test_a_replay_repeats_mints_without_adding_time_between_calls(net):
    sim = simulate_meter(1_000, automine=net.session.automine)
    alice = sim.wallet("alice")
    alice.issue(100, "USD")
    bob = sim.wallet("bob")
    for token in "USD", "zkBTC", grail.SATS:
        for receiver in alice, bob, bob:
            sim.mint(token, 70, receiver)
    bob.transfer("USD", 130, alice)
    sim.replay(net)
    for token in "USD", "zkBTC":
        balances = [net.wallet(name).balance()[token] for name in ("alice", "bob")]
        assert balances == [alice.balance()[token], bob.balance()[token]]


@only_automine
def test_a_replay_can_be_repeated(net):
    sim = grail.simulate()
    sim.mint("zkBTC", 500, sim.wallet("alice"))
    sim.replay(net)
    with pytest.warns(UserWarning, match="already replayed"):
        sim.replay(net)
    assert net.wallet("alice").balance()["zkBTC"] == 1_000


@only_automine
def test_the_hint_for_a_missed_deadline_gives_a_height_that_works(net):
    with net.undo(), pytest.raises(SimulationDiffers) as error:
        simulate_meter(5).replay(net)
    lead = int(re.search(r"net\.height \+ (\d+)", error.value.hint)[1])
    assert len(simulate_meter(5, height=net.height + lead).replay(net).receipts) == 1


@only_automine
@pytest.mark.parametrize(
    "cheat",
    [
        lambda sim: sim.set(sim.app("METER"), deadline=1),
        lambda sim: sim.mint("zkBTC", 5, "METER"),
        lambda sim: commit_cheat(sim.world, "sim.mint of zkBTC", [], [], []),
    ],
    ids=["set", "to an app", "as 0.9.0 logged it"],
)
def test_other_cheats_are_neither_replayed_nor_advised_to_be(net, cheat):
    sim = simulate_meter(1_000)
    cheat(sim)
    height = net.height
    with pytest.raises(InvalidInput):
        sim.replay(net)
    assert net.height == height
    with pytest.raises(NotOnThisNetwork) as error:
        sim.page()
    assert "sim.replay" not in error.value.hint


def test_the_hint_of_a_simulations_page_can_be_pasted(monkeypatch):
    sim = grail.simulate(funds=10**9)
    sim.wallet("alice").pay(5 * 10**8, sim.wallet("bob"))
    with pytest.raises(NotOnThisNetwork) as error:
        sim.page()
    monkeypatch.setattr("grail.web.server.Page.browse", lambda _: True)
    names = {"grail": grail, "sim": sim}
    exec(error.value.hint.partition("\n")[2], names)
    with names["net"] as net:
        assert net.wallet("bob").balance().sats == 15 * 10**8
