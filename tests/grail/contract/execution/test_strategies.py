"""What a method never uses does not decide whether it compiles."""

import pytest
from sample_apps.written_apps import write_app

import grail
from grail.contract.app_class.layout import Layout
from grail.contract.execution import branches
from grail.contract.pipeline.pooled_compiler import check_without_keys, describe
from grail.errors import InvalidInput

ABOVE = """
FEES = {"tier1": 10, "tier2": 99}
def gcd(a, b):
    return a if b == 0 else gcd(b, a % b)
class Colour(enum.Enum):
    RED = 1
    BLUE = 2
@dataclass(frozen=True)
class Car:
    colour: Colour = Colour.RED
"""
COLOUR = "colour: Colour = Colour.RED"
FORMATTED = 'self.total = FEES["tier%s" % (1 if n > 4 else 2)]'
MANY_BRANCHES = "for limit in range(5):\n    if n > limit:\n        self.total += 1\n"


def count_paths(body, members=""):
    app, _ = write_app(body, ABOVE, members)
    return len(check_without_keys(app)[app].runs["put"])


@pytest.mark.parametrize("body", [FORMATTED, MANY_BRANCHES + FORMATTED])
@pytest.mark.parametrize("unused", [COLOUR, "colours: Map[U64, Colour]"])
def test_an_unused_enum_does_not_stop_a_method(body, unused):
    assert count_paths(body, unused) == count_paths(body) == 2


@pytest.mark.parametrize(
    ("first_line", "members"),
    [("assert self.colour is Colour.RED", COLOUR), ("self.total = (3, 5, 8)[n]", "")],
)
def test_a_formatted_constant_forks_in_a_method_that_must_merge(first_line, members):
    assert count_paths(f"{first_line}\n{FORMATTED}", members) == 2


def test_a_class_that_compiles_without_further_forks_gets_none():
    body = 'label = "tier%s" % (1 if n > 4 else 2)\ntx.require(n > 0, label)'
    assert count_paths(body, COLOUR) == 1


@pytest.mark.parametrize(
    ("read", "members"),
    [
        ("self.colour", COLOUR),
        ("self._read()", f"{COLOUR}\ndef _read(self): return self.colour"),
        ("self.car.colour", "car: Car = Car()"),
        ("self.colours[n]", "colours: Map[U64, Colour]"),
        ("self.colours[0]", "colours: list[Colour] = [Colour.RED] * 2"),
        ("Colour.RED", f"{COLOUR}\ndef before(self, tx): assert self.colour is Colour.RED"),
    ],
)
def test_a_method_that_reads_an_enum_keeps_merging(read, members):
    app, _ = write_app(f"assert {read} is Colour.RED", ABOVE, members)
    assert Layout(app).may_use_enums("put")


@pytest.mark.parametrize(
    ("test", "helper"),
    [
        ("self.spots[0] is self.spots[0]", ""),
        ("self._is_same()", "def _is_same(self): return self.spots[0] is self.spots[0]"),
    ],
)
def test_an_unused_enum_does_not_let_an_identity_test_pass(test, helper):
    above = f"{ABOVE}@dataclass(frozen=True)\nclass Spot:\n    x: U64 = 0\n"
    members = f"{COLOUR}\nspots: Map[U64, Spot]\n{helper}"
    app, _ = write_app(f"self.total = 1 if {test} else 2", above, members)
    with pytest.raises(InvalidInput, match="identity"):
        check_without_keys(app)


def test_a_real_mistake_is_still_reported_at_its_line():
    app, [place] = write_app(f"{FORMATTED}\nself.total = n / 2 #!", ABOVE, COLOUR)
    with pytest.raises(InvalidInput, match=place):
        check_without_keys(app)


def test_an_unused_enum_does_not_stop_a_recursion_that_ends_only_if_it_forks():
    app, _ = write_app("self.total = gcd(12, 8 if n > 4 else 9)", ABOVE, COLOUR)
    assert len(branches.find_execution_paths(Layout(app), "put")) == 2  # as an audit traces it
    assert len(check_without_keys(app)[app].runs["put"]) == 2


def test_a_tool_traces_the_same_paths_before_and_after_a_compilation():
    app, _ = write_app(FORMATTED, ABOVE, COLOUR)
    assert len(branches.find_execution_paths(Layout(app), "put")) == 2
    assert len(describe(app).get_method("put").paths) == 2
    assert len(branches.find_execution_paths(Layout(app), "put")) == 2


def test_the_circuits_follow_the_formatted_constant():
    app, _ = write_app(FORMATTED, ABOVE, COLOUR)
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        shop = alice.deploy(app)
        net.mine()
        for n, fee in ((5, 10), (4, 99)):
            alice.use(shop.put(n))
            assert shop.state.total == fee
