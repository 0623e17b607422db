"""Pools as earlier versions offered them: states with their tokens, and drafts made by hand."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from math import isqrt
from types import SimpleNamespace
from typing import Any

from grail import codec
from grail.apps.pool import fairness, quotes
from grail.apps.pool.quotes import MAX_AMOUNT, PoolPort, PoolState, ShareQuote, Side, SwapQuote
from grail.apps.pool.rules import DEFAULT_FEE, LOCKED, MAX_FEE, SCALE, STATE, Pool
from grail.apps.token.transactions import fresh_input
from grail.client.pool_calls import SwapReceipt
from grail.client.trade_limits import stale
from grail.client.wallet import AsyncWallet
from grail.compat.first_pool import ADD, CREATE, POOL, REMOVE, SWAP, FirstPool
from grail.contract.app_class.call import DEPLOY
from grail.contract.circuits.compiler import CompiledApp, Private, compile_app
from grail.contract.circuits.keys.zkeys import rekey_app
from grail.contract.pipeline.pooled_compiler import describe
from grail.display import Html
from grail.display.amounts import NO_DECIMALS
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import CARRIER, Draft, Purse
from grail.draft.fee_limit import ANY_USUAL, FeeLimit
from grail.errors import InvalidInput
from grail.payments.block_state import charms_at, in_block
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, App, Contract, Data, identity_of
from grail.protocol.charms.bundle import Bundle
from grail.views import pool_curve
from grail.wallet.account import Account

BLOCK_PAUSE, LAST_SECONDS, TIP_SECONDS, REBASES = 0.1, 1.0, 10.0, 5
INTEREST = 2_000


def pool_state(  # noqa: PLR0917 -- the released signature
    asset_a: bytes,
    asset_b: bytes,
    a: int,
    b: int,
    lp: int,
    fee: int = DEFAULT_FEE,
    min_lp: int = LOCKED,
    since: int | None = None,
) -> dict[str, Any]:
    """The arguments of `PoolState`. `since` is None for a pool of the first release."""
    first = {"assetA": asset_a, "assetB": asset_b, "minLP": min_lp}
    later = {"asset_a": asset_a, "asset_b": asset_b, "last_block": since}
    return {"a": a, "b": b, "lp": lp, "fee": fee, "stored": first if since is None else later}


def share_quote(a: int, b: int, shares: int, after: PoolState) -> dict[str, Any]:
    """The arguments of `ShareQuote`."""
    return {"shares": shares, "a": a, "b": b, "after": after}


def _field(state: PoolState, *names: str) -> Any:
    return next((state.stored[name] for name in names if name in state.stored), None)


def _charm(state: PoolState) -> list[Data]:
    if "last_block" not in state.stored:
        now = {"a": state.a, "b": state.b, "lp": state.lp, "fee": state.fee}
        return POOL.state(**{**state.stored, **now})
    return STATE.state(
        **{**state.stored, "shares": state.lp - LOCKED, "opened": 0, "fee": state.fee}
    )


def _read(charms: Mapping[App, Data], nft: App) -> PoolState:
    charm = charms[nft]
    if isinstance(charm, list) and len(charm) == 1 + len(POOL.fields):
        return OldPoolState.from_charm(charm)
    stored = STATE.read(charm)
    held = {asset_id(app): units for app, units in charms.items() if app.tag == TOKEN}
    a, b = (held.get(stored[name], 0) for name in ("asset_a", "asset_b"))
    return PoolState(a, b, stored["shares"] + LOCKED, stored["fee"], stored=stored)


def _private(quote: SwapQuote | ShareQuote) -> dict[str, int]:
    later = quote.after is not None and "last_block" in quote.after.stored
    if isinstance(quote, ShareQuote):
        return {"shares": quote.shares} if later else {}
    return {"a_to_b": int(quote.side is Side.A)} | ({"amount": quote.paid} if later else {})


private = property(_private, doc="The private inputs of the quote's action.")


class OldPoolState(PoolState):
    """Old members of `PoolState`."""

    asset_a = property(lambda self: _field(self, "asset_a", "assetA"))
    asset_b = property(lambda self: _field(self, "asset_b", "assetB"))
    min_lp = property(lambda self: _field(self, "minLP") or LOCKED)
    since = property(lambda self: _field(self, "last_block"))
    charm = _charm
    from_charms = staticmethod(_read)

    @staticmethod
    def from_charm(charm: Data) -> PoolState:
        """Read the state of a pool of the first release."""
        stored = POOL.read(charm)
        return PoolState(stored["a"], stored["b"], stored["lp"], stored["fee"], stored=stored)


def asset_id(app: App) -> bytes:
    """The 32 bytes by which a pool's state names a token."""
    return app.fe.to_bytes(32, "big")


def charms_of(contract: Contract, state: PoolState, asset_a: App, asset_b: App) -> dict[App, Data]:
    """The charms of a pool's output: the state and both reserves."""
    return {contract.nft: _charm(state), asset_a: state.a, asset_b: state.b}


def port_charms(pool: PoolPort, after: PoolState) -> dict[App, Data]:
    """The charms of the pool's output in another state."""
    return charms_of(pool.contract, after, pool.asset_a, pool.asset_b)


def quote_create(
    asset_a: bytes, asset_b: bytes, a: int, b: int, *, fee: int = DEFAULT_FEE, min_lp: int = LOCKED
) -> ShareQuote:
    """The shares that a pool's first reserves give. Raises `InvalidInput`."""
    if not 1 <= min(a, b) <= max(a, b) <= MAX_AMOUNT:
        raise InvalidInput(f"pool: got {a} and {b}, expected 1 to {MAX_AMOUNT}")
    if asset_a == asset_b:
        raise InvalidInput("pool: got one token twice, expected two")
    if not 1 <= fee <= MAX_FEE or not LOCKED <= min_lp <= MAX_AMOUNT:
        expected = f"expected 1 to {MAX_FEE} ten-thousandths and at least {LOCKED}"
        raise InvalidInput(f"pool: got fee {fee} and minLP {min_lp}, {expected}")
    if (lp := isqrt(a * b)) <= min_lp:
        raise InvalidInput(
            f"pool: the reserves give {lp} shares, expected more than the {min_lp} locked ones",
            hint="pay in more of both tokens",
        )
    after = PoolState(**pool_state(asset_a, asset_b, a, b, lp, fee, min_lp))
    return ShareQuote(lp - min_lp, a, b, after=after)


def quote_swap_out(state: PoolState, amount_out: int, side: Side) -> SwapQuote:
    """The smallest payment into `side` that buys `amount_out` units. Raises `InvalidInput`."""
    reserve_in, reserve_out = state.reserves(side)
    if not 1 <= amount_out < reserve_out:
        raise InvalidInput(f"pool: got {amount_out}, expected 1 to {reserve_out - 1}")
    after_fee = -(-amount_out * reserve_in * SCALE // (reserve_out - amount_out))
    return quotes.quote_swap(state, -(-after_fee // (SCALE - state.fee)), side)


def warn_of_locked(shares: int, locked: int = LOCKED) -> None:
    """Warn if more than a tenth of a pool's first reserves can never be withdrawn."""
    fairness.warn_of_locked(shares, locked)


def check_swap(
    state: PoolState, quote: SwapQuote, names: fairness.Names, *, refuse: bool = True
) -> None:
    """Warn about a swap that is too large for its pool, or raise `Refused` (PriceUnfair)."""
    held = state.reserves(quote.side)
    fair = quote.paid * (SCALE - state.fee) * held[1] // (held[0] * SCALE)
    ends = names if quote.side is Side.A else names[::-1]
    accept = f"least={quote.taken}"
    fairness.check_path(quote.paid, quote.taken, fair, ends, accept, reserves=held, refuse=refuse)


def without_surplus(state: PoolState, quote: SwapQuote) -> SwapQuote:
    """The quote for the smallest payment that buys the same, if that saves more than 10 %."""
    reserve_in, reserve_out = state.reserves(quote.side)
    after_fee = -(-quote.taken * reserve_in * SCALE // (reserve_out - quote.taken))
    enough = -(-after_fee // (SCALE - state.fee))
    return quotes.quote_swap(state, enough, quote.side) if enough * 10 < quote.paid * 9 else quote


def draw(names: tuple[str, str], now: PoolState, after: PoolState | None = None) -> Html:
    """Draw a constant product's curve, with its present state and its state after a trade."""
    market: Any = SimpleNamespace(
        denominations=NO_DECIMALS,
        names=names,
        provider_reserves=(now.a, now.b),
        curve=partial(pool_curve.points, now),
        mints=False,
    )
    return pool_curve.draw_curve(market, None if after is None else (after.a, after.b))


def warn_of_rounding(state: PoolState, quote: ShareQuote) -> None:
    """Warn if new shares are worth less than nine tenths of their cost."""
    fairness.check_deposit(state, quote.a, quote.b, quote, NO_DECIMALS.of_pair("A", "B"))


@dataclass(frozen=True)
class Move:
    """One action of a pool, the state after it, and the units that the user must bring."""

    action: str
    after: PoolState
    wanted: Mapping[App, int]
    private: Private = field(default_factory=dict, repr=False)


def _at_least(got: int, least: int) -> None:
    if got < least:
        said = f"not sent: you would get {got:,}, but you accept no less than {least:,}"
        raise stale(said, got, least, "look at the pool again, then accept less or wait")


def adding(pool: PoolPort, a: int, b: int, *, least: int = 1) -> Move:
    """Pay at most `a` and `b` for as many shares as they buy."""
    quote = quotes.quote_add(pool.state, a, b)
    _at_least(quote.shares, least)
    assert quote.after is not None
    return Move(ADD, quote.after, {pool.asset_a: quote.a, pool.asset_b: quote.b}, _private(quote))


def removing(pool: PoolPort, shares: int, *, least: tuple[int, int] = (0, 0)) -> Move:
    """Burn shares for their part of both reserves."""
    if not 1 <= shares <= (there := pool.state.lp - LOCKED):
        raise InvalidInput(f"pool: got {shares} shares, expected 1 to {there}")
    quote = quotes.quote_remove(pool.state, shares)
    _at_least(quote.a, least[0])
    _at_least(quote.b, least[1])
    assert quote.after is not None
    return Move(REMOVE, quote.after, {pool.contract.token: shares}, _private(quote))


def swapping(pool: PoolPort, give: App, amount: int, *, out: int | None = None) -> Move:
    """Pay `amount` units of `give` for what they buy, or for exactly `out` units."""
    quote = pool.quote(give, amount)
    more = 0 if out is None else out - quote.taken
    a, b = (0, more) if quote.side is Side.A else (more, 0)
    after = replace(quote.after, a=quote.after.a - a, b=quote.after.b - b)
    return Move(SWAP, after, {give: amount}, _private(quote))


def compiled(app: CompiledApp | Bundle) -> CompiledApp:
    """The circuits of `session.apps.pool` or `first_pool`, which are only bundles today."""
    if isinstance(app, CompiledApp):
        return app
    if app.vk == quotes.first_pool().vk:
        return compile_app(FirstPool)
    return rekey_app(describe(Pool).compiled, app)


def draft_create(
    context: Context,
    app: CompiledApp | Bundle,
    purse: Purse,
    reserves: Sequence[tuple[App, int]],
    *,
    fee: int = DEFAULT_FEE,
) -> Assembled:
    """The transaction that opens a pool. The shares go to the purse."""
    app, ((asset_a, a), (asset_b, b)) = compiled(app), reserves
    ids = asset_id(asset_a), asset_id(asset_b)
    quote, first = quote_create(*ids, a, b, fee=fee), fresh_input(purse.coins)
    contract = Contract(identity_of(first.outpoint), app.vk)
    draft, since, act = Draft(context), None, Act(contract, app, CREATE)
    if CREATE not in app.circuits:
        draft.locktime = since = context.height - 1
        act = Act(contract, app, DEPLOY, {"a": a, "b": b})
    after = PoolState(**pool_state(*ids, a, b, quote.shares + LOCKED, fee, since=since))
    draft.spend(first)
    for asset, units in reserves:
        draft.spend_units(purse, asset, units)
    draft.pay_guard(contract, CARRIER, charms_of(contract, after, asset_a, asset_b))
    return _finished(draft, purse, quote.shares, act)


def draft_move(
    context: Context, app: CompiledApp | Bundle, pool: PoolPort, purse: Purse, move: Move
) -> Assembled:
    """The transaction that takes a pool to the move's state."""
    draft = Draft(context)
    draft.spend_guarded(pool.contract, pool.coin)
    for asset, units in move.wanted.items():
        draft.spend_units(purse, asset, units)
    draft.pay_guard(pool.contract, pool.coin.sats, port_charms(pool, move.after))
    act = Act(pool.contract, compiled(app), move.action, move.private)
    return _finished(draft, purse, move.after.lp - pool.state.lp, act)


def _finished(draft: Draft, purse: Purse, minted: int, act: Act) -> Assembled:
    draft.keep_rest(purse.keep_at, CARRIER, {act.contract.token: minted})
    draft.act(act)
    draft.fund(purse)
    return draft.assemble()


@dataclass(frozen=True)
class Intent:
    """A swap of `amount` units of `give` for at least `least` units of the other token."""

    pool: Contract
    give: App
    amount: int
    least: int
    deadline: int | None = None
    fee_limit: FeeLimit = ANY_USUAL
    stated: bool = True

    def serialize(self) -> bytes:
        """Bytes that are equal for the same swap, whatever its limits are."""
        return codec.encode(["swap", bytes(self.pool), str(self.give), self.amount, None])


async def swap(
    session: Session,
    account: Account,
    intent: Intent,
    step: Callable[[str], None] = lambda _: None,
    *,
    patience: float = 0,
) -> SwapReceipt:
    """Make the swap. `step` is called once, at the start."""
    step("prove")
    return await AsyncWallet(session, account, shown=False).swap(
        intent.pool,
        intent.give,
        intent.amount,
        least=intent.least,
        deadline=intent.deadline,
        patience=patience,
        fee_limit=intent.fee_limit.most,
    )


def check_deadline(session: Session, deadline: int | None) -> None:
    """Raise `Refused` (StaleTip) if the next block is after the deadline."""
    height = session.ledger.height + 1
    if deadline is not None and height > deadline:
        got, expected = f"height {height}", f"at most {deadline}"
        said = f"past its deadline: got {got}, expected {expected}"
        error = stale(said, got, expected, "set a later deadline, or none")
        error.error_code = "deadline_passed"
        raise error


def state_in_block(session: Session, pool: PoolPort, *, or_own: bool = False) -> PoolState:
    """The pool's state without the unconfirmed transactions."""
    now, nft = pool.coin.outpoint, pool.contract.nft
    at = in_block(session, nft, now, or_own=or_own)
    return pool.state if at == now else _read(charms_at(session, at), nft)
