"""Caches the compiled apps that ship with the project.

Every `grail` command needs these apps to recognise pools and tokens on the chain. Compiling them
takes one second.
"""

from __future__ import annotations

from contextlib import suppress
from threading import Lock
from weakref import WeakValueDictionary

from grail import codec
from grail.contract import app_bytes, app_cache, compression
from grail.contract.circuits import memory
from grail.contract.compiler import manifest_name
from grail.contract.description import Description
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


_parsed: dict[tuple[bytes, bytes], tuple[Description, int]] = {}
"""What `read` has returned, with its size. The last one was used last."""

_in_use: WeakValueDictionary[tuple[bytes, bytes], Description] = WeakValueDictionary()

_lock = Lock()


def read(about: bytes, bundle: bytes) -> Description:
    """Parse an app's compressed description and its serialized bundle. Raises `DecodeError`."""
    if (entry := _parsed.get(key := (about, bundle))) is None:
        described = _in_use.get(key) or app_bytes.parse(
            compression.unpack(about), Bundle.parse(bundle)
        )
        entry = _in_use.setdefault(key, described), len(about) + app_cache.size_of(described)
    with _lock:
        _parsed.pop(key, None)
        room = memory.room(memory.PARSED)
        for other, (_, size) in reversed([*_parsed.items()]):
            if (room := room - size) < 0:
                del _parsed[other]
        _parsed[key] = entry
    return entry[0]


def forget() -> None:
    """Let `read` parse each description again."""
    with _lock:
        _parsed.clear()
        _in_use.clear()


vars(read)["cache_clear"] = forget  # as in released versions
