"""A list of apps has app fields if a method needs them, and app values otherwise."""

import pytest
from generators.written_modules import import_source

import grail
from grail.contract.app_class.utxo_classes import get_app_fields
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied

APPS = """
class Pingable(grail.Interface):
    @action
    def ping(self, tx): ...

class Counter(PooledApp, Pingable):
    n: U64
    apps_may_read = True

    @action
    def ping(self, tx):
        self.n += 1

    @action
    def add(self, tx, n: U64):
        self.n += n

class Board(PooledApp):
    counters: list[Counter] = [...] * 2
    n: U64 = 0

    def _read(self, counter):
        return counter.n

    def _unused(self):
        return self.counters[0].n

    @action
    def go(self, tx, i: {index}):
        {body}
"""


def import_apps(body, index="U64"):
    return import_source(APPS.format(body=body, index=index))


@pytest.mark.parametrize(
    "body",
    [
        "tx.call(self.counters[i].add(1))",
        "return sum(c.n for c in self.counters)",
        "for k, (c, w) in enumerate(zip(self.counters[1:], [3])): self.n += c.n",
        "first, second = self.counters; return second.n",
        "c, k = self.counters[i], 1; return c.n",
        "return self._read(self.counters[i])",
    ],
)
def test_a_member_that_values_lack_makes_app_fields(body):
    assert list(get_app_fields(import_apps(body).Board)) == ["counters_0", "counters_1"]


@pytest.mark.parametrize(
    "body",
    [
        "tx.call(self.counters[i].ping())",
        "return self.counters[i].token, self.n",
        "self.counters[i] = self.counters[0]",
        "c = self.counters[i]; c = self; return c.n",
        "print(self.counters[i].n)",
        "return self._read(self)",
    ],
)
def test_a_class_that_works_with_app_values_keeps_them(body):
    assert get_app_fields(import_apps(body).Board) == {}


@pytest.mark.parametrize(("index", "last", "outside"), [("U64", 1, 2), ("I64", -1, -3)])
def test_an_index_chooses_the_callee(index, last, outside):
    apps = import_apps("tx.call(self.counters[i].add(5)); return self.counters[i].n", index)
    sim = grail.simulate()
    alice = sim.wallet("alice")
    counters = [alice.deploy(apps.Counter(n=n)) for n in (10, 20)]
    board = alice.deploy(apps.Board(counters=counters))
    assert alice.use(board.go(last)).returned == 25
    assert [counter.state.n for counter in counters] == [10, 25]
    with pytest.raises(Unsatisfied, match="2 apps"):
        alice.use(board.go(outside))
    sim.check()


@pytest.mark.parametrize("target", ["self.counters", "self.counters[:]"])
def test_app_fields_cannot_be_assigned(target):
    apps = import_apps(f"{target} = self.counters[::-1]; return self.counters[i].n")
    with pytest.raises(InvalidInput, match="fixed at the deploy"):
        describe(apps.Board)


@pytest.mark.parametrize("use", ["self.counters == self.counters", "copy.deepcopy(self.counters)"])
def test_comparing_or_copying_all_apps_is_a_compile_error(use):
    apps = import_apps(f"import copy; return self.counters[0].n if {use} else 0")
    with pytest.raises(InvalidInput, match="counters cannot"):
        describe(apps.Board)
