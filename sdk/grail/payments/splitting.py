"""Takes a call's tokens out of coins that hold too many others to fit into its transaction."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from grail.calls.open_payments import CallContext, call_context, using
from grail.display import amount, notebook
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import TooManyTokens
from grail.payments.operation import Coins, Operation
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.types import OutPoint

WHAT = "tokens set apart"


async def set_apart(
    session: Session,
    error: TooManyTokens,
    fee_limit: FeeLimit,
    send: Callable[[Operation], Awaitable[Receipt]],
) -> list[Receipt]:
    """Send a transaction for each coin that `error` names, which gives its tokens their own coins.

    These are calls of their own, so a later error of the user's call does not say that it has paid.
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

    receipts, ended, most = list[Receipt](), CallContext(), FeeLimit(fee_limit.most)
    ended.acknowledged = True
    for at in error.coins:
        split = Operation(WHAT, [at.serialize()], partial(build, at), most, coins=Coins.UNCONFIRMED)
        with using(ended), call_context():
            receipts.append(await send(split))
    names = " and ".join(map(session.labels.show, error.tokens))
    fees = amount(sum(receipt.fee for receipt in receipts))
    notebook.note(f"first took {names} out of a coin with many other tokens, for a fee of {fees}")
    return receipts
