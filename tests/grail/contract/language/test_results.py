"""A method returns several values, and `tx.open` its coin: in a simulation and on a chain."""

from contextlib import nullcontext
from typing import NamedTuple

import pytest
from drivers.shell import told
from reference_models.two_meanings import app_of
from scenarios.page_world import Served

import grail
from grail import I64, SATS, U64, Guarded, Owner, PooledApp, Token, action
from grail.contract.compiled import app_bytes
from grail.contract.datatypes.abi.results import parse_result_type
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import DecodeError, InvalidInput, Unsatisfied


class Entry(NamedTuple):
    who: Owner
    count: U64


class Desk(PooledApp):
    coin: Token
    votes: list[U64] = [0] * 2

    class Box(Guarded):
        n: U64

    def tally(self):
        return self.votes

    @action
    def vote(self, tx, n: U64):
        self.votes[0] += n
        return self.votes[0], (I64(n) - 9, n > 3, "yes"), Entry(tx.sender, n % 3), self.coin

    @action
    def box(self, tx, n: U64) -> U64:
        return tx.open(self.Box(n=n), {SATS: n}).serial

    @action
    def quietly(self, tx):
        return tx.open(self.Box(n=0))

    @action
    def nothing(self, tx, n: U64):
        tx.mint(n, allow_zero=True)
        tx.burn(n // 2, allow_zero=True)
        tx.pay_out(self.coin, n // 10, allow_zero=True)


class Clerk(PooledApp):
    money: Token
    desk: Desk

    @action
    def vote(self, tx, n: U64):
        total, _, entry, token = tx.call(self.desk.vote(n))
        tx.pay_in(token, entry.count)
        return total, self.desk.tally()[0]


def furnished(net):
    alice = net.wallet("alice")
    gold = alice.issue(1_000, "GOLD").token
    return alice, gold, alice.deploy(Desk(coin=gold), name="DESK")


@pytest.fixture(scope="module")
def local():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net, *furnished(net), net.snapshot()


@pytest.fixture
def chain(local):
    yield local[:-1]
    local[0].revert(local[-1])


@pytest.fixture(params=["simulation", "chain"])
def world(request):
    if request.param == "chain":
        return request.getfixturevalue("chain")
    sim = grail.simulate()
    return sim, *furnished(sim)


def test_a_tuple_comes_back_with_its_types(world):
    net, alice, gold, desk = world
    expected = 5, (-4, True, "yes"), (alice, 2), gold
    assert desk.preview(alice, desk.vote(5)).returned == expected
    receipt = alice.use(desk.vote(5), once="first")
    for found in (receipt, alice.use(desk.vote(5), once="first")):
        assert found.returned == expected
        assert found.returned[1][1] is True
        assert found.returned[2].who == alice
    assert receipt.as_dict()["returned"][2] == {"who": "alice", "count": 2}
    assert "(5, (-4, True, yes), Entry(who='alice', count=2), GOLD)" in str(receipt)
    assert net.trace(receipt).calls[0].returned.startswith("(5, (-4, True, 'yes'), (who alice")
    assert desk.tally() == (5, 0)


def test_a_caller_unpacks_the_results_of_its_callee(world):
    _, alice, gold, desk = world
    clerk = alice.deploy(Clerk(money=gold, desk=desk), name="CLERK")
    receipt = alice.use(clerk.vote(7))
    assert (receipt.returned, receipt.gets) == ((7, 7), {"GOLD": -1})


def test_a_later_step_follows_each_value_of_a_result(world):
    _, alice, gold, desk = world
    other = alice.deploy(Desk(coin=gold), name="OTHER")
    t = alice.together()
    total, _, entry, _ = t.use(desk.vote(4)).returned
    t.use(other.vote(total * 10 + entry.count))
    alice.use(desk.vote(1))
    t.send()
    assert other.tally() == (51, 0)


def test_open_returns_its_coin_which_is_no_result(world):
    _, alice, _, desk = world
    assert [alice.use(desk.box(7)).returned for _ in range(2)] == [1, 2]
    receipt = alice.use(desk.quietly())
    assert (receipt.returned, receipt.opened[0].serial) == (None, 3)


def test_payments_may_be_0_where_the_author_allows_it(world):
    _, alice, _, desk = world
    assert alice.use(desk.nothing(0)).gets == {}
    assert alice.use(desk.nothing(1)).gets == {"DESK": 1}
    with pytest.raises(Unsatisfied, match="more than is there"):
        alice.use(desk.nothing(10))


def test_the_shell_and_the_page_show_a_tuple(chain, monkeypatch):
    net = chain[0]
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    assert told("app", "use", "DESK", "vote", "2", "-w", "alice")["returned"][1] == [
        -7,
        False,
        "yes",
    ]
    with Served(net) as served:
        found = served.post("apps/DESK/use/vote", wallet="alice", arguments={"n": "2"})
    assert found["returned"] == ["4", ["-7", False, "yes"], {"who": "alice", "count": "2"}, "GOLD"]


def test_a_description_keeps_the_types_of_results():
    described = describe(Desk)
    read = app_bytes.parse(app_bytes.serialize(described), described.compiled.bundle)
    [ours], [theirs] = (each.get_method("vote").paths for each in (described, read))
    assert (theirs.answer_type, theirs.results) == (ours.answer_type, ours.results)


@pytest.mark.parametrize(
    "text", ["[]", '["a b"]', '{"__class__":"Number"}', '{"a b":"Number"}', "[1]"]
)
def test_a_strangers_type_of_results_is_refused(text):
    with pytest.raises(InvalidInput):
        parse_result_type(text)


def test_a_result_has_as_many_values_as_its_type():
    with pytest.raises(DecodeError):
        app_bytes._read_result(['["Number","Number"]', [[1, 1]]])


@pytest.mark.parametrize("result", ["()", "(a, ...)", "(a, 1.5)", "(a,) * 65", "{'a': a}"])
@pytest.mark.usefixtures("unchecked_deploys")
def test_other_results_are_refused_by_both(result):
    app = app_of(f"    @action\n    def go(self, tx, a: U64):\n        return {result}\n")
    with pytest.raises(InvalidInput, match="go returns"):
        describe(app)
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput, match="go returns"):
        alice.use(alice.deploy(app).go(1))
