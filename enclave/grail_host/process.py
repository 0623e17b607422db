"""A host as a process: its parts, made from its settings, behind an HTTP server."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from dataclasses import replace
from functools import cache, partial
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from starlette.applications import Starlette
from starlette.routing import Route

from grail.errors import InvalidInput
from grail.node.node import Node
from grail.protocol.requests.configuration import Configuration
from grail.quorum.transport import Host
from grail.runtime.timed_lines import timed
from grail.types import XOnlyKey
from grail_enclave.system.sockets import address
from grail_host.host import OperatorHost
from grail_host.runtime.card_peers import CardPeers
from grail_host.runtime.certificate import create_server_ssl_context, read_certificate
from grail_host.runtime.enclave_client import SocketClient
from grail_host.runtime.peers import PartitionFile, Peers
from grail_host.runtime.settings import KeySettings, Settings, check_settings, read_settings
from grail_host.serving.access_checks import PublicAccess
from grail_host.serving.addresses import Proxies
from grail_host.serving.api import Api, HostEndpoint
from grail_host.serving.application import create_asgi_app
from grail_host.serving.keystore_quota import KeystoreQuota
from grail_host.serving.public_server import PublicServer
from grail_host.serving.quota import Quota
from grail_host.serving.server import HostServer, build_server_config
from grail_host.storage.app_store import AppStore
from grail_host.storage.enclave_calls import EnclaveCallServer
from grail_host.storage.file_store import FileStore
from grail_host.storage.journal import CommitJournal, FolderJournal
from grail_host.storage.standby import exit_when_lease_lost, wait_until_active
from grail_host.storage.store_journal import StoreJournal
from grail_host.storage.zone_lease import ZoneLease

BackgroundLoop = Callable[[], Coroutine[None, None, None]]
"""Background work that runs until it is cancelled."""

log = logging.getLogger("grail_host")


class HostProcess:
    """A host that is ready to `serve`. Raises `InvalidInput` if the settings cannot be used.

    - `path`: the file of the settings. The host reads it again later, since the peers and the keys
      in it may change
    - `peers`: the other operators by their cards, in place of the setting `peers`

    Further endpoints and loops may use `enclave`, `node`, `peers` and `api`.
    """

    def __init__(
        self, settings: Settings, path: Path | None = None, *, peers: CardPeers | None = None
    ) -> None:
        check_settings(settings)
        public = settings.public
        if peers is not None and public is None:
            raise InvalidInput("settings: a host whose peers have cards needs the setting `public`")
        self._settings = settings
        self._path = path
        self._cards = peers
        self._tls = (
            create_server_ssl_context(Path(public.key), Path(public.certificate))
            if public is not None and public.key
            else None
        )
        configuration = Configuration.from_file(Path(settings.configuration))
        self.node = Node(settings.node.url, settings.node.cookie)
        self.enclave = SocketClient(address(settings.socket))
        partition = PartitionFile(Path(settings.cut)) if settings.cut else None
        if peers is None:
            reload_hosts = None if path is None else partial(_reload_peer_hosts, path)
            self.peers = Peers(
                _build_peer_hosts(settings), reload_hosts=reload_hosts, partition=partition
            )
        else:
            self.peers = Peers(
                (), reload_hosts=partial(peers.list_hosts, settings.local_url), partition=partition
            )
        self._journal = _open_journal(settings)
        removed_vks = [*map(bytes.fromhex, settings.removed_apps)]
        apps = AppStore(
            Path(settings.apps) if settings.apps else None, settings.app_megabytes, removed_vks
        )
        self.files = FileStore(apps, Path(settings.files) if settings.files else None)
        self.host = OperatorHost(
            self.node,
            self.enclave,
            configuration,
            self.peers,
            settings.local_url,
            finish_after=settings.finish_after,
            journal=self._journal,
            bundles=_read_bundles(settings.bundles),
            files=self.files,
        )
        self.api = Api(
            self.host.service,
            Quota(settings.requests, settings.megabytes * 1_000_000),
            keystore=KeystoreQuota(settings.keystore_megabytes * 1_000_000),
        )
        if public is not None:
            public_quota = Quota(public.requests, public.megabytes * 1_000_000)
            self.api = replace(self.api, strangers=public_quota)
        self._is_working = False
        self._metrics = None
        if settings.metrics is not None:
            # imported here, because it takes 1.3 MB in each of a devnet's sixteen hosts
            from grail_host.serving.metrics import HostMetrics

            self._metrics = HostMetrics(self.host.service, self.node, lambda: self._is_working)

    def serve(
        self, endpoints: Sequence[HostEndpoint] = (), loops: Sequence[BackgroundLoop] = ()
    ) -> int:
        """Run the host until a signal stops it. Returns 0, or 3 if it could not start."""
        server = self.build_server(endpoints, loops)
        with contextlib.suppress(KeyboardInterrupt):
            server.run()
        return 0 if server.started else 3

    def build_server(
        self, endpoints: Sequence[HostEndpoint] = (), loops: Sequence[BackgroundLoop] = ()
    ) -> HostServer:
        """The host's HTTP server, not yet running."""
        settings = self._settings
        config = build_server_config(
            self.application(endpoints, loops), settings.address, settings.port
        )
        if settings.public is None:
            return HostServer(config)
        return PublicServer(config, self._tls, Proxies.from_networks(settings.public.proxies))

    def application(
        self, endpoints: Sequence[HostEndpoint] = (), loops: Sequence[BackgroundLoop] = ()
    ) -> Starlette:
        """The host's ASGI application, with further endpoints and loops.

        On a standby machine, the loops begin when the machine takes over.
        """
        settings = self._settings
        public = None
        if settings.public is not None:
            public = PublicAccess(
                settings.public.hostname, proxies=Proxies.from_networks(settings.public.proxies)
            )
            if self._cards is not None:
                public = replace(public, peer=self._cards.identify_caller)
        app = create_asgi_app(
            (*self.api.endpoints(), *endpoints),
            port=settings.port,
            token=settings.token,
            tokens=settings.tokens,
            version=get_installed_version(),
            lifespan=lambda _app: self._run_lifespan(loops),
            public=public,
        )
        if self._metrics is not None:
            paths = [route.path for route in app.routes if isinstance(route, Route)]
            # outside the access checks
            app.add_middleware(self._metrics.make_counting_middleware, paths)
        return app

    @contextlib.asynccontextmanager
    async def _run_lifespan(self, loops: Sequence[BackgroundLoop]) -> AsyncIterator[None]:
        settings = self._settings
        async with contextlib.AsyncExitStack() as stack:
            if self._metrics is not None and settings.metrics is not None:
                await stack.enter_async_context(self._metrics.serve(settings.metrics))
            if settings.key is not None:
                lease = None
                if settings.zone:
                    takeover_after, fetch_height = settings.takeover_after, self.node.getblockcount
                    lease = ZoneLease(settings.zone, settings.store, takeover_after, fetch_height)
                    stack.callback(lease.close)
                calls_address, configuration = address(settings.calls), Path(settings.configuration)
                read_keys = partial(_read_kms_keys, settings, self._path)
                calls = EnclaveCallServer(
                    calls_address, settings.store, read_keys, lease, configuration
                )
                await stack.enter_async_context(calls.serve())
                if lease is not None:
                    stack.callback(asyncio.create_task(exit_when_lease_lost(lease)).cancel)
                    await wait_until_active(lease, settings.port, settings.address)
            self.peers.refresh_hosts()
            await stack.enter_async_context(
                self.host.running([partial(_run_and_log_crash, loop) for loop in loops])
            )
            self._is_working = True
            yield
        self.files.close()
        self._journal.close()
        await self.enclave.aclose()
        await self.node.aclose()


class _TimestampFormatter(logging.Formatter):
    """Begins each line with the time, also the lines of a traceback."""

    def format(self, record: logging.LogRecord) -> str:
        return timed(super().format(record).rstrip("\n"))


def log_to_stderr() -> None:
    """Write the host's log to the standard error stream, with warnings and uncaught errors."""
    handler = logging.StreamHandler()
    handler.setFormatter(_TimestampFormatter("%(levelname)s %(name)s: %(message)s"))
    logging.basicConfig(level=logging.INFO, handlers=[handler])
    logging.captureWarnings(True)
    sys.excepthook = lambda *error: log.critical("the host failed", exc_info=error)


async def _run_and_log_crash(loop: BackgroundLoop) -> None:
    try:
        await loop()
    except Exception:  # a bug: nobody awaits the loop until the host stops
        log.exception("a background loop has ended")


def _build_peer_hosts(settings: Settings) -> list[Host]:
    return [
        Host(
            peer.url,
            peer.token,
            XOnlyKey.from_hex(peer.key) if peer.key else None,
            read_certificate(Path(peer.certificate)) if peer.certificate else b"",
        )
        for peer in settings.peers
    ]


def _open_journal(settings: Settings) -> CommitJournal:
    if settings.zone:
        return StoreJournal(settings.store)
    return FolderJournal(Path(settings.journal)) if settings.journal else CommitJournal()


def _read_kms_keys(settings: Settings, path: Path | None) -> list[KeySettings]:
    """The operator's KMS keys in the current settings file. The first protects new records."""
    current_settings = settings if path is None else read_settings(path)
    return [
        key for key in (current_settings.key, *current_settings.earlier_keys) if key is not None
    ]


def _reload_peer_hosts(path: Path) -> list[Host]:
    """The peers in the current settings file, which changes when operators join or leave."""
    return _build_peer_hosts(read_settings(path))


def _read_bundles(paths: Sequence[str]) -> list[bytes]:
    try:
        return [Path(path).read_bytes() for path in paths]
    except OSError as exc:
        raise InvalidInput(f"bundle {exc.filename}: {exc.strerror}") from exc


@cache
def get_installed_version() -> str:
    """The version of the installed package, or "source" if the code runs from its source folder."""
    try:
        return version("grail-pro")
    except PackageNotFoundError:
        return "source"
