"""A visitor's session. It shares the chain and the apps with the author's, and nothing private."""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence

from grail.client.prices.sharing import AppSharer
from grail.payments.session import Session
from grail.payments.teacher_apps import TeacherApps
from grail.protocol.charms.app import App
from grail.quorum.transport import HostTransport
from grail.storage.store import Store
from grail.types import XOnlyKey
from grail.wallet.names import Labels
from grail.wallet.payee import Payee, map_scripts_to_names

WALLET_NAME = "my-wallet"
"""The name of the only wallet in a visitor's session. Everybody else appears as an address."""


class _VisitorLabels(Labels):
    """Names with the decimals that the shared ledger reports to the author's labels."""

    def __init__(self, store: Store, author: Labels) -> None:
        self._author = author
        super().__init__(store, author.zkbtc)
        self.is_issued = author.is_issued

    @property
    def decimals(self) -> Mapping[App, int]:
        """The decimals of tokens, from the author's labels."""
        return self._author.decimals

    @decimals.setter
    def decimals(self, _: Mapping[App, int]) -> None:
        pass


class VisitorSession(Session):
    """A session with its own wallet, outbox, previews and receipts. It needs no `close`.

    It gets the author's standing prices already signed, as a student gets a teacher's.
    """

    def __init__(self, author: Session, store: Store, sharer: AppSharer) -> None:
        super().__init__(author.file, author.configuration, author.node, author.apps, store=store)
        self._author = author
        self._sharer = sharer
        self._lock = author._lock  # noqa: SLF001 -- it guards the shared ledger
        self.ledger = author.ledger
        self.decimals_index = author.decimals_index
        self.known_apps = copy.copy(author.known_apps)
        self.known_apps.metric_programs = {}  # a program has its session's names of wallets
        self.open_psbts = author.open_psbts
        self.limits = author.limits
        self.slow = author.slow
        self.labels = _VisitorLabels(store, author.labels)
        self.fetch_teacher_apps = self._collect_prices

    def resolve_payee(self, payee: Payee) -> bytes:
        """Return the script of a payee, which may be "you", the views' name for the visitor."""
        is_own = isinstance(payee, str) and payee.strip().lower() == "you"
        return super().resolve_payee(WALLET_NAME if is_own else payee)

    def open_transport(self, keys: Sequence[XOnlyKey]) -> HostTransport:
        """Return the author's transport to the operators with these keys.

        All visitors use the same connections.
        """
        return self._author.open_transport(keys)

    async def find_operators(self, *, if_due: bool = False) -> bool:
        """Let the author's session find the operators' hosts; return whether they changed."""
        has_changed = await self._author.find_operators(if_due=if_due)
        self.file = self._author.file
        return has_changed

    async def _follow_node(self) -> None:
        just_sent = frozenset(self._just_sent)
        if self.ledger.selective:
            self.ledger.watch_scripts(map_scripts_to_names(self.store, self.network.chain))
            self._author.visitor_outboxes.add(self.outbox)
        await self._author._follow_node()  # noqa: SLF001 -- the caller has the shared lock
        self._just_sent -= just_sent
        self.automine = self._author.automine
        self.labels.read()

    async def _collect_prices(self, _session: Session) -> TeacherApps:
        return self._sharer.collect(self.ledger.height)


def is_visitor(session: Session) -> bool:
    """Whether a view is for a visitor. It then leaves out controls that have no public route."""
    return isinstance(session, VisitorSession)
