"""`setdefault` and `update` on the maps that wrap their entries, and on a full map."""

from collections import Counter

import pytest
from merged_methods import class_of, compare

APP = """from dataclasses import dataclass
from grail import U64, Map, PooledApp, Set, action
@dataclass
class Loan:
    debt: U64 = 0
class App(PooledApp):
    m: {}
    @action
    def run(self, tx, a: U64, b: U64):
        {}
"""

CASES = {
    "flat": ("Map[U64, U64]", "return self.m.setdefault(a, 7), self.m.setdefault(b, 8)"),
    "nested": ("Map[U64, Map[U64, U64]]", "self.m[a].update([(b, 7)]); return self.m[b][a]"),
    "nested set": (
        "Map[U64, Set[U64]]",
        "self.m[1].update([a]); self.m[1].difference_update([b]); return self.m[1].has(a)",
    ),
    "record": (
        "Map[U64, Loan]",
        "loan = Loan(1); self.m.update([(a, loan)]); loan.debt += 1; return self.m[b].debt",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_circuits_write_what_python_writes(case):
    counts = Counter()
    calls = [{"a": 1, "b": b, "maps": [{}]} for b in (1, 2)]
    compare(class_of(APP.format(*CASES[case])), counts, given=calls, searched=0)
    assert counts["calls accepted"] == 2


def test_setdefault_needs_a_free_slot_only_for_a_new_key():
    app = class_of(APP.format("Map[U64, U64] = Map(capacity=7)", "self.m.setdefault(a, b)"))
    full_map = {(key,): (1,) for key in range(7)}
    counts = Counter()
    calls = [{"a": key, "b": 5, "maps": [full_map]} for key in (3, 9)]
    compare(app, counts, given=calls, proven=True)
    assert counts["calls accepted"] == counts["calls refused"] == 1
