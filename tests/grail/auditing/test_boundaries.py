"""The audit tries a call at each boundary of what an app allows, and repeats no work."""

from unittest.mock import Mock

from sample_apps.proved_apps import written

from grail.auditing import boundaries
from grail.contract.app_class.call import DEPLOY
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput


def list_boundary_arguments(action):
    chain = AuditChain(written(action, "True", parameters="n: U64, m: U64"))
    state = chain.execute(StepInput(OWNERS[0], DEPLOY), None).state
    call = StepInput(OWNERS[0], "go", {"n": 10, "m": 20})
    steps = boundaries.generate_boundary_steps(chain, state, call)
    return [tuple(step.args.values()) for step in steps]


def test_each_order_of_the_arguments_reaches_its_boundary_once():
    assert list_boundary_arguments("tx.require(n + m <= 100)") == [(10, 20), (80, 20), (10, 90)]


def test_an_argument_without_a_boundary_is_searched_once(monkeypatch):
    move = Mock(wraps=boundaries.move_to_boundary)
    monkeypatch.setattr(boundaries, "move_to_boundary", move)
    assert list_boundary_arguments("self.a = n + m") == [(10, 20)]
    assert move.call_count == 2
