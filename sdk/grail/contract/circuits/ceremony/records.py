"""Stores the user's ceremony contributions, and the verified files, in the state folder.

A record has only public hashes. It lets `verify` find the user's own contribution.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from grail.contract.circuits.ceremony.keys import hash_contributions
from grail.contract.circuits.compiler import compute_compiler_digest, has_compiler_changed
from grail.errors import DecodeError, GrailError
from grail.storage.private_files import (
    ensure_private_folder,
    get_state_root,
    read_private,
    write_private,
)
from grail.zk.phase2 import Contribution


@dataclass(frozen=True)
class ContributionRecord:
    """The user's contributions to all keys of the ceremony with this id. `serial` rises."""

    ceremony: str
    serial: int
    contributions: frozenset[Contribution]


def _get_records_folder() -> Path:
    return get_state_root() / "ceremonies"


def create_folder() -> None:
    """Create the folder of records. Raises `InvalidInput` or `Unavailable` if it is unfit."""
    ensure_private_folder(_get_records_folder())


def save_contributions(ceremony: str, contributions: Sequence[Contribution]) -> None:
    """Record the user's contribution to each key. Raises `Unavailable`."""
    last_serial = max((record.serial for record in load_records()), default=0)
    body = {
        "ceremony": ceremony,
        "serial": last_serial + 1,
        "name": contributions[0].name,
        "hashes": [contribution.hash.hex() for contribution in contributions],
    }
    path = (
        ensure_private_folder(_get_records_folder())
        / f"{hash_contributions(contributions).hex()}.json"
    )
    write_private(path, json.dumps(body, indent=2).encode(), lasting=True)


def load_records() -> list[ContributionRecord]:
    """All of the user's records, the oldest first. Raises `InvalidInput` if one cannot be read."""
    records = []
    for path in sorted(_get_records_folder().glob("*.json")):
        try:
            body = json.loads(read_private(path) or b"")
            contributions = (
                Contribution(body["name"], bytes.fromhex(digest), None) for digest in body["hashes"]
            )
            records.append(
                ContributionRecord(
                    body["ceremony"], int(body.get("serial", 0)), frozenset(contributions)
                )
            )
        except (ValueError, KeyError, TypeError, AttributeError) as exc:
            raise DecodeError(
                f"{path}: the record of a contribution cannot be read",
                hint="delete it, and look for the hash in its name among the contributors",
            ) from exc
    return sorted(records, key=lambda record: record.serial)


def is_verified(*hashes: bytes) -> bool:
    """Whether this version of the code has verified the files with these hashes here."""
    with suppress(GrailError, OSError):  # without a state folder, they are checked each time
        return _get_marker_path(hashes).exists()
    return False


def mark_verified(*hashes: bytes) -> None:
    """Remember that the files with these hashes have passed their check."""
    if has_compiler_changed():
        return
    with suppress(GrailError):
        write_private(_get_marker_path(hashes), b"")


def _get_marker_path(hashes: Sequence[bytes]) -> Path:
    name = hashlib.sha256(b"".join([compute_compiler_digest(), *hashes])).hexdigest()
    return ensure_private_folder(ensure_private_folder(_get_records_folder()) / "passed") / name
