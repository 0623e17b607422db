"""Costs and coverage count the apps that an action calls or reads."""

import pytest
from sample_apps import calling_apps
from sample_apps.calling_apps import Board, Governor, Lender, Treasury, Vault

import grail
from grail.contract.measure.coverage import measure_app_coverage
from grail.contract.measure.other_apps import find_callee_rejections
from grail.contract.measure.recording import record_calls
from grail.errors import Unsatisfied

pytestmark = pytest.mark.nightly


@pytest.fixture(scope="module")
def w():
    with grail.local(1, 1, proofs=False) as net:
        yield calling_apps.world(net)


@pytest.mark.parametrize(
    ("app", "action", "given"),
    [(Vault, "buy", [10**6]), (Lender, "borrow", [10**6]), (Board, "execute", [])],
)
def test_costs_are_those_of_the_whole_transaction(w, app, action, given):
    cost = grail.costs(app, timed=False).actions[action]
    with w.net.undo():
        receipt = w.alice.use(getattr(w, app.__name__.lower()).action(action)(*given))
    assert receipt.vsize <= cost.vbytes[1] < 1.25 * receipt.vsize
    assert cost.constraints[1] == receipt.constraints


def test_the_line_of_a_call_costs_all_that_the_callee_adds():
    [line, *_] = grail.costs(Vault, timed=False).actions["buy"].lines
    swap = grail.costs(calling_apps.Pool, timed=False).actions["swap"]
    assert line.code.startswith("tx.call")
    assert line.constraints > swap.constraints[0]


def test_a_callees_rule_counts_as_held_and_as_failed(w):
    with w.net.undo(), record_calls() as recorded:
        other = w.alice.deploy(Governor(usd="USD", treasury=w.treasury, to=w.bob))
        w.net.mine()
        w.alice.use(w.board.execute())
        with pytest.raises(Unsatisfied):
            w.alice.use(other.execute())
    endings = [*recorded.endings, *find_callee_rejections(Governor, recorded.endings)]
    items = measure_app_coverage(Treasury, calling_apps.__file__, endings)
    assert [n for item, n in items if (item.method, item.kind) == ("grant", "rule")] == [(1, 1)]
