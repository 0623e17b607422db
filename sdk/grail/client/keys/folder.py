"""Gives an app the keys in a ceremony's folder, after it has verified them."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from os import PathLike
from pathlib import Path

import anyio

from grail.contract.ceremony.folder import verify
from grail.contract.ceremony.keys import Keys
from grail.contract.compiler import CompiledApp
from grail.contract.description import Description
from grail.contract.keys.zkeys import with_zkeys, zkey_hashes
from grail.display import notebook
from grail.display.user_input import as_given
from grail.errors import GrailError, InvalidInput, TooLarge, WrongArguments
from grail.protocol.requests.files import MAX_FILE
from grail.storage.hashed_files import HashedFiles, user_files


def path_of(keys: object) -> Path:
    """Return the path of a folder as the user gave it. Raises `WrongArguments`."""
    if not isinstance(keys, str | PathLike) or not str(keys).strip():
        raise WrongArguments(
            f"keys: got {as_given(keys, 60)}, expected the path of a folder",
            hint='give the folder that `grail keys new` made: keys="keys/"',
        )
    return Path(keys).expanduser()


def with_folder(app: CompiledApp, folder: Path, *, shown: bool) -> CompiledApp:
    """Verify a folder, and return the app with its keys.

    The bundle is marked `single_party` unless each key has two private contributions. Raises
    `CeremonyInvalid`, `InvalidInput`, and `TooLarge` for a key that no host would take.
    """
    return all_with_folder([app], folder, shown=shown)[0]


def all_with_folder(apps: Sequence[CompiledApp], folder: Path, *, shown: bool) -> list[CompiledApp]:
    """Like `with_folder`, for a folder of several apps."""
    verified = verify(folder, apps, progress=shown)
    made = [with_verified(app, verified) for app in apps]
    if shown:
        notebook.note(str(verified))
    return made


async def with_keys(apps: Sequence[Description], folder: Path, *, shown: bool) -> list[Description]:
    """Verify the folder of a ceremony for these apps, and return them with its keys."""
    verified = partial(all_with_folder, [app.compiled for app in apps], folder, shown=shown)
    keyed = await anyio.to_thread.run_sync(verified)
    for each in keyed:
        await anyio.to_thread.run_sync(_cache_keys, each)
    return [replace(app, compiled=each) for app, each in zip(apps, keyed, strict=True)]


def _cache_keys(app: CompiledApp) -> None:
    """Store the keys in the user's cache, where the author's later programs look first."""
    with suppress(GrailError):
        for circuit in app.circuits.values():
            user_files().put(circuit.pk)


def with_verified(app: CompiledApp, verified: Keys) -> CompiledApp:
    """Like `with_folder`, for one of the apps of a folder that is verified already."""
    keys = verified.of(app.name)
    zkeys = {action: key.read() for action, key in keys.items()}
    for action, raw in zkeys.items():
        if len(raw) > MAX_FILE:
            raise TooLarge(
                f"{keys[action].path}: got {len(raw):,} bytes, expected at most {MAX_FILE:,}",
                hint="hosts do not serve larger keys: split the action into smaller ones",
            )
    parties = min(sum(each.beacon is None for each in key.contributions) for key in keys.values())
    return with_zkeys(app, zkeys, verified.ptau_sha256, single_party=parties < 2)


def find_keys(app: CompiledApp, folder: Path) -> dict[str, bytes]:
    """Return the files in a folder that a deployed app's bundle names, by action.

    Their hashes show that they are the right ones. Raises `InvalidInput` if one is missing.
    """
    hashes, found = zkey_hashes(app.bundle), HashedFiles()
    for path in (*folder.glob("*.zkey"), *folder.glob("*/*.zkey")):
        try:
            if path.is_file() and path.stat().st_size <= MAX_FILE:
                digest = found.put(path.read_bytes())
                if digest not in hashes.values():
                    found.remove(digest)
        except OSError as exc:
            raise InvalidInput(f"{path}: cannot be read: {exc.strerror}") from exc
    zkeys = {action: raw for action, digest in hashes.items() if (raw := found.get(digest))}
    if missing := sorted(hashes.keys() - zkeys.keys()):
        raise InvalidInput(
            f"{folder}: it lacks the keys of {', '.join(missing)} that {app.name} has on chain",
            hint="give the folder as it was at the deploy: a later contribution changes its keys",
        )
    return zkeys
