"""What the user's state folder remembers of ceremonies: contributions, and files that passed.

A record has only public hashes. It lets `verify` find the user's own contribution.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from grail.contract.ceremony.keys import joint_hash
from grail.contract.compiler import compiler_digest
from grail.errors import DecodeError, GrailError
from grail.storage.private_files import private_folder, read_private, state_root, write_private
from grail.zk.phase2 import Contribution


@dataclass(frozen=True)
class Record:
    """The user's contributions to all keys of the ceremony with this id. `serial` rises."""

    ceremony: str
    serial: int
    contributions: frozenset[Contribution]


def _folder() -> Path:
    return state_root() / "ceremonies"


def prepare() -> None:
    """Create the folder of records. Raises `InvalidInput` or `Unavailable` if it is unfit."""
    private_folder(_folder())


def keep(ceremony: str, made: Sequence[Contribution]) -> None:
    """Record the user's contribution to each key. Raises `Unavailable`."""
    body = {
        "ceremony": ceremony,
        "serial": max((record.serial for record in kept()), default=0) + 1,
        "name": made[0].name,
        "hashes": [each.hash.hex() for each in made],
    }
    path = private_folder(_folder()) / f"{joint_hash(made).hex()}.json"
    write_private(path, json.dumps(body, indent=2).encode(), lasting=True)


def kept() -> list[Record]:
    """All of the user's records, the oldest first. Raises `InvalidInput` if one cannot be read."""
    found = []
    for path in sorted(_folder().glob("*.json")):
        try:
            body = json.loads(read_private(path) or b"")
            made = (Contribution(body["name"], bytes.fromhex(it), None) for it in body["hashes"])
            found.append(Record(body["ceremony"], int(body.get("serial", 0)), frozenset(made)))
        except (ValueError, KeyError, TypeError, AttributeError) as exc:
            raise DecodeError(
                f"{path}: the record of a contribution cannot be read",
                hint="delete it, and look for the hash in its name among the contributors",
            ) from exc
    return sorted(found, key=lambda record: record.serial)


def has_passed(*hashes: bytes) -> bool:
    """Whether the files with these hashes have passed their check here, by this very code."""
    with suppress(GrailError, OSError):  # without a state folder, they are checked each time
        return _mark(hashes).exists()
    return False


def note_passed(*hashes: bytes) -> None:
    """Remember that the files with these hashes have passed their check."""
    with suppress(GrailError):
        write_private(_mark(hashes), b"")


def _mark(hashes: Sequence[bytes]) -> Path:
    name = hashlib.sha256(b"".join([compiler_digest(), *hashes])).hexdigest()
    return private_folder(private_folder(_folder()) / "passed") / name
