"""Pools in worlds without a network: drawn up by the app's own description, as wallets do it."""

from __future__ import annotations

from collections.abc import Sequence

from drivers.circuits import described

from grail.apps.pool.quotes import PoolPort, Side
from grail.apps.pool.rules import Pool
from grail.contract.app_class.call import DEPLOY
from grail.draft.app_call import AppCall, AppOnChain, Asked, draft_app_call, draft_app_calls
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import Purse
from grail.draft.earlier_steps import EarlierSteps
from grail.draft.stages import draft_in_stages
from grail.protocol.charms.app import App, Contract


def draft_create(context: Context, purse: Purse, reserves: Sequence[tuple[App, int]]) -> Assembled:
    """The transaction that opens a pool with two reserves; the shares go to the purse."""
    (first, a), (second, b) = reserves
    contract = Contract(bytes(32), described(Pool).compiled.vk)
    chain = AppOnChain(described(Pool), contract, context, None, {t.fe: t for t in (first, second)})
    given = {"asset_a": first.fe, "asset_b": second.fe, "fee": 30, "a": a, "b": b}
    return _drafted(chain, purse, DEPLOY, given)


def draft_use(
    context: Context,
    pool: PoolPort,
    purse: Purse,
    action: str,
    **given: int,
) -> Assembled:
    """The transaction of an action of a pool."""
    tokens = {token.fe: token for token in (pool.asset_a, pool.asset_b)}
    chain = AppOnChain(described(Pool), pool.contract, context, pool.coin, tokens)
    return _drafted(chain, purse, action, given)


def draft_swap(
    context: Context,
    pool: PoolPort,
    purse: Purse,
    give: App,
    amount: int,
) -> Assembled:
    """The transaction that pays in `amount` units of `give` for the other token."""
    to = int(pool.side(give) is Side.A)
    return draft_use(context, pool, purse, "swap", amount=amount, a_to_b=to)


def draft_round_trip(
    context: Context, pool: PoolPort, purse: Purse, give: App, amount: int
) -> Assembled:
    """A swap, and in a second stage the swap back of half of what it gives."""
    tokens = {token.fe: token for token in (pool.asset_a, pool.asset_b)}
    chain = AppOnChain(described(Pool), pool.contract, context, pool.coin, tokens)
    to = int(pool.side(give) is Side.A)
    method = described(Pool).get_method("swap")
    first = AppCall(chain, Asked(method, private={"amount": amount, "a_to_b": to}), _nobody)
    [plan] = draft_app_calls([first], purse, on_credit=True)
    back = Asked(method, private={"amount": plan.flows[pool.other(give)] // 2, "a_to_b": 1 - to})
    earlier_steps = EarlierSteps([plan], select_waiting=lambda *_: ())
    second = AppCall(earlier_steps.advance_app(chain), back, _nobody)
    return draft_in_stages([[first], [second]], purse, simulated=True)[0].built


def _drafted(chain: AppOnChain, purse: Purse, action: str, given: dict[str, int]) -> Assembled:
    asked = Asked(described(Pool).get_method(action), private=given)
    return draft_app_call(chain, asked, purse, _nobody, simulated=True).built


def _nobody(owner: int) -> bytes:
    raise AssertionError(f"a pool pays {owner:x}")
