"""The handlers of one app get its events in the chain's order."""

import json

import pytest
from scenarios.keeper_world import Bell, Scene, rung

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


def mine_in_outage(net, blocks):
    net.network.kill("operator-01/host")
    net.mine(blocks)
    net.network.restart("operator-01/host")


@pytest.mark.parametrize("restarts", [False, True])
def test_events_keep_their_order_across_an_outage(chain, restarts):
    mirror = chain.fred.deploy(Bell, name="MIRROR")
    chain.net.mine()

    def hear(event, once):
        chain.erin.use(mirror.ring(event.values.get("n", 0)), once=once)

    keeper = listen(chain, hear)
    peal_twice(chain)
    mine_in_outage(chain.net, 2)
    assert not keeper.errors
    if restarts:
        keeper.stop()
        keeper = listen(chain, hear)
    chain.net.mine()
    assert (rung(mirror.history()), keeper.errors) == ([1, 0, 1, 2, 0, 2], [])


def test_a_coin_that_an_outage_reserves_is_no_error_of_other_handlers(chain):
    other = chain.fred.deploy(Bell, name="OTHER")
    chain.net.mine()
    keeper = chain.erin.keep()
    heard = []

    @keeper.on_event(other, "Pealed", confirmations=1)
    def echo(_event, once):
        chain.erin.use(other.ring(0), once=once)

    @keeper.on_block
    def tip():
        heard.append("block")
        with keeper.reporting():
            chain.erin.pay(5_000, chain.zoe, once="tip")

    chain.rewarding(keeper)
    chain.fred.use(other.peal(1))
    chain.ring(1_000)
    mine_in_outage(chain.net, 2)
    assert (heard, chain.paid) == (["block"] * 2, 0)
    chain.net.mine()
    assert (chain.paid, keeper.errors) == (6_000, [])


def test_an_outage_holds_the_later_events_of_a_handler_without_a_key(chain):
    mirror = chain.fred.deploy(Bell, name="MIRROR")
    chain.net.mine()
    keeper = listen(chain, lambda event: chain.erin.use(mirror.ring(event.n)))
    for n in (1, 2, 3):
        chain.ring(n)
    mine_in_outage(chain.net, 2)
    chain.net.mine()
    assert rung(mirror.history()) == [1, 2, 3]
    assert [failure.times for failure in keeper.errors] == [1]


@pytest.mark.parametrize("error", [ValueError, ChainFull])
def test_the_retries_of_two_handlers_come_in_the_chains_order(scene, error):
    names = []
    recovery_height = scene.net.height + 4

    def hear(event, once):
        if scene.net.height < recovery_height:
            raise error(once)
        names.append(event.name)

    listen(scene, hear)
    peal_twice(scene)
    peal_twice(scene)
    scene.net.mine(4)
    assert names == TWO_PEALS * 2
