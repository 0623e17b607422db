"""Finds and reads the files with the verifying keys for proofs of the Charms project.

Charms proves its token transactions with SP1, a zero-knowledge virtual machine that makes Groth16
proofs. Grail Pro does not ship SP1's verifying keys, because the Rust crates that contain them are
too large. A key is accepted only if its SHA-256 is in `versions.TABLE`, so the files can come from
anybody.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

from grail.protocol.charms.upstream.versions import TABLE

VARIABLE = "GRAIL_SP1_KEYS"
"""The environment variable that names a folder with keys."""

MAX_KEY = 4_096
"""Maximum size in bytes of a file with a key. A key has 396 or 492 bytes."""

_WANTED = frozenset(row.key.digest for row in TABLE)


def folders() -> list[Path]:
    """The folders to search for keys: GRAIL_SP1_KEYS, and crates that cargo has unpacked."""
    configured = os.environ.get(VARIABLE)
    cargo = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    unpacked = sorted(cargo.glob("registry/src/*/charms-client-*/vk"))
    return [*([Path(configured)] if configured else []), *unpacked]


def read(where: Iterable[Path]) -> dict[bytes, bytes]:
    """Read the keys in these folders and their subfolders. Returns them by SHA-256."""
    keys: dict[bytes, bytes] = {}
    for folder in where:
        for path in sorted((*folder.glob("*.bin"), *folder.glob("*/*.bin"))):
            if keys.keys() >= _WANTED:
                return keys
            try:
                if path.stat().st_size > MAX_KEY:
                    continue
                raw = path.read_bytes()
            except OSError:
                continue
            digest = hashlib.sha256(raw).digest()
            if digest in _WANTED:
                keys[digest] = raw
    return keys
