"""A price that two of three oracles agree on."""

from __future__ import annotations

from itertools import combinations, permutations

import pytest
from generators.app_facts import after, before

from grail import U64, Call, OracleKey, PooledApp, action
from grail.contract.execution.price import (
    AgreedPrice,
    MedianPrice,
    Oracle,
    OracleGroup,
    Price,
    SignedPrice,
)
from grail.contract.pipeline.pooled_compiler import describe
from grail.crypto.poseidon import poseidon
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.fact_list import Fact, Name
from grail.zk.circuit import Circuit

GROUP = OracleGroup(*(Oracle(bytes(31) + bytes([i])) for i in (1, 2, 3)))
SCOPE = (0, 11, 22)


class Made:
    """The circuit of one price that two signed: its messages are inputs."""

    def __init__(self, kind: type[AgreedPrice]) -> None:
        self.circuit, self.kind = Circuit(), kind
        self.said = ("one", "other") if kind is MedianPrice else ("value",)
        parts = {part: self.circuit.private(part) for part in kind.PARTS}
        key = self.circuit.private("key")
        messages = [self.circuit.private(f"message of {name}") for name in self.said]
        price = kind.__new__(kind)
        price._signed = list(parts.values())[parts_before(kind) :]
        price._verify_signatures(type("Key", (), {"field": key})(), *messages)

    def holds(self, price: SignedPrice, key: int = GROUP.key) -> bool:
        parts = [price[part] for part in self.kind.PARTS]
        messages = [poseidon([price[name], price.at, *SCOPE]) for name in self.said]
        try:
            self.circuit.solve([*parts, key, *messages])
        except Unsatisfied:
            return False
        return True


def parts_before(kind: type[AgreedPrice]) -> int:
    """Where the keys and signatures begin among a price's parts."""
    return kind.PARTS.index("x1")


@pytest.fixture(scope="module", params=[AgreedPrice, MedianPrice])
def made(request: pytest.FixtureRequest) -> Made:
    return Made(request.param)


def test_any_two_of_the_three_are_enough(made: Made) -> None:
    signed = [oracle.signed(5, 100, SCOPE) for oracle in GROUP.oracles]
    for one, other in permutations(signed, 2):
        assert made.holds(GROUP.agreed(one, other))


def test_one_oracle_is_not_two(made: Made) -> None:
    one, second, _ = (oracle.signed(5, 100, SCOPE) for oracle in GROUP.oracles)
    both = GROUP.agreed(one, second)
    names = list(both)
    values = dict(both)
    # the second's signature in both places, and each claimed to be his
    values |= {"first": 0, "last": 0, "rx": values["rx2"], "ry": values["ry2"], "s": values["s2"]}
    forged = SignedPrice(5, 100, tuple(values[name] for name in names[2:]), tuple(names))
    assert made.holds(both)
    assert not made.holds(forged)
    assert not made.holds(both, key=OracleGroup().key)
    six = [6 if name in made.said else both[name] for name in names]
    assert not made.holds(SignedPrice(6, 100, tuple(six[2:]), tuple(names)))


def test_honest_oracles_differ_a_little_and_agree_on_the_middle() -> None:
    one, second, _ = GROUP.oracles
    both = GROUP.agreed(one.signed(10_000, 100, SCOPE), second.signed(10_002, 100, SCOPE))
    assert both.value == 10_001
    assert Made(MedianPrice).holds(both)
    assert not set(AgreedPrice.PARTS) <= set(both), "an app that wants one price must not take two"
    with pytest.raises(InvalidInput, match="two oracles differ: 100 at height 100, and 102 at"):
        GROUP.agreed(one.signed(100, 100, SCOPE), second.signed(102, 100, SCOPE))
    with pytest.raises(InvalidInput, match="two oracles differ"):
        GROUP.agreed(one.signed(100, 100, SCOPE), second.signed(100, 101, SCOPE))


class Till(PooledApp):
    """Says what it was told."""

    oracle: OracleKey
    value: U64 = 0

    @action
    def take(self, _: Call, price: MedianPrice) -> None:
        """Note a price."""
        price.require_signed(self.oracle, within=1)
        self.value = price.value


@pytest.mark.parametrize(("one", "other", "said"), [(9_999, 10_098, 10_048), (9_999, 10_099, 0)])
def test_prices_that_are_far_apart_are_refused_by_the_proof(
    one: int, other: int, said: int
) -> None:
    described = describe(Till)
    pool = {"last_block": 90, "shares": 0, "opened": 0, "oracle": GROUP.key, "value": 0}
    facts = before(described, {0: pool}, {}, height=100, net=SCOPE[2])
    facts |= {Fact(Name.SELF, ()): SCOPE[1]}
    both = GROUP.agreed(*(o.signed(10_000, 100, SCOPE) for o in GROUP.oracles[:2]))
    signed = [o.signed(v, 100, SCOPE) for o, v in zip(GROUP.oracles, (one, other), strict=False)]
    parts = dict(both) | {"one": one, "other": other}
    for price, (rx, ry, s) in zip(signed, (("rx", "ry", "s"), ("rx2", "ry2", "s2")), strict=True):
        parts |= dict(zip((rx, ry, s), price.signed[-3:], strict=True))
    given = {f"price.{name}": parts[name] for name in MedianPrice.PARTS}
    if not said:
        with pytest.raises(Unsatisfied, match="two oracles differ by more than 1 %"):
            described.get_method("take").follow(facts, given)
        return
    outcome = described.get_method("take").follow(facts, given)
    assert said in after(described, outcome, facts)


class Stand(PooledApp):
    """Believes one oracle."""

    oracle: OracleKey
    value: U64 = 0

    @action
    def take(self, _: Call, price: Price) -> None:
        """Note a price."""
        price.require_signed(self.oracle, within=1)
        self.value = price.value


def test_every_secret_makes_an_oracle_for_apps_of_one_and_of_three() -> None:
    """Of two in five the public key's hash is larger than an app's field."""
    take, oracles = (
        describe(Stand).get_method("take"),
        [Oracle(bytes([7] * 31 + [i])) for i in range(9)],
    )
    others = 0
    for oracle in oracles:
        pool = {"last_block": 90, "shares": 0, "opened": 0, "oracle": oracle.key, "value": 0}
        assert oracle.key < 1 << 253
        facts = before(describe(Stand), {0: pool}, {}, height=100, net=SCOPE[2])
        price = oracle.signed(7, 100, SCOPE)
        given = {f"price.{name}": price[name] for name in Price.PARTS}
        take.follow(facts | {Fact(Name.SELF, ()): SCOPE[1]}, given)
        named = poseidon([oracle.public.x, oracle.public.y])
        assert named == oracle.key or named >> 253, "one that fits stays what it was"
        others += named != oracle.key
    assert 0 < others < 9
    group, made = OracleGroup(*oracles[:3]), Made(AgreedPrice)
    for one, other in combinations(oracles[:3], 2):
        agreed = group.agreed(one.signed(5, 100, SCOPE), other.signed(5, 100, SCOPE))
        assert made.holds(agreed, key=group.key)


def test_strangers_agree_on_nothing() -> None:
    one = GROUP.oracles[0]
    for other in (one, Oracle()):
        with pytest.raises(InvalidInput, match="not signed by two oracles of this group"):
            GROUP.agreed(one.signed(5, 100, SCOPE), other.signed(5, 100, SCOPE))
    for few in combinations(GROUP.oracles, 2):
        with pytest.raises(InvalidInput, match="got 2 oracles, expected three"):
            OracleGroup(*few)
