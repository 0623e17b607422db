"""Caches of an enclave: parsed bundles, and results of checked transactions.

A bundle has an app's actions and verifying keys; its hash is the app's vk. Every entry comes from a
check in this process (threat G13). An evicted entry is computed again when it is needed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from grail.errors import SpellIncorrect
from grail.protocol.charms.app import App, Data
from grail.protocol.charms.bundle import Bundle, is_second_version, vk_of
from grail.runtime.lru import Bounded
from grail.types import BlockHash, Txid

Charms = tuple[Mapping[App, Data], ...]
"""The charms (tokens and app states) of each output of a transaction, in order."""

MAX_BUNDLE = 65_536
"""Maximum number of bytes of a bundle (docs/internals/protocol.md, section 5)."""


class BundleCache(Bounded[bytes, Bundle]):
    """Parsed bundles by vk."""

    def __init__(self, most: int = 16_000_000) -> None:
        super().__init__(most)


class RequestBundles(Mapping[bytes, Bundle]):
    """The bundles of one request and of the cache, by vk.

    A bundle is parsed when it is first used, in step 8 of the signing rules. Only then does a
    malformed bundle raise `SpellIncorrect`. An unknown vk raises `KeyError`, and so does a
    malformed bundle of version 2: no wallet can hold it, so it must stay missing for all.
    """

    def __init__(self, raws: tuple[bytes, ...], cache: BundleCache) -> None:
        self._raws = {vk_of(raw): raw for raw in raws}
        self._cache = cache

    def __getitem__(self, vk: bytes) -> Bundle:
        cached = self._cache.get(vk)
        if cached is not None:
            return cached
        raw = self._raws[vk]
        try:
            bundle = Bundle.parse(raw)
        except SpellIncorrect:
            if is_second_version(raw):
                raise KeyError(vk) from None
            raise
        # A parsed bundle takes several times the memory of its bytes.
        self._cache.put(vk, bundle, 4 * len(raw))
        return bundle

    def __contains__(self, vk: object) -> bool:
        return vk in self._raws or (isinstance(vk, bytes) and self._cache.get(vk) is not None)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._raws)

    def __len__(self) -> int:
        return len(self._raws)


@dataclass(frozen=True, slots=True)
class Verdict:
    """The charms of a transaction's outputs.

    `whole` says that all ancestors were checked, back to the transactions that minted the charms,
    without trusting any quorum's signature. `malformed` says that the result rests on a malformed
    bundle. No wallet can hold such a bundle, so wallets find these charms unknown.
    """

    charms: Charms
    whole: bool
    malformed: bool = False


class VerdictCache(Bounded[Txid, tuple[BlockHash, Verdict]]):
    """Results of the checks of confirmed transactions.

    A result is valid while the transaction's block is on the chain.
    """

    def __init__(self, most: int = 32_000_000) -> None:
        super().__init__(most)

    def known(self, txid: Txid, on_chain: Callable[[BlockHash], int | None]) -> Verdict | None:
        """Return the result for a transaction, if the transaction's block is still on the chain."""
        entry = self.get(txid)
        return None if entry is None or on_chain(entry[0]) is None else entry[1]

    def keep(self, txid: Txid, block: BlockHash, verdict: Verdict, size: int) -> None:
        """Store the result of a check. `size` is the length of the transaction in bytes."""
        self.put(txid, (block, verdict), 256 + 4 * size)
