"""Asks the operators' hosts which files of some apps they lack, and uploads these files."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

import anyio

from grail.contract.circuits.keys.key_file import get_zkey_hashes
from grail.errors import GrailError, Refused
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests import apps
from grail.protocol.requests.apps import BUNDLES, DESCRIPTIONS, KEYS, File, Stock
from grail.quorum import files
from grail.quorum.transport import HostTransport
from grail.types import Txid

ANSWER_SECONDS = 5.0
"""Timeout for a host's list of missing files."""

GRACE_SECONDS = (0.1, 1.0)
"""Seconds that the other hosts get once enough are done: without any upload, and after one."""

RETRY_PAUSES = (0.5, 2.0, 5.0)
"""Seconds between the attempts to give a host an app. Its node may not have the deploy yet."""

FileReader = Callable[[File], bytes | None]
"""Returns a file if this machine has it."""


@dataclass(frozen=True)
class AppFiles:
    """An app to upload. `txid` names it or its factory. `bundle` is None if that is unknown."""

    name: str
    vk: bytes
    bundle: Bundle | None
    txid: Txid
    with_keys: bool = False

    @property
    def files(self) -> dict[File, str]:
        """Each file, the bundle first, with its label for error messages."""
        labels = {File(BUNDLES, self.vk): f"the bundle {self.vk.hex()} of {self.name}"}
        if self.bundle is not None and self.bundle.about is not None:
            labels[File(DESCRIPTIONS, self.vk)] = f"the description of {self.name}"
        if self.bundle is not None and self.with_keys:
            for action, digest in get_zkey_hashes(self.bundle).items():
                labels[File(KEYS, digest)] = f"the proving key of {self.name}.{action}"
        return labels


@dataclass
class HostResults:
    """The hosts that succeeded, and the errors of the others. Silent hosts are in neither."""

    succeeded: set[int] = field(default_factory=set)
    errors: dict[int, str] = field(default_factory=dict)
    has_uploaded: bool = False


class Uploader:
    """Uploads the files that `read` returns to the hosts."""

    def __init__(self, read: FileReader) -> None:
        self._read = read

    async def fetch_inventory(
        self, hosts: HostTransport, host: int, family: Sequence[AppFiles]
    ) -> Stock:
        """Ask a host for its free space and missing files. Raises `GrailError`, `TimeoutError`."""
        app_files = [*dict.fromkeys(file for app in family for file in app.files)]
        missing = set[File]()
        for offset in range(0, len(app_files) or 1, apps.MAX_ASKED):
            with anyio.fail_after(ANSWER_SECONDS):
                body = apps.ask_stock(app_files[offset : offset + apps.MAX_ASKED])
                inventory = Stock.parse(await hosts.post(host, apps.STOCK, body))
            missing |= inventory.lacks.intersection(app_files)
        return inventory._replace(lacks=frozenset(missing))

    async def find_hosts_with_capacity(
        self, hosts: HostTransport, family: Sequence[AppFiles], min_hosts: int
    ) -> HostResults:
        """Find `min_hosts` hosts with enough free space for the files that they lack."""
        results = HostResults()
        sizes = dict[File, int]()

        async def check_host(host: int) -> None:
            inventory = await self.fetch_inventory(hosts, host, family)
            for file in inventory.lacks - sizes.keys():
                sizes[file] = apps.on_disk(len(self._read(file) or b"") + 32)  # with a checksum
            for category, (category_name, free_bytes) in enumerate(
                inventory.left._asdict().items()
            ):
                if (
                    size := sum(sizes[file] for file in inventory.lacks if file.room == category)
                ) > free_bytes:
                    results.errors[host] = (
                        f"{free_bytes:,} bytes left for {category_name}, expected {size:,}"
                    )

        return await _run_on_all_hosts(hosts, check_host, results, min_hosts)

    async def upload(
        self, hosts: HostTransport, family: Sequence[AppFiles], min_hosts: int
    ) -> HostResults:
        """Upload missing files until `min_hosts` hosts have all. A child follows its factory."""
        results = HostResults()
        contents = dict[File, bytes | None]()

        async def upload_file(host: int, app: AppFiles, file: File) -> str:
            if file not in contents:  # all hosts share one copy
                contents[file] = self._read(file)
            if (raw := contents[file]) is None or app.bundle is None:
                return "this machine does not have it either"
            results.has_uploaded = True
            if file.room == KEYS:
                await files.upload_proving_key(app.vk, raw, hosts, host, lambda _: None)
            else:
                description = self._read(File(DESCRIPTIONS, app.vk)) or b""
                await upload_app(
                    hosts, host, apps.keep(app.txid, app.bundle.serialize(), description)
                )
            return ""

        async def upload_missing(host: int) -> None:
            missing = {*(await self.fetch_inventory(hosts, host, family)).lacks}
            for app in family:
                for file, name in app.files.items():
                    try:
                        error = await upload_file(host, app, file) if file in missing else ""
                    except (GrailError, TimeoutError) as exc:
                        if isinstance(exc, Refused) and exc.rule == apps.FAMILY_FULL:
                            break  # hosts take this child when it is created
                        error = f"the upload failed: {str(exc) or 'no answer in time'}"
                    if error:
                        results.errors.setdefault(host, f"it is missing {name}, and {error}")
                        if file.room == BUNDLES:
                            break
                    elif file in missing and self._read(
                        description_file := File(DESCRIPTIONS, app.vk)
                    ):
                        missing -= {file, description_file}  # a description travels with its bundle

        return await _run_on_all_hosts(hosts, upload_missing, results, min_hosts)


async def _run_on_all_hosts(
    hosts: HostTransport,
    task: Callable[[int], Awaitable[None]],
    results: HostResults,
    min_hosts: int,
) -> HostResults:
    async def run_on_host(host: int) -> None:
        try:
            await task(host)
        except (GrailError, TimeoutError):
            return
        if host not in results.errors:
            results.succeeded.add(host)
            if len(results.succeeded) == min_hosts:
                group.cancel_scope.deadline = (
                    anyio.current_time() + GRACE_SECONDS[results.has_uploaded]
                )

    async with anyio.create_task_group() as group:
        for host in range(len(hosts.hosts)):
            group.start_soon(run_on_host, host)
    return results


async def upload_app(hosts: HostTransport, host: int, body: bytes) -> None:
    """Upload a bundle and its description to a host. Raises `GrailError` and `TimeoutError`."""
    for pause in (*RETRY_PAUSES, None):
        try:
            with anyio.fail_after(files.PIECE_TIMEOUTS[-1]):
                await hosts.post(host, apps.KEEP, body)
        except Refused as exc:
            if pause is None or exc.rule not in ("AppUnknown", "QueueFull"):
                raise
            await anyio.sleep(pause)
        else:
            return
