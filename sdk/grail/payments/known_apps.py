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
from weakref import WeakValueDictionary

import anyio

from grail.bitcoin.tx import Tx
from grail.contract import compression
from grail.contract.description import Description
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle, vk_of
from grail.protocol.charms.spell import vks
from grail.protocol.requests import apps
from grail.quorum.app_uploads import AppFiles, Uploader
from grail.quorum.transport import HostTransport
from grail.storage.hashed_files import user_files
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
"""Maximum number of seconds for which uploads may delay a call's receipt."""


class KnownApps:
    """Reads and writes apps in a user's store, and exchanges them with the operators' hosts.

    `shipped` has the encoded descriptions of the apps that come with the project, by vk. `opened`
    has the descriptions that this program uses now. The user pays into `own_copies` even if too few
    hosts store them.
    """

    def __init__(self, store: Store, shipped: Mapping[bytes, bytes] = MappingProxyType({})) -> None:
        self._store = store
        self._shipped = shipped
        self._asked: dict[bytes, int] = {}
        self._missed: dict[bytes, range] = {}
        self._wanted: set[bytes] = set()  # by hosts, and on this machine
        self._returned: set[bytes] = set()
        self.uploader = Uploader(self._file)
        self.opened: WeakValueDictionary[bytes, Description] = WeakValueDictionary()
        self.own_copies: set[Contract] = set()
        self.unconfirmed: dict[Contract, int] = {}
        """This machine's deploys that hosts may still evict, each with the height of its check."""
        for name in store.names(APPS):
            if name.endswith(".unconfirmed"):
                with contextlib.suppress(GrailError):
                    self.unconfirmed[Contract.parse(store.read(f"{APPS}/{name}") or b"")] = -1

    def note_unconfirmed(self, app: Contract) -> None:
        """Add an app to `unconfirmed`, for later programs too. A full disk is ignored."""
        self.unconfirmed[app] = -1
        with contextlib.suppress(Unavailable):
            self._store.write(f"{APPS}/{app.identity.hex()}.unconfirmed", bytes(app))

    def note_confirmed(self, app: Contract) -> None:
        """Remove an app from `unconfirmed`."""
        del self.unconfirmed[app]
        with contextlib.suppress(Unavailable):
            self._store.remove(f"{APPS}/{app.identity.hex()}.unconfirmed")

    def bundle(self, vk: bytes) -> Bundle | None:
        """Return a stored or opened bundle, or None."""
        if (opened := self.opened.get(vk)) is not None:
            return opened.compiled.bundle
        with contextlib.suppress(GrailError):
            if (raw := self._store.read(f"{APPS}/{vk.hex()}.bundle")) and vk_of(raw) == vk:
                return Bundle.parse(raw)
        return None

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
        if self._wanted:
            await self._return_bundles(ledger, hosts)

    async def _return_bundles(self, ledger: Ledger, hosts: HostTransport) -> None:
        """Upload the bundles that a host has asked for, each once. Only wallets may have them."""
        wanted, self._wanted = self._wanted, set()
        self._returned |= wanted
        named = {vk: tx.txid for tx in ledger.newest() for vk in vks([tx]) & wanted}
        lost = [AppFiles("an app", vk, self.bundle(vk), txid) for vk, txid in named.items()]
        with anyio.move_on_after(OFFER_SECONDS):
            await self.uploader.upload(hosts, lost, len(hosts.hosts))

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
            f"no operator's host has this app's description (bundle {bundle.vk.hex()})",
            hint="open it with its class, and its first entries if it has any: net.app(id, Class, "
            "**first_entries). Or use it once from a wallet that has it. Both upload it",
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
        """Ask one random host for an app that `txid` names. If it lacks any, upload to all hosts.

        Returns how many hosts have the app after an upload. The user waits for a receipt meanwhile,
        so the timeout is short, and proving keys are left out. Never raises.
        """
        if (bundle := self.bundle(vk)) is None:
            return 0
        with contextlib.suppress(GrailError, TimeoutError), anyio.move_on_after(OFFER_SECONDS):
            family = self.files(bundle, txid)
            host = random.SystemRandom().randrange(len(hosts.hosts))
            stock = await self.uploader.stock(hosts, host, family)
            self._wanted.update(filter(self.bundle, {*stock.wanted} - self._returned))
            if any(map(self._file, stock.lacks)):
                return len((await self.uploader.upload(hosts, family, len(hosts.hosts))).fine)
        return 0

    def files(self, bundle: Bundle, txid: Txid, *, with_keys: bool = False) -> list[AppFiles]:
        """Return an app and its descendants, as many as one transaction admits, factories first."""
        name = opened.name if (opened := self.opened.get(bundle.vk)) else "an app"
        family = [AppFiles(name, bundle.vk, bundle, txid, with_keys)]
        for factory in family:
            for vk in factory.bundle.children if factory.bundle else ():
                if len(family) < apps.MAX_FAMILY and all(vk != each.vk for each in family):
                    child = f"a child of {name}"
                    family.append(AppFiles(child, vk, self.bundle(vk), txid, with_keys))
        return [each for each in family if each.vk not in self._shipped]

    def _file(self, file: apps.File) -> bytes | None:
        if file.room == apps.BUNDLES:
            return bundle.serialize() if (bundle := self.bundle(file.name)) else None
        return (user_files().get if file.room == apps.KEYS else self.description)(file.name)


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
