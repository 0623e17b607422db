"""All views and form handlers of the web UI. `grail.web.site` explains how to add one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.display import tag
from grail.page import names
from grail.page.api.network import can_skip_days
from grail.page.api.routes import ROUTES
from grail.page.apps import render_app_page, render_apps_page
from grail.page.backups import (
    cancel_passkey_call,
    render_passkey_progress,
    start_backup,
    start_restore,
)
from grail.page.chain import render_block_page, render_chain_page
from grail.page.classroom import render_class_page, set_mining_permission
from grail.page.forms import render_form_output
from grail.page.operators import render_operators_page
from grail.page.pending import UNANSWERED_CALLS, render_pending_section
from grail.page.requests import render_request_page
from grail.page.toolbar import render_chain_status, render_skip_menu, render_toolbar
from grail.page.traces import render_trace_page
from grail.page.transactions import render_transaction_page
from grail.page.wallets import render_address_page, render_wallet_page, render_wallets_page
from grail.storage import class_list
from grail.web.api import Endpoint, Stream
from grail.web.site import PageAction, PageRequest, PageResponse, PageView, render_section

SEARCH_HELP = (
    "Search finds a txid or its beginning, an address, a block by its number or hash, and wallets, "
    "tokens and apps by name."
)


async def handle_search(request: PageRequest) -> PageResponse | str:
    """Redirect to the view that was searched for, or explain what can be found."""
    await request.session.refresh()
    text = str(request.fields.get("q", ""))
    if text.strip() and (path := names.resolve_search(request.session, text)):
        return path
    return PageResponse(
        f"No results for {text[:80]}" if text.strip() else "Search",
        [render_section("found", tag("p", SEARCH_HELP))],
    )


def add_toolbar(view: PageView) -> PageView:
    """Add what every view has: the acting wallet, the newest block and the unfinished calls."""

    async def render_with_toolbar(request: PageRequest) -> PageResponse | str:
        response = await view.make(request)
        if isinstance(response, str):
            return response
        menu = (
            [replace(_CLASS_VIEW, menu="Class")]
            if class_list.is_shared_with_class(request.session.store)
            else []
        )
        toolbar = response.toolbar or [render_toolbar(request.session)]
        pending = render_pending_section(request.session, in_btc=response.in_btc)
        # A theft that works may remove its own form.
        outputs = [render_form_output(id=name) for name in ("mined", "robbed")]
        sections = [*outputs, UNANSWERED_CALLS, pending, *response.sections]
        status = render_chain_status(request.session)
        if can_skip_days(request.network):
            status.append(render_skip_menu())
        return replace(response, sections=sections, toolbar=toolbar, menu=menu, status=status)

    return replace(view, make=render_with_toolbar)


_CLASS_VIEW = PageView("/class", render_class_page)

_VIEWS = (
    PageView("/", render_chain_page, menu="Chain"),
    PageView("/blocks/{height}", render_block_page),
    PageView("/transactions/{txid}", render_transaction_page),
    PageView("/traces/{txid}", render_trace_page),
    PageView("/apps", render_apps_page, menu="Apps"),
    PageView("/apps/{name:path}", render_app_page),
    PageView("/operators", render_operators_page, menu="Operators", seconds=2.0),
    PageView("/requests/{name}", render_request_page),
    PageView("/wallets", render_wallets_page, menu="Wallets"),
    PageView("/wallets/{name}", render_wallet_page),
    PageView("/addresses/{address}", render_address_page),
    PageView("/passkeys/{name}", render_passkey_progress, seconds=0.5),
    PageView("/search", handle_search),
    _CLASS_VIEW,
)

VIEWS: Sequence[PageView] = tuple(map(add_toolbar, _VIEWS))

ACTIONS: Sequence[PageAction | Endpoint | Stream] = (
    PageAction("/backup", start_backup),
    PageAction("/restore", start_restore),
    PageAction("/passkeys/{name}/cancel", cancel_passkey_call),
    PageAction("/class/mining", set_mining_permission),
    *ROUTES,
)
