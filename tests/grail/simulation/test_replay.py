"""A replay finds every difference, and takes no other height, name or id for one."""

import pickle

import pytest

import grail
from grail import SATS, U64, Hash, Map, Owner, PooledApp, Token, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InsufficientFunds, InvalidInput, SimulationDiffers, Unsatisfied
from grail.simulation.reading.history import read_logged_call
from grail.simulation.replaying.replayer import PICKLED_HINT


class Notes(PooledApp):
    number: U64 = 0
    since: U64 = 0
    mark: Hash = 0
    weights: Map[Owner, U64] = Map(capacity=15)

    def start(self, tx):
        tx.pay_in(SATS, 50_000)

    @action
    def half(self, tx, n: U64):
        self.number, self.since = n // 2, tx.height

    @action
    def seal(self, _tx, n: U64):
        self.mark = grail.hash(n // 2)

    @action
    def sign(self, tx):
        self.mark = grail.hash(tx.sender)

    @action
    def vote(self, _tx, gauge: Owner):
        self.weights[gauge] += 1

    @action
    def give(self, tx, n: U64, one: Owner, other: Owner):
        tx.pay_out(SATS, 5_000, to=one if n // 2 == 1 else other)


class Gauge(PooledApp):
    count: U64 = 0

    @action
    def poke(self, tx):
        self.count += tx.collect(SATS)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.fixture
def sim():
    return grail.simulate()


@pytest.fixture
def alice(sim):
    return sim.wallet("alice")


def plant_rounding(monkeypatch):
    """Make the simulation's divisions give one too little."""
    describe(Notes)  # else the compiler finds the fault, before any replay
    low = lambda a, b: divmod(int(a) - int(b), int(b))  # noqa: E731
    monkeypatch.setattr("grail.contract.execution.plain.numbers.divmod", low, raising=False)


def test_heights_ids_and_unnamed_apps_may_differ(sim, alice, net):
    notes, gauge = alice.deploy(Notes()), alice.deploy(Gauge())
    for call in (notes.half(2_000), notes.sign(), notes.vote(gauge), notes.vote(alice)):
        alice.use(call)
    alice.use(notes.give(2, sim.wallet("bob"), alice))
    net.mine()
    assert len(sim.replay(net).receipts) == 5


@pytest.mark.parametrize("lasting", [True, False])
def test_a_difference_of_one_is_found_on_a_network_one_block_ahead(
    sim, alice, net, monkeypatch, lasting
):
    notes = alice.deploy(Notes())
    plant_rounding(monkeypatch)
    alice.use(notes.half(2_000))
    if not lasting:
        monkeypatch.undo()
    net.mine()
    with pytest.raises(SimulationDiffers, match=r"1000 .* 999"):
        sim.replay(net)


def test_a_hash_of_other_numbers_is_found(sim, alice, net, monkeypatch):
    plant_rounding(monkeypatch)
    alice.use(alice.deploy(Notes()).seal(2_000))
    with pytest.raises(SimulationDiffers, match="mark"):
        sim.replay(net)


def test_sats_for_another_owner_are_found(sim, alice, net, monkeypatch):
    plant_rounding(monkeypatch)
    alice.use(alice.deploy(Notes()).give(2, sim.wallet("bob"), sim.wallet("carol")))
    with pytest.raises(SimulationDiffers, match="bob"):
        sim.replay(net)


def test_a_write_under_another_owner_is_found(sim, alice, net):
    notes, bob = alice.deploy(Notes()), sim.wallet("bob")
    alice.use(notes.vote(bob))
    [writes] = read_logged_call(sim.world.apps[notes.contract.identity], 1).writes
    writes[alice.number,] = writes.pop((bob.number,))
    with pytest.raises(SimulationDiffers, match="weights"):
        sim.replay(net)


def replaced(alice):
    """Deploy a class that does not compile, use it, and deploy it again, mended."""
    gold = alice.issue(1_000, "GOLD").token

    class Jar(PooledApp):
        gold: Token

        @action
        def fill(self, tx, n: U64, unused: U64):  # noqa: ARG002
            tx.pay_in(self.gold, n)

    old = alice.deploy(Jar(gold=gold), name="JAR")
    alice.use(old.fill(5, 0))

    class Jar(PooledApp):
        gold: Token

        @action
        def fill(self, tx, n: U64):
            tx.pay_in(self.gold, n)

    return old, alice.deploy(Jar(gold=gold), name="JAR")


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.usefixtures("unchecked_deploys")
def test_a_replaced_class_is_left_out(sim, alice, net):
    old, new = replaced(alice)
    alice.use(new.fill(7))
    with net.undo():
        done = sim.replay(net)
        assert (done.left_out, net.app("JAR").state.holds) == (["JAR.1"], {"GOLD": 7})
    with alice.together() as t:
        t.use(old.fill(1, 0))
        t.use(new.fill(1))
    with pytest.raises(InvalidInput):
        sim.replay(net)


class Claims(PooledApp):
    """Takes hashes that cover wallets: the root of a tree, a sibling, and a ticket of its own."""

    root: Hash
    token: Token
    tickets: grail.Set[Hash] = grail.Set(capacity=3)

    @action
    def claim(self, tx, n: U64, sibling: Hash, is_left: bool):
        leaf = grail.hash(tx.sender, n)
        pair = grail.where(is_left, leaf, sibling), grail.where(is_left, sibling, leaf)
        tx.require(grail.hash(*pair) == self.root, "not in the tree")
        self.tickets.add(ticket := grail.hash(leaf, self.token, self))
        return ticket

    @action
    def show(self, tx, ticket: Hash):
        tx.require(ticket in self.tickets, "no such ticket")


def test_an_argument_that_hashes_wallets_tokens_or_apps_is_hashed_anew(sim, alice, net):
    bob, gold = sim.wallet("bob"), alice.issue(9, "GOLD")
    left, right = grail.hash(alice, 1), grail.hash(bob, 2)
    claims = alice.deploy(Claims(root=grail.hash(left, right), token=gold))
    ticket = alice.use(claims.claim(1, right, is_left=True)).returned
    bob.use(claims.claim(2, left, is_left=False))
    bob.use(claims.show(ticket))
    assert len(sim.replay(net).receipts) == 3


def test_a_pickle_does_not_have_what_was_hashed(sim, alice):
    alice.use(alice.deploy(Notes()).sign())
    assert sim.world.directory.preimages
    assert not pickle.loads(pickle.dumps(sim)).world.directory.preimages


class Commitment(PooledApp):
    promised: Hash

    @action
    def reveal(self, tx, token: Token):
        tx.require(grail.hash(token, tx.sender) == self.promised, "another token")


def test_a_token_has_the_same_hash_outside_a_method(sim, alice, net):
    gold = alice.issue(9, "GOLD").token
    alice.use(alice.deploy(Commitment(promised=grail.hash(gold, alice))).reveal(gold))
    assert len(sim.replay(net).receipts) == 1


def test_a_replay_of_a_pickle_says_that_it_cannot_hash_anew(sim, alice, net):
    gold = alice.issue(9, "GOLD").token
    alice.use(alice.deploy(Commitment(promised=grail.hash(gold, alice))).reveal(gold))
    with pytest.raises(SimulationDiffers) as caught:
        pickle.loads(pickle.dumps(sim)).replay(net)
    assert caught.value.hint == PICKLED_HINT


@pytest.mark.parametrize("fix", ["funds", "faucet"])
def test_an_unfunded_wallet_stops_a_replay_before_the_mint(sim, alice, net, monkeypatch, fix):
    monkeypatch.setattr(net, "funds", 0)
    sim.mint(sim.zkbtc, 5_000, alice)
    alice.issue(9, "GOLD") if fix == "funds" else alice.deploy(Notes())
    height = net.height
    with pytest.raises(InsufficientFunds, match="alice"):
        sim.replay(net)
    assert net.height == height
    if fix == "funds":
        net.funds = 1_000_000
    else:
        net.faucet(net.wallet("alice"), 1_000_000)
    sim.replay(net)
    assert net.wallet("alice").balance()["zkBTC"] == 5_000


def test_a_replay_with_empty_wallets_suggests_funds(sim, alice, net, monkeypatch):
    monkeypatch.setattr(net, "funds", 0)
    alice.issue(9, "GOLD")
    with pytest.raises(InsufficientFunds) as caught:
        sim.replay(net)
    assert "funds=" in caught.value.hint


def test_a_history_may_fund_its_own_wallets(sim, alice, net, monkeypatch):
    monkeypatch.setattr(net, "funds", 0)
    bob = sim.wallet("bob")
    sim.mint(sim.zkbtc, 5_000, alice)
    sim.faucet(alice, 100_000)
    alice.pay(50_000, bob)
    bob.pay(5_000, sim.wallet("carol"))
    sim.replay(net)
    assert net.wallet("carol").balance().sats == 5_000


class Payer(PooledApp):
    owed: U64 = 0

    @action
    def collect(self, tx):
        tx.pay_out(SATS, self.owed)


def test_both_networks_suggest_allow_zero_for_a_payout_of_zero(alice, net):
    for wallet in alice, net.wallet("alice"):
        payer = wallet.deploy(Payer())
        with pytest.raises(Unsatisfied) as caught:
            wallet.use(payer.collect())
        assert "allow_zero=True" in caught.value.hint


class Bet(PooledApp):
    yes: Token = grail.OwnToken()
    opened_at: U64 = 0

    def start(self, tx):
        self.opened_at = tx.height

    @action
    def buy(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.mint(sats, token=self.yes)


@pytest.mark.parametrize("does_network_mine", [False, True])
def test_a_deploy_with_own_tokens_replays_under_the_other_automine(does_network_mine):
    sim = grail.simulate(automine=not does_network_mine)
    alice = sim.wallet("alice")
    bet = alice.deploy(Bet, name="BET")
    sim.mine()
    alice.use(bet.buy(4_000))

    with grail.local(1, 1, automine=does_network_mine, proofs=False) as net:
        [receipt] = sim.replay(net).receipts
    assert receipt.gets["BET.yes"] == 4_000
