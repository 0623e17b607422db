"""`del` means the same in Python, in the simulation and in circuits, or the class is refused."""

from random import Random

import pytest
from two_meanings import HEAD, Compiled, Refused, agreed, app_of, simulation_says, some_state

from grail.contract.pooled_compiler import describe
from grail.errors import InvalidInput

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


@pytest.mark.parametrize("asks", ["has(b)", "get(b, 7) > 0", "after(b, 0) > 0", "up_to(b, 0) > 0"])
def test_no_method_finds_a_key_that_was_deleted(asks):
    method = Compiled(source(f"del self.m[a]; self.t = self.m.{asks}"))
    with pytest.raises(InvalidInput, match="`del`"):
        describe(method.app)
    with pytest.raises(InvalidInput, match="`del`"):
        simulation_says(method, state(), {"a": 1, "b": 1})


def test_del_takes_the_constraints_of_the_forms_that_it_stands_for():
    def sizes(line):
        [(way, _, _)] = Compiled(source(line, head="")).ways
        return way.own

    assert sizes("del self.m[a]; del self.s[b]") == sizes("self.m[a] = 0; self.s.remove(b)")


@pytest.mark.parametrize("line", ["del a", "del self.m", "del self.m[a], b"])
def test_del_of_a_name_or_a_field_is_refused(line):
    with pytest.raises(InvalidInput, match=r"\.py:6: `del`"):
        describe(app_of(source(line, head="")))
