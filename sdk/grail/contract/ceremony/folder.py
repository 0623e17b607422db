"""The steps of a ceremony: `new` makes a folder, each party calls `contribute`, and all `verify`.

`apps` are always the apps as they were compiled on this machine. Only their circuits are used.
"""

from __future__ import annotations

import hashlib
import os
import secrets
import shutil
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

from grail import browser
from grail.contract.ceremony import layout, records
from grail.contract.ceremony.keys import Key, Keys, contributors_of, joint_hash
from grail.contract.ceremony.layout import MANIFEST, PTAU, Circuit, Manifest, naming, read, write
from grail.contract.compiler import CompiledApp
from grail.display.progress import Step, showing
from grail.errors import CeremonyInvalid, InvalidInput, Unavailable
from grail.storage import file_locks
from grail.storage.private_files import unwritable
from grail.zk import phase2

T = TypeVar("T")
AnyPath = str | os.PathLike[str]


def new(
    folder: AnyPath, ptau: AnyPath, apps: Sequence[CompiledApp], *, progress: bool = False
) -> Keys:
    """Make a folder with the first keys of all actions. It appears whole, or not at all.

    Raises `CeremonyInvalid` if the powers of tau are unfit, and `InvalidInput` if the folder exists
    and is not empty.
    """
    folder, circuits, keys = Path(folder), layout.circuits_of(apps), []
    with (
        _drafted(folder) as draft,
        showing("first keys", len(circuits) + 1, shown=progress) as step,
    ):
        step("powers of tau")
        raw = read(Path(ptau))
        powers = _powers(Path(ptau), raw, circuits)
        write(draft / PTAU, raw)
        for circuit in circuits:
            step(circuit.file("zkey"))
            zkey = _interruptible(powers.first_key, circuit.r1cs)
            write(draft / circuit.file("r1cs"), circuit.r1cs)
            write(draft / circuit.file("zkey"), zkey)
            keys.append(_key(folder, circuit, zkey, ()))
            records.note_passed(*_hashes(powers, circuit, keys[-1]))
        actions = {app.name: list(app.circuits) for app in apps}
        manifest = Manifest(secrets.token_hex(16), powers.hash.hex(), actions)
        write(draft / MANIFEST, manifest.serialize())
    return Keys(folder, powers.hash, hashlib.sha256(raw).digest(), powers.hermez, tuple(keys), ())


def contribute(
    folder: AnyPath, apps: Sequence[CompiledApp], name: str, *, progress: bool = False
) -> Keys:
    """Verify the folder, contribute to every key, and record the contribution for `verify`.

    The new contribution is the last of `contributors`. The keys are replaced only when all new ones
    are on the disk. Raises `CeremonyInvalid`, `InvalidInput` or `Unavailable`.
    """
    phase2.check_name(name)
    records.prepare()
    folder, circuits = Path(folder), layout.circuits_of(apps)
    manifest, own = layout.manifest_of(folder, circuits), records.kept()
    with ExitStack() as stack:
        stack.enter_context(_locked(folder))
        step = stack.enter_context(showing("ceremony", 2 * len(circuits) + 1, shown=progress))
        before, keys = _verified(folder, manifest, circuits, step), []
        for circuit, key in zip(circuits, before.keys, strict=True):
            step(f"contribute to {circuit.file('zkey')}")
            zkey = _interruptible(phase2.contribute, key.read(), name)
            _remove(_beside(key.path))  # a killed contributor may have left it
            stack.callback(_remove, _beside(key.path))
            write(_beside(key.path), zkey)
            keys.append(_key(folder, circuit, zkey, phase2.contributions(zkey)))
        for key in keys:
            with _writing(key.path):
                _beside(key.path).replace(key.path)
        made = [key.contributions[-1] for key in keys]
        records.keep(manifest.id, made)
    found = contributors_of(keys, [*(record.contributions for record in own), made])
    return replace(before, keys=tuple(keys), contributors=found)


def verify(folder: AnyPath, apps: Sequence[CompiledApp], *, progress: bool = False) -> Keys:
    """Verify every key against its circuit and the powers of tau, link by link (threat Z9).

    Raises `CeremonyInvalid`, also if a key has no private contribution, or if the folder lacks the
    last contribution that this user made to it. Raises `InvalidInput` if it is for other apps.
    """
    folder, circuits = Path(folder), layout.circuits_of(apps)
    manifest, own = layout.manifest_of(folder, circuits), records.kept()
    with showing("ceremony", len(circuits) + 1, shown=progress) as step:
        found = _verified(folder, manifest, circuits, step)
    contributors = contributors_of(found.keys, [record.contributions for record in own])
    found = replace(found, contributors=contributors)
    for record in [each for each in own if each.ceremony == manifest.id][-1:]:
        _check_kept(found, record)
    for key in found.keys:
        if all(each.beacon is not None for each in key.contributions):
            raise CeremonyInvalid(
                "NoContribution",
                "nobody has contributed a private secret, so anybody can forge proofs",
                file=str(key.path),
                hint="each party runs `grail keys contribute` on the folder, in turn",
            )
    return found


def _check_kept(found: Keys, record: records.Record) -> None:
    own = record.contributions
    for key in found.keys:
        if own.isdisjoint(key.contributions):
            raise CeremonyInvalid(
                "Dropped",
                f"your contribution {joint_hash(own).hex()} was dropped or renamed",
                file=str(key.path),
                contributor=next((each.name for each in own), ""),
                hint="ask for the folder that followed yours, or contribute again to this one",
            )


def _verified(folder: Path, manifest: Manifest, circuits: Sequence[Circuit], step: Step) -> Keys:
    """The folder's keys, which may still lack contributions."""
    for circuit in circuits:  # snarkjs reads these files
        if read(path := folder / circuit.file("r1cs")) != circuit.r1cs:
            raise layout.other_circuit(path, "it is not the circuit that was compiled here")
    step("powers of tau")
    raw, keys = read(folder / PTAU), []
    powers = _powers(folder / PTAU, raw, circuits)
    if powers.hash.hex() != manifest.ptau:
        text = "it is not the file that the manifest names"
        raise CeremonyInvalid("PtauChanged", text, file=str(folder / PTAU), hint=layout.AGAIN)
    for circuit in circuits:
        step(f"verify {circuit.file('zkey')}")
        zkey = read(path := folder / circuit.file("zkey"))
        with naming(path):
            keys.append(_key(folder, circuit, zkey, phase2.contributions(zkey)))
            if not records.has_passed(*(hashes := _hashes(powers, circuit, keys[-1]))):
                _interruptible(powers.verify, circuit.r1cs, zkey)
                records.note_passed(*hashes)
    return Keys(folder, powers.hash, hashlib.sha256(raw).digest(), powers.hermez, tuple(keys), ())


def _powers(path: Path, raw: bytes, circuits: Sequence[Circuit]) -> phase2.Powers:
    power = max(phase2.power_for(circuit.r1cs) for circuit in circuits)
    with naming(path):
        powers = _interruptible(phase2.Powers, raw, power)
        if not powers.hermez and not records.has_passed(powers.hash, bytes([power])):
            _interruptible(powers.check)
            records.note_passed(powers.hash, bytes([power]))
    return powers


def _hashes(powers: phase2.Powers, circuit: Circuit, key: Key) -> tuple[bytes, ...]:
    """The hashes of all that the verdict on a key depends on."""
    return powers.hash, hashlib.sha256(circuit.r1cs).digest(), key.sha256


def _key(folder: Path, of: Circuit, zkey: bytes, listed: tuple[phase2.Contribution, ...]) -> Key:
    return Key(of.app, of.action, folder / of.file("zkey"), hashlib.sha256(zkey).digest(), listed)


def _interruptible(work: Callable[..., T], *arguments: object) -> T:
    """Wait for work in another thread. Python handles no Ctrl-C during a call of the crate."""
    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(work(*arguments))
        except BaseException as exc:  # noqa: BLE001 -- the caller gets it
            result.set_exception(exc)

    browser.start(run, "grail-ceremony")
    return result.result()


def _beside(path: Path) -> Path:
    return path.with_name(f".{path.name}.next")


def _remove(path: Path) -> None:
    with suppress(OSError):
        path.unlink()


@contextmanager
def _writing(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as exc:
        raise unwritable(path, exc) from exc


@contextmanager
def _drafted(folder: Path) -> Iterator[Path]:
    """An empty folder whose files go to `folder` at the end of the `with` block."""
    with _writing(folder):
        exists = os.path.lexists(folder)
        if exists and (not folder.is_dir() or any(folder.iterdir())):
            raise InvalidInput(
                f"{folder}: it exists, expected a new or empty folder",
                hint="choose another name; to go on with a ceremony, run `grail keys contribute`",
            )
        # an existing folder stays, since it may be a mount point or the working directory
        draft = (folder if exists else folder.parent) / f".keys.{secrets.token_hex(4)}"
        draft.mkdir(parents=True)
    try:
        yield draft
        with _writing(folder):
            if not exists:
                draft.rename(folder)
                return
            for path in sorted(draft.iterdir(), key=lambda path: path.name == MANIFEST):
                path.rename(folder / path.name)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    """Keep a second contributor out, who would overwrite the first one's keys."""
    file_locks.require_posix()
    with _writing(folder):
        handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        try:
            file_locks.lock(handle, wait=False)
        except BlockingIOError:
            raise Unavailable(
                f"{folder}: somebody else is contributing now", hint="wait for your turn"
            ) from None
        except OSError:
            pass  # some file systems have no locks
        with file_locks.unlocking(handle):
            yield
    finally:
        os.close(handle)
