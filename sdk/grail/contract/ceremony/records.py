"""What the user's state folder remembers of ceremonies: contributions, and checked powers of tau.

A record has only public hashes. It lets `verify` find the user's own contribution.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from grail.contract.ceremony.keys import joint_hash
from grail.errors import DecodeError, GrailError
from grail.storage.private_files import private_folder, read_private, state_root, write_private
from grail.zk.phase2 import Contribution, Powers


@dataclass(frozen=True)
class Record:
    """The user's contributions to all keys of the ceremony with this id."""

    ceremony: str
    contributions: frozenset[Contribution]


def _folder() -> Path:
    return state_root() / "ceremonies"


def prepare() -> None:
    """Create the folder of records. Raises `InvalidInput` or `Unavailable` if it is unfit."""
    private_folder(_folder())


def keep(ceremony: str, made: Sequence[Contribution]) -> None:
    """Record the user's contribution to each key. Raises `Unavailable`."""
    body = {"ceremony": ceremony, "name": made[0].name, "hashes": [it.hash.hex() for it in made]}
    path = private_folder(_folder()) / f"{joint_hash(made).hex()}.json"
    write_private(path, json.dumps(body, indent=2).encode(), lasting=True)


def kept() -> list[Record]:
    """All of the user's records. Raises `InvalidInput` if one cannot be read."""
    found = []
    for path in sorted(_folder().glob("*.json")):
        try:
            body = json.loads(read_private(path) or b"")
            made = (Contribution(body["name"], bytes.fromhex(it), None) for it in body["hashes"])
            found.append(Record(body["ceremony"], frozenset(made)))
        except (ValueError, KeyError, TypeError) as exc:
            raise DecodeError(
                f"{path}: the record of a contribution cannot be read",
                hint="delete it, and look for the hash in its name among the contributors",
            ) from exc
    return found


def check_once(powers: Powers) -> None:
    """Check powers of tau, unless they are published ones or this user has checked them before."""
    name = f"{powers.hash.hex()}.{powers.power}.checked"
    with suppress(GrailError):  # without a state folder, they are checked each time
        if powers.hermez or (private_folder(_folder()) / name).exists():
            return
    powers.check()
    with suppress(GrailError):
        write_private(private_folder(_folder()) / name, b"")
