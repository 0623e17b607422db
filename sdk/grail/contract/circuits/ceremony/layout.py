"""The files of a ceremony's folder: `manifest.json`, `powers.ptau`, and a folder for each app.

An app's folder has ACTION.r1cs and ACTION.zkey for each action. Others wrote the folder, so paths
and circuits come from the apps that were compiled here, and never from the manifest.
"""

from __future__ import annotations

import json
import os
import re
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from grail.contract.circuits.compiler import CompiledApp
from grail.errors import CeremonyInvalid, DecodeError, InvalidInput, TooLarge, TooNew, one_line
from grail.storage.private_files import make_unwritable_error, unreadable
from grail.user_input.saved_files import decode_json_file

MANIFEST = "manifest.json"
PTAU = "powers.ptau"
FORMAT = "grail-keys/1"

MAX_MANIFEST = 1 << 20
"""Maximum number of bytes in a manifest."""

MAX_FILE = 5 << 30
"""Maximum number of bytes in any other file. Powers of tau for the largest circuit fit."""

RETRY_HINT = "ask the last contributor for the folder as they received it, and continue from there"
"""The hint for a folder that does not verify."""


@dataclass(frozen=True)
class ActionCircuit:
    """One action of an app, as it was compiled here."""

    app: str
    action: str
    r1cs: bytes

    def file(self, suffix: str) -> str:
        """The path of one of its files within the folder."""
        return f"{_escape_path_part(self.app)}/{_escape_path_part(self.action)}.{suffix}"


def _escape_path_part(name: str) -> str:
    """Escape a name for use in a path. Non-word characters become hexadecimal codes."""
    return re.sub(r"\W", lambda match: f"-{ord(match[0]):x}-", name)


def list_circuits(apps: Sequence[CompiledApp]) -> list[ActionCircuit]:
    """All actions of these apps. Raises `InvalidInput` if two would share a file."""
    circuits = [
        ActionCircuit(app.name, name, circuit.r1cs)
        for app in apps
        for name, circuit in app.circuits.items()
    ]
    if not circuits:
        raise InvalidInput("got no app, expected at least one")
    used_names: set[str] = set()
    for file in (circuit.file("zkey") for circuit in circuits):
        if file.casefold() in used_names:  # some file systems ignore case
            raise InvalidInput(
                f"got two actions for the file {file}",
                hint="rename one, or specify each app only once",
            )
        used_names.add(file.casefold())
    return circuits


@dataclass(frozen=True)
class Manifest:
    """The contents of a ceremony's `manifest.json`.

    - `id`: random. It tells ceremonies for the same apps apart.
    - `ptau`: BLAKE2b-512 of the powers of tau, in hex.
    - `apps`: the names of each app's actions.
    """

    id: str
    ptau: str
    apps: Mapping[str, Sequence[str]]

    def serialize(self) -> bytes:
        """The bytes of `manifest.json`."""
        return json.dumps({"format": FORMAT, **vars(self)}, indent=2).encode() + b"\n"

    @classmethod
    def parse(cls, raw: bytes) -> Manifest:
        """Read `manifest.json`. Raises `DecodeError`."""
        body = decode_json_file(raw)
        if isinstance(body, dict):
            TooNew.check(MANIFEST, body.get("format"), FORMAT)
        match body:
            case {
                "format": version,
                "id": str(id_),
                "ptau": str(ptau),
                "apps": dict(apps),
                **extra,
            }:
                has_string_actions = all(
                    isinstance(actions, list) and all(isinstance(action, str) for action in actions)
                    for actions in apps.values()
                )
                hex_match = re.fullmatch("[0-9a-f]{32} [0-9a-f]{128}", f"{id_} {ptau}")
                if version == FORMAT and has_string_actions and hex_match and not extra:
                    return cls(id_, ptau, apps)
        raise DecodeError(f"expected the fields format ({FORMAT}), id, ptau and apps")


def read_manifest(folder: Path) -> Manifest:
    """Read a folder's manifest. Raises `InvalidInput` or `CeremonyInvalid`."""
    if not os.path.lexists(folder / MANIFEST):
        raise InvalidInput(
            f"{folder}: not the folder of a ceremony, since it has no {MANIFEST}",
            hint="specify the folder that `grail keys new` created",
        )
    with attribute_errors_to_file(folder / MANIFEST):
        return Manifest.parse(read_file(folder / MANIFEST, MAX_MANIFEST))


def load_manifest(folder: Path, circuits: Sequence[ActionCircuit]) -> Manifest:
    """Read the manifest, and check that the folder has keys for exactly these circuits.

    Raises `InvalidInput` or `CeremonyInvalid`.
    """
    manifest = read_manifest(folder)
    names = sorted({circuit.app for circuit in circuits})
    if sorted(manifest.apps) != names:
        manifest_apps = one_line(", ".join(sorted(manifest.apps)))[:200]
        raise InvalidInput(
            f"{folder}: got the keys of {manifest_apps}, expected those of {', '.join(names)}",
            hint="specify the same apps as for `grail keys new`: --app FILE:CLASS, or none. "
            "The adapter of an exchange is --app adapter:FILE:CLASS",
        )
    manifest_actions = sorted(
        (app, action) for app, actions in manifest.apps.items() for action in actions
    )
    if manifest_actions != sorted((circuit.app, circuit.action) for circuit in circuits):
        raise make_circuit_mismatch_error(
            folder / MANIFEST, "its actions do not match those of the local apps"
        )
    expected = {folder / circuit.file("zkey") for circuit in circuits}
    for path in sorted({*folder.glob("*.zkey"), *folder.glob("*/*.zkey")} - expected):
        if not path.name.startswith("."):  # macOS keeps attributes in ._NAME
            raise CeremonyInvalid(
                "ExtraFile",
                "this key does not belong to any action",
                file=str(path),
                hint="if snarkjs wrote it, rename it to replace the key that it was derived from",
            )
    return manifest


def make_circuit_mismatch_error(path: Path, reason: str) -> CeremonyInvalid:
    """The error for a folder whose circuits are not those that were compiled here."""
    hint = "all contributors need the same version of Grail Pro, and the same code of the app"
    return CeremonyInvalid("Circuit", reason, file=str(path), hint=hint)


@contextmanager
def attribute_errors_to_file(path: Path) -> Iterator[None]:
    """Give the errors of a check the name of the file that is checked."""
    try:
        yield
    except CeremonyInvalid as exc:
        raise CeremonyInvalid(
            exc.rule,
            exc.reason,
            file=str(path),
            number=exc.number,
            contributor=exc.contributor,
            hint=exc.hint or RETRY_HINT,
        ) from None
    except (TooNew, TooLarge):
        raise
    except DecodeError as exc:
        raise CeremonyInvalid("Format", str(exc), file=str(path), hint=RETRY_HINT) from exc


def read_file(path: Path, max_bytes: int = MAX_FILE) -> bytes:
    """Read a regular file of at most `max_bytes` bytes. Raises `InvalidInput`."""
    try:
        info = path.stat()
        if not stat.S_ISREG(info.st_mode):  # a pipe would never end
            raise InvalidInput(f"{path}: expected a regular file")
        if info.st_size > max_bytes:
            raise TooLarge(f"{path}: got {info.st_size:,} bytes, expected at most {max_bytes:,}")
        return path.read_bytes()
    except OSError as exc:
        raise unreadable(path, exc) from exc


def write_new_file(path: Path, raw: bytes) -> None:
    """Create a file, and sync it to the disk. Raises `Unavailable`."""
    try:
        path.parent.mkdir(exist_ok=True)
        with path.open("xb") as file:
            file.write(raw)
            file.flush()
            os.fsync(file.fileno())
    except OSError as exc:
        raise make_unwritable_error(path, exc) from exc
