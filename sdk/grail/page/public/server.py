"""Starts a public web UI, and gives each visitor a site of their own."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Sequence
from pathlib import Path
from typing import cast
from urllib.parse import urlsplit

from grail.client.prices.sharing import AppSharer
from grail.display import Cell, Renderable, amount
from grail.errors import InvalidInput
from grail.page.public import limits
from grail.page.public.faucet import Faucet, FaucetConnection
from grail.page.public.gate import VisitorGate
from grail.page.public.routes import PUBLIC_ROUTES, VisitorNetwork
from grail.page.public.session import VisitorSession
from grail.page.public.store import VISITORS, VisitorStore
from grail.page.public.views import PUBLIC_VIEWS
from grail.page.public.visitors import Visitor
from grail.storage.store import DiskStore
from grail.web.access_checks import normalize_origins
from grail.web.api import RateLimit
from grail.web.listener import LOOPBACK, bind_sockets, start_server
from grail.web.site import Network
from grail.web.site_app import Open, SiteApp

MIN_FAUCET_SATS = 1_000


class PublicPage(Renderable):
    """A web UI for other people. It is open until `close()`, or until this program ends.

    Visitors open `url`. A reverse proxy forwards their requests to `port` on 127.0.0.1.
    """

    def __init__(
        self, connect: Open, *, port: int = 0, origin: str | None = None, faucet: int = 0
    ) -> None:
        """`connect` returns the author's connection, always the same one.

        Raises `Unavailable` if the port is taken, and `InvalidInput` for an invalid argument.
        """
        author = connect()
        origin = None if origin is None else _read_origin(origin)
        sites = _VisitorSites(connect, _open_faucet(author, faucet))
        sockets = bind_sockets(port)
        self.port: int = sockets[0].getsockname()[1]
        self.origin = origin or f"http://localhost:{self.port}"
        self.faucet = faucet
        gate = VisitorGate(self.origin, author.session.network.chain, sites.open_visitor)
        self._visitors = gate.visitors
        self._stop_server = start_server(gate, sockets, sites.stop_event, sockets)
        # The bound method keeps the page open even if nobody holds it.
        self.close = weakref.finalize(self, self._stop)

    def _stop(self) -> None:
        self._stop_server()
        self._visitors.close()

    @property
    def url(self) -> str:
        """The address for visitors. It is no secret."""
        return f"{self.origin}/"

    def _title(self) -> str:
        return "public web UI, available while this program runs"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        faucet = f"{amount(self.faucet)} for each visitor" if self.faucet else "off"
        return [
            ("address", self.url),
            ("listens at", f"{LOOPBACK}:{self.port}"),
            ("faucet", faucet),
        ]


def open_public_page(
    author: Network, current: PublicPage | None, *, port: int, origin: str | None, faucet: int
) -> PublicPage:
    """Return `current` if it is open, or else a new page. Raises the errors of `PublicPage`."""
    if current is None or not current.close.alive:
        return PublicPage(lambda: author, port=port, origin=origin, faucet=faucet)
    is_same_origin = origin is None or _read_origin(origin) == current.origin
    if not is_same_origin or port not in (0, current.port) or faucet not in (0, current.faucet):
        raise InvalidInput(
            f"the public web UI is open at {current.url} with other arguments",
            hint="close it first: net.public_page().close()",
        )
    return current


class _VisitorSites:
    """Opens the files, the session and the site of each visitor."""

    def __init__(self, connect: Open, faucet: Faucet | None) -> None:
        self.stop_event = threading.Event()
        self._connect = connect
        self._author = connect()
        self._faucet = faucet
        session = self._author.session
        self._faucet_script = session.faucet().script if session.mines else None
        self._proofs = limits.Slots(limits.PROOFS)
        self._searches = RateLimit(*limits.SEARCH_RATE)
        self._sharer = AppSharer(session.store, session.network)

    def open_visitor(self, address: str) -> Visitor:
        author = self._author
        store = self._open_store(address)
        session = VisitorSession(author.session, store, self._sharer)
        if self._faucet_script is not None:
            session.labels.owners[self._faucet_script] = "faucet"
            session.trusted_scripts = frozenset({self._faucet_script})  # it pays without a block
        search_limits = RateLimit(*limits.VISITOR_SEARCH_RATE), self._searches
        network = VisitorNetwork(
            session, author.portal, author.name, address, self._proofs, self._faucet, search_limits
        )

        def get_network() -> Network:
            self._connect()  # it may open new apps with the author's classes
            return network

        site = SiteApp(get_network, PUBLIC_VIEWS, PUBLIC_ROUTES, self.stop_event, has_token=False)
        return Visitor(address, store, site)

    def _open_store(self, address: str) -> VisitorStore:
        session = self._author.session
        if address == limits.ANONYMOUS:
            return VisitorStore(session.store)
        if isinstance(session.store, DiskStore):
            return VisitorStore(session.store, session.file.folder / VISITORS / address)
        return VisitorStore(session.store, Path(VISITORS, address), session.visitor_stores)


def _read_origin(text: str) -> str:
    [origin] = normalize_origins([text])
    parts = urlsplit(origin)
    if parts.scheme != "https" and parts.hostname not in ("localhost", LOOPBACK):
        raise InvalidInput(
            f"origin: got {origin}, expected https",
            hint="without TLS, anybody on the way could change what visitors sign",
        )
    return origin


def _open_faucet(author: Network, sats: int) -> Faucet | None:
    if not sats:
        return None
    if not author.session.mines:
        raise InvalidInput("only a devnet has a faucet", hint="leave the faucet out")
    if sats < MIN_FAUCET_SATS:
        raise InvalidInput(
            f"faucet: got {sats:,} sats, expected at least {MIN_FAUCET_SATS:,}",
            hint="give the sats for each visitor, such as 1000000",
        )
    return Faucet(cast(FaucetConnection, author), sats)
