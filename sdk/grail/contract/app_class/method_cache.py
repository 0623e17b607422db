"""Remembers what `sim.check()` has found out about each method, so that an edit repeats little.

An entry counts only if both the method's code and its trace are unchanged. Neither is enough: a
wrong type test leaves no mark in a trace, and the rest of a class decides how a method is traced.

A deploy never reads this cache, so no id and no check of a deployed app depends on it.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass

from grail.contract import edition
from grail.contract.circuits.compiler import compiler_digest, has_compiler_changed
from grail.contract.circuits.key_cache import Cache
from grail.contract.reflection.dependencies import Dependencies


@dataclass(frozen=True)
class MethodCache:
    """The entries of one version of a class. `inputs` has all else on which an entry depends."""

    methods: Mapping[str, Dependencies]

    def load(self, method: str, inputs: object) -> bytes | None:
        """Return an entry, or None."""
        return Cache().load(self._make_key(method, inputs))

    def store(self, method: str, inputs: object, value: bytes = b"") -> None:
        """Write an entry."""
        if not has_compiler_changed():
            Cache().store(self._make_key(method, inputs), value)

    def _make_key(self, method: str, inputs: object) -> str:
        compiler = compiler_digest(), edition.get_variant()
        parts = compiler, method, self.methods[method].digest, inputs
        return f"{hashlib.sha256(repr(parts).encode()).hexdigest()}.method"
