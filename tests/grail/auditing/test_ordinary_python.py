"""The audit copes with forms of Python that the gallery's apps use."""

# ruff: noqa: ARG002 -- hooks have fixed parameters

import math

import pytest

import grail
from grail import U64, action, where
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.other_apps import create_mutant_chain
from grail.contract.audit.rules import find_rules
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput
from grail.contract.audit.views import View


class Counter(grail.PooledApp):
    divisor: U64
    count: U64 = 0

    def before(self, tx):
        self.count += 10 // self.divisor

    @staticmethod
    def half(n: U64):
        return where(n > 0, n // 2, 0)

    @action
    def add(self, tx, n: U64):
        tx.require((twice := 2 * n) > 0)
        if (more := twice + 1) > 2:
            self.count += where((most := more + 1) > 3, 1, 0) + most


def deployed(chain, divisor):
    return chain, chain.execute(StepInput(OWNERS[0], "deploy", {"divisor": divisor}), None).state


@pytest.mark.parametrize("rule", find_rules(Counter), ids=lambda rule: rule.text)
def test_a_removed_rule_still_assigns_its_names(rule):
    for codes in rule.without:
        chain, state = deployed(create_mutant_chain(AuditChain(Counter), codes), 1)
        assert (
            chain.execute(StepInput(OWNERS[0], "add", {"n": 1}), state).state.main_utxo
            != state.main_utxo
        )


def test_a_division_by_zero_in_before_leaves_the_stored_state():
    chain, state = deployed(AuditChain(Counter), 0)
    assert chain.get_visible_state(state) is state


def test_an_invariant_gets_a_plain_number_from_a_static_question():
    chain, state = deployed(AuditChain(Counter), 1)
    assert math.isclose(View(chain, state.main_utxo).half(8), 4)
