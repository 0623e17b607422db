"""What a pool gives: its class, the quotes and a model in fractions say the same, to the unit."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple

import pytest
from drivers.circuits import DIGEST, described
from generators.order_facts import facts_of, prove, transaction
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from grail.apps.pool.quotes import (
    MAX_AMOUNT,
    PoolPort,
    PoolState,
    Side,
    first_pool,
    quote_swap,
)
from grail.apps.pool.rules import LOCKED, SCALE, Pool
from grail.errors import InvalidInput, SpellIncorrect, Unsatisfied
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.fact_list import Fact, Name
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.coins import Coin

STATE = PoolState(150_000, 600_000_000, 9_486_832)
EXAMPLES = settings(max_examples=60, deadline=None)

amounts = st.one_of(
    st.integers(1, 1_000), st.integers(1, 1 << 40), st.sampled_from([1, 2, 3, 997, 10_000])
)
reserves = st.one_of(st.integers(1, 10_000), st.integers(1, 1 << 60))
pools = st.builds(
    lambda a, b, shares, fee: PoolState(a, b, LOCKED + shares, fee),
    reserves,
    reserves,
    reserves,
    st.sampled_from([1, 30, 1_000]),
)
sides = st.sampled_from(list(Side))


def left(state: PoolState, action: str, **private: int) -> PoolState:
    """The pool as the app's action leaves it. The circuit holds of that."""
    app = described(Pool)
    fields = {"asset_a": 1, "asset_b": 2, "fee": state.fee, "last_block": 5, "opened": 0}
    facts = facts_of(app, {**fields, "shares": state.lp - LOCKED}, (state.a, state.b))
    outcome = app.get_method(action).follow(facts, private)
    facts |= {Fact(Name.SUPPLY, (0, "t")): 1 << 61}
    facts |= {Fact(Name.SUPPLY, (1, "t")): (1 << 61) + outcome.minted}
    prove(app, outcome, facts, private)
    pool = outcome.way.coins[0]
    a, b = (outcome.evaluate_terms(terms) for _, terms in pool.units[1:])
    return replace(state, a=a, b=b, lp=outcome.evaluate_terms(pool.fields[1]) + LOCKED)


def possible(quote: Callable[[], object]) -> None:
    """Take another example where a quote cannot be."""
    try:
        quote()
    except InvalidInput:
        assume(False)


# ------------------------------------------------------------------ swaps


def test_a_swap_as_the_protocols_vectors_have_it() -> None:
    quote = quote_swap(STATE, 10_000, Side.A)
    assert (quote.amount_out, quote.fee) == (37_394_511, 30)
    assert (quote.after.a, quote.after.b) == (160_000, 562_605_489)


@EXAMPLES
@given(state=pools, paid=amounts, side=sides)
def test_L2_the_most_that_a_swap_may_take(state: PoolState, paid: int, side: Side) -> None:
    possible(lambda: quote_swap(state, paid, side))
    quote, (reserve_in, reserve_out) = quote_swap(state, paid, side), state.reserves(side)
    kept = Fraction(SCALE - state.fee, SCALE) * paid
    exact = reserve_out - Fraction(reserve_in * reserve_out) / (reserve_in + kept)
    assert quote.amount_out == exact.numerator // exact.denominator
    assert left(state, "swap", amount=paid, a_to_b=int(side is Side.A)) == quote.after
    after_in, after_out = quote.after.reserves(side)
    assert (after_in - Fraction(paid * state.fee, SCALE)) * after_out >= state.a * state.b


@pytest.mark.parametrize("paid", [1, 2, 3, 10, 33, 34, 100, 333, 334, 999, 1_000])
@pytest.mark.parametrize("side", Side)
def test_L5_tiny_trades_pay_at_least_the_rate(paid: int, side: Side) -> None:
    """In pools of all shapes, what is taken is worth no more than what is paid less 0.3 %."""
    for a, b in ((10, 10), (10**6, 10**6), (10**3, 10**12), (10**12, 10**3), (5, 10**9)):
        state = replace(STATE, a=a, b=b)
        try:
            after = left(state, "swap", amount=paid, a_to_b=int(side is Side.A))
        except Unsatisfied:
            continue  # it buys nothing at all
        (reserve_in, reserve_out), remains = state.reserves(side), after.reserves(side)[1]
        taken = reserve_out - remains
        assert Fraction(taken * reserve_in, remains) <= paid * Fraction(9_970, SCALE)


def test_L1_rounding_never_earns() -> None:
    """A thousand random trades in pools of 1 to 10 units, and a trader who ends with no gain."""
    rng = random.Random(1)
    for _ in range(60):
        state = replace(STATE, a=rng.randint(1, 10), b=rng.randint(1, 10))
        mine = {Side.A: 0, Side.B: 0}
        start = state
        for _ in range(1_000):
            side = rng.choice(list(Side))
            try:
                quote = quote_swap(state, rng.randint(1, 12), side)
            except InvalidInput:
                continue
            mine[side] -= quote.amount_in
            mine[Side.B if side is Side.A else Side.A] += quote.amount_out
            assert quote.after.a * quote.after.b >= state.a * state.b
            state = quote.after
        # never more of one token without less of the other
        assert mine[Side.A] <= 0 or mine[Side.B] <= 0
        assert state.a * state.b >= start.a * start.b


@pytest.mark.parametrize(
    ("state", "paid"),
    [
        (STATE, MAX_AMOUNT - 150_000),
        (STATE, 1 << 63),
        (replace(STATE, a=MAX_AMOUNT - 5, b=MAX_AMOUNT, lp=MAX_AMOUNT), 5),
    ],
)
def test_L4_amounts_at_the_edge_of_64_bits_are_exact(state: PoolState, paid: int) -> None:
    assert left(state, "swap", amount=paid, a_to_b=1) == quote_swap(state, paid, Side.A).after
    with pytest.raises(InvalidInput):
        quote_swap(state, MAX_AMOUNT - state.a + 1, Side.A)


@pytest.mark.parametrize("side", [2, 3, 1 << 64])
def test_Z2_the_side_is_a_boolean(side: int) -> None:
    app, private = described(Pool), {"amount": 10_000, "a_to_b": 1}
    fields = {"asset_a": 1, "asset_b": 2, "fee": 30, "last_block": 5, "opened": 0, "shares": 10**6}
    facts = facts_of(app, fields, (STATE.a, STATE.b))
    ordered = transaction(app, app.get_method("swap").follow(facts, private), facts)
    app.compiled.check("swap", DIGEST, ordered, private)
    with pytest.raises(Unsatisfied):
        app.compiled.check("swap", DIGEST, ordered, {**private, "a_to_b": side})


# ------------------------------------------------------------------ shares


class ShareQuote(NamedTuple):
    shares: int
    a: int
    b: int


def quote_add(state: PoolState, a: int, b: int) -> ShareQuote:
    """The model of a deposit: the most shares that `a` and `b` pay for, and their cost."""
    shares = min(a * state.lp // state.a, b * state.lp // state.b)
    if shares < 1:
        raise InvalidInput("no share")
    return ShareQuote(shares, *(-(-shares * held // state.lp) for held in (state.a, state.b)))


def quote_remove(state: PoolState, shares: int) -> ShareQuote:
    """The model of a removal."""
    return ShareQuote(shares, *(shares * held // state.lp for held in (state.a, state.b)))


@EXAMPLES
@given(state=pools, a=amounts, b=amounts)
def test_L1_adding_gives_no_share_too_many(state: PoolState, a: int, b: int) -> None:
    possible(lambda: quote_add(state, a, b))
    quote = quote_add(state, a, b)
    assume(state.lp + quote.shares < 1 << 62)
    assert 0 < quote.a <= a
    assert 0 < quote.b <= b
    # per share, the pool is never worth less of either token
    for paid, reserve in ((quote.a, state.a), (quote.b, state.b)):
        assert Fraction(reserve + paid, state.lp + quote.shares) >= Fraction(reserve, state.lp)
    after = replace(state, a=state.a + quote.a, b=state.b + quote.b, lp=state.lp + quote.shares)
    assert left(state, "add", shares=quote.shares) == after
    more = [-(-(quote.shares + 1) * reserve // state.lp) for reserve in (state.a, state.b)]
    assert more[0] > a or more[1] > b, "another share was to be had"


@EXAMPLES
@given(state=pools, shares=amounts)
def test_L1_removing_takes_no_unit_too_many(state: PoolState, shares: int) -> None:
    assume(shares <= state.lp - LOCKED)
    assume(shares * max(state.a, state.b) >= state.lp)
    quote = quote_remove(state, shares)
    after = replace(state, a=state.a - quote.a, b=state.b - quote.b, lp=state.lp - shares)
    assert left(state, "remove", shares=shares) == after
    for remains, reserve in ((after.a, state.a), (after.b, state.b)):
        assert Fraction(remains, after.lp) >= Fraction(reserve, state.lp)


def test_L1_in_and_out_again_never_gains() -> None:
    rng = random.Random(2)
    rounds = 0
    for _ in range(300):
        big = rng.choice([20, 10**4, 10**9])
        state = PoolState(rng.randint(1, big), rng.randint(1, big), 1_000 + rng.randint(1, big))
        with suppress(InvalidInput):  # no share, or nothing for it
            added = quote_add(state, rng.randint(1, big), rng.randint(1, big))
            full = PoolState(state.a + added.a, state.b + added.b, state.lp + added.shares)
            removed = quote_remove(full, added.shares)
            rounds += 1
            assert removed.a <= added.a
            assert removed.b <= added.b
    assert rounds > 100


def test_L3_a_first_depositor_cannot_round_the_next_to_nothing() -> None:
    """The smallest pool, of which he has one share; he swaps in as much as he likes; a victim."""
    pool = PoolState(1_001, 1_001, LOCKED + 1)
    grown = left(pool, "swap", amount=10**9, a_to_b=1)
    victim = quote_add(grown, 10**12, 10**12)
    full = left(grown, "add", shares=victim.shares)
    back = left(full, "remove", shares=victim.shares)
    assert full.a - back.a >= victim.a - 1
    assert full.b - back.b >= victim.b - 1
    with pytest.raises(Unsatisfied):
        left(grown, "add", shares=0)


def test_locked_shares_are_never_burned() -> None:
    state = replace(STATE, lp=5_000)
    assert left(state, "remove", shares=4_000).lp == LOCKED
    with pytest.raises(Unsatisfied):
        left(state, "remove", shares=4_001)


@pytest.mark.parametrize(
    "quote",
    [
        lambda: quote_swap(STATE, 0, Side.A),
        lambda: quote_swap(STATE, -1, Side.A),
        lambda: quote_swap(STATE, 1 << 64, Side.A),
    ],
)
def test_quotes_that_cannot_be_are_refused(quote: Callable[[], object]) -> None:
    with pytest.raises(InvalidInput):
        quote()


# ------------------------------------------------------------------ pools of the first release


def test_a_pool_of_the_first_release_is_read() -> None:
    """Its contract is what released networks have; its state names both reserves and all shares."""
    assert first_pool().vk.hex().startswith("847ff3b89af5b9ac")
    assert [action.name for action in first_pool().actions.values()] == [
        *("create", "add", "remove", "swap")
    ]
    contract = Contract(bytes(32), first_pool().vk)
    a, b = (App("t", bytes([n] * 32), bytes(32)) for n in (1, 2))
    ids = [app.fe.to_bytes(32, "big") for app in (a, b)]
    charm = [0, *ids, 150_000, 600_000_000, 9_486_832, 30, 1_000]
    coin = Coin(
        OutPoint(Txid(bytes(32)), 0),
        TxOut(1_000, b""),
        {contract.nft: charm, a: 150_000, b: 600_000_000},
    )
    port = PoolPort.read(contract, coin)
    assert (port.state, port.asset_a, port.asset_b) == (STATE, a, b)
    assert port.quote(a, 10_000).amount_out == 37_394_511
    for bad in ([1, *charm[1:]], charm[:-1], [*charm, 0], [0, b"", *charm[2:]], "no", None):
        with pytest.raises(SpellIncorrect, match="StateInvalid"):
            PoolPort.read(contract, replace(coin, charms={**coin.charms, contract.nft: bad}))
