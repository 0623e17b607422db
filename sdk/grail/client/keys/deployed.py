"""What a user can find out about a deployed app's keys, and how to give them to hosts again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from os import PathLike

import anyio

from grail.client.async_app import AsyncDeployedApp
from grail.client.keys import folder, sending
from grail.contract.keys.key_file import is_seeded, zkey_hashes
from grail.display import Cell, Id, Table
from grail.errors import InvalidInput, Unavailable
from grail.payments.keys import files
from grail.payments.keys.acceptance import hides_public_seed

_SEED = "They come from the public seed, so anybody can forge proofs."
_HIDDEN = "The app claims a ceremony, but has the public seed's keys, so anybody can forge proofs."
_ONE = "One party made them, and can forge proofs."
_CLAIMS = (
    "The contributors are as the files list them. Together they can forge proofs, and so can an "
    "author who made up the list.\nTo check it, get the author's class and folder, run "
    "`grail keys verify --json`, and compare each sha256."
)


@dataclass(frozen=True, repr=False)
class ProvingKeys(Table):
    """Where an app's keys come from.

    - `trust`: who can forge the app's proofs, in words.
    - `keys`: each action's name, the SHA-256 of its `.zkey`, and the contributors that this lists.
    """

    app: str
    single_party: bool
    public_seed: bool
    trust: str
    keys: tuple[tuple[str, bytes, tuple[str, ...]], ...]

    def as_dict(self) -> dict[str, object]:
        """Plain values, ready for JSON."""
        keys = [{"action": a, "sha256": h.hex(), "contributors": [*c]} for a, h, c in self.keys]
        return {**vars(self), "keys": keys}

    def _title(self) -> str:
        return f"the proving keys of {self.app}\n{self.trust}"

    def _head(self) -> Sequence[str]:
        return ("action", "sha256", "contributors")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [(action, Id(digest.hex()), ", ".join(names)) for action, digest, names in self.keys]


async def proving_keys(app: AsyncDeployedApp, *, shown: bool = True) -> ProvingKeys:
    """Return where an app's keys come from. This fetches them. Raises `Unavailable`."""
    compiled = app.description.compiled
    alone = compiled.bundle.setup.single_party
    if is_seeded(compiled.bundle) or hides_public_seed(compiled):
        return ProvingKeys(
            app.name, alone, public_seed=True, trust=_SEED if alone else _HIDDEN, keys=()
        )
    keys = []
    for action in compiled.circuits:
        raw = await files.read(app.session, compiled, action, shown=shown)
        names = await anyio.to_thread.run_sync(files.contributors, raw)
        keys.append((action, zkey_hashes(compiled.bundle)[action], names))
    trust = _ONE if alone else _CLAIMS
    return ProvingKeys(app.name, alone, public_seed=False, trust=trust, keys=tuple(keys))


async def send_keys(
    app: AsyncDeployedApp, keys: str | PathLike[str] | None = None, *, shown: bool = True
) -> sending.SentKeys:
    """Give the hosts the app's keys that they lack: from a folder, this machine, or another host.

    Raises `InvalidInput` if the app or the folder has no such keys, and `Unavailable` if a key is
    nowhere, or if no host takes the keys.
    """
    session, compiled = app.session, app.description.compiled
    if not zkey_hashes(compiled.bundle):
        raise InvalidInput(f"{app.name} has no keys from a ceremony, so there is nothing to send")
    await session.refresh()
    if keys is not None:
        zkeys = await anyio.to_thread.run_sync(folder.find_keys, compiled, folder.path_of(keys))
    else:
        try:
            zkeys = {
                n: await files.read(session, compiled, n, shown=shown) for n in compiled.circuits
            }
        except Unavailable as exc:
            exc.hint = 'name the ceremony\'s folder: app.send_keys("keys/"), or --keys keys/'
            raise
    pool = app.now().pool
    assert pool is not None
    sent = await sending.send(
        session, app.name, compiled.bundle, pool.outpoint.txid, zkeys, shown=shown
    )
    if not sent.kept:
        raise Unavailable(
            f"no host takes the keys of {app.name}: {sent.faults}", hint="try again later"
        )
    return sent
