"""Reads the keys of zkBTC, the token and the pool from a ceremony's folder, for a new network."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Self

from grail.apps.shipped import compile_network_apps
from grail.client.keys.folder import attach_verified_keys
from grail.contract.circuits.ceremony.folder import verify
from grail.contract.circuits.ceremony.keys import Keys
from grail.errors import InvalidInput


@dataclass(frozen=True)
class NetworkKeys:
    """The `bundles` of zkBTC, the token and the pool, with the keys of a verified `ceremony`."""

    bundles: tuple[bytes, ...]
    ceremony: Keys

    @classmethod
    def from_folder(cls, folder: Path, *, show_progress: bool) -> Self:
        """Verify a folder and read its keys. With `show_progress`, show a progress bar.

        Raises `CeremonyInvalid`, and `InvalidInput` for keys that operators would not sign for.
        """
        apps = compile_network_apps()
        keys = verify(folder, apps, progress=show_progress)
        bundles = [attach_verified_keys(app, keys).bundle for app in apps]
        if any(bundle.setup.single_party for bundle in bundles):
            raise InvalidInput(
                f"{folder}: a key has only one contribution, whose creator can forge proofs",
                hint="have each party run `grail keys contribute` on the folder, in turn",
            )
        return cls(tuple(bundle.serialize() for bundle in bundles), keys)
