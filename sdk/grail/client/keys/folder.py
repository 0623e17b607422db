"""Gives an app the keys in a ceremony's folder, after it has verified them."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from os import PathLike
from pathlib import Path

import anyio

from grail.contract.circuits.ceremony.folder import verify
from grail.contract.circuits.ceremony.keys import Keys
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.keys.key_file import get_zkey_hashes
from grail.contract.circuits.keys.zkeys import with_zkeys
from grail.contract.compiled.description import Description
from grail.display import notebook
from grail.errors import GrailError, InvalidInput, TooLarge, WrongArguments
from grail.protocol.requests.files import MAX_FILE
from grail.storage.hashed_files import HashedFiles, open_download_cache
from grail.user_input.short_repr import format_input


def read_folder_path(keys: object) -> Path:
    """Return the path of a folder as the user gave it. Raises `WrongArguments`."""
    if not isinstance(keys, str | PathLike) or not str(keys).strip():
        raise WrongArguments(
            f"keys: got {format_input(keys, 60)}, expected the path of a folder",
            hint='pass the folder that `grail keys new` created: keys="keys/"',
        )
    return Path(keys).expanduser()


def load_keys_for_apps(
    apps: Sequence[CompiledApp], folder: Path, *, show_progress: bool
) -> list[CompiledApp]:
    """Verify a folder, and return the apps with their keys.

    A bundle is marked `single_party` unless each key has two private contributions. Raises
    `CeremonyInvalid`, `InvalidInput`, and `TooLarge` for a key that no host would take.
    """
    ceremony = verify(folder, apps, progress=show_progress)
    keyed_apps = [attach_verified_keys(app, ceremony) for app in apps]
    if show_progress:
        notebook.show_note(str(ceremony))
    return keyed_apps


async def attach_ceremony_keys(
    apps: Sequence[Description], folder: Path, *, show_progress: bool
) -> list[Description]:
    """Verify the folder of a ceremony for these apps, and return them with its keys."""
    load_keys = partial(
        load_keys_for_apps, [app.compiled for app in apps], folder, show_progress=show_progress
    )
    keyed_apps = await anyio.to_thread.run_sync(load_keys)
    for compiled in keyed_apps:
        await anyio.to_thread.run_sync(_cache_keys, compiled)
    return [replace(app, compiled=compiled) for app, compiled in zip(apps, keyed_apps, strict=True)]


def _cache_keys(app: CompiledApp) -> None:
    """Store the keys in the user's cache, where the author's later programs look first."""
    with suppress(GrailError):
        for circuit in app.circuits.values():
            open_download_cache().put(circuit.pk)


def attach_verified_keys(app: CompiledApp, ceremony: Keys) -> CompiledApp:
    """Like `load_keys_for_apps`, for one of the apps of a folder that is verified already."""
    keys = ceremony.of(app.name)
    zkeys = {action: key.read() for action, key in keys.items()}
    for action, raw in zkeys.items():
        if len(raw) > MAX_FILE:
            raise TooLarge(
                f"{keys[action].path}: got {len(raw):,} bytes, expected at most {MAX_FILE:,}",
                hint="hosts do not serve larger keys: split the action into smaller ones",
            )
    parties = min(
        sum(contribution.beacon is None for contribution in key.contributions)
        for key in keys.values()
    )
    return with_zkeys(app, zkeys, ceremony.ptau_sha256, single_party=parties < 2)


def find_keys(app: CompiledApp, folder: Path) -> dict[str, bytes]:
    """Return the files in a folder that a deployed app's bundle names, by action.

    Their hashes show that they are the right ones. Raises `InvalidInput` if one is missing.
    """
    hashes = get_zkey_hashes(app.bundle)
    files = HashedFiles()
    for path in (*folder.glob("*.zkey"), *folder.glob("*/*.zkey")):
        try:
            if path.is_file() and path.stat().st_size <= MAX_FILE:
                digest = files.put(path.read_bytes())
                if digest not in hashes.values():
                    files.remove(digest)
        except OSError as exc:
            raise InvalidInput(f"{path}: cannot be read: {exc.strerror}") from exc
    zkeys = {action: raw for action, digest in hashes.items() if (raw := files.get(digest))}
    if missing := sorted(hashes.keys() - zkeys.keys()):
        raise InvalidInput(
            f"{folder}: missing the keys of {', '.join(missing)} that {app.name} has on chain",
            hint="pass the folder as it was at the deploy: a later contribution changes its keys",
        )
    return zkeys
