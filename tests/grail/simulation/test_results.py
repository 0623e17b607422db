"""A simulation's wallets and results are instances of a chain's classes; keys; views of maps."""

import copy
import dataclasses
import itertools
import json
import pickle
import re
import sys
import tracemalloc

import msgspec
import pytest

import grail
from grail import U64, Map, Set
from grail.client.app_results import AppReceipt
from grail.client.async_app import Preview
from grail.errors import InvalidInput, WrongArguments
from grail.payments.receipt import Issued, Receipt


class Table(grail.PooledApp):
    cells: Map[U64, U64] = Map()
    used: Set[U64] = Set()

    @grail.action
    def put(self, _tx, key: U64, value: U64):
        self.cells[key] = value
        self.used.add(key)


@pytest.fixture
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for name in "AB":
        alice.issue(10**15, name)
    alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=10**9, b=10**9, name="POOL")
    return sim


@pytest.fixture
def alice(sim):
    return sim.wallet("alice")


def test_a_wallet_and_its_results_have_the_classes_of_a_chain(sim, alice):
    pool = sim.app("POOL")
    assert isinstance(alice, grail.Wallet)
    assert isinstance(alice.pay(500, alice), Receipt)
    assert isinstance(alice.issue(5), Issued)
    assert isinstance(alice.use(pool.swap(9, a_to_b=True)), AppReceipt)
    assert isinstance(pool.preview(alice, pool.swap(9, a_to_b=True)), Preview)
    with pytest.raises(WrongArguments):
        grail.aio(alice)


def test_a_receipt_is_a_dataclass_without_the_members_of_a_transaction(alice):
    paid = alice.pay(500, alice)
    assert dataclasses.asdict(paid) == {
        "what": "payment",
        "summary": paid.summary,
        "earlier": False,
        "notice": "",
    }
    assert pickle.loads(pickle.dumps(paid)) == copy.copy(paid) == paid != alice.pay(500, alice)


def test_a_token_works_as_the_argument_of_holds_and_of_balance(sim, alice):
    assert sim.app("POOL").state.holds(sim.token("A")) == 10**9
    assert alice.balance("A") == alice.balance().units("A") > 0


def test_a_chain_refuses_the_preview_of_a_simulation(sim, alice):
    pool = sim.app("POOL")
    seen = pool.preview(alice, pool.swap(9, a_to_b=True))
    with grail.local(1, 1, proofs=False) as net:
        bob = net.wallet("bob")
        for use in (bob.use, bob.together().use):
            with pytest.raises(InvalidInput):
                use(seen)


@pytest.mark.parametrize(
    "call",
    [
        "alice.swap('POOL', 'A', 1_000, once='key')",
        "alice.use(sim.app('POOL').swap, 1_000, True, once='key')",
        "alice.pay(500, alice, once='key')",
        "alice.issue(5, 'C', once='key')",
        "sim.faucet(alice, 500, once='key')",
    ],
)
def test_a_key_pays_once_wherever_an_interrupt_comes(sim, alice, call):
    names, count, tracer = {"sim": sim, "alice": alice}, sim.world.count, sys.gettrace()
    with sim.undo():
        expected = type(eval(call, names)), count + 1
    for moment in itertools.count():
        calls = itertools.count()

        def interrupt(frame, *_, calls=calls, moment=moment):
            is_ours = frame.f_globals.get("__name__", "").startswith("grail.simulation")
            is_plain = not frame.f_code.co_name.startswith(("<", "__del"))
            if is_ours and is_plain and next(calls) == moment:
                raise KeyboardInterrupt

        with sim.undo():
            sys.settrace(interrupt)
            try:
                eval(call, names)
                break
            except KeyboardInterrupt:
                pass
            finally:
                sys.settrace(tracer)
            assert (type(eval(call, names)), sim.world.count) == expected
    assert moment > 5


def test_a_state_keeps_the_entries_of_its_moment(alice):
    table = alice.deploy(Table)
    alice.use(table.put(1, 10))
    state, seen = table.state, table.preview(alice, table.put(2, 20))
    for key in (1, 3):
        alice.use(table.put(key, 30))
    assert (dict(state.cells), set(state.used), 3 in state.used) == ({1: 10}, {1}, False)
    assert dict(seen.state.cells) == {1: 10, 2: 20}
    assert dict(table.state.cells) == {1: 30, 3: 30}


def test_reading_an_entry_between_writes_copies_no_map(alice):
    table = alice.deploy(Table)
    for key in range(10_000):
        alice.use(table.put(key, 1))
    state = table.state
    alice.use(table.put(10_000, 1))
    tracemalloc.start()
    try:
        alice.use(table.put(5, 7))
        found = state.cells[5], table.state.cells[5], len(table.state.cells), 5 in table.state.used
        table.preview(alice, table.put(6, 7)).state.cells.get(6)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert found == (1, 7, 10_001, True)
    assert peak < 100_000  # a copy takes 300,000 bytes


def test_an_actions_name_is_written_as_a_text_and_has_a_name(sim, alice):
    receipt = alice.use(sim.app("POOL").swap(9, a_to_b=True))
    of_0_6_0 = pickle.loads(b"cgrail.simulation.receipts\nActionName\nVswap\n\x85\x81.")
    for name in (receipt.action, pickle.loads(pickle.dumps(receipt)).action, of_0_6_0):
        assert (name, name.name, hash(name)) == ("swap", "swap", hash("swap"))
        for write in (json.dumps, repr):
            assert write([name]) == write(["swap"])


def test_replace_keeps_all_other_members_of_a_result(sim, alice):
    with alice.together() as steps:
        steps.use(sim.app("POOL").swap(1_000, a_to_b=True))
        preview = steps.preview()
    assert dataclasses.replace(preview).as_dict() == preview.as_dict()
    swap = alice.swap("POOL", "A", 1_000)
    for result in (alice.pay(500, alice), alice.issue(5), swap, steps.receipt):
        copied = dataclasses.replace(result, what="rent")
        assert (copied.what, copied.earlier) == ("rent", False)
        for name in set(dir(result)) - {"what"}:
            if name[0] != "_" and not callable(member := getattr(result, name, len)):
                assert getattr(copied, name) == member


def test_a_payment_is_written_with_its_fields(alice):
    paid = alice.pay(500, alice)
    assert msgspec.to_builtins(paid) == dataclasses.asdict(paid)


@pytest.mark.parametrize(("most", "actions"), [(0, []), (1, ["swap"]), (9, ["deploy", "swap"])])
def test_a_history_has_only_the_newest_actions_if_asked(sim, alice, most, actions):
    alice.swap("POOL", "A", 1_000)
    assert [each.action for each in sim.app("POOL").history(most)] == actions


class Indexes(grail.PooledApp):
    indexes: list[U64] = [777, 777, 777]  # noqa: RUF012 -- a field's default

    @grail.action
    def accrue(self, _tx):
        self.indexes[1] += 1


def test_a_result_lists_only_the_changed_items_of_a_list():
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(Indexes)
    for result in app.preview(alice, app.accrue()), alice.use(app.accrue()):
        assert re.search(r"indexes\[1\] +777 -> 778", str(result))
        assert "777, " not in str(result)
