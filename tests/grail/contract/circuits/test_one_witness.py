"""The state before a call and its arguments leave the prover no choice."""

import importlib
import random
import sys
from contextlib import nullcontext
from pathlib import Path

import merged_methods
import pytest
import uniqueness
from gallery import NAMES
from harness.scale import scale_count
from reference_models.unique_apps import choices, circuits
from uniqueness.deduction import is_bit_row
from uniqueness.r1cs import ONE, P

import grail
from grail.contract.datatypes.maps import entries
from grail.errors import InvalidInput

GALLERY = [  # v3 has 850,000 constraints, of gadgets that the other apps use too
    pytest.param(name, marks=[pytest.mark.nightly] * (name == "uniswap_v3")) for name in NAMES
]
SHIPPED = (
    "grail.apps.batch.rules",
    "grail.apps.lending.rules",
    "grail.apps.pool.rules",
    "grail.contract.minter",
    "grail.starter.fund",
)


def app_with(*lines):
    head = merged_methods.HEAD.format(**merged_methods.REMOVING._asdict(), quotient="b")
    return merged_methods.class_of(head + "".join(f"        {line}\n" for line in lines))


@pytest.mark.parametrize("merged", [False, pytest.param(True, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("module", [*GALLERY, *SHIPPED])
def test_Z1_the_gallery_and_the_shipped_apps_have_one_witness(module, merged):
    apps = [
        each
        for each in vars(importlib.import_module(module)).values()
        if isinstance(each, type)
        and issubclass(each, grail.PooledApp)
        and each.__module__ == module
    ]
    assert apps
    assert [choice for app in apps for choice in choices(app, merged=merged)] == []


@pytest.mark.parametrize(
    "count", [40, pytest.param(scale_count(2_000, minimum=40), marks=pytest.mark.nightly)]
)
def test_Z1_random_methods_have_one_witness(count):
    proved = 0
    for seed in range(count):
        source = merged_methods.method(seed)
        try:
            assert choices(merged_methods.class_of(source), merged=True) == [], source
        except InvalidInput:
            continue
        proved += 1
    assert proved > count * 2 // 3


def test_a_write_to_a_map_under_the_wrong_guard_is_found(monkeypatch):
    lines = "self.m[a] = 1", "if b == 77:", "    self.f = self.m.up_to(a, 0)"
    assert choices(app_with(*lines), merged=True) == []
    unguarded = entries._suspend_guard

    def faulty():
        caller = sys._getframe(1).f_code.co_name
        return nullcontext() if caller == "_flush_open_entry" else unguarded()

    monkeypatch.setattr(entries, "_suspend_guard", faulty)
    [choice] = choices(app_with(*lines, "self.s = 1"), merged=True)
    assert "state(out,0,0,_m_root)" in choice.inputs


@pytest.mark.parametrize("count", [25, pytest.param(None, marks=pytest.mark.nightly)])
def test_each_dropped_row_is_found_unless_it_only_refuses_calls(count):
    app = app_with(
        "if a > b:",
        "    del self.m[a]",
        "    self.f = isqrt(a - b) + (a & b) // b",
        "elif c < 0:",
        "    self.m[a] = mul_div(a * a * a, b * b, b * a + 1)",
        "    tx.emit('E', n=b)",
        "tx.pay_in(self.t, a // 7)",
    )
    *_, traced = circuits(app, merged=True)
    circuit, draw = traced.read(), random.Random(0).sample
    assert traced.open_wires(circuit) == []
    bits = [row for row in circuit.rows if is_bit_row(*row)]
    others = [row for row in circuit.rows if not is_bit_row(*row)]
    for row in (*draw(others, count or scale_count(len(others), minimum=30)), *draw(bits, 5)):
        if not traced.open_wires(circuit._replace(rows=[r for r in circuit.rows if r is not row])):
            assert "is full" in traced.line_of([*traced.circuit.constraints].index(row))


class Rows:
    """A circuit by hand. Wires 1 and 2 are given, and 3 and 4 are hints."""

    def __init__(self):
        self.rows, self.next_wire = [], 10

    def equation(self, a, b, c):
        self.rows.append(tuple({w: n % P for w, n in each.items()} for each in (a, b, c)))
        return self

    def below(self, total, count):
        if count:
            bits = range(self.next_wire, self.next_wire + count)
            self.next_wire += count
            for bit in bits:
                self.equation({bit: 1}, {bit: 1, 0: -1}, {})
            self.equation({bit: 1 << n for n, bit in enumerate(bits)}, ONE, total)
        return self

    def is_proved(self, claimed=()):
        wires = {wire for row in self.rows for each in row for wire in each}
        return not uniqueness.open_wires(uniqueness.Circuit(wires, self.rows, {}), {1, 2}, claimed)


def division(quotient=8, remainder=8, gap=8, less=1):
    rows = Rows().below({3: 1}, quotient).below({4: 1}, remainder)
    return rows.equation({3: 1}, {2: 1}, {1: 1, 4: -1}).below({2: 1, 4: -1, 0: -less}, gap)


def square_root(root=8, rest=16, gap=16, times=2):
    rows = Rows().below({3: 1}, root).equation({3: 1}, {3: 1}, {4: 1})
    return rows.below({1: 1, 4: -1}, rest).below({4: 1, 3: times, 1: -1}, gap)


def bits_of(count=253):
    return Rows().below({1: 1}, count)


def quotient_in_the_field(dividend=0):
    return Rows().equation({1: 1}, {3: 1}, {dividend: 1})


@pytest.mark.parametrize(
    ("gadget", "fault"),
    [
        *((division, {lacks: 0}) for lacks in ("quotient", "remainder", "gap", "less")),
        (division, {"quotient": 250}),
        (division, {"gap": 253}),
        *((square_root, {lacks: 0}) for lacks in ("root", "rest", "gap")),
        (square_root, {"root": 128}),
        (square_root, {"times": 3}),
        (bits_of, {"count": 254}),
        (quotient_in_the_field, {"dividend": 2}),
    ],
)
def test_a_gadget_with_a_known_mistake_is_not_proved(gadget, fault):
    assert gadget().is_proved()
    assert not gadget(**fault).is_proved()


def test_the_free_inverse_of_a_zero_test_may_not_be_an_output():
    rows = Rows().equation({1: 1}, {3: 1}, {0: 1, 4: -1}).equation({1: 1}, {4: 1}, {})
    assert rows.is_proved()
    assert not rows.is_proved(claimed={3})


def test_the_check_imports_only_the_standard_library():
    files = Path(uniqueness.__file__).parent.glob("*.py")
    lines = [line.split() for file in files for line in file.read_text().splitlines()]
    imported = {words[1].partition(".")[0] for words in lines if "import" in words[:3:2]}
    assert imported - sys.stdlib_module_names == {"uniqueness"}
