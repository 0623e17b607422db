"""A rule that others imply, or that never fails, does not fail an audit. Other unneeded rules do."""

# ruff: noqa: ARG002 -- actions and invariants have fixed parameters

import json

import pytest
from sample_apps.proved_apps import written

import grail
from grail import U64, PooledApp, action, invariant
from grail.auditing import extreme_samples, mutants, report, search


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "GAMES", 8)
    monkeypatch.setattr(extreme_samples, "EXTREME_SAMPLES", 300)
    monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 3)


class Fees(PooledApp):
    fee: U64 = 0

    @invariant
    def fee_is_low(self, step):
        return self.fee < 50


class Limit:
    @action
    def set_fee(self, tx, fee: U64):
        tx.require(fee < 100)
        self.fee = fee


class LowerLimit:
    @action
    def set_fee(self, tx, fee: U64):
        tx.require(fee < 70)
        super().set_fee(tx, fee)


class ChecksFirst:
    @action
    def set_fee(self, tx, fee: U64):
        tx.require(fee < 50)
        super().set_fee(tx, fee)


class ChecksLast:
    @action
    def set_fee(self, tx, fee: U64):
        super().set_fee(tx, fee)
        tx.require(self.fee < 50)


class Caps:
    @action
    def set_fee(self, tx, fee: U64):
        super().set_fee(tx, min(fee, 49))


class Capped:
    @action
    def set_fee(self, tx, fee: U64):
        self.fee = fee
        if fee // 100:
            self.fee = 100


class Configurable(Fees):
    MAXIMUM = 10**6

    @action
    def set_fee(self, tx, fee: U64):
        tx.require(fee < self.MAXIMUM)
        tx.require(fee < 100)
        self.fee = fee


class LowMaximum:
    MAXIMUM = 50


class Starts:
    def start(self, tx, first: U64):
        tx.require(first < 100)
        self.fee = first


class StartsLow:
    def start(self, tx, first: U64):
        tx.require(first < 50)
        super().start(tx, first)


class Unexplained:
    @action
    def set_fee(self, tx, fee: U64):
        tx.require(fee % 2 == 0)
        tx.require(tx.height * 7919 % 1_000_003 != 4242)
        self.fee = fee


def audit_mixins(*mixins):
    return type("Market", (*mixins, Fees), {}).audit(progress=False)


@pytest.mark.parametrize(
    ("mixins", "redundant"),
    [
        ((ChecksFirst, Limit), ["tx.require(fee < 100)"]),
        ((ChecksLast, Limit), ["tx.require(fee < 100)"]),
        ((Caps, Limit), ["tx.require(fee < 100)"]),
        ((ChecksFirst, Capped), ["self.fee = 100"]),
        ((ChecksFirst, LowerLimit, Limit), ["tx.require(fee < 100)", "tx.require(fee < 70)"]),
        ((LowMaximum, Configurable), ["tx.require(fee < 100)"]),
    ],
)
def test_a_stricter_subclass_passes(mixins, redundant):
    audit = audit_mixins(*mixins)
    assert audit.passed, audit
    listed = json.loads(json.dumps(audit.as_dict()))["redundant"]
    assert [each["rule"] for each in listed] == redundant
    assert redundant[0] in str(audit)


def test_a_check_is_redundant_if_a_later_line_implies_all_its_sides():
    action = "tx.require((n < 70) & (m < 70))\ntx.require(n + m < 50)\nself.a = n + m"
    audit = written(action, "self.a < 50", parameters="n: U64, m: U64").audit(progress=False)
    assert audit.passed, audit
    assert len(audit.redundant) == 3


def test_a_stricter_start_implies_the_rule_of_its_base():
    audit = audit_mixins(StartsLow, Starts, ChecksFirst, Limit)
    assert "tx.require(first < 100)" in [each.rule for each in audit.redundant]


def test_an_inherited_rule_that_can_fail_still_needs_an_invariant():
    audit = audit_mixins(ChecksFirst, type("Base", (Unexplained, Fees), {}))
    assert len(audit.unnoticed) == 2
    assert not audit.redundant
    assert not audit.passed


def audit_lines(*lines):
    return written("\n".join((*lines, "self.a = n")), "self.a < 50").audit(progress=False)


@pytest.mark.parametrize(
    ("lines", "redundant"),
    [
        (["assert n < 50", "assert n < 100"], "assert n < 100"),
        (["assert n < 100", "assert n < 50"], "assert n < 100"),
        (["assert n < 50", "assert n <= 49"], "assert n <= 49"),
        (["assert n < 50", "assert n != 50"], "assert n != 50"),
        (["tx.require(0 <= n < 50)"], "0 <= n"),
        (["assert n < 50", "assert self.a < 1000"], "assert self.a < 1000"),
        (["assert n < 50", "if n < self.b:", "    raise ValueError"], "if n < self.b"),
        (["assert n <= 49", "n = 49 - n"], "assert n <= 49"),
    ],
)
def test_an_implied_or_never_failing_rule_of_the_class_passes(lines, redundant):
    audit = audit_lines(*lines)
    assert audit.passed, audit
    assert [each.rule for each in audit.redundant] == [redundant]


@pytest.mark.parametrize(
    ("lines", "unneeded"),
    [
        (["assert tx.height < 10**9"], "assert tx.height < 10 ** 9"),
        (["self.b += 1", "assert self.b < 1000"], "assert self.b < 1000"),
        (["assert tx.height != 7 * 99991"], "assert tx.height != 7 * 99991"),
        (["if tx.height == 7 * 99991:", "    assert n > 5"], "assert n > 5"),
        (["assert n % 2 == 0", "assert n % 2 < 1"], "assert n % 2 == 0"),
    ],
)
def test_a_rule_that_fails_rarely_or_has_a_twin_still_needs_an_invariant(lines, unneeded):
    audit = audit_lines("assert n < 50", *lines)
    assert unneeded in [each.rule.text for each in audit.unnoticed]
    assert not audit.passed


def cap_count(count):
    return min(count, 1_000)


class Counts(PooledApp):
    count: U64 = 0

    @action
    def bump(self, tx, step: U64):
        tx.require(step < 2)
        self.count = cap_count(self.count + step)


def test_a_limit_in_a_helper_function_is_not_excused_as_inherited():
    audit = Counts.audit(progress=False)
    assert "min(count, 1000)" in [each.rule.text for each in audit.unnoticed]
    assert not audit.redundant


class Lottery(Fees):
    @action
    def win(self, tx):
        tx.require(tx.height == 7 * 99991)
        self.fee = 5


def test_no_rule_of_an_action_that_never_succeeded_is_called_redundant():
    audit = Lottery.audit(progress=False)
    assert audit.unused
    assert not audit.redundant


class Club(PooledApp):
    badge: grail.Hash = 0
    visits: U64 = 0

    @action
    def enrol(self, tx, badge: grail.Hash):
        self.badge = badge

    @action
    def enter(self, tx, age: U64):
        tx.require(age < 120)
        tx.require(grail.hash(age, "age") == self.badge)
        tx.require(age >= 18)
        self.visits += 1


def audit_club(*ages):
    examples = []
    for age in ages:
        examples += [("enrol", {"badge": grail.hash(age, "age")}), ("enter", {"age": age})]
    return Club.audit(progress=False, examples=examples)


def test_a_bound_of_a_committed_value_is_not_called_redundant():
    audit = audit_club(40)
    assert not audit.redundant
    assert len(audit.not_reached) == 2


def test_an_example_that_commits_to_a_value_beyond_the_bound_reaches_it():
    assert "tx.require(age >= 18)" in [each.rule.text for each in audit_club(40, 17).unnoticed]
