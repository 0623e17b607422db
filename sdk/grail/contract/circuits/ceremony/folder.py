"""The steps of a ceremony.

`create_ceremony` makes a folder, each party calls `contribute`, and all `verify`.

`apps` are always the apps as they were compiled on this machine. Only their circuits are used.
"""

from __future__ import annotations

import hashlib
import os
import secrets
import shutil
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from grail import browser
from grail.calls.interrupts import MAX_WAIT_SECONDS
from grail.contract.circuits.ceremony import layout, records
from grail.contract.circuits.ceremony.keys import (
    Key,
    Keys,
    group_by_contributor,
    hash_contributions,
)
from grail.contract.circuits.ceremony.layout import (
    MANIFEST,
    PTAU,
    ActionCircuit,
    Manifest,
    attribute_errors_to_file,
    read_file,
    write_new_file,
)
from grail.contract.circuits.compiler import CompiledApp
from grail.display.progress import Step, open_progress_bar
from grail.errors import CeremonyInvalid, InvalidInput, Unavailable
from grail.storage import file_locks
from grail.storage.private_files import make_unwritable_error
from grail.storage.this_system import system
from grail.zk import phase2

AnyPath = str | os.PathLike[str]


def create_ceremony(
    folder: AnyPath, ptau: AnyPath, apps: Sequence[CompiledApp], *, progress: bool = False
) -> Keys:
    """Atomically create a folder with the initial keys of all actions.

    Raises `CeremonyInvalid` if the powers of tau are unfit, and `InvalidInput` if the folder exists
    and is not empty.
    """
    folder = Path(folder)
    circuits = layout.list_circuits(apps)
    keys = []
    with (
        _stage_folder(folder) as draft,
        open_progress_bar("first keys", len(circuits) + 1, shown=progress) as step,
    ):
        step("powers of tau")
        raw = read_file(Path(ptau))
        powers = _load_powers_of_tau(Path(ptau), raw, circuits)
        write_new_file(draft / PTAU, raw)
        for circuit in circuits:
            step(circuit.file("zkey"))
            zkey = _run_interruptibly(powers.create_initial_key, circuit.r1cs)
            write_new_file(draft / circuit.file("r1cs"), circuit.r1cs)
            write_new_file(draft / circuit.file("zkey"), zkey)
            keys.append(_describe_key(folder, circuit, zkey, ()))
            records.mark_verified(*_hash_key_inputs(powers, circuit, keys[-1]))
        actions = {app.name: list(app.circuits) for app in apps}
        manifest = Manifest(secrets.token_hex(16), powers.hash.hex(), actions)
        write_new_file(draft / MANIFEST, manifest.serialize())
    return Keys(folder, powers.hash, hashlib.sha256(raw).digest(), powers.hermez, tuple(keys), ())


def contribute(
    folder: AnyPath, apps: Sequence[CompiledApp], name: str, *, progress: bool = False
) -> Keys:
    """Verify the folder, contribute to every key, and record the contribution for `verify`.

    The new contribution is the last of `contributors`. The keys are replaced only when all new ones
    are on the disk. Raises `CeremonyInvalid`, `InvalidInput` or `Unavailable`.
    """
    phase2.check_contributor_name(name)
    records.create_folder()
    folder = Path(folder)
    circuits = layout.list_circuits(apps)
    manifest = layout.load_manifest(folder, circuits)
    own_records = records.load_records()
    with ExitStack() as stack:
        stack.enter_context(_lock_folder(folder))
        step = stack.enter_context(
            open_progress_bar("ceremony", 2 * len(circuits) + 1, shown=progress)
        )
        previous = _verify_keys(folder, manifest, circuits, step)
        keys = []
        for circuit, key in zip(circuits, previous.keys, strict=True):
            step(f"contribute to {circuit.file('zkey')}")
            zkey = _run_interruptibly(phase2.add_contribution, key.read(), name)
            _remove_file(_get_staging_path(key.path))  # a killed contributor may have left it
            stack.callback(_remove_file, _get_staging_path(key.path))
            write_new_file(_get_staging_path(key.path), zkey)
            keys.append(_describe_key(folder, circuit, zkey, phase2.read_contributions(zkey)))
        for key in keys:
            with _translate_write_errors(key.path):
                system.retry_while_busy(partial(_get_staging_path(key.path).replace, key.path))
        contributions = [key.contributions[-1] for key in keys]
        records.save_contributions(manifest.id, contributions)
    contributors = group_by_contributor(
        keys, [*(record.contributions for record in own_records), contributions]
    )
    return replace(previous, keys=tuple(keys), contributors=contributors)


def verify(folder: AnyPath, apps: Sequence[CompiledApp], *, progress: bool = False) -> Keys:
    """Verify every key against its circuit and the powers of tau, link by link (threat Z9).

    Raises `CeremonyInvalid`, also if a key has no private contribution, or if the folder lacks the
    last contribution that this user made to it. Raises `InvalidInput` if it is for other apps.
    """
    folder = Path(folder)
    circuits = layout.list_circuits(apps)
    manifest = layout.load_manifest(folder, circuits)
    own_records = records.load_records()
    with open_progress_bar("ceremony", len(circuits) + 1, shown=progress) as step:
        verified = _verify_keys(folder, manifest, circuits, step)
    contributors = group_by_contributor(
        verified.keys, [record.contributions for record in own_records]
    )
    verified = replace(verified, contributors=contributors)
    for record in [entry for entry in own_records if entry.ceremony == manifest.id][-1:]:
        _check_contribution_included(verified, record)
    for key in verified.keys:
        if all(contribution.beacon is not None for contribution in key.contributions):
            raise CeremonyInvalid(
                "NoContribution",
                "nobody has contributed a private secret, so anybody can forge proofs",
                file=str(key.path),
                hint="each party runs `grail keys contribute` on the folder, in turn",
            )
    return verified


def _check_contribution_included(verified: Keys, record: records.ContributionRecord) -> None:
    contributions = record.contributions
    for key in verified.keys:
        if contributions.isdisjoint(key.contributions):
            raise CeremonyInvalid(
                "Dropped",
                f"your contribution {hash_contributions(contributions).hex()} was dropped or "
                "renamed",
                file=str(key.path),
                contributor=next((contribution.name for contribution in contributions), ""),
                hint="ask for the folder with your contribution, or contribute again to this one",
            )


def _verify_keys(
    folder: Path, manifest: Manifest, circuits: Sequence[ActionCircuit], step: Step
) -> Keys:
    """Verify and return the folder's keys, which may still lack contributions."""
    for circuit in circuits:  # snarkjs reads these files
        if read_file(path := folder / circuit.file("r1cs")) != circuit.r1cs:
            raise layout.make_circuit_mismatch_error(
                path, "it does not match the circuit that was compiled here"
            )
    step("powers of tau")
    raw = read_file(folder / PTAU)
    keys = []
    powers = _load_powers_of_tau(folder / PTAU, raw, circuits)
    if powers.hash.hex() != manifest.ptau:
        message = "it does not match the manifest"
        raise CeremonyInvalid(
            "PtauChanged", message, file=str(folder / PTAU), hint=layout.RETRY_HINT
        )
    for circuit in circuits:
        step(f"verify {circuit.file('zkey')}")
        zkey = read_file(path := folder / circuit.file("zkey"))
        with attribute_errors_to_file(path):
            keys.append(_describe_key(folder, circuit, zkey, phase2.read_contributions(zkey)))
            if not records.is_verified(*(hashes := _hash_key_inputs(powers, circuit, keys[-1]))):
                _run_interruptibly(powers.verify, circuit.r1cs, zkey)
                records.mark_verified(*hashes)
    return Keys(folder, powers.hash, hashlib.sha256(raw).digest(), powers.hermez, tuple(keys), ())


def _load_powers_of_tau(
    path: Path, raw: bytes, circuits: Sequence[ActionCircuit]
) -> phase2.PowersOfTau:
    power = max(phase2.compute_min_ptau_power(circuit.r1cs) for circuit in circuits)
    with attribute_errors_to_file(path):
        powers = _run_interruptibly(phase2.PowersOfTau, raw, power)
        if not powers.hermez and not records.is_verified(powers.hash, bytes([power])):
            _run_interruptibly(powers.check)
            records.mark_verified(powers.hash, bytes([power]))
    return powers


def _hash_key_inputs(
    powers: phase2.PowersOfTau, circuit: ActionCircuit, key: Key
) -> tuple[bytes, ...]:
    """Return the hashes of all inputs of a key's verification."""
    return powers.hash, hashlib.sha256(circuit.r1cs).digest(), key.sha256


def _describe_key(
    folder: Path,
    circuit: ActionCircuit,
    zkey: bytes,
    contributions: tuple[phase2.Contribution, ...],
) -> Key:
    return Key(
        circuit.app,
        circuit.action,
        folder / circuit.file("zkey"),
        hashlib.sha256(zkey).digest(),
        contributions,
    )


def _run_interruptibly[T](work: Callable[..., T], *arguments: object) -> T:
    """Wait for work in another thread. Python handles no Ctrl-C during a call of the crate."""
    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(work(*arguments))
        except BaseException as exc:  # noqa: BLE001 -- the caller gets it
            result.set_exception(exc)

    browser.start_background_task(run, "grail-ceremony")
    while not result.done():
        wait([result], MAX_WAIT_SECONDS)
    return result.result()


def _get_staging_path(path: Path) -> Path:
    return path.with_name(f".{path.name}.next")


def _remove_file(path: Path) -> None:
    with suppress(OSError):
        path.unlink()


@contextmanager
def _translate_write_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as exc:
        raise make_unwritable_error(path, exc) from exc


@contextmanager
def _stage_folder(folder: Path) -> Iterator[Path]:
    """An empty folder whose files go to `folder` at the end of the `with` block."""
    with _translate_write_errors(folder):
        exists = os.path.lexists(folder)
        if exists and (not folder.is_dir() or any(folder.iterdir())):
            raise InvalidInput(
                f"{folder}: already exists, expected a new or empty folder",
                hint="choose another name; to continue a ceremony, run `grail keys contribute`",
            )
        # an existing folder stays, since it may be a mount point or the working directory
        draft = (folder if exists else folder.parent) / f".keys.{secrets.token_hex(4)}"
        draft.mkdir(parents=True)
    try:
        yield draft
        with _translate_write_errors(folder):
            if not exists:
                system.retry_while_busy(partial(draft.rename, folder))
                return
            for path in sorted(draft.iterdir(), key=lambda path: path.name == MANIFEST):
                system.retry_while_busy(partial(path.rename, folder / path.name))
    finally:
        shutil.rmtree(draft, ignore_errors=True)


@contextmanager
def _lock_folder(folder: Path) -> Iterator[None]:
    """Keep a second contributor out, who would overwrite the first one's keys."""
    with _translate_write_errors(folder):
        handle = system.open_folder_lock(folder.resolve())
    try:
        try:
            file_locks.lock_file(handle, wait=False)
        except BlockingIOError:
            raise Unavailable(
                f"{folder}: somebody else is contributing now", hint="wait for your turn"
            ) from None
        except OSError:
            pass  # some file systems have no locks
        with file_locks.unlock_on_exit(handle):
            yield
    finally:
        os.close(handle)
