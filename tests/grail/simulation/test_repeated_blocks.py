"""A keyed call that runs again returns its first result, also after a pickle."""

import pickle

import pytest

import grail
from grail.errors import InvalidInput, LimitMissed


@pytest.fixture
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for name in "GOLD", "USD", "EUR":
        alice.issue(10**12, name)
    alice.create_pool("GOLD", 10**9, "USD", 4 * 10**9, name="POOL")
    alice.create_pool("USD", 10**9, "EUR", 10**9, name="EURO")
    return sim


def leave_pool(sim, divisor=1_000, **limits):
    """Remove three quarters of the shares, which is possible only once, and sell a part."""
    with sim.wallet("alice").together(once="leave", **limits) as block:
        removal = block.use(sim.app("POOL").remove(15 * 10**8))
        block.swap("EURO", "USD", removal.gets["USD"] // divisor)
        assert str(block)
        planned = dict(block.gets)
    assert planned == block.receipt.gets
    return block.receipt


@pytest.mark.parametrize("is_pickled", [False, True])
def test_a_repeated_block_shows_its_first_run_and_keeps_its_limits(sim, is_pickled):
    first = leave_pool(sim)
    if is_pickled:
        sim = pickle.loads(pickle.dumps(sim))
    balances = sim.wallet("alice").balance().held()
    repeat = leave_pool(sim, at_least={"EUR": first.gets["EUR"]})
    assert (repeat.earlier, repeat.gets) == (True, first.gets)
    with pytest.raises(LimitMissed):
        leave_pool(sim, at_least={"EUR": first.gets["EUR"] + 1})
    assert sim.wallet("alice").balance().held() == balances


def test_a_step_with_another_formula_is_another_call(sim):
    leave_pool(sim)
    with pytest.raises(InvalidInput) as rejection:
        leave_pool(sim, divisor=2_000)
    assert rejection.value.error_code == "key_reused"


def test_a_repeat_pays_nothing_if_its_first_run_is_reverted_meanwhile(sim):
    alice, before = sim.wallet("alice"), sim.snapshot()
    first, second = alice.together(once="k"), alice.together(once="k")
    first.use(sim.app("POOL").remove(15 * 10**8))
    gets = first.send().gets
    second.use(sim.app("POOL").remove(15 * 10**8))
    sim.revert(before)
    with pytest.raises(InvalidInput):
        second.send()

    third = alice.together(once="k")
    third.use(sim.app("POOL").remove(15 * 10**8))
    receipt = third.send()
    assert (receipt.earlier, receipt.gets) == (False, gets)


@pytest.mark.parametrize("is_pickled", [False, True])
def test_a_repeat_previews_what_was_paid_and_cannot_be_cancelled(sim, is_pickled):
    def buy_most():
        block = sim.wallet("alice").together(once="k")
        block.swap("POOL", "USD", buy=6 * 10**8, max_in=65 * 10**8)  # possible only once
        return block

    gets = buy_most().send().gets
    if is_pickled:
        sim = pickle.loads(pickle.dumps(sim))
    repeat = buy_most()
    preview = repeat.preview()
    assert (preview.earlier, preview.gets, preview.as_dict()["earlier"]) == (True, gets, True)
    assert "paid earlier" in str(preview)
    with pytest.raises(InvalidInput, match="once='k'"):
        repeat.cancel()
    assert repeat.send().earlier


def test_keys_in_their_older_form_still_repeat(sim):
    alice = sim.wallet("alice")
    alice.swap("POOL", "GOLD", 10**6, once="swap")
    leave_pool(sim)
    done = sim.world.done
    identity, receipt = done[alice.number, "swap"]
    done[alice.number, "swap"] = identity[:5], receipt
    steps, receipt = done[alice.number, "leave"]
    done[alice.number, "leave"] = [step[:3] for step in steps], receipt
    assert alice.swap("POOL", "GOLD", 10**6, once="swap").earlier
    assert alice.swap(sim.route("GOLD", "USD", 10**6), once="swap").earlier
    assert leave_pool(sim).earlier
