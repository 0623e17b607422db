"""A simulation gives what a real network gives: for the gallery, and for every effect of a call."""

import pytest
from gallery import NAMES, app_in
from harness.scale import scale_count
from harness.seeds import read_seed
from reference_models.lockstep import ENDING, Lockstep, seen, story, told, without_hashes
from sample_apps.effects import EFFECTS, Stage
from scenarios.risks import accept_all_risks

import grail


def lockstep(name, calls, seed):
    with grail.local(1, 1, proofs=False) as net:
        both = Lockstep(name, app_in(name), net, seed)
        in_a_row = 10 if name in ENDING else calls  # so that the app is open again
        for _ in range(calls // in_a_row):
            with both.nets[0].undo(), net.undo():
                for _ in range(in_a_row):
                    both.step()
    return both.count


def test_random_calls_of_uniswap_agree():
    count = lockstep("uniswap_v2", calls=25, seed=1)
    assert min(count["accepted"], count["refused"]) >= 3


@pytest.mark.nightly
@pytest.mark.parametrize("name", NAMES)
def test_random_calls_of_the_gallery_agree(name):
    count = lockstep(name, calls=scale_count(150, minimum=40), seed=read_seed())
    assert count["accepted"]
    assert count["refused"]


@pytest.mark.nightly
@pytest.mark.parametrize("name", NAMES)
def test_each_story_of_the_gallery_replays(name):
    sim = grail.simulate(automine=False)
    story(name, sim)
    calls = sum(step[0] == "use" for step in sim.world.steps)
    with grail.local(1, 1) as net:
        assert len(sim.replay(net).receipts) == calls


@pytest.fixture(scope="module")
def stages():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield Stage.begun(grail.simulate()), Stage.begun(net)


def in_a_preview(stage, call):
    preview = stage.net.app(call.action.app.name).preview(stage.alice, call)
    stage.alice.use(preview)
    return preview, {who: sorted(gets.items()) for who, gets in preview.paid.items()}


def in_a_together(stage, call):
    with stage.alice.together() as t:
        t.use(stage.net.app("O").count())
        t.use(call)
        t.preview()  # accepts the leak of a private call
    return t.receipt.steps[1], dict(t.receipt.gets)


@pytest.mark.filterwarnings("ignore::grail.PrivacyWarning")
@pytest.mark.parametrize("effect", EFFECTS, ids=str)
def test_each_effect_agrees(stages, effect):
    way = (in_a_preview, in_a_together)[EFFECTS.index(effect) % 2]
    results = []
    for stage in stages:
        with stage.net.undo():
            receipt, more = way(stage, stage.call(effect))
            app, tokens = stage.net.app(effect.app), stage.held()
            last = app.history()[-1]
            told_ = {**told(receipt), "opened": None}
            facts = told_, more, seen(app), dict(last.gets), last.height, {**tokens, "sats": 0}
            results.append(without_hashes(facts))
    assert results[0] == results[1]


@pytest.mark.filterwarnings("ignore::grail.PrivacyWarning")
@pytest.mark.parametrize("effect", EFFECTS, ids=str)
def test_each_effect_reports_what_the_balances_show(stages, effect):
    stage = stages[0]
    with stage.net.undo(), accept_all_risks():
        before, receipt = stage.held(), stage.alice.use(stage.call(effect))
        moved = {name: units - before[name] for name, units in stage.held().items()}
    moved["sats"] -= 1_000 * effect.closes
    assert receipt.gets == effect.gets == {name: n for name, n in moved.items() if n}
    assert str(receipt)
    assert receipt._repr_html_()


def test_a_history_has_the_frame_of_a_real_network(stages):
    for name in ("M", "W"):
        ours, real = (stage.net.app(name).history().to_frame() for stage in stages)
        real = real.drop(columns=["txid", "stage"])
        assert sorted(ours.columns) == sorted(real.columns)
        assert without_hashes(ours.to_dict()) == without_hashes(real[ours.columns].to_dict())
        assert dict(ours.dtypes) == dict(real.dtypes)


@pytest.mark.filterwarnings("ignore::grail.PrivacyWarning")
def test_orders_notes_and_coins_replay():
    stage = Stage.begun(grail.simulate())
    for name in ("close", "note out", "fill an order", "emit", "pay any token"):
        [effect] = [each for each in EFFECTS if each.name == name]
        in_a_together(stage, stage.call(effect))
    stage.net.travel(1_008)
    market = stage.net.app("X")
    stage.alice.take_back(market, market.positions[0])
    with grail.local(1, 1, proofs=False, automine=True) as net:
        assert len(stage.net.replay(net).receipts) == 11
        assert net.app("X").positions == []
        assert net.wallet("alice").balance().units("USD") == stage.alice.balance().units("USD")
