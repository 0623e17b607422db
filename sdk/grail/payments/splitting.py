"""Takes a call's tokens out of coins that hold too many others to fit into its transaction."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from grail.calls.open_payments import CallContext, call_context, use_context
from grail.display import amount, notebook
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Purse
from grail.draft.fee_limit import SMALL_FEE, FeeLimit
from grail.errors import InvalidInput, TooManyTokens
from grail.payments.operation import Coins, Operation
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.types import OutPoint

WHAT = "tokens set apart"

UNASKED = 2
"""Number of coins that a call without a fee limit sets apart even for more than `SMALL_FEE`."""


async def set_apart(
    session: Session,
    error: TooManyTokens,
    fee_limit: FeeLimit,
    send: Callable[[Operation], Awaitable[Receipt]],
    usable: Purse,
) -> tuple[list[Receipt], FeeLimit]:
    """Send a transaction for each coin that `error` names, which gives its tokens their own coins.

    These are calls of their own, so a later error of the user's call does not say that it has paid.
    Strangers' gifts decide how many there are, so the user's `fee_limit` holds for their sum.
    Returns their receipts, and the rest of the limit. Raises `InvalidInput` before it sends any, if
    their fees with the `usable` coins exceed the limit; without one, see `UNASKED`.
    """

    def build(at: OutPoint, purse: Purse) -> Assembled:
        draft = Draft(session.context())
        draft.spend(*(coin for coin in purse.coins if coin.outpoint == at))
        if not draft.spends:  # another call was faster
            raise error
        draft.spend_first(purse)
        draft.keep_apart(purse.keep_at, needed=set(error.tokens) & set(draft.surplus()))
        draft.fund(purse)
        return draft.assemble()

    names = " and ".join(map(session.labels.show, error.tokens))
    most = fee_limit.most
    cap = SMALL_FEE if most is None and len(error.coins) > UNASKED else most
    if cap is not None and (need := sum(build(at, usable).fee for at in error.coins)) > cap:
        raise InvalidInput(
            f"the coins with this wallet's {names} hold many other tokens, and taking {names} out "
            f"of them costs {amount(need)}, expected at most {cap:,}",
            hint="nothing was paid. Use fewer units, or allow this fee and the call's own with "
            "fee_limit=, or --fee-limit",
        ) from error
    receipts, ended = list[Receipt](), CallContext()
    ended.acknowledged = True
    for at in error.coins:
        split = Operation(
            WHAT, [at.serialize()], partial(build, at), FeeLimit(most), coins=Coins.UNCONFIRMED
        )
        with use_context(ended), call_context():
            receipts.append(await send(split))
        most = None if most is None else max(most - receipts[-1].fee, 0)
    fees = amount(sum(receipt.fee for receipt in receipts))
    notebook.note(f"first took {names} out of a coin with many other tokens, for a fee of {fees}")
    return receipts, replace(fee_limit, most=most)
