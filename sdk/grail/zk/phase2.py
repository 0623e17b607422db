"""Phase 2 of Groth16's trusted setup for one circuit, in snarkjs' `.zkey` format.

The first key follows from the circuit and from powers of tau. Each contributor mixes a secret into
the key. Nobody can forge proofs if one contributor to each phase has forgotten his secret.
`grail.contract.circuits.ceremony` runs these steps for all actions of an app.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from dataclasses import dataclass

from grail import native
from grail.errors import CeremonyInvalid, DecodeError, InvalidInput, one_line
from grail.zk import hermez
from grail.zk.snarkjs import check_zkey_protocol

MAX_NAME = 64
"""Maximum number of bytes in a contributor's name. snarkjs cuts longer names."""


@dataclass(frozen=True)
class Contribution:
    """One contribution to a key.

    - `name`: any printable line. No hash covers it, so only `hash` identifies a contribution.
    - `hash`: the 64 bytes that snarkjs prints.
    - `beacon`: the public value from which its secret follows, or None if the secret was private.
    """

    name: str
    hash: bytes
    beacon: bytes | None


def compute_min_ptau_power(r1cs: bytes) -> int:
    """The smallest power of a `.ptau` file that serves this circuit. Raises `DecodeError`."""
    info = native.r1cs_info(r1cs)
    return (info.constraints + info.publics).bit_length()


class PowersOfTau:
    """Prepared powers of tau for circuits of up to 2^power rows. Call `check` before using them.

    - `hash`: BLAKE2b-512 of the whole file, as snarkjs' README lists it.
    - `hermez`: whether the file is a published one of the Hermez ceremony.

    Raises `CeremonyInvalid`: PtauDamaged, PtauTooSmall or PtauNotPrepared.
    """

    def __init__(self, ptau: bytes, power: int) -> None:
        self.power = power
        self.hash = hashlib.blake2b(ptau).digest()
        self.hermez = self.hash.hex() in hermez.HASHES.values()
        self._hint = (
            f"use {hermez.get_ptau_file_name(power)} of the Hermez ceremony "
            "(docs/how-to/trusted-setup.md)"
        )
        try:
            self._native = native.Powers(ptau, power)
        except DecodeError as exc:
            raise CeremonyInvalid("PtauDamaged", str(exc), hint=self._hint) from exc
        file_power, is_prepared = self._native.info()
        if file_power < power:
            text = f"got power {file_power}, expected at least {power} for the largest circuit"
            raise CeremonyInvalid("PtauTooSmall", text, hint=self._hint)
        if not is_prepared:
            raise CeremonyInvalid(
                "PtauNotPrepared",
                "the file is missing the points for phase 2",
                hint=f"run `snarkjs powersoftau prepare phase2` on it, or {self._hint}",
            )

    def check(self) -> None:
        """Raise `CeremonyInvalid` (PtauDamaged) unless the points come from one set of secrets.

        This cannot show that nobody knows the secrets.
        """
        try:
            self._native.check()
        except DecodeError as exc:
            raise CeremonyInvalid("PtauDamaged", str(exc), hint=self._hint) from exc

    def create_initial_key(self, r1cs: bytes) -> bytes:
        """The key without contributions, as `snarkjs groth16 setup` makes it. It is not safe."""
        return self._native.first_key(r1cs)

    def verify(self, r1cs: bytes, zkey: bytes) -> tuple[Contribution, ...]:
        """Verify a key link by link, and return its contributions (threat Z9).

        Raises `CeremonyInvalid`. docs/internals/ceremony-checks.md lists the checks.
        """
        key_contributions = read_contributions(zkey)
        try:
            self._native.verify(r1cs, zkey)
        except DecodeError as exc:
            raise CeremonyInvalid("Format", str(exc)) from exc
        except CeremonyInvalid as exc:
            if exc.number is None:
                raise
            name = key_contributions[exc.number - 1].name
            raise CeremonyInvalid(
                exc.rule, exc.reason, number=exc.number, contributor=name
            ) from None
        return key_contributions


def read_contributions(zkey: bytes) -> tuple[Contribution, ...]:
    """The contributions that a key lists, not verified. Raises `CeremonyInvalid` (Format)."""
    try:
        check_zkey_protocol(zkey)
        records = native.zkey_contributions(zkey)
    except DecodeError as exc:
        raise CeremonyInvalid("Format", str(exc)) from exc
    return tuple(
        Contribution(one_line(name.decode(errors="replace")), hash_, beacon[0] if beacon else None)
        for name, hash_, beacon in records
    )


def check_contributor_name(name: str) -> None:
    """Raise `InvalidInput` unless a contributor's name is one short line."""
    with suppress(UnicodeEncodeError):
        if name.strip() and name.isprintable() and len(name.encode()) <= MAX_NAME:
            return
    raise InvalidInput(
        f"name: got {name!r:.80}, expected one line of 1 to {MAX_NAME} bytes",
        hint="use the name by which the other contributors know you",
    )


def add_contribution(zkey: bytes, name: str) -> bytes:
    """Return the key with one more contribution. Its secret comes from the system, and is wiped.

    Verify the key first. Else a stranger chooses the points that are divided by the secret.
    """
    check_contributor_name(name)
    return native.zkey_contribute(zkey, name.encode())
