"""Gives the web UI's apps the classes that its user has named, so that their metrics run."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from grail.client.chain.find_app import find_app
from grail.errors import GrailError, InvalidInput
from grail.page.api.apps import classify_contract
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.web.site import PageConnection

if TYPE_CHECKING:
    from grail.contract.pooled_app import PooledApp


class ClassConnector:
    """Wraps a server's `connect`, so that later deploys and restarts get the classes too.

    A class serves only an app with exactly its rules. `report` gets a line for each app whose
    class has the name of one of `classes`.
    """

    def __init__(
        self,
        connect: Callable[[], PageConnection],
        classes: Sequence[type[PooledApp]],
        report: Callable[[str], None],
    ) -> None:
        self._connect = connect
        self._classes = classes
        self._report = report
        self._lock = threading.Lock()
        self._session: Session | None = None
        self._checked: set[Contract] = set()
        self._failed_at: dict[Contract, int] = {}

    def __call__(self) -> PageConnection:
        """Return the network, after opening its new apps with their classes."""
        network = self._connect()
        if self._classes:
            with self._lock, suppress(GrailError):  # the request itself reports an outage
                network.portal.call(self._open_new_apps, network.session)
        return network

    async def _open_new_apps(self, session: Session) -> None:
        if session is not self._session:
            self._session = session
            self._checked.clear()
            self._failed_at.clear()
        await session.refresh()
        height = session.ledger.height
        for contract in set(session.ledger.list_contracts()) - self._checked:
            is_app = classify_contract(session, contract) == "app"
            if is_app and self._failed_at.get(contract) != height:
                try:
                    await self._open_with_class(session, contract)
                except GrailError:  # no host has its description: ask again at the next block
                    self._failed_at[contract] = height
                else:
                    self._checked.add(contract)

    async def _open_with_class(self, session: Session, contract: Contract) -> None:
        app = await find_app(session, contract)
        outcome = ""
        for app_class in self._classes:
            if app_class.__name__ != app.description.name:
                continue
            try:
                await find_app(session, contract, app_class)
            except InvalidInput as error:
                outcome = f"{app.name} is shown without your class: {error}"
            else:
                outcome = f"{app.name} is shown with your class {app_class.__name__}"
                break
        if outcome:
            self._report(outcome)
