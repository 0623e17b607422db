"""The routes of the JSON API that visitors may use. A route is public only if it is listed."""

from __future__ import annotations

import functools
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, cast

from grail.bitcoin.network import REGTEST
from grail.calls.sync_calls import Portal
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.page.api.routes import ROUTES
from grail.page.api.values import Receipt, open_local_wallet, to_api_receipt
from grail.page.api.wallets import reword_for_payee
from grail.page.public.faucet import VisitorFaucet
from grail.page.public.limits import ANONYMOUS, Slots
from grail.page.public.play_wallets import PlaySession
from grail.page.public.session import WALLET_NAME
from grail.page.public.waiting import Waits
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.session import Session
from grail.web.api import ApiCall, Endpoint, RateLimit
from grail.web.error_texts import ONLY_AUTHOR_MINES

_READING = {
    "network",
    "transactions/{txid}",
    "quote",
    "apps",
    "apps/{app}",
    "apps/{app}/state",
    "apps/{app}/metrics",
    "apps/{app}/history",
    "apps/{app}/events",
    "apps/{app}/maps/{map}",
    "apps/{app}/ask/{question}",
    "apps/{app}/liquidity",
    "apps/{app}/liquidity/chart",
    "apps/{app}/liquidity/quote-add",
    "apps/{app}/orders/preview",
    "invert-prices",
    "card/swap",
    "card/apps/{app}/liquidity/add",
    "card/apps/{app}/orders/place",
}
"""The paths that need no wallet."""

_WITH_WALLET = {
    "wallets/{wallet}",
    "wallets/{wallet}/pending",
    "wallets/{wallet}/progress",
    "outcome",
    "max/pay",
    "peg-out/preview",
    "apps/{app}/max/{action}",
    "apps/{app}/preview/{action}",
    "apps/{app}/liquidity/quote-remove",
    "apps/{app}/orders",
    "submit",
    "retry",
    "acknowledge",
    "dismiss",
}

_PROVING = {
    "pay",
    "deposit",
    "peg-in",
    "recover",
    "peg-out",
    "swap",
    "cancel",
    "give-up",
    "apps/{app}/use/{action}",
    "apps/{app}/liquidity/add",
    "apps/{app}/liquidity/remove",
    "apps/{app}/liquidity/collect",
    "apps/{app}/place",
    "apps/{app}/take-back",
    "apps/{app}/orders/place",
    "apps/{app}/orders/cancel",
}
"""The paths that build a transaction, and may make a proof."""

_CARDS = {f"card/{path}" for path in _PROVING} - _READING


class NotConnected(InvalidInput):
    """A request needs a wallet, and its browser has connected none."""


@dataclass
class VisitorNetwork:
    """What a visitor's views and routes have in place of the author's connection.

    `proofs` is shared by all visitors, and used only in the network's event loop. So is the last
    of `search_limits`; the first is the visitor's own.
    """

    session: Session
    portal: Portal
    name: str
    address: str
    proofs: Slots
    faucet: VisitorFaucet | None
    search_limits: Sequence[RateLimit]
    waits: Waits
    offers_play_wallets: bool
    offers_own_wallets: bool = True

    def charge_search(self) -> None:
        """Count a search for Max. Raises `Unavailable` over a limit."""
        if not all(limit.try_acquire() for limit in self.search_limits):
            raise Unavailable(
                "the server has reached its limit of searches for the largest amount",
                hint="type a number, or try again in a few seconds",
            )


def _get_visitor(call: ApiCall) -> VisitorNetwork:
    network = cast(VisitorNetwork, call.network)
    if network.address == ANONYMOUS:
        button = "Connect wallet" if network.offers_own_wallets else "Use a play wallet"
        raise NotConnected("no wallet is connected", hint=f"press {button}")
    return network


def _require_wallet(endpoint: Endpoint) -> Endpoint:
    @functools.wraps(endpoint.handle)
    async def handle(call: ApiCall, *inputs: object) -> Any:
        visitor = _get_visitor(call)
        call = replace(call, charge_search=visitor.charge_search)
        try:
            return await endpoint.handle(call, *inputs)
        except GrailError as exc:
            if call.session.network.chain == REGTEST:
                visitor_hint = f"wait for a block. {ONLY_AUTHOR_MINES}"
                exc.hint = exc.hint.replace(WAIT_FOR_BLOCK_HINT, visitor_hint)
            raise

    return replace(endpoint, handle=handle)


def _limit_proofs(endpoint: Endpoint) -> Endpoint:
    @functools.wraps(endpoint.handle)
    async def handle(call: ApiCall, *inputs: object) -> Any:
        visitor = _get_visitor(call)
        if not isinstance(visitor.session, PlaySession):
            with visitor.proofs.hold(visitor.address):
                return await endpoint.handle(call, *inputs)
        session = visitor.session
        with session.capacity.calls.hold(visitor.address):
            if not call.once:
                return await endpoint.handle(call, *inputs)
            async with session.hold_key(open_local_wallet(session, WALLET_NAME).script, call.once):
                return await endpoint.handle(call, *inputs)

    return replace(endpoint, handle=handle)


async def list_waiting(call: ApiCall) -> list[str]:
    """What each of the connected wallet's requests waits for, as text for people."""
    return _get_visitor(call).waits.describe()


_FAUCET_REPEAT_ROWS = (
    ("paid now", "nothing: the faucet pays each wallet only once"),
    ("to get more", "ask the site's author, or another visitor, to pay your address"),
)


def use_faucet(call: ApiCall) -> Receipt:
    """Get play money for the connected wallet. A repeat pays nothing more."""
    visitor = _get_visitor(call)
    if visitor.faucet is None:
        raise InvalidInput("this site has no faucet", hint="pay sats to your address")
    with visitor.waits.track("Your play money") as wait:
        receipt, warnings = visitor.faucet.pay(visitor.address, wait)

    async def describe_receipt() -> Receipt:
        await call.session.refresh()
        wallet = open_local_wallet(call.session, WALLET_NAME)
        unnamed_receipt = replace(receipt, flow=None)  # the flow has the author's names
        return await to_api_receipt(wallet, unnamed_receipt, warnings, in_btc=call.in_btc)

    api_receipt = visitor.portal.call(describe_receipt)
    # The visitor has paid no fee.
    tokens = {name: units for name, units in api_receipt.gets.items() if name != "sats"}
    api_receipt.gets = tokens or {"sats": str(visitor.faucet.offer.sats)}
    if api_receipt.earlier:
        api_receipt.rows = [*_FAUCET_REPEAT_ROWS]
    elif visitor.faucet.offer.tokens and not warnings:  # each token has a transaction of its own
        offer = visitor.faucet.offer.describe(call.session.labels)
        api_receipt.rows = [("total play money", offer), *api_receipt.rows]
    return reword_for_payee(api_receipt)


def _select_endpoints(paths: set[str]) -> list[Endpoint]:
    return [route for route in ROUTES if isinstance(route, Endpoint) and route.path in paths]


PUBLIC_ROUTES: Sequence[Endpoint] = (
    *_select_endpoints(_READING),
    *map(_require_wallet, _select_endpoints(_WITH_WALLET | _CARDS)),
    *map(_require_wallet, map(_limit_proofs, _select_endpoints(_PROVING))),
    Endpoint("POST", "faucet", use_faucet),
    Endpoint("GET", "waiting", list_waiting),
)
