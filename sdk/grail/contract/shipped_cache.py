"""Caches the compiled apps that ship with the project.

Every `grail` command needs these apps to recognise pools and tokens on the chain. Compiling them
takes one second.
"""

from __future__ import annotations

from contextlib import suppress
from threading import Lock
from weakref import WeakValueDictionary

from grail import codec
from grail.contract.circuits import memory
from grail.contract.circuits.compiler import has_compiler_changed, manifest_name
from grail.contract.circuits.key_cache import Cache
from grail.contract.compiled import compression, parsed_cache
from grail.contract.compiled.description import Description
from grail.contract.execution import app_cache
from grail.contract.pooled_app import PooledApp
from grail.errors import DecodeError, SpellIncorrect
from grail.protocol.charms.bundle import Bundle


def load_or_compile(app: type[PooledApp]) -> tuple[Bundle, bytes]:
    """Return the bundle and the compressed description of an app of `grail.apps`."""
    cache = Cache()
    name = manifest_name(app)
    with suppress(DecodeError, SpellIncorrect, TypeError, ValueError):
        bundle, packed = codec.decode(cache.load(name) or b"", max_bytes=compression.MAX_PACKED)
        return Bundle.parse(bundle), packed
    from grail.contract.pipeline.pooled_compiler import describe, pack_description

    description = describe(app, progress=False)
    bundle = description.compiled.bundle
    packed = pack_description(description)
    if not has_compiler_changed():
        cache.store(name, codec.encode([bundle.serialize(), packed]))
    return bundle, packed


_parsed: dict[tuple[bytes, bytes], tuple[Description, int]] = {}
"""What `parse_description` has returned, with its size. The last one was used last."""

_in_use: WeakValueDictionary[tuple[bytes, bytes], Description] = WeakValueDictionary()

_lock = Lock()

_parse_lock = Lock()
"""Keeps a server's threads from parsing the same app at once, which can take gigabytes."""


def parse_description(packed: bytes, bundle: bytes) -> Description:
    """Parse an app's compressed description and its serialized bundle. Raises `DecodeError`."""
    key = (packed, bundle)
    entry = _parsed.get(key)
    if entry is None:
        with _parse_lock:
            description = _in_use.get(key) or parsed_cache.load_or_parse(packed, bundle)
            _in_use[key] = description
        entry = description, len(packed) + app_cache.estimate_app_size(description)
    with _lock:
        _parsed.pop(key, None)
        capacity = memory.get_quota_bytes(memory.PARSED_SHARE)
        for other, (_, size) in reversed(list(_parsed.items())):
            if (capacity := capacity - size) < 0:
                del _parsed[other]
        _parsed[key] = entry
    return entry[0]


def clear_cache() -> None:
    """Clear the cache of `parse_description`."""
    with _lock:
        _parsed.clear()
        _in_use.clear()
