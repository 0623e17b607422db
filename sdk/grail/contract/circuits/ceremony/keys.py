"""The verified keys of a ceremony, and who contributed to them."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from grail.contract.circuits.ceremony.layout import read_file
from grail.display import Cell, Id, Table
from grail.errors import CeremonyInvalid, InvalidInput
from grail.zk.phase2 import Contribution


@dataclass(frozen=True)
class Key:
    """The `.zkey` file of one action. `sha256` is that of the bytes that were verified."""

    app: str
    action: str
    path: Path
    sha256: bytes
    contributions: tuple[Contribution, ...]

    def read(self) -> bytes:
        """The verified bytes. Raises `CeremonyInvalid` (Changed) if the file has changed since."""
        raw = read_file(self.path)
        if hashlib.sha256(raw).digest() != self.sha256:
            raise CeremonyInvalid(
                "Changed",
                "the file has changed since it was verified",
                file=str(self.path),
                hint="wait until nothing writes to the folder, then try again",
            )
        return raw


@dataclass(frozen=True)
class Contributor:
    """One party's contributions to the keys of a folder.

    - `name`: any text, which proves nothing. Compare `hash` with the one that the party published.
    - `hash`: `hash_contributions` of its contributions.
    - `beacon`: whether one of its secrets is public.
    - `mine`: whether this user made the contributions, on this machine.
    - `keys`: how many keys have a contribution of this party.
    """

    name: str
    hash: bytes
    beacon: bool
    mine: bool
    keys: int


def hash_contributions(contributions: Iterable[Contribution]) -> bytes:
    """SHA-256 of the sorted hashes of one party's contributions."""
    return hashlib.sha256(
        b"".join(sorted(contribution.hash for contribution in contributions))
    ).digest()


def group_by_contributor(
    keys: Sequence[Key], own_contributions: Sequence[Collection[Contribution]]
) -> tuple[Contributor, ...]:
    """Group the keys' contributions by party, in order. `own_contributions` are this user's.

    Others are told by their names. Those of one name are counted from the last, so that a party
    who was interrupted and began again has one row for all keys.
    """
    own_indexes = {
        contribution: index
        for index, contributions in enumerate(own_contributions)
        for contribution in contributions
    }
    groups: dict[int | tuple[str, int], list[tuple[int, Contribution]]] = {}
    for key in keys:
        count_from_end: Counter[str] = Counter()
        for position, contribution in reversed(list(enumerate(key.contributions))):
            count_from_end[contribution.name] += 1
            label = own_indexes.get(
                contribution, (contribution.name, count_from_end[contribution.name])
            )
            groups.setdefault(label, []).append((position, contribution))
    contributors = []
    for group in sorted(
        groups.values(),
        key=lambda entries: (max(position for position, _ in entries), len(entries)),
    ):
        contributions = [contribution for _, contribution in group]
        beacon = any(contribution.beacon is not None for contribution in contributions)
        contributors.append(
            Contributor(
                contributions[0].name,
                hash_contributions(contributions),
                beacon,
                contributions[0] in own_indexes,
                len(contributions),
            )
        )
    return tuple(contributors)


@dataclass(frozen=True, repr=False)
class Keys(Table):
    """The keys in a ceremony's folder. As a table, it shows the contributors.

    - `ptau_hash`, `ptau_sha256`: BLAKE2b-512 and SHA-256 of the powers of tau.
    - `hermez`: whether these are a published file of the Hermez ceremony.
    """

    _may_omit_rows = False

    folder: Path
    ptau_hash: bytes
    ptau_sha256: bytes
    hermez: bool
    keys: tuple[Key, ...]
    contributors: tuple[Contributor, ...]

    @property
    def mine(self) -> bool:
        """Whether every key has a contribution that this user made on this machine."""
        return any(
            contributor.mine and contributor.keys == len(self.keys)
            for contributor in self.contributors
        )

    def of(self, app: str) -> Mapping[str, Key]:
        """The keys of the app of this name, by action. Raises `InvalidInput` if it has none."""
        by_action = {key.action: key for key in self.keys if key.app == app}
        if not by_action:
            raise InvalidInput(
                f"{self.folder}: got the keys of {self._format_app_names()}, not of {app}"
            )
        return by_action

    def _format_app_names(self) -> str:
        return ", ".join(dict.fromkeys(key.app for key in self.keys))

    def _title(self) -> str:
        count = f"{len(self.keys)} key{'s' * (len(self.keys) != 1)}"
        lines = [f"{self.folder}: {count} of {self._format_app_names()}"]
        if self.hermez:
            lines.append("The powers of tau are those of the Hermez ceremony.")
        else:
            lines.append(f"The powers of tau are unknown (BLAKE2b {self.ptau_hash.hex()[:32]}).")
            lines.append("If one party created them, it can forge proofs whoever contributes here.")
        if not self.contributors:
            lines.append("Nobody has contributed yet, so the keys cannot be used.")
        elif self.mine:
            lines.append("Your contribution is included.")
        else:
            lines.append("You have not contributed to these keys on this machine.")
        return "\n".join(lines)

    def _head(self) -> Sequence[str]:
        return ("secret", "keys", "hash", "contributor")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = []
        for contributor in self.contributors:
            if contributor.beacon:
                secrecy = "public"
            elif contributor.mine:
                secrecy = "yours"
            else:
                secrecy = "private"
            key_count = f"{contributor.keys} of {len(self.keys)}"
            rows.append((secrecy, key_count, Id(contributor.hash.hex()), contributor.name))
        return rows

    def as_dict(self) -> dict[str, Any]:
        """The result as plain values for JSON."""
        contributors = [
            {**vars(contributor), "hash": contributor.hash.hex()}
            for contributor in self.contributors
        ]
        return {
            "folder": str(self.folder),
            "ptau": {"blake2b": self.ptau_hash.hex(), "hermez": self.hermez},
            "mine": self.mine,
            "contributors": contributors,
            "keys": [_encode_key(key) for key in self.keys],
        }


def _encode_key(key: Key) -> dict[str, Any]:
    return {
        "app": key.app,
        "action": key.action,
        "path": str(key.path),
        "sha256": key.sha256.hex(),
        "contributions": list(map(_encode_contribution, key.contributions)),
    }


def _encode_contribution(contribution: Contribution) -> dict[str, Any]:
    beacon = None if contribution.beacon is None else contribution.beacon.hex()
    return {"name": contribution.name, "hash": contribution.hash.hex(), "beacon": beacon}
