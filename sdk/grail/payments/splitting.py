"""Takes a call's tokens out of coins that hold too many others to fit into its transaction."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from itertools import zip_longest

from grail.calls.open_payments import PaymentScope, call_context, use_context
from grail.display import format_amount, notebook
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Purse
from grail.draft.fee_limit import SMALL_FEE, FeeLimit
from grail.errors import InvalidInput, TooManyTokens
from grail.payments.operation import CoinPolicy, Operation
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.types import OutPoint
from grail.wallet.coins import Coin

OPERATION_NAME = "tokens set apart"

MAX_UNCAPPED_SPLITS = 2
"""Number of coins that a call without a fee limit sets apart even for more than `SMALL_FEE`."""


def _build_split(
    session: Session, error: TooManyTokens, outpoint: OutPoint, funding: Purse
) -> Assembled:
    draft = Draft(session.context())
    draft.spend(*(coin for coin in funding.coins if coin.outpoint == outpoint))
    if not draft.spends:  # another call was faster
        raise error
    draft.spend_first(funding)
    draft.keep_apart(funding.keep_at, needed=set(error.tokens) & set(draft.compute_surplus()))
    draft.fund(funding)
    return draft.assemble()


def _apply_split(funding: Purse, split: Assembled) -> Purse:
    """Return the funding that is left once a block has confirmed a split."""
    spent = {spend.coin.outpoint for spend in split.spends}
    coins = [coin for coin in funding.coins if coin.outpoint not in spent]
    outputs = zip_longest(split.tx.outputs, split.spell.outs if split.spell else ())
    coins += (
        Coin(split.tx.outpoint(index), output, charms or {}, split.context.height)
        for index, (output, charms) in enumerate(outputs)
        if output.script == funding.keep_at
    )
    return replace(funding, coins=coins, first=())


def draft_splits(
    session: Session, error: TooManyTokens, funding: Purse
) -> tuple[list[Assembled], Purse]:
    """Return the transactions that `split_off_tokens` would send, and the funding after them."""
    splits = list[Assembled]()
    for outpoint in error.coins:
        splits.append(_build_split(session, error, outpoint, funding))
        funding = _apply_split(funding, splits[-1])
    return splits, funding


async def split_off_tokens(
    session: Session,
    error: TooManyTokens,
    fee_limit: FeeLimit,
    send: Callable[[Operation], Awaitable[Receipt]],
    usable_funding: Purse,
) -> tuple[list[Receipt], FeeLimit]:
    """Split each coin that `error` names, so that the call's tokens get their own coins.

    These are calls of their own, so a later error of the user's call does not say that it has paid.
    Strangers' gifts decide how many there are, so the user's `fee_limit` holds for their sum.
    Returns their receipts, and the rest of the limit. Raises `InvalidInput` before it sends any, if
    their fees with the `usable_funding` coins exceed the limit; without one, see
    `MAX_UNCAPPED_SPLITS`.
    """
    build_split = partial(_build_split, session, error)
    names = " and ".join(map(session.labels.format_token, error.tokens))
    max_fee = fee_limit.most
    cap = SMALL_FEE if max_fee is None and len(error.coins) > MAX_UNCAPPED_SPLITS else max_fee
    if (
        cap is not None
        and (
            total_fee := sum(build_split(outpoint, usable_funding).fee for outpoint in error.coins)
        )
        > cap
    ):
        raise InvalidInput(
            f"the coins with this wallet's {names} hold many other tokens, and taking {names} out "
            f"of them costs {format_amount(total_fee)}, expected at most {cap:,}",
            hint="nothing was paid. Use fewer units, or allow this fee plus the call's fee with "
            "fee_limit=, or --fee-limit",
        ) from error
    receipts = list[Receipt]()
    finished_call = PaymentScope()
    finished_call.acknowledged = True
    for outpoint in error.coins:
        split = Operation(
            OPERATION_NAME,
            [outpoint.serialize()],
            partial(build_split, outpoint),
            FeeLimit(max_fee),
            coins=CoinPolicy.UNCONFIRMED,
        )
        with use_context(finished_call), call_context():
            receipts.append(await send(split))
        max_fee = None if max_fee is None else max(max_fee - receipts[-1].fee, 0)
    fees = format_amount(sum(receipt.fee for receipt in receipts))
    notebook.show_note(
        f"first took {names} out of a coin with many other tokens, for a fee of {fees}"
    )
    return receipts, replace(fee_limit, most=max_fee)
