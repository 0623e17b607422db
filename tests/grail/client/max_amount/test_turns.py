"""A search for Max lets the event loop's other tasks run between its trials."""

from functools import partial

import anyio
import pytest

from grail.client.guards.moved_tokens import SENDER
from grail.client.max_amount import turns
from grail.client.max_amount.request import MaxRequest
from grail.client.max_amount.search import find_max
from grail.client.max_amount.trials import TrialEffects
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import U64
from grail.errors import Unsatisfied

search = partial(
    find_max, Method("take", True, "", {"amount": U64.name}, {}, ()), MaxRequest("amount", None)
)


@pytest.fixture(autouse=True)
def one_trial_in_a_turn(monkeypatch):
    monkeypatch.setattr(turns, "TURN_SECONDS", 0)
    monkeypatch.setattr(turns, "PAUSE_SECONDS", 0)


def make_trial(log, maximum):
    def run_trial(amount):
        log.append(amount)
        if amount > maximum:
            raise Unsatisfied("too much")
        return TrialEffects([(None, SENDER, amount)], None)

    return run_trial


def test_V5_other_tasks_run_between_all_trials_and_no_trial_is_repeated():
    expected_trials, log = [], []
    expected = search(make_trial(expected_trials, 12_345))

    async def take_turns():
        while True:
            log.append("other task")
            await anyio.lowlevel.checkpoint()

    async def search_beside_another_task():
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(take_turns)
            largest = await turns.search_in_turns(search, make_trial(log, 12_345))
            tasks.cancel_scope.cancel()
        return largest

    assert anyio.run(search_beside_another_task) == expected
    assert [entry for entry in log if entry != "other task"] == expected_trials
    assert all("other task" in log[index : index + 2] for index in range(len(log) - 1))


def test_a_paused_search_still_raises_the_apps_rejection():
    with pytest.raises(Unsatisfied):
        anyio.run(turns.search_in_turns, search, make_trial([], -1))
