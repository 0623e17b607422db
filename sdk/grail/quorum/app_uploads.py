"""Asks the operators' hosts which files of some apps they lack, and uploads these files."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

import anyio

from grail.contract.keys.key_file import zkey_hashes
from grail.errors import GrailError, Refused
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests import apps
from grail.protocol.requests.apps import BUNDLES, DESCRIPTIONS, KEYS, File, Sizes, Stock
from grail.quorum import files
from grail.quorum.transport import HostTransport
from grail.types import Txid

ANSWER_SECONDS = 5.0
"""Timeout for a host's list of missing files."""

GRACE = (0.1, 1.0)
"""Seconds that the other hosts get once enough are done: without any upload, and after one."""

PAUSES = (0.5, 2.0, 5.0)
"""Seconds between the attempts to give a host an app. Its node may not have the deploy yet."""

UNLIMITED = Sizes(*[1 << 62] * 3)
"""The room of a host up to release 0.6, which does not report it."""

Read = Callable[[File], bytes | None]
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
        """Each file, the bundle first, with what an error calls it."""
        named = {File(BUNDLES, self.vk): f"the bundle {self.vk.hex()} of {self.name}"}
        if self.bundle is not None and self.bundle.about is not None:
            named[File(DESCRIPTIONS, self.vk)] = f"the description of {self.name}"
        if self.bundle is not None and self.with_keys:
            for action, digest in zkey_hashes(self.bundle).items():
                named[File(KEYS, digest)] = f"the proving key of {self.name}.{action}"
        return named


@dataclass
class Answers:
    """The hosts that are fine, and what is wrong with others. Silent hosts are in neither."""

    fine: set[int] = field(default_factory=set)
    faults: dict[int, str] = field(default_factory=dict)
    has_uploaded: bool = False


class Uploader:
    """Gives hosts the files that `read` returns."""

    def __init__(self, read: Read) -> None:
        self._read = read
        self._described: set[tuple[str, bytes]] = set()  # at hosts up to release 0.6

    async def stock(self, hosts: HostTransport, host: int, family: Sequence[AppFiles]) -> Stock:
        """Ask a host for its room and the files it lacks. Raises `GrailError`, `TimeoutError`."""
        asked = [*dict.fromkeys(file for app in family for file in app.files)]
        lacks = set[File]()
        try:
            for at in range(0, len(asked) or 1, apps.MAX_ASKED):
                with anyio.fail_after(ANSWER_SECONDS):
                    body = apps.ask_stock(asked[at : at + apps.MAX_ASKED])
                    stock = Stock.parse(await hosts.post(host, apps.STOCK, body))
                lacks |= stock.lacks.intersection(asked)
        except GrailError:  # a host up to release 0.6; if it is down, the next request fails too
            stock = Stock(UNLIMITED, frozenset(), (), 0)
            lacks = {file for file in asked if not await self._serves(hosts, host, file)}
        return stock._replace(lacks=frozenset(lacks))

    async def _serves(self, hosts: HostTransport, host: int, file: File) -> bool:
        """Whether a host serves a file. A description is downloaded only once to find that out."""
        if file.room == KEYS:
            return await files.has(file.name, hosts, host)
        known = hosts.hosts[host].url, file.name
        if file.room == DESCRIPTIONS and known in self._described:
            return True
        with anyio.fail_after(files.SECONDS[-1]):
            body = apps.ask(file.name, "bundle" if file.room == BUNDLES else "description")
            has = apps.read_answer(await hosts.post(host, apps.ASK, body)) is not None
        if not has:
            self._described.discard(known)
        elif file.room == DESCRIPTIONS:
            self._described.add(known)
        return has

    async def room(self, hosts: HostTransport, family: Sequence[AppFiles], enough: int) -> Answers:
        """Find `enough` hosts with room for the files that they lack."""
        answers, sizes = Answers(), dict[File, int]()

        async def ask(host: int) -> None:
            stock = await self.stock(hosts, host, family)
            for file in stock.lacks - sizes.keys():
                sizes[file] = apps.on_disk(len(self._read(file) or b"") + 32)  # with a checksum
            for room, (what, left) in enumerate(stock.left._asdict().items()):
                if (size := sum(sizes[each] for each in stock.lacks if each.room == room)) > left:
                    answers.faults[host] = f"{left:,} bytes left for {what}, expected {size:,}"

        return await _each_host(hosts, ask, answers, enough)

    async def upload(
        self, hosts: HostTransport, family: Sequence[AppFiles], enough: int
    ) -> Answers:
        """Upload missing files until `enough` hosts have all. A child comes after its factory."""
        answers, read = Answers(), dict[File, bytes | None]()

        async def give(host: int, app: AppFiles, file: File) -> str:
            if file not in read:  # all hosts share one copy
                read[file] = self._read(file)
            if (raw := read[file]) is None or app.bundle is None:
                return "so does this machine"
            answers.has_uploaded = True
            if file.room == KEYS:
                await files.send(app.vk, raw, hosts, host, lambda _: None)
            else:
                packed = self._read(File(DESCRIPTIONS, app.vk)) or b""
                await give_app(hosts, host, apps.keep(app.txid, app.bundle.serialize(), packed))
            return ""

        async def complete(host: int) -> None:
            lacks = {*(await self.stock(hosts, host, family)).lacks}
            for app in family:
                for file, name in app.files.items():
                    try:
                        fault = await give(host, app, file) if file in lacks else ""
                    except (GrailError, TimeoutError) as exc:
                        if isinstance(exc, Refused) and exc.rule == apps.FAMILY_FULL:
                            break  # hosts take this child when it is created
                        fault = f"the upload failed: {str(exc) or 'no answer in time'}"
                    if fault:
                        answers.faults.setdefault(host, f"it lacks {name}, and {fault}")
                        if file.room == BUNDLES:
                            break
                    elif file in lacks and self._read(about := File(DESCRIPTIONS, app.vk)):
                        lacks -= {file, about}  # a description travels with its bundle

        return await _each_host(hosts, complete, answers, enough)


async def _each_host(
    hosts: HostTransport, work: Callable[[int], Awaitable[None]], answers: Answers, enough: int
) -> Answers:
    async def one(host: int) -> None:
        try:
            await work(host)
        except (GrailError, TimeoutError):
            return
        if host not in answers.faults:
            answers.fine.add(host)
            if len(answers.fine) == enough:
                group.cancel_scope.deadline = anyio.current_time() + GRACE[answers.has_uploaded]

    async with anyio.create_task_group() as group:
        for host in range(len(hosts.hosts)):
            group.start_soon(one, host)
    return answers


async def give_app(hosts: HostTransport, host: int, body: bytes) -> None:
    """Upload a bundle and its description to a host. Raises `GrailError` and `TimeoutError`."""
    for pause in (*PAUSES, None):
        try:
            with anyio.fail_after(files.SECONDS[-1]):
                await hosts.post(host, apps.KEEP, body)
        except Refused as exc:
            if pause is None or exc.rule not in ("AppUnknown", "QueueFull"):
                raise
            await anyio.sleep(pause)
        else:
            return
