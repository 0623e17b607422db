"""All views and form handlers of the browser page. `grail.web.site` explains how to add one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.display import tag
from grail.page import names
from grail.page.api.routes import ROUTES
from grail.page.apps import app, apps
from grail.page.backups import backup, cancel, passkey, restore
from grail.page.chain import block, chain
from grail.page.classroom import classroom, set_mining
from grail.page.forms import toolbar
from grail.page.requests import operators, request
from grail.page.traces import trace
from grail.page.transactions import transaction
from grail.page.wallets import address, wallet, wallets
from grail.storage import class_list
from grail.web.api import Endpoint, Stream
from grail.web.site import Action, PageRequest, PageResponse, View, section

FINDS = (
    "Search finds a txid or its beginning, an address, a block by its number or hash, and wallets, "
    "tokens and apps by name."
)


async def search(visit: PageRequest) -> PageResponse | str:
    """Redirect to the view that was searched for, or explain what can be found."""
    await visit.session.refresh()
    text = str(visit.asked.get("q", ""))
    if text.strip() and (found := names.search(visit.session, text)):
        return found
    return PageResponse(
        f"Nothing here is called {text[:80]}" if text.strip() else "Search",
        [section("found", tag("p", FINDS))],
    )


def _with_toolbar(view: View) -> View:
    async def make(visit: PageRequest) -> PageResponse | str:
        made = await view.make(visit)
        if isinstance(made, str):
            return made
        menu = [replace(_CLASS, menu="Class")] if class_list.is_shared(visit.session.store) else []
        return replace(made, toolbar=made.toolbar or [toolbar(visit.session)], menu=menu)

    return replace(view, make=make)


_CLASS = View("/class", classroom)

_VIEWS = (
    View("/", chain, menu="Chain"),
    View("/blocks/{height}", block),
    View("/transactions/{txid}", transaction),
    View("/traces/{txid}", trace),
    View("/apps", apps, menu="Apps"),
    View("/apps/{name:path}", app),
    View("/operators", operators, menu="Operators", seconds=2.0),
    View("/requests/{name}", request),
    View("/wallets", wallets, menu="Wallets"),
    View("/wallets/{name}", wallet),
    View("/addresses/{address}", address),
    View("/passkeys/{name}", passkey, seconds=0.5),
    View("/search", search),
    _CLASS,
)

VIEWS: Sequence[View] = tuple(map(_with_toolbar, _VIEWS))

ACTIONS: Sequence[Action | Endpoint | Stream] = (
    Action("/backup", backup),
    Action("/restore", restore),
    Action("/passkeys/{name}/cancel", cancel),
    Action("/class/mining", set_mining),
    *ROUTES,
)
