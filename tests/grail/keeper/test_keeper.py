"""When handlers run, which events they get, and what a keeper shows: alike on every network."""

import copy
import inspect
import pickle
import threading

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scenarios.keeper_world import Scene

import grail
from grail.display import notebook
from grail.errors import DecodeError, InvalidInput, NotOnThisNetwork, TooNew, WrongArguments
from grail.keeper.progress import Cursor, KeeperProgress


def test_handlers_run_after_each_block_in_order_and_once_after_a_travel(scene):
    net, start, calls = scene.net, scene.net.height, []
    first, second = scene.zoe.keep(), scene.erin.keep()
    for name, keeper in zip("cab", (second, first, first), strict=True):

        @keeper.on_block
        def note(name=name):
            assert threading.current_thread() is threading.main_thread()
            calls.append(f"{name}{net.height - start}")

    scene.ring(1)
    assert net.mine(2) == start + 2
    net.travel(0)
    net.travel(7)
    first.stop()
    net.mine()
    assert " ".join(calls) == "a1 b1 c1 a2 b2 c2 a9 b9 c9 c10"


def test_under_automine_each_call_starts_one_round_and_the_keepers_own_none():
    def story(net):
        scene, heights = Scene.on(net), []
        keeper = scene.erin.keep()

        @keeper.on_block
        def tip():
            heights.append(net.height)
            scene.erin.pay(1_000, scene.zoe)

        scene.ring(1)
        for _ in range(2):
            scene.fred.pay(500, scene.erin, once="k")
        net.faucet(scene.fred, 500)
        net.wallet("new")
        net.mine(2)
        assert (len(heights), scene.paid, keeper.errors) == (6, 6_000, [])
        return heights

    with grail.local(1, 1, proofs=False, automine=True) as net:
        assert story(net) == story(grail.simulate())


def test_a_simulated_pool_starts_one_round_for_each_call():
    alice = grail.simulate().wallet("alice")
    usd, eur = (alice.issue(10**9, name).token for name in ("USD", "EUR"))
    keeper = alice.keep()
    keeper.on_block(lambda: None)
    alice.create_pool(usd, 10**7, eur, 10**7, name="POOL")
    alice.swap("POOL", usd, 1_000)
    assert keeper.handlers[0].calls == 2


def test_an_event_waits_for_six_blocks_and_has_the_facts_of_its_call(scene):
    keeper, events, height = scene.erin.keep(), [], scene.net.height
    for name in ("Rang", "Pealed"):
        keeper.on_event(scene.bell, name)(events.append)
    scene.fred.use(scene.bell.peal(7))
    scene.net.mine(5)
    assert not events
    scene.net.mine()
    rang, pealed, again = events
    assert (rang.n, again.n, rang.sender, rang.action) == (7, 7, "fred", "peal")
    assert (rang.height, pealed.height) == (height + 1, height + 1_000)


def test_equal_events_are_each_paid_once_across_restarts(scene):
    with scene.rewarding():
        scene.fred.use(scene.bell.peal(1_000))
        scene.net.mine()
    scene.ring(1_000)
    scene.net.travel(200)
    with scene.rewarding() as keeper:
        scene.net.mine(2)
    assert (scene.paid, keeper.handlers[0].calls, keeper.handlers[0].sent) == (3_000, 1, 1)


def test_a_new_or_renamed_handler_pays_for_old_events_only_with_since(scene):
    height = scene.net.height
    scene.ring(1_000)
    scene.net.mine()
    scene.ring(20_000)
    for options, paid in [
        ({}, 20_000),
        ({"name": "renamed"}, 20_000),
        ({"since": height + 1}, 20_000),
        ({"since": height}, 21_000),
    ]:
        with scene.rewarding(**options) as keeper:
            scene.net.mine()
        assert (scene.paid, keeper.errors) == (paid, [])


def test_an_undo_sets_a_keeper_back_and_stops_a_younger_one(scene):
    keeper, heard = scene.rewarding(), []
    scene.ring(1_000)
    for _ in range(2):
        with scene.net.undo():
            younger = scene.fred.keep()
            scene.net.mine()
            keeper.on_event(scene.bell, "Rang", confirmations=1)(heard.append)
            assert scene.paid == 1_000
    with pytest.raises(InvalidInput):
        younger.step()
    heard.clear()
    scene.net.mine()
    assert (scene.paid, len(heard), keeper.errors) == (1_000, 1, [])


def test_an_undo_also_forgets_a_round_that_was_interrupted(sim):
    keeper, keys = sim.erin.keep(), []

    @keeper.on_event(sim.bell, "Rang", confirmations=1)
    def impatient(event, once):
        if event.n == 2:
            raise KeyboardInterrupt
        keys.append(once)

    sim.ring(1)
    with sim.net.undo():
        sim.ring(2)
        with pytest.raises(KeyboardInterrupt):
            sim.net.mine()
    sim.net.mine()
    assert (keys, keeper.errors) == ([keys[0]] * 2, [])


@pytest.mark.parametrize("copied", [copy.deepcopy, lambda net: pickle.loads(pickle.dumps(net))])
def test_a_copy_has_no_keeper_but_its_progress(sim, copied):
    keeper = sim.rewarding()
    sim.ring(1_000)
    sim.net.mine()
    sim.ring(20_000)
    net = copied(sim.net)
    other = Scene(net, net.app("BELL"), *map(net.wallet, ("erin", "fred", "zoe")))
    net.mine()
    assert other.paid == 1_000
    other.rewarding().step()
    assert (other.paid, sim.paid, keeper.handlers[0].calls) == (21_000, 1_000, 1)


def test_an_error_shows_at_once_with_its_line_and_stops_no_other_handler(scene, capsys):
    keeper = scene.erin.keep()

    @keeper.on_block
    def broken():
        scene.erin.pay(1_000, "<script>\x1b[2J")

    place = f"test_keeper.py, line {inspect.currentframe().f_lineno - 2}"
    scene.rewarding(keeper)
    scene.ring(1_000)
    scene.net.mine(3)
    [failure] = keeper.errors
    assert (failure.handler, failure.place, failure.times) == ("broken", place, 3)
    assert isinstance(failure.error, InvalidInput)
    assert scene.paid == 1_000
    for shown in (capsys.readouterr().err, str(keeper), html := keeper._repr_html_()):
        assert shown.count(place) == 1
        assert "\x1b" not in shown
    assert "<script>" not in html


def test_an_error_whose_text_changes_floods_neither_output_nor_memory(sim, capsys):
    keeper = sim.erin.keep()
    keeper.on_block(lambda: {}[sim.net.height])
    sim.net.mine(120)
    assert (capsys.readouterr().err.count("\n"), len(keeper.errors)) == (5, 100)


def test_a_failed_event_holds_up_no_other_and_is_tried_ever_more_rarely(sim):
    keeper = sim.rewarding()
    sim.ring(2 * sim.net.funds)
    sim.ring(1_000)
    sim.net.mine(100)
    assert (sim.paid, keeper.handlers[0].errors) == (1_000, 12)
    sim.net.faucet(sim.erin, 2 * sim.net.funds)
    sim.net.mine(144)
    assert sim.paid == 2 * sim.net.funds + 1_000


def test_a_handler_without_a_key_gets_no_event_twice(scene):
    def careless(event):
        scene.erin.pay(event.n, scene.zoe)
        raise KeyboardInterrupt

    scene.ring(1_000)
    with scene.erin.keep() as keeper:
        keeper.on_event(scene.bell, "Rang", confirmations=1)(careless)
        with pytest.raises(KeyboardInterrupt):
            scene.net.mine()
    with scene.erin.keep() as keeper:
        keeper.on_event(scene.bell, "Rang", confirmations=1, name="careless", since=0)(
            lambda _: None
        )
        scene.net.mine()
    assert (scene.paid, keeper.handlers[0].calls) == (1_000, 0)


def test_a_handler_that_may_be_repeated_cannot_pay_without_a_key(scene):
    keeper = scene.erin.keep()

    @keeper.on_event(scene.bell, "Rang", confirmations=1)
    def forgetful(event, once):
        scene.erin.pay(event.n, scene.zoe, once=once)
        scene.erin.pay(20_000, scene.zoe)

    scene.ring(1_000)
    scene.net.mine(2)
    assert (scene.paid, [type(each.error) for each in keeper.errors]) == (1_000, [InvalidInput])


def test_a_new_def_replaces_its_handler_in_place(sim):
    keeper, calls = sim.erin.keep(), []
    for name, mark in ("a1", "b2", "a3"):
        cell = f"@keeper.on_block\ndef {name}(): calls.append({mark})"
        exec(cell, {"keeper": keeper, "calls": calls})
    keeper.step()
    assert calls == [3, 2]


def test_a_wallet_has_one_keeper_and_a_notebook_replaces_it(scene, monkeypatch):
    first = scene.erin.keep()
    with pytest.raises(InvalidInput):
        scene.erin.keep()
    first.step()
    with monkeypatch.context() as patch:
        patch.setattr(notebook, "get_ipython_shell", object)
        scene.erin.keep()
    with pytest.raises(InvalidInput):
        first.step()


def test_a_handler_that_could_not_work_is_refused(scene):
    async def later():
        pass

    keeper = scene.rewarding()
    for wrong in (later, lambda _block: None, 5):
        with pytest.raises(WrongArguments):
            keeper.on_block(wrong)
    for call in (
        lambda: keeper.on_event(scene.bell, "Rang")(lambda: None),
        lambda: keeper.on_event("BELL", "Rang"),
        lambda: keeper.on_event(scene.bell, "Rang", confirmations=0),
        lambda: scene.rewarding(keeper),  # it would share the keys of the first
    ):
        with pytest.raises(InvalidInput):
            call()
    assert len(keeper.handlers) == 1


@pytest.mark.parametrize("name", ["Rung", "ring", "n"])
def test_a_misspelled_event_is_rejected(scene, name):
    with pytest.raises(InvalidInput) as error:
        scene.erin.keep().on_event(scene.bell, name)
    assert "Rang" in error.value.hint


def test_a_simulation_knows_computed_event_names(sim):
    side = "Left"

    class Door(grail.PooledApp):
        @grail.action
        def push(self, tx):
            tx.emit(side + "Opened", who=tx.sender)

    door = sim.fred.deploy(Door)
    keeper = sim.erin.keep()
    keeper.on_event(door, "LeftOpened")
    with pytest.raises(InvalidInput):
        keeper.on_event(door, "RightOpened")
    side = "Right"  # the class no longer tells what the deployed app emits
    with pytest.warns(UserWarning, match="RightOpened"):
        keeper.on_event(door, "RightOpened")


def test_a_reported_error_leaves_an_event_due_only_for_a_handler_with_a_key(scene):
    keeper = scene.erin.keep()
    large = 2 * scene.net.funds

    @keeper.on_event(scene.bell, "Rang", confirmations=1)
    def reward(_event, once):
        for sats in (large, 1_000):
            with keeper.reporting():
                scene.erin.pay(sats, scene.zoe, once=f"{once}-{sats}")

    @keeper.on_event(scene.bell, "Rang", confirmations=1)
    def unkeyed(event):
        with keeper.reporting():
            raise ValueError(event)

    scene.ring(1)
    scene.net.mine()
    scene.net.faucet(scene.erin, large)
    scene.net.mine(2)
    assert scene.paid == large + 1_000
    assert [handler.calls for handler in keeper.handlers] == [2, 1]


def test_handlers_named_underscore_all_run_also_after_their_cell_runs_again(sim):
    keeper = sim.erin.keep()
    calls = []
    cell = "".join(f"@keeper.on_block\ndef _(): calls.append({n})\n" for n in (1, 2))
    for file in ("cell 1", "cell 1", "cell 2"):
        exec(compile(cell, file, "exec"), {"keeper": keeper, "calls": calls})
        keeper.step()
    assert calls == [1, 2] * 3


def test_a_script_cannot_stop_a_handler_by_repeating_its_name(sim):
    calls = []
    names = {"keeper": sim.erin.keep(), "calls": calls}
    script = "@keeper.on_block\ndef {}(): calls.append({})\n"
    with pytest.raises(InvalidInput, match="sweep"):
        exec(script.format("sweep", 1) + script.format("sweep", 2), names)
    exec(script.format("report", 2), names)
    names["keeper"].step()
    assert calls == [1, 2]


def test_only_a_chain_can_wait_for_blocks(sim):
    with pytest.raises(NotOnThisNetwork):
        sim.erin.keep().run()


PROGRESS = KeeperProgress("id", {"ab": 5}, {"h": Cursor(1, 2, "c", ["c/0"], {"c/0": ["key"]})})


@given(st.integers(0, 200), st.integers(0, 9), st.text('0[]{}",:n', max_size=3))
def test_damaged_progress_is_refused_or_read_whole(at, cut, put):
    raw = PROGRESS.serialize()
    try:
        read = KeeperProgress.parse(raw[:at] + put.encode() + raw[at + cut :], "file")
    except DecodeError:
        assert cut or put
    else:
        assert KeeperProgress.parse(read.serialize(), "file") == read
        assert cut or put or read == PROGRESS


def test_the_progress_of_a_later_release_is_refused():
    with pytest.raises(TooNew):
        KeeperProgress.parse(b'{"format": 2}', "file")
