"""Stores the bundles and descriptions of apps. Wallets need them to use an app.

A bundle has an app's verifying keys, and a description tells how to call the app's actions. Missing
ones are fetched from the operators' hosts (servers). These need not be trusted: the bundle's hash
is the vk in the app's id, and the description's hash is in the bundle.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import MappingProxyType

import anyio

from grail.bitcoin.tx import Tx
from grail.contract import compression
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.protocol.charms.bundle import Bundle, is_second_version
from grail.protocol.charms.spell import vks
from grail.protocol.requests import apps
from grail.quorum.transport import HostTransport
from grail.storage.store import APPS, Store
from grail.types import Txid
from grail.wallet.ledger import Ledger

SECONDS = 10.0
"""Timeout for a host's answer."""

HEAD_START = 0.5
"""Number of seconds after which the next host is asked too."""

MAX_BACK_OFF = 144
"""Maximum number of blocks after which `look_for` asks again for a description."""

OFFER_SECONDS = 1.0
"""Maximum number of seconds for uploading an app to the hosts."""


class KnownApps:
    """Reads and writes apps in a user's store, and exchanges them with the operators' hosts.

    `shipped` has the encoded descriptions of the apps that come with the project, by vk.
    """

    def __init__(self, store: Store, shipped: Mapping[bytes, bytes] = MappingProxyType({})) -> None:
        self._store = store
        self._shipped = shipped
        self._asked: dict[bytes, int] = {}
        self._missed: dict[bytes, range] = {}

    def bundles(self) -> list[Bundle]:
        """Return all stored bundles. A damaged bundle is deleted, and fetched again later."""
        found = []
        for name in self._store.names(APPS):
            if name.endswith(".bundle"):
                try:
                    found.append(Bundle.parse(self._store.read(f"{APPS}/{name}") or b""))
                except GrailError:
                    self._store.remove(f"{APPS}/{name}")
        return found

    def keep(self, bundle: Bundle, description: bytes | None = None) -> None:
        """Store a bundle, and the app's encoded description if it is given."""
        name = f"{APPS}/{bundle.vk.hex()}"
        self._store.write(f"{name}.bundle", bundle.serialize())
        if description is not None:
            self._store.write(f"{name}.about", description)

    def description(self, vk: bytes) -> bytes | None:
        """Return an app's encoded description, or None if it is not stored."""
        return self._shipped.get(vk) or self._store.read(f"{APPS}/{vk.hex()}.about")

    def keep_docstring(self, vk: bytes, text: str) -> None:
        """Store the docstring of an app's class. The app's description does not contain it."""
        if text:
            self._store.write(f"{APPS}/{vk.hex()}.txt", text.encode(errors="replace"))

    def docstring(self, vk: bytes) -> str:
        """Return the docstring of a class that was deployed from this machine, or ""."""
        return (self._store.read(f"{APPS}/{vk.hex()}.txt") or b"").decode(errors="replace")

    def keep_owners(self, vk: bytes, scripts: Iterable[bytes]) -> None:
        """Store the scripts of owners whom a deployer has named. An app has only their hashes."""
        known = {*self.owners(vk)}
        if new := {*scripts} - known:
            lines = "\n".join(sorted(script.hex() for script in known | new))
            self._store.write(f"{APPS}/{vk.hex()}.owners", lines.encode())

    def owners(self, vk: bytes) -> list[bytes]:
        """Return the scripts that `keep_owners` has stored; none if the file is damaged."""
        with contextlib.suppress(ValueError):
            lines = (self._store.read(f"{APPS}/{vk.hex()}.owners") or b"").decode().split()
            return [*map(bytes.fromhex, lines)]
        return []

    async def meet(self, ledger: Ledger, hosts: HostTransport) -> None:
        """Fetch the bundles that the ledger needs for its checks, each at most once per block."""
        while wanted := {
            vk for vk in ledger.missing_bundles() if self._asked.get(vk) != ledger.height
        }:
            self._asked |= dict.fromkeys(wanted, ledger.height)
            for bundle in await self.fetch_bundles(wanted, hosts):
                ledger.learn(bundle)
            # now the ledger can check more transactions, which may need further bundles
            await ledger.follow()

    async def fetch_bundles(self, wanted: Iterable[bytes], hosts: HostTransport) -> list[Bundle]:
        """Fetch and store the bundles with these vks. Returns those that a host has."""
        found = []

        def take(vk: bytes, raw: bytes) -> bool:
            if (bundle := Bundle.parse(raw)).vk == vk:
                self.keep(bundle)
                found.append(bundle)
            return bundle.vk == vk

        await _fetch(hosts, "bundle", [*wanted], take)
        return found

    async def fetch_description(self, bundle: Bundle, hosts: HostTransport) -> bytes:
        """Fetch and store an app's encoded description, and return it.

        Raises `InvalidInput` if the app has no description, and `Unavailable` if no host has it.
        """
        if bundle.about is None:
            raise InvalidInput(
                "this app has no description of how to use it",
                hint="ask the app's author for a program that uses it",
            )
        if found := await self._fetch_descriptions([bundle], hosts):
            return found[bundle.vk]
        raise Unavailable(
            "no operator's host has this app's description",
            hint="use the app once from the wallet that deployed it: that wallet then uploads the "
            "description",
        )

    async def look_for(self, bundles: Iterable[Bundle], hosts: HostTransport, height: int) -> None:
        """Fetch the missing descriptions of apps that the user has not named.

        Anybody can deploy an app and withhold its description. So each miss doubles the number of
        blocks until the next attempt (back-off).
        """
        due = {b.vk: b for b in bundles if b.about and height not in self._missed.get(b.vk, ())}
        wanted = [bundle for vk, bundle in due.items() if self.description(vk) is None]
        found = await self._fetch_descriptions(wanted, hosts)
        for vk in {bundle.vk for bundle in wanted} - found.keys():
            blocks = min(2 * len(self._missed.get(vk, ())) or 1, MAX_BACK_OFF)
            self._missed[vk] = range(height, height + blocks)

    async def _fetch_descriptions(
        self, bundles: Iterable[Bundle], hosts: HostTransport
    ) -> dict[bytes, bytes]:
        wanted, found = {bundle.vk: bundle for bundle in bundles}, {}

        def take(vk: bytes, raw: bytes) -> bool:
            if compression.digest(raw) == wanted[vk].about:
                self.keep(wanted[vk], raw)
                found[vk] = raw
            return vk in found

        await _fetch(hosts, "description", [*wanted], take)
        return found

    async def offer(self, vk: bytes, txid: Txid, hosts: HostTransport) -> int:
        """Upload an app's bundle and description to all hosts. Returns how many hosts stored them.

        A host stores an app only if its operator has signed for the app, or if the transaction
        `txid` names the app. Hosts keep only the apps that were used most recently. So after the
        first upload, this method asks one random host, and uploads again only if that host no
        longer has the app.

        The user waits for a receipt meanwhile, so the timeout is short. A full disk is ignored: the
        upload is then repeated at the next use of the app.
        """
        taken = await self._offer(vk, txid, hosts)
        for child in self._descendants(vk):  # others cannot use a factory without them
            await self._offer(child, txid, hosts)
        return taken

    def _descendants(self, vk: bytes) -> list[bytes]:
        """Return the vks of a factory's children, and of theirs. Each comes after its factory."""
        found = [vk]
        for factory in found:
            with contextlib.suppress(GrailError):
                raw = self._store.read(f"{APPS}/{factory.hex()}.bundle") or b""
                children = Bundle.parse(raw).children if is_second_version(raw) else ()
                found += [child for child in dict.fromkeys(children) if child not in found]
        return found[1:]

    async def _offer(self, vk: bytes, txid: Txid, hosts: HostTransport) -> int:
        name, taken = f"{APPS}/{vk.hex()}", list[int]()
        with contextlib.suppress(Unavailable), anyio.move_on_after(OFFER_SECONDS):
            offered = self._store.read(f"{name}.offered") is not None
            if offered and await self._is_kept(vk, hosts):
                return 0
            parts = [self._store.read(f"{name}.{part}") for part in ("bundle", "about")]
            bundle, description = parts
            if bundle is None or description is None:
                return 0
            body = apps.keep(txid, bundle, description)

            async def give(operator: int) -> None:
                with contextlib.suppress(GrailError):
                    await hosts.post(operator, apps.KEEP, body)
                    taken.append(operator)

            async with anyio.create_task_group() as group:
                for operator in range(len(hosts.hosts)):
                    group.start_soon(give, operator)
        if taken:
            with contextlib.suppress(Unavailable):
                self._store.write(f"{name}.offered", b"")
        return len(taken)

    async def _is_kept(self, vk: bytes, hosts: HostTransport) -> bool:
        """Whether a random host has the description. Returns True if the host does not answer."""
        operator = random.SystemRandom().randrange(len(hosts.hosts))
        with contextlib.suppress(GrailError, TimeoutError), anyio.fail_after(SECONDS):
            body = apps.ask(vk, "description")
            return await hosts.post(operator, apps.ASK, body) != apps.answer(None)
        return True


async def _fetch(
    hosts: HostTransport,
    part: apps.Part,
    wanted: Sequence[bytes],
    take: Callable[[bytes, bytes], bool],
) -> None:
    """Ask the hosts for a part of each of these apps, until `take` has accepted an answer for it.

    Each host goes through the list on its own, so a dead or slow one holds up no other. When half
    of the hosts are through, the others have `SECONDS` left.
    """
    missing, count, through = {*wanted}, len(hosts.hosts), list[int]()
    if not missing:
        return

    async def ask(step: int, done: anyio.Event) -> None:
        operator = (int.from_bytes(wanted[0][:8], "big") + step) % count
        start = step * len(wanted) // count
        for vk in filter(missing.__contains__, (*wanted[start:], *wanted[:start])):
            with contextlib.suppress(GrailError), anyio.move_on_after(SECONDS):
                raw = apps.read_answer(await hosts.post(operator, apps.ASK, apps.ask(vk, part)))
                if raw is not None and vk in missing and take(vk, raw):
                    missing.remove(vk)
            if not missing:
                group.cancel_scope.cancel()
        through.append(operator)
        done.set()
        if len(through) == (count + 1) // 2:
            group.cancel_scope.deadline = anyio.current_time() + SECONDS

    async with anyio.create_task_group() as group:
        for step in range(count):
            if missing:
                group.start_soon(ask, step, done := anyio.Event())
                with anyio.move_on_after(HEAD_START):
                    await done.wait()


def needed_bundles(known: Mapping[bytes, Bundle], txs: Iterable[Tx]) -> tuple[bytes, ...]:
    """Return the known bundles that operators need to check these transactions."""
    return tuple(sorted(known[vk].serialize() for vk in vks(txs) if vk in known))
