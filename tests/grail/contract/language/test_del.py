"""`del` means the same in Python, in the simulation and in circuits, or the class is refused."""

import pickle
import re
from contextlib import nullcontext
from random import Random
from unittest.mock import patch

import pytest
from generators.map_forms import maps, removals
from generators.method_writer import Writer
from generators.random_methods import agree
from reference_models.two_meanings import HEAD, Compiled, Refused, agreed, app_of, some_state
from scenarios.page_world import Served

import grail
from grail import U64, Map, Owner, PooledApp, Set, action
from grail.contract.execution import branches
from grail.contract.execution.plain.app import PlainApp
from grail.contract.pipeline.pooled_compiler import describe, trace_if_needed
from grail.errors import InvalidInput, Unsatisfied

MAPS = "    m: Map[U64, U64] = Map(capacity=7)\n    s: Set[U64] = Set(capacity=7)\n"


def source(line, head=HEAD):
    return f"{head}{MAPS}    @action\n    def go(self, tx, a: U64, b: U64):\n        {line}\n"


def state():
    return some_state(Random(1)) | {"maps": {"m": {1: 5, 2: 6}, "s": {1: 1, 2: 0}}}


@pytest.mark.parametrize(
    "line",
    [
        "del self.m[a]; self.x = self.m[b] + self.m.get(a, 0)",
        "del self.s[a]; self.x = 1 if b in self.s else 2",
        "del self.votes[0]; self.votes.append(a + b)",
        "both = [a, b]; del both[0]; self.x = both[0] + a",
    ],
)
def test_del_is_that_of_python(line):
    method = Compiled(source(line))
    found = [agreed(method, state(), {"a": a, "b": b}) for a in (1, 2, 3) for b in (1, 2)]
    assert not all(isinstance(each, Refused) for each in found)


def test_random_methods_remove_keys_as_python_does():
    random = Random(5)
    count = agree(random, Writer(random, {"maps": maps, "removals": removals}), 5, calls=6)
    assert count["removals"] >= 2
    assert count["allowed"] >= 5


def shape_of(app):
    """The map's shape, on which the compiler and the simulation agree."""
    trace_if_needed(app)
    shape = PlainApp(app).maps[0].shape
    assert describe(app).maps[0] == shape
    return shape


@pytest.mark.parametrize(
    ("asks", "removes"),
    [
        *(
            (each, True)
            for each in ("has(b)", "get(b, 7) > 0", "after(b, 0) > 0", "up_to(b, 0) > 0")
        ),
        ("get(b, 0) > 0", False),
        ("get(b, 0) > 0 if LIMIT else b in self.m", False),
    ],
)
def test_keys_leave_only_the_maps_that_no_release_has_compiled(asks, removes):
    app = app_of(source(f"del self.m[a]; return self.m.{asks}", head=""))
    with nullcontext() if removes else pytest.warns(UserWarning, match="removes=True"):
        assert shape_of(app).removes == removes


def test_a_simulation_traces_only_the_methods_that_delete():
    class Queue(PooledApp):
        due: Map[U64, U64] = Map(capacity=7)
        paid: Map[U64, U64] = Map(capacity=7)

        def _take(self, day):
            return self.due.pop(day)

        @action
        def add(self, _tx, day: U64):
            self.due[day] += 1

        @action
        def pay(self, _tx, day: U64):
            self.paid[day] = self._take(day)

    with patch.object(branches, "find_execution_paths", wraps=branches.find_execution_paths) as spy:
        trace_if_needed(Queue)
    assert [call.args[1] for call in spy.call_args_list] == ["pay"]
    assert [each.shape.removes for each in PlainApp(Queue).maps] == [True, False]


def test_keys_leave_a_map_if_one_method_deletes_and_another_looks():
    view = "    def knows(self, a: U64):\n        return self.m.has(a)\n"
    assert shape_of(app_of(source("del self.m[a + b]", head="") + view)).removes


def test_keys_leave_a_map_whose_deleting_helper_has_a_computed_name():
    class Queue(PooledApp):
        due: Map[U64, U64] = Map(capacity=7)

        def _take(self, day):
            return self.due.pop(day)

        @action
        def pay(self, _tx, day: U64):
            return getattr(self, "_TAKE".lower())(day)

    assert shape_of(Queue).removes


class Shelf(PooledApp):
    items: Map[U64, U64] = Map(capacity=7)
    asked: Map[str, Owner] = Map(capacity=7, removes=True)
    seen: Set[U64] = Set(capacity=7, removes=True)

    @action
    def put(self, _tx, key: U64):
        self.items[key] = key + 1

    @action
    def move(self, _tx, old: U64, new: U64):
        del self.items[old]
        around = self.items.up_to(old, 99), self.items.after(0, 99), self.items.has(old)
        self.items[new] = 5
        return around, self.items.pop(new + 1, 77)

    @action
    def flip(self, tx, key: U64):
        if key in self.seen:
            self.seen.remove(key)
            del self.asked["who"]
        else:
            self.seen.add(key)
            self.asked["who"] = tx.sender


def test_a_map_that_removes_keys_is_a_dict_in_a_simulation_and_on_a_chain():
    sim, random, model = grail.simulate(), Random(3), {}
    alice = sim.wallet("alice")
    shelf = alice.deploy(Shelf, name="SHELF")
    for key in range(1, 8):
        alice.use(shelf.put(key))
        model[key] = key + 1
    first = shelf.state.items
    with pytest.raises(Unsatisfied, match="full"):
        alice.use(shelf.move(9, 9))
    for old, new in [
        (1, 20),
        (3, 3),
        *((random.randrange(9), random.randrange(9)) for _ in range(5)),
    ]:
        model.pop(old, None)
        around = max((k for k in model if k <= old), default=99), min(model, default=99), False
        model[new] = 5
        assert alice.use(shelf.move(old, new)).returned == (around, model.pop(new + 1, 77))
        assert [*shelf.state.items.items()] == sorted(model.items())
    alice.use(shelf.flip(4))
    assert alice.use(shelf.flip(4)).wrote == {"seen[4]": None, "asked[who]": None}
    assert dict(first) == {key: key + 1 for key in range(1, 8)}
    assert dict(pickle.loads(pickle.dumps(sim)).app("SHELF").state.items) == model

    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        sim.replay(net)
        real, alice, key = net.app("SHELF"), net.wallet("alice"), min(model)
        assert (dict(real.state.items), len(real.state.asked)) == (model, 0)
        call = {"wallet": "alice", "arguments": {"old": str(key), "new": "50"}}
        assert served.post("apps/SHELF/preview/move", **call)["wrote"][f"items[{key}]"] is None
        assert key not in real.preview(alice, real.move(key, 50)).state.items
        receipt = alice.use(real.move(key, 50))
        assert re.search(rf"removes +items\[{key}\]", str(receipt))
        assert f"removes items[{key}]" in str(real.history())
        assert net.trace(receipt).calls[0].wrote[f"items[{key}]"] == (model[key], "absent")


def test_the_audit_sees_keys_leave():
    class Registry(PooledApp):
        count: U64 = 0
        names: Map[U64, U64] = Map(capacity=7)

        @action
        def flip(self, _tx, key: U64):
            if key % 3 in self.names:
                del self.names[key % 3]
                self.count -= 1
            else:
                self.names[key % 3] = 1
                self.count += 1

        @grail.invariant
        def counts(self, _step) -> bool:
            """The count is that of the names."""
            return self.count == len(self.names)

    assert Registry.audit(progress=False).passed


def test_del_takes_the_constraints_of_the_forms_that_it_stands_for():
    def sizes(line):
        [(way, _, _)] = Compiled(source(line, head="")).paths
        return way.own

    assert sizes("del self.m[a]; del self.s[b]") == sizes("self.m[a] = 0; self.s.remove(b)")


@pytest.mark.parametrize("line", ["del a", "del self.m", "del self.m[a], b"])
def test_del_of_a_name_or_a_field_is_refused(line):
    with pytest.raises(InvalidInput, match=r"\.py:6: `del`"):
        describe(app_of(source(line, head="")))
