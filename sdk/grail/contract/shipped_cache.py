"""Caches the compiled apps that ship with the project.

Every `grail` command needs these apps to recognise pools and tokens on the chain. Compiling them
takes one second.
"""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache

from grail import codec
from grail.contract import app_bytes, compression
from grail.contract.compiler import manifest_name
from grail.contract.description import Description, ExecutionPath
from grail.contract.guarded import PooledApp
from grail.contract.key_cache import Cache
from grail.errors import DecodeError, SpellIncorrect
from grail.protocol.charms.bundle import Bundle


def compiled(app: type[PooledApp]) -> tuple[Bundle, bytes]:
    """Return the bundle and the compressed description of an app of `grail.apps`."""
    cache, name = Cache(), manifest_name(app)
    with suppress(DecodeError, SpellIncorrect, TypeError, ValueError):
        bundle, about = codec.decode(cache.load(name) or b"", max_bytes=compression.MAX_PACKED)
        return Bundle.parse(bundle), about
    from grail.contract.pooled_compiler import describe, packed_description

    described = describe(app)
    bundle, about = described.compiled.bundle, packed_description(described)
    cache.store(name, codec.encode([bundle.serialize(), about]))
    return bundle, about


MAX_KEPT = 1_000_000_000
"""Maximum number of bytes in the descriptions that `read` keeps. The page reads strangers' apps."""

_sizes: list[int] = []


@lru_cache(maxsize=32)
def read(about: bytes, bundle: bytes) -> Description:
    """Parse an app's compressed description and its serialized bundle. Raises `DecodeError`."""
    raw = compression.unpack(about)
    found = app_bytes.parse(raw, Bundle.parse(bundle))
    ways = (way for method in found.methods.values() for way in method.ways)
    queries = [way.r1cs for way in ways if isinstance(way, ExecutionPath) and not way.action]
    actions = [circuit.r1cs for circuit in found.compiled.circuits.values()]
    _sizes.append(sum(map(len, (raw, *actions, *queries))))
    if sum(_sizes) > MAX_KEPT:
        read.cache_clear()
        del _sizes[:-1]
    return found
