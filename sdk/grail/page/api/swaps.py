"""The API's endpoints for swaps: a quote, and the swap itself."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from grail.calls.user_warnings import redirect_warnings
from grail.client.exchanges.on_chain import find_exchange
from grail.client.together.routes import MAX_POOLS, find_route, quote_route_through
from grail.display import amount
from grail.display.user_input import SLIPPAGE
from grail.page.api.refusals import explained
from grail.page.api.values import (
    Amount,
    Input,
    Paying,
    Receipt,
    Slippage,
    TokenName,
    WalletName,
    contract_of,
    name_of,
    number,
    own_wallet,
    receipt_of,
)
from grail.web.api import Call


class Wish(Input):
    """Units of the token `give` to swap for the token `get`."""

    give: TokenName
    get: TokenName
    amount: Amount
    pool: Annotated[str, Meta(description="The pool to use. By default, the best route.")] = ""
    slippage: Slippage = SLIPPAGE


class Swap(Paying):
    """A swap through `pools`, in order. Take `amount`, `pools`, `tokens` and `least` from a quote.

    It is refused if it would get less than `least`; by default, half a percent below a new quote.
    """

    wallet: WalletName
    give: TokenName
    amount: Amount
    pools: Annotated[list[str], Meta(min_length=1, max_length=MAX_POOLS)]
    least: Amount | None = None
    tokens: Annotated[
        list[TokenName],
        Meta(max_length=MAX_POOLS, description="What each pool gives, if one has several tokens."),
    ] = []  # noqa: RUF012 -- msgspec copies it


class Quote(Struct):
    """What `amount` buys now, through `pools`. `least` is `gets` less the slippage.

    `tokens` has the token that each pool gives.
    `cost_percent` is what the pools' fees and the price impact cost, against the present prices.
    """

    give: str
    get: str
    amount: Amount
    gets: Amount
    least: Amount
    pools: list[str]
    cost_percent: str
    warning: str
    tokens: list[str]


async def quote(call: Call, given: Wish) -> Quote:
    """What a swap would get now, on the best route of up to three pools. Nothing is sent."""
    session, labels = call.session, call.session.labels
    await session.refresh()
    give, get = labels.token(given.give), labels.token(given.get)
    units = number(given.amount, "amount")
    if given.pool:
        app = await find_exchange(session, contract_of(session, given.pool))
        with explained(app):
            route = await quote_route_through(session, [app.contract], give, units, get=get)
    else:
        route = await find_route(session, give, get, units)
    carried = f"The apps' new outputs cost you {amount(route.sats)} more." if route.sats else ""
    return Quote(
        labels.show(give),
        labels.show(get),
        str(route.paid),
        str(route.taken),
        str(max(1, route.taken - route.taken * given.slippage // 10_000)),
        [name_of(session, each) for each in route.pools],
        f"{100 * route.cost:.2f}",
        f"{route.warning} {carried}".strip(),
        [*map(labels.show, route.tokens[1:])],
    )


async def swap(call: Call, given: Swap) -> Receipt:
    """Swap one token for another, in one transaction."""
    wallet, units = own_wallet(call.session, given.wallet), number(given.amount, "amount")
    least = None if given.least is None else number(given.least, "least")
    route = [contract_of(call.session, each) for each in given.pools]
    warned = list[str]()
    with redirect_warnings(lambda warning: warned.append(str(warning))):
        sent = await wallet.swap(
            route,
            given.give,
            units,
            get=given.tokens,
            least=least,
            fee_rate=given.fee_rate,
            once=call.once,
        )
    return await receipt_of(wallet, sent, warned)
