"""Creates the parts of a host, the untrusted process beside an enclave, and runs their loops."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence

from grail.bitcoin.node import Node
from grail.errors import GrailError
from grail.requests.configuration import Configuration
from grail_host.app_shelf import AppShelf
from grail_host.auditor import Auditor
from grail_host.conflicts import Conflicts
from grail_host.enclave_line import EnclaveLine
from grail_host.ended_epoch import EndedEpoch
from grail_host.finisher import Finisher
from grail_host.follower import Follower
from grail_host.journal import Journal
from grail_host.keystore_copier import EntryCopier
from grail_host.peer_links import Carrier
from grail_host.peers import Peers
from grail_host.prechecks import Prechecks
from grail_host.rebroadcaster import Rebroadcaster
from grail_host.roster_spells import RosterSpellWatcher
from grail_host.service import HostService
from grail_host.share_watcher import ShareWatcher

log = logging.getLogger("grail_host")


class OperatorHost:
    """An operator's host. `service` answers requests, and the rest runs in the background."""

    def __init__(
        self,
        node: Node,
        line: EnclaveLine,
        configuration: Configuration,
        peers: Peers,
        own_url: str,
        *,
        finish_after: float,
        journal: Journal,
        bundles: Sequence[bytes] = (),
        apps: AppShelf | None = None,
    ) -> None:
        """`own_url` is the URL of this host in the other hosts' lists.

        `finish_after` is the number of seconds that users have to publish their transactions,
        before the host does it.
        """
        network = configuration.network
        follower = Follower(node, line)
        self._conflicts = Conflicts(node, line, follower, network, journal)
        keeper = Rebroadcaster(node, network, self._conflicts)
        self._finisher = Finisher(
            node, line, network, peers, patience=finish_after, keeper=keeper, journal=journal
        )
        self._auditor = Auditor(node, line)
        self._loops: list[Callable[[], Coroutine[None, None, None]]] = [
            self._conflicts.run,
            keeper.run,
            RosterSpellWatcher(node, line, follower, configuration, bundles).run,
            ShareWatcher(line, peers).run,
            EndedEpoch(line, peers, self._conflicts).run,
            EntryCopier(line, peers).run,
            self._auditor.run,
            self._resumed,
        ]
        if configuration.attesting is not None:
            self._loops.append(Carrier(line, peers, own_url).run)
        self.service = HostService(
            line,
            self._conflicts,
            Prechecks(node, configuration.max_unconfirmed),
            self._finisher,
            auditor=self._auditor,
            apps=apps or AppShelf(),
        )

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the background loops inside the `with` block."""
        tasks = [asyncio.create_task(loop()) for loop in self._loops]
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await self._finisher.aclose()

    async def _resumed(self) -> None:
        """After a restart, watch the transactions in the journal again.

        The host reports to the enclave when a block spends their coins. The enclave needs that
        block's header, so this method first waits until `Conflicts` has sent the headers.
        """
        requests = self._finisher.resume()
        await self._conflicts.looked.wait()
        for request in requests:
            try:
                await self._conflicts.watch(request, late=True, decided=True)
            except GrailError as exc:
                log.warning("could not search blocks for spends: %s", exc)
