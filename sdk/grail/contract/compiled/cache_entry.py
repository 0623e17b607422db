"""A file of plain data in the compiler's cache, named by all that the data depends on."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import cbor2

from grail.contract.circuits.compiler import compute_compiler_digest, has_compiler_changed
from grail.contract.circuits.key_cache import Cache
from grail.errors import GrailError


class CacheEntry:
    """The value for these `inputs` and this compiler. A cache that cannot be used is empty."""

    def __init__(self, suffix: str, inputs: object) -> None:
        self._suffix = suffix
        self._inputs = inputs

    def load(self) -> Any:
        """Return the value, or None if its file is missing, damaged or that of another entry."""
        with suppress(GrailError, cbor2.CBORError):
            name = self._make_name()
            match cbor2.loads(Cache().load(name) or b""):
                case [stored_name, value] if stored_name == name:
                    return value
        return None

    def store(
        self, value: object, encode_other: Callable[[cbor2.CBOREncoder, Any], None] | None = None
    ) -> None:
        """Write the value as CBOR. `encode_other` writes the parts that are not plain data."""
        if not has_compiler_changed():
            with suppress(GrailError):
                name = self._make_name()
                Cache().store(name, cbor2.dumps([name, value], default=encode_other))

    def _make_name(self) -> str:
        digest = hashlib.sha256(compute_compiler_digest() + repr(self._inputs).encode())
        return f"{digest.hexdigest()}.{self._suffix}"
