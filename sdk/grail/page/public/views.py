"""The views that visitors may open, and the parts that only they see."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import cast

from grail.display import Html, tag
from grail.errors import GrailError
from grail.page.apps import find_only_app_path, render_app_page, render_apps_page
from grail.page.chain import render_block_page, render_chain_page
from grail.page.forms import (
    render_form,
    render_form_output,
    render_hidden_field,
    render_labelled_field,
)
from grail.page.public.play_wallets import PlaySession
from grail.page.public.routes import VisitorNetwork
from grail.page.public.session import WALLET_NAME
from grail.page.toolbar import render_wallet_choice
from grail.page.transactions import render_transaction_page
from grail.page.views import add_toolbar, handle_search
from grail.page.wallets import render_address_page, render_wallet_view
from grail.page.widgets import Tab
from grail.web.hints import select_page_hint
from grail.web.site import (
    PageRequest,
    PageResponse,
    PageView,
    render_section,
    render_unabbreviated,
    render_view_link,
)

_PLAY_TERMS = (
    "This site signs for a play wallet, and can spend its coins. "
    "The wallet is lost if you clear this browser's data."
)

_OWN_ADDRESS_TERMS = (
    "Only your key can spend from it. It is separate from your wallet's usual addresses, "
    "so that your wallet never destroys tokens. Your wallet does not show its balance: "
    "use Pay to take sats out, and Peg to turn sats into zkBTC."
)


def _get_visitor(request: PageRequest) -> VisitorNetwork:
    return cast(VisitorNetwork, request.network)


async def _redirect_to_apps(request: PageRequest) -> str:
    return await find_only_app_path(request.session) or "apps"


async def _render_own_wallet(request: PageRequest) -> PageResponse | str:
    if not _get_visitor(request).address:
        await request.session.refresh()
        text = "Connect your wallet to see its balances and transactions."
        return PageResponse("Wallet", [render_section("no-wallet", tag("p", text))])
    if request.named.get("name") != WALLET_NAME:
        return f"wallets/{WALLET_NAME}"
    tabs = [_render_funding_tab(_get_visitor(request))]
    if not isinstance(request.session, PlaySession):
        tabs.append(_render_signed_psbt_tab())
    return replace(await render_wallet_view(request, WALLET_NAME, tabs), title="Your wallet")


def _render_funding_tab(visitor: VisitorNetwork) -> Tab:
    parts = [
        tag("p", "Calls need sats for the miners' fee. Pay some to your address on this site:"),
        tag("p", render_unabbreviated(visitor.address)),
        tag("button", "Copy address", data_copy=visitor.address),
    ]
    if not isinstance(visitor.session, PlaySession):
        parts.append(tag("p", _OWN_ADDRESS_TERMS, class_="soft"))
    panel = tag("div", *parts, id="own-address", class_="padded")
    if visitor.faucet is not None:
        label = f"Get {visitor.faucet.offer.describe(visitor.session.labels)} of play money"
        note = tag("p", "The faucet pays each wallet once.", class_="soft")
        panel = Html(panel + render_form("faucet", "faucet", label, note, answer="retry"))
    return Tab("faucet", "Fund", panel)


def _render_signed_psbt_tab() -> Tab:
    about = "If you left the page while signing a call, submit its signed PSBT here."
    control = tag("textarea", name="psbt", required="", rows=4, spellcheck="false")
    fields = (
        render_hidden_field("wallet", WALLET_NAME),
        render_labelled_field("Signed PSBT", control),
    )
    form = render_form("submit", "submit", "Send", *fields, answer="retry")
    revoke_text = (
        "A PSBT that you have signed stays valid until its coins are spent. One transaction to "
        "yourself revokes all of them, and cancels your pending calls."
    )
    revoke_form = render_form(
        "give-up", "give-up", "Revoke all PSBTs", answer="cancellation", sends_wallet=True
    )
    parts = tag("p", about, class_="soft"), form, tag("p", revoke_text, class_="soft"), revoke_form
    return Tab("psbt", "PSBT", Html("".join(parts)))


def _render_toolbar(visitor: VisitorNetwork) -> Html:
    """`web/connect.js` and `web/play.js` handle the buttons."""
    if not visitor.address:
        buttons = [tag("button", "Connect wallet", id="connect", class_="main")]
        if visitor.offers_play_wallets:
            buttons = [tag("button", "Use a play wallet", id="play", class_="main")]
            if visitor.offers_own_wallets:
                buttons.append(tag("button", "Connect wallet", id="connect"))
        return tag("section", *buttons, id="toolbar", class_="visitor", aria_label="Your wallet")
    attributes = {"data_address": visitor.address}
    if isinstance(visitor.session, PlaySession):
        attributes["data_play"] = "faucet" if visitor.faucet else ""
    return tag(
        "section",
        *render_wallet_choice([WALLET_NAME]),
        tag("button", "Disconnect", id="disconnect"),
        id="toolbar",
        class_="visitor wallet card",
        aria_label="Your wallet",
        **attributes,
    )


def _render_funding_notice(visitor: VisitorNetwork) -> Html:
    session = visitor.session
    is_funded = not visitor.address or any(
        not coin.charms for coin in session.ledger.list_coins(session.resolve_payee(WALLET_NAME))
    )
    funding_link = render_view_link("Fund your address", "wallets", WALLET_NAME, class_="link")
    notice = tag("p", "You have no sats for fees here yet. ", funding_link, class_="card padded")
    return tag("div", "" if is_funded else notice, id="funding")


def _render_play_notices(visitor: VisitorNetwork) -> list[Html]:
    is_offered = visitor.offers_play_wallets and not visitor.address
    if not (is_offered or isinstance(visitor.session, PlaySession)):
        return []
    terms = tag("p", _PLAY_TERMS, id="play-terms", class_="soft")
    return [terms, render_form_output(id="play-result")]


def _add_visitor_toolbar(view: PageView) -> PageView:
    async def render_for_visitor(request: PageRequest) -> PageResponse | str:
        try:
            response = await view.make(request)
        except GrailError as exc:
            exc.hint = select_page_hint(exc.hint, is_visitor=True)
            raise
        if isinstance(response, str):
            return response
        visitor = _get_visitor(request)
        notices = [] if view.make is _render_own_wallet else [_render_funding_notice(visitor)]
        waiting = tag("div", id="waiting", role="status", data_own="")
        sections = [*_render_play_notices(visitor), *notices, *response.sections, waiting]
        return replace(response, toolbar=[_render_toolbar(visitor)], sections=sections)

    return add_toolbar(replace(view, make=render_for_visitor))


_VIEWS = (
    PageView("/", _redirect_to_apps),
    PageView("/apps", render_apps_page, menu="Apps"),
    PageView("/apps/{name:path}", render_app_page),
    PageView("/wallets", _render_own_wallet, menu="Wallet"),
    PageView("/wallets/{name}", _render_own_wallet),
    PageView("/chain", render_chain_page, menu="Chain"),
    PageView("/blocks/{height}", render_block_page),
    PageView("/transactions/{txid}", render_transaction_page),
    PageView("/addresses/{address}", render_address_page),
    PageView("/search", handle_search),
)

PUBLIC_VIEWS: Sequence[PageView] = tuple(map(_add_visitor_toolbar, _VIEWS))
