"""Gives students and visitors the declarations and the signed standing prices of a user's apps.

Nothing here comes from a request, so they can choose neither a value nor a height.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress

import msgspec

from grail.bitcoin.network import Network
from grail.client.apps.amount_declarations import load_declarations
from grail.client.prices import records
from grail.client.prices.declarations import list_signed_prices
from grail.client.prices.signing import load_oracle_secret, sign_standing_price
from grail.errors import GrailError
from grail.payments.teacher_apps import SharedPrice, TeacherApps
from grail.protocol.charms.app import Contract, fe
from grail.storage.store import APPS, Store
from grail.wallet.oracle_cache import OracleCache

_DECLARATIONS_SUFFIX = ".amounts"


class AppSharer:
    """Builds the `TeacherApps`, and keeps them until a file or the newest block changes."""

    def __init__(self, store: Store, network: Network) -> None:
        self._store = store
        self._network = network
        self._cached: tuple[object, TeacherApps] = None, TeacherApps()
        self._oracle_cache = OracleCache()

    async def encode(self, fetch_height: Callable[[], Awaitable[int]]) -> bytes:
        """Return the `TeacherApps` as JSON."""
        names = self._list_files()
        has_prices = any(name.endswith(records.SUFFIX) for name in names)
        # The height comes first. Otherwise a price could be signed for a block after its end.
        height = await fetch_height() if has_prices else 0
        return msgspec.json.encode(self._read_apps(names, height))

    def collect(self, height: int) -> TeacherApps:
        """Return the apps, with their prices signed for the block at `height`."""
        return self._read_apps(self._list_files(), height)

    def _list_files(self) -> list[str]:
        suffixes = records.SUFFIX, _DECLARATIONS_SUFFIX
        return [name for name in self._store.list_names(APPS) if name.endswith(suffixes)]

    def _read_apps(self, names: Sequence[str], height: int) -> TeacherApps:
        files = {name: self._store.read(f"{APPS}/{name}") for name in names}
        if self._cached[0] != (height, files):
            apps = self._collect_apps(files, height)
            key = None if apps.problems else (height, files)  # a problem is tried again
            self._cached = key, apps
        return self._cached[1]

    def _collect_apps(self, files: Mapping[str, bytes | None], height: int) -> TeacherApps:
        apps = TeacherApps(height=height)
        for name, raw in files.items():
            stem = name.rpartition(".")[0]
            with suppress(ValueError):  # not a file of ours, such as a copy that somebody has made
                id_ = bytes.fromhex(stem)
                if name.endswith(_DECLARATIONS_SUFFIX):
                    apps.declarations[stem] = dict(load_declarations(self._store, id_))
                elif raw is not None:
                    try:
                        apps.prices[stem] = [*self._sign_prices(Contract.parse(id_), raw, height)]
                    except GrailError:  # its message may have the teacher's paths
                        apps.problems[stem] = "their file or the oracle's wallet cannot be read"
        return apps

    def _sign_prices(self, app: Contract, raw: bytes, height: int) -> Iterator[SharedPrice]:
        """Sign only as the class declares. A price without its token could pass for another."""
        changes = records.decode_changes(raw, records.make_file_name(app))
        standing = {price.pair: price for change in changes[-1:] for price in change.prices}
        scope = app.fe, fe(self._network.id)
        for pair, _, names_token in list_signed_prices(load_declarations(self._store, app.vk)):
            if price := standing.get(pair):
                secret = load_oracle_secret(self._store, self._network.chain, price.wallet)
                parts = sign_standing_price(
                    self._oracle_cache, secret, price, height, scope, names_token=names_token
                )
                base, quote = pair
                yield SharedPrice(
                    base, quote, price.value, price.token, price.key, names_token, dict(parts)
                )
