"""The handlers of one app get its events in the chain's order."""

import json

import pytest
from keeper_world import Scene

import grail
from grail.errors import ChainFull

TWO_PEALS = ["Rang", "Pealed", "Rang"] * 2


def listen(scene, handler, **options):
    keeper = scene.erin.keep()
    for name in ("Pealed", "Rang"):
        keeper.on_event(scene.bell, name, confirmations=1, name="hear", **options)(handler)
    return keeper


def peal_twice(scene):
    for n in (1, 2):
        scene.fred.use(scene.bell.peal(n))


@pytest.mark.parametrize("stop_after", range(1, 7))
def test_events_keep_their_order_across_a_restart(scene, stop_after):
    names = []

    def hear(event):
        names.append(event.name)
        if len(names) == stop_after:
            keeper.stop()

    peal_twice(scene)
    for _ in range(2):
        with listen(scene, hear) as keeper:
            scene.net.mine()
        assert not keeper.errors
    assert names == TWO_PEALS


@pytest.mark.parametrize("error", [ValueError, ChainFull])
def test_a_failing_handler_blocks_and_reorders_no_other(sim, error):
    names = []

    def hear(event, once):
        names.append(event.name)
        if event.name == "Pealed":
            raise error(once)

    listen(sim, hear)
    peal_twice(sim)
    sim.net.mine()
    assert names == TWO_PEALS
    sim.net.mine()
    assert set(names[6:]) == {"Pealed"}


def test_a_block_handler_runs_between_its_neighbours(sim):
    keeper = sim.erin.keep()
    calls = []
    keeper.on_event(sim.bell, "Pealed")(lambda event: calls.append(event.name))
    keeper.on_block(lambda: calls.append("block"))
    keeper.on_event(sim.bell, "Rang")(lambda event: calls.append(event.name))
    sim.fred.use(sim.bell.peal(1))
    sim.net.travel(6)
    assert calls == ["Rang", "Pealed", "block", "Rang"]


def test_blocks_that_a_handler_mines_reorder_nothing():
    scene = Scene.on(grail.simulate())
    names = []

    def hear(event):
        names.append(event.name)
        if len(names) == 2:
            scene.fred.use(scene.bell.peal(2))

    listen(scene, hear)
    scene.fred.use(scene.bell.peal(1))
    scene.net.mine()
    assert names == TWO_PEALS


def test_progress_that_was_stored_handler_by_handler_loses_and_repeats_nothing(sim):
    start = sim.net.height
    peal_twice(sim)
    sim.net.mine()
    # As 0.7.0 stores it when killed inside the second call, before the other handler's turn.
    unread = {"start": start, "height": start, "call": "0", "due": []}
    unread |= {"payments": {}, "delivered": {}}
    ahead = unread | {"height": start + 1, "call": "2", "due": ["2/2"]}
    ahead["delivered"] = {"1": start + 1, "2": start + 1}
    cursors = {f"hear {sim.bell.contract} Rang": ahead, f"hear {sim.bell.contract} Pealed": unread}
    stored = {"format": 1, "keeper": "old", "pending": {}, "cursors": cursors}
    with sim.erin.keep() as keeper:
        keeper._backend._write_progress(json.dumps(stored).encode())
    events = []
    listen(sim, events.append)
    sim.net.mine(2)
    assert [event.name for event in events] == ["Pealed", "Pealed", "Rang"]
