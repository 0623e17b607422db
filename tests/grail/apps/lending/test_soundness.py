"""The lending app's circuits: what they compute holds, and everything else is refused."""

from __future__ import annotations

import random

import pytest
from generators.app_facts import after, altered, as_a_cheat, before, holds

from grail.apps.lending.bank import ONE, Bank
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.execution.price import MedianPrice, Oracle, OracleGroup
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import Unsatisfied
from grail.protocol.charms.fact_list import Fact, Name

ORACLE = OracleGroup(*(Oracle(bytes(31) + bytes([i])) for i in (1, 2, 3)))
SELF, NET, ALICE, ASSET, COLLATERAL = 11, 22, 33, 55, 66


@pytest.fixture(scope="module")
def lending() -> Description:
    return describe(Bank)


def world(described: Description, r: random.Random) -> dict[Fact, int]:
    """A pool, a loan of alice's and a height."""
    size, last = r.choice((10**3, 10**8, 10**13)), r.randrange(100, 900_000)
    lost = r.random() < 0.1
    pool = {
        "last_block": last,
        "shares": r.randrange(1, size),
        "opened": 7,
        "asset": ASSET,
        "collateral": COLLATERAL,
        "oracle": ORACLE.key,
        "debt": 10**6 + r.randrange(size),
        "index": ONE + r.randrange(ONE),
        "priced": last - r.randrange(10),
        "last_price": r.choice((10**6, 10**7)),
        "high": r.choice((10**7, 2 * 10**7)),
        "calm_at": last + r.choice((-100, 0, 100)),
        "least": r.choice((0, 10**7)),
        "lost": int(lost),
    }
    loan = {"serial": 3, "owner": ALICE, "debt": r.randrange(1, 10**6), "lost": lost}
    units = {0: {"asset": 10**6 + r.randrange(size)}, 1: {"collateral": r.randrange(100, 10**7)}}
    found = before(described, {0: pool, 1: loan}, units, height=last + r.randrange(1_000), net=NET)
    return found | {Fact(Name.SELF, ()): SELF, Fact(Name.SIGNER, (0,)): ALICE}


def given(name: str, facts: dict[Fact, int], r: random.Random) -> dict[str, int]:
    """Arguments as users choose them, good and bad."""
    at = facts[Fact(Name.HEIGHT, ())] - r.choice((0, 0, 1, 2))
    signed = ORACLE.signed(r.choice((10**6, 10**7, 10**8)), at, (0, SELF, NET))
    price = {f"price.{part}": signed[part] for part in MedianPrice.PARTS}
    if name == "supply":
        return {"amount": r.randrange(1, 10**9)} | price
    if name == "withdraw":
        return {"shares": r.randrange(1, 10**9)}
    if name == "borrow":
        return {"amount": r.randrange(1, 10**6), "collateral": r.randrange(10**6, 10**9)} | price
    if name == "liquidate":
        return price
    if name == "repay":
        return {}
    return {"amount": r.randrange(1, 10**6)} | (price if name == "liquidate_part" else {})


ACTIONS = ("supply", "withdraw", "borrow", "repay", "repay_part", "add_collateral")


@pytest.mark.parametrize("name", [*ACTIONS, "liquidate", "liquidate_part"])
def test_Z1_only_what_the_method_computes_can_be_proven(lending: Description, name: str) -> None:
    r, method = random.Random(name), lending.get_method(name)
    agreed = refused = 0
    for _ in range(12):
        facts = world(lending, r)
        private = given(name, facts, r)
        try:
            outcome = method.follow(facts, private)
        except Unsatisfied:
            [way] = [each for each in method.paths if isinstance(each, ExecutionPath)]
            ordered = after(lending, as_a_cheat(way, facts, private), facts)
            assert not holds(lending, name, ordered, private)
            refused += 1
            continue
        ordered = after(lending, outcome, facts)
        assert holds(lending, name, ordered, private)
        agreed += 1
        if agreed > 1:
            continue
        for label, changed in altered(lending, name, ordered):
            if "(in," in label or label == "height()":
                continue  # another state before: below
            assert not holds(lending, name, changed, private), label
        for key in private:
            step = 10**9 if name == "supply" and key == "amount" else 1  # it buys whole shares only
            other = private | {key: private[key] + step}
            assert not holds(lending, name, ordered, other), key
    assert agreed
    assert refused or name in {"repay", "add_collateral"}


@pytest.mark.parametrize("name", ["supply", "borrow", "liquidate"])
def test_Z1_another_state_before_gives_another_one_after(lending: Description, name: str) -> None:
    """Unless the method itself computes the same of both, as where a division rounds."""
    r, method = random.Random(name), lending.get_method(name)
    while True:
        facts = world(lending, r)
        private = given(name, facts, r)
        try:
            ordered = after(lending, method.follow(facts, private), facts)
        except Unsatisfied:
            continue
        break
    named = [fact for fact in lending.compiled.bundle.action(name).facts if fact in facts]
    labels = lending.compiled.circuits[name].facts
    for label, changed in altered(lending, name, ordered):
        if "(in," not in label or "supply" in label:
            continue
        fact = next(f for f in named if ordered_label(lending, name, f) == labels.index(label))
        other = facts | {fact: changed[labels.index(label)]}
        if holds(lending, name, changed, private):
            assert after(lending, method.follow(other, private), other) == changed, label


def ordered_label(described: Description, name: str, wanted: Fact) -> int:
    """Where a fact's element stands in the circuit's list."""
    at = 0
    for fact in described.compiled.bundle.action(name).facts:
        if fact == wanted:
            return at
        at += 1 + len(fact.args) if fact.number == Name.PAY else 1
    raise AssertionError(wanted)


def test_Z1_no_wire_is_free(lending: Description) -> None:
    """No prover can change a value inside a circuit and still satisfy it."""
    r = random.Random(5)
    for name in ("withdraw",):
        facts = world(lending, r)
        private = given(name, facts, r)
        circuit = lending.compiled.circuits[name]
        ordered = after(lending, lending.get_method(name).follow(facts, private), facts)
        traced = circuit._files.traced
        assert not traced.circuit.free_signals(traced.inputs(bytes(32), ordered, private)), name
