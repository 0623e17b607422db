"""What a user can find out about a deployed app's keys, and how to give them to hosts again."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Sequence
from dataclasses import dataclass
from os import PathLike

import anyio

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps import related_apps
from grail.client.chain.keys import sending
from grail.client.keys import folder
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.keys.key_file import get_zkey_hashes, has_seeded_keys
from grail.display import Cell, Id, Table
from grail.errors import Incorrect, InvalidInput, Unavailable
from grail.payments.checks import stored_apps
from grail.payments.keys import files
from grail.payments.keys.acceptance import hides_public_seed
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.wallet import family

_PUBLIC_SEED_WARNING = "They come from the public seed, so anybody can forge proofs."
_HIDDEN_SEED_WARNING = (
    "The app claims a ceremony, but has the public seed's keys, so anybody can forge proofs."
)
_SINGLE_PARTY_WARNING = "One party generated them, and can forge proofs."
_UNVERIFIED_CEREMONY_WARNING = (
    "The list of contributors is unverified. Together they can forge proofs, and so can an "
    "author who made up the list.\nTo check it, get the author's class and folder, and "
    "run net.verify_app(), or `grail app verify`."
)


@dataclass(frozen=True, repr=False)
class ProvingKeys(Table):
    """Where an app's keys come from.

    - `trust`: who can forge the app's proofs, in words.
    - `keys`: each action's name, the SHA-256 of its `.zkey`, and the contributors that this lists.
      The actions of its children and minters follow, with names such as `Safe.empty`.
    """

    _may_omit_rows = False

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


async def inspect_proving_keys(app: AsyncDeployedApp, *, shown: bool = True) -> ProvingKeys:
    """Return where the keys of an app, its children and its minters come from. This fetches them.

    Raises `Unavailable`, and `Incorrect` for a file that is not the key of its action.
    """
    root_app = app.description.compiled
    apps = (
        [("", root_app)] if has_seeded_keys(root_app.bundle) else await _fetch_ceremony_members(app)
    )
    is_single_party = any(member.bundle.setup.single_party for _, member in apps)
    if any(has_seeded_keys(member.bundle) or hides_public_seed(member) for _, member in apps):
        trust = _PUBLIC_SEED_WARNING if has_seeded_keys(root_app.bundle) else _HIDDEN_SEED_WARNING
        return ProvingKeys(app.name, is_single_party, public_seed=True, trust=trust, keys=())
    keys = []
    for prefix, compiled in apps:
        if (
            hidden_actions := {a.name for a in compiled.bundle.actions.values()}
            - compiled.circuits.keys()
        ):
            raise Incorrect(
                f"{app.name}: the description hides the action {prefix}{min(hidden_actions)}"
            )
        for action, circuit in compiled.circuits.items():
            raw = await files.read_zkey(app.session, compiled, action, show_progress=shown)
            assert circuit.key_file is not None  # `read` has used it
            check = circuit.key_file.prover
            await anyio.to_thread.run_sync(check, raw, circuit.r1cs, circuit.program)
            names = await anyio.to_thread.run_sync(files.list_contributors, raw)
            keys.append((prefix + action, get_zkey_hashes(compiled.bundle)[action], names))
    trust = _SINGLE_PARTY_WARNING if is_single_party else _UNVERIFIED_CEREMONY_WARNING
    return ProvingKeys(app.name, is_single_party, public_seed=False, trust=trust, keys=tuple(keys))


async def _fetch_ceremony_members(app: AsyncDeployedApp) -> list[tuple[str, CompiledApp]]:
    """Return an app, its children and its minters, each with a prefix for its actions."""
    await app.session.refresh()
    descriptions = {app.contract.vk: app.description}
    apps = {app.contract.vk: ("", app.description.compiled)}
    for member in family.iter_family_members(app.session.ledger, app.contract, descriptions.get):
        if member.role is family.Role.CALLEE or member.vk in apps:
            continue
        path = ".".join(member.path)
        description = None
        if member.vk is not None:
            contract = Contract(bytes(32), member.vk)
            description = await related_apps.fetch_description(
                app.session, contract, with_bundle=True
            )
        if description is None:
            raise Unavailable(f"no host has {app.name}.{path}", hint="try again later")
        descriptions[description.compiled.vk] = description
        apps[description.compiled.vk] = f"{path}.", description.compiled
    return [*apps.values()]


async def send_keys(
    app: AsyncDeployedApp, keys: str | PathLike[str] | None = None, *, shown: bool = True
) -> sending.SentKeys:
    """Give the hosts the keys that they lack of an app, its minters and its children.

    The keys come from a folder, this machine, or another host. A callee has its own ceremony.
    Raises `InvalidInput` if the app or the folder has no such keys, and `Unavailable` if a key is
    nowhere, or if no host takes the keys.
    """
    session = app.session
    compiled = app.description.compiled
    if not get_zkey_hashes(compiled.bundle):
        raise InvalidInput(f"{app.name} has no keys from a ceremony, so there is nothing to send")
    await session.refresh()
    main_utxo = app.get_chain_state().pool
    descriptions = {compiled.vk: app.description}
    assert main_utxo is not None
    results = dict[str, str]()
    seen_vks = set[bytes | None]()
    for member in family.iter_family_members(session.ledger, app.contract, descriptions.get):
        if member.role is family.Role.CALLEE or member.vk in seen_vks:
            continue
        seen_vks.add(member.vk)
        name = ".".join((app.name, *member.path))
        contract = member.contract or Contract(bytes(32), member.vk or bytes(32))
        description = descriptions.get(contract.vk) or await related_apps.fetch_description(
            session, contract, with_bundle=True
        )
        if description is None:
            raise Unavailable(f"no host has the bundle of {name}", hint=stored_apps.RESTORE_HINT)
        descriptions[contract.vk], member_app = description, description.compiled
        txid = [*session.ledger.holders(contract.nft, 0), main_utxo][0].outpoint.txid
        zkeys = await _load_zkeys(session, member_app, keys, show_progress=shown)
        upload = await sending.upload_keys(
            session, name, member_app.bundle, txid, zkeys, show_progress=shown
        )
        results = {**upload.hosts, **{h: r for h, r in results.items() if r != sending.HAS_KEYS}}
    upload = sending.SentKeys(app.name, results)
    if not upload.kept:
        raise Unavailable(
            f"no host accepted the keys of {app.name}: {upload.faults}", hint="try again later"
        )
    return upload


async def _load_zkeys(
    session: Session, app: CompiledApp, keys: str | PathLike[str] | None, *, show_progress: bool
) -> dict[str, bytes]:
    if keys is not None:
        return await anyio.to_thread.run_sync(folder.find_keys, app, folder.read_folder_path(keys))
    try:
        return {
            n: await files.read_zkey(session, app, n, show_progress=show_progress)
            for n in get_zkey_hashes(app.bundle)
        }
    except Unavailable as exc:
        exc.hint = 'specify the ceremony\'s folder: app.send_keys("keys/"), or --keys keys/'
        raise
