"""Children and apps as values: wrong arguments, coverage, a replay, and a dishonest factory."""

from dataclasses import replace

import pytest
from adversaries.call_thief import Thief

import grail
from grail import SATS, U64, Interface, Owner, PooledApp, action
from grail.contract.measure.coverage import measure_app_coverage
from grail.contract.measure.other_apps import find_callee_rejections
from grail.contract.measure.recording import record_calls
from grail.errors import InvalidInput, Unsatisfied


class Tank(Interface):
    @action
    def fill(self, tx, sats: U64): ...


class Jar(PooledApp, Tank):
    keeper: Owner
    goal: U64
    apps_may_read = True

    def start(self, tx):
        tx.require(self.goal != 13, "an unlucky goal")

    @action
    def fill(self, tx, sats: U64):
        tx.require(sats <= self.goal, "too much")
        tx.pay_in(SATS, sats)


class Potter(PooledApp):
    keeper: Owner

    @action
    def make(self, tx, goal: U64) -> Jar:
        return tx.deploy(Jar(keeper=self.keeper, goal=goal))

    @action
    def pour(self, tx, into: Tank, sats: U64):
        tx.pay_in(SATS, sats)
        tx.call(into.fill(sats), pay={SATS: sats})


class Watcher(PooledApp):
    jar: Jar

    @action
    def pour_and_look(self, tx, into: Tank):
        tx.pay_in(SATS, 5_000)
        tx.call(into.fill(5_000), pay={SATS: 5_000})
        return self.jar.holds(SATS)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.mark.parametrize("simulated", [True, False])
def test_a_token_or_a_wallet_is_refused_as_no_app(net, simulated):
    alice = (grail.simulate() if simulated else net).wallet("alice")
    potter, usd = alice.deploy(Potter(keeper=alice)), alice.issue(100, "USD")
    for wrong in (usd, usd.token, "USD", alice, 5):
        with pytest.raises(InvalidInput, match=r"into: got .*, expected an app"):
            alice.use(potter.pour(wrong, 5_000))


@pytest.mark.parametrize("simulated", [True, False])
def test_an_action_cannot_read_an_app_that_it_has_called_through_an_interface(net, simulated):
    alice = (grail.simulate() if simulated else net).wallet("alice")
    jar, other = (alice.deploy(Jar(keeper=alice, goal=5_000)) for _ in range(2))
    watcher = alice.deploy(Watcher(jar=jar))
    assert alice.use(watcher.pour_and_look(other)).returned == 0
    with pytest.raises(InvalidInput, match="read"):
        alice.use(watcher.pour_and_look(jar))


def test_coverage_counts_the_rules_of_a_child_and_of_a_callee_behind_an_interface(net):
    alice = net.wallet("alice")
    with record_calls() as recorded:
        potter = alice.deploy(Potter(keeper=alice))
        jar = alice.use(potter.make(5_000)).returned
        alice.use(potter.pour(jar, 5_000))
        for call in (potter.make(13), potter.pour(jar, 5_001)):
            with pytest.raises(Unsatisfied):
                alice.use(call)
    endings = [*recorded.endings, *find_callee_rejections(Potter, recorded.endings)]
    rules = {
        item.method: n
        for item, n in measure_app_coverage(Jar, __file__, endings)
        if item.kind == "rule"
    }
    assert rules == {"deploy": (1, 1), "fill": (1, 1)}


def test_a_replay_makes_the_children_and_passes_them_on(net):
    sim = grail.simulate(height=net.height)
    alice = sim.wallet("alice")
    potter = alice.deploy(Potter(keeper=alice))
    jars = [alice.use(potter.make(goal)).returned for goal in (5_000, 7_000)]
    alice.use(potter.pour(jars[1], 6_000))
    *made, _ = sim.replay(net).receipts
    assert [net.app(each.returned).state.holds.get("sats", 0) for each in made] == [0, 6_000]


def test_G22_a_dishonest_prover_cannot_choose_the_fields_of_a_child():
    """Each child has a true proof of its own deploy, so only the factory's proof can refuse it."""
    with grail.local(1, 1, automine=True) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        potter, own = (each.deploy(Potter(keeper=each)) for each in (alice, bob))
        thief = Thief(bob)
        factory, child = thief.parts(potter, "make", 5_000)
        _, other_goal = thief.parts(potter, "make", 7)
        bobs = thief.parts(own, "make", 5_000)[1]
        [pool] = child.outputs
        state = bobs.outputs[0].charms[bobs.contract.nft]
        other_keeper = replace(
            child,
            outputs=(replace(pool, charms={child.contract.nft: state}),),
            act=replace(child.act, private=bobs.act.private),
        )
        for false in (other_goal, other_keeper):
            assert thief.answer(thief.build(factory, false)) == "ProofInvalid"
        assert not thief.answer(thief.build(factory, child))


def test_costs_count_a_child_and_name_a_call_through_an_interface(net):
    alice, costs = net.wallet("alice"), grail.costs(Potter, timed=False)
    receipt, make = alice.use(alice.deploy(Potter(keeper=alice)).make(5)), costs.actions["make"]
    assert receipt.vsize <= make.vbytes[1] < 1.25 * receipt.vsize
    assert receipt.constraints == make.constraints[1]
    listed = costs.as_dict()["actions"]
    assert [name for name, each in listed.items() if "unknown_callees" in each] == ["pour"]


@pytest.mark.parametrize("simulated", [True, False])
def test_an_app_opens_by_an_interface_that_it_offers(net, simulated):
    net = grail.simulate() if simulated else net
    alice = net.wallet("alice")
    jar, potter = alice.deploy(Jar(keeper=alice, goal=9)), alice.deploy(Potter(keeper=alice))
    assert alice.use(net.app(jar.contract, Tank).fill(9)).gets == {"sats": -9}
    for app, written_as in ((potter, Tank), (jar, int), (jar, "Jar")):
        with pytest.raises(InvalidInput):
            net.app(app.contract, written_as)


@pytest.mark.parametrize("simulated", [True, False])
def test_a_class_with_its_interfaces_names_in_other_places_is_rejected(net, simulated):
    class Lends(Interface):
        @action
        def lend(self, tx, amount: U64, blocks: U64): ...

    class Renamed(PooledApp, Lends):
        @action
        def lend(self, tx, sats: U64, blocks: U64):
            tx.mint(sats + blocks)

    class Swapped(PooledApp, Lends):
        @action
        def lend(self, tx, blocks: U64, sats: U64):
            tx.mint(sats + blocks)

    alice = (grail.simulate() if simulated else net).wallet("alice")
    alice.deploy(Renamed)
    with pytest.raises(InvalidInput, match=r"Swapped\.lend"):
        alice.deploy(Swapped)
