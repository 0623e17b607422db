"""The API's endpoints for swaps: a quote, and the swap itself."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Annotated

from msgspec import Meta, Struct

from grail.apps.pool.quotes import PoolPort, pool_port
from grail.client.exchanges.on_chain import find_exchange
from grail.client.together.routes import MAX_POOLS, find_route, route_through
from grail.display.user_input import SLIPPAGE
from grail.errors import InvalidInput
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
from grail.payments.session import Session
from grail.web.api import Call

COSTLY = 0.1
"""A quote has a warning if it loses more than this part against the pools' present prices."""


class Wish(Input):
    """Units of the token `give` to swap for the token `get`."""

    give: TokenName
    get: TokenName
    amount: Amount
    pool: Annotated[str, Meta(description="The pool to use. By default, the best route.")] = ""
    slippage: Slippage = SLIPPAGE


class Swap(Paying):
    """A swap through `pools`, in order. Take `pools` and `least` from a quote.

    It is refused if it would get less than `least`; by default, half a percent below a new quote.
    """

    wallet: WalletName
    give: TokenName
    amount: Amount
    pools: Annotated[list[str], Meta(min_length=1, max_length=MAX_POOLS)]
    least: Amount | None = None


class Quote(Struct):
    """What `amount` buys now, through `pools`. `least` is `gets` less the slippage.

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


def pools(session: Session) -> Iterator[PoolPort]:
    """The pools for which the operators sign."""
    for contract in sorted(session.ledger.contracts(), key=str):
        if contract.vk in session.apps.pools and contract.vk != session.apps.first_pool.vk:
            with suppress(InvalidInput):
                yield pool_port(session, contract)


async def quote(call: Call, given: Wish) -> Quote:
    """What a swap would get now, on the best route of up to three pools. Nothing is sent."""
    session, labels = call.session, call.session.labels
    await session.refresh()
    give, get = labels.token(given.give), labels.token(given.get)
    units = number(given.amount, "amount")
    if given.pool:
        route = await route_through(session, [contract_of(session, given.pool)], give, units)
        if route.tokens[-1] != get:
            raise InvalidInput(f"this pool gives {route.tokens[-1]} for {give}, not {get}")
    else:
        route = await find_route(session, give, get, units)
    ports = [await find_exchange(session, each) for each in route.pools]
    paid, taken, cost = route.paid, route.taken, route.cost
    return Quote(
        labels.show(give),
        labels.show(get),
        str(paid),
        str(taken),
        str(max(1, taken - taken * given.slippage // 10_000)),
        [name_of(session, port.contract) for port in ports],
        f"{100 * cost:.2f}",
        f"This swap loses {100 * cost:.0f} % against the present price." if cost > COSTLY else "",
    )


async def swap(call: Call, given: Swap) -> Receipt:
    """Swap one token for another, in one transaction."""
    wallet, units = own_wallet(call.session, given.wallet), number(given.amount, "amount")
    least = None if given.least is None else number(given.least, "least")
    route = [contract_of(call.session, each) for each in given.pools]
    sent = await wallet.swap(
        route, given.give, units, least=least, fee_rate=given.fee_rate, once=call.once
    )
    return await receipt_of(wallet, sent)
