"""Groth16 over BN254: keys, proofs, and the verification of proofs.

Verifying keys and proofs have arkworks' compressed format (docs/internals/protocol.md, section 5):

- A proof consists of A, B and C, which have 32, 64 and 32 bytes.
- A verifying key consists of alpha, beta, gamma, delta, the number of IC points as a u64, and the
  IC points. There is one IC point for each public input, and one for the constant 1.

`setup` writes proving keys in a form that only this prover reads. The prover also reads arkworks'
uncompressed proving keys, which releases up to 0.15.0 wrote.

Public inputs are integers in [0, r), where r is the order of the curve's groups. A value of r or
more is refused, and never reduced (threat Z4 in docs/internals/threats.md). Constraint systems are
iden3 `.r1cs` bytes, witnesses are `.wtns` bytes, and programs that compute witnesses have the
format of `grail.zk.program`. These bytes may come from other tools, such as circom.

A setup from a seed is only for development, because anybody who knows the seed can forge proofs.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from grail import native
from grail.errors import DecodeError, GrailError, InvalidInput, ProofInvalid

PROOF_SIZE = 128
"""Number of bytes in a proof: A in G1, B in G2 and C in G1, compressed."""

SEED_SIZE = 32
"""Number of bytes in the seed of a setup."""

_G2_X = (
    10857046999023057135944570762232829481370756359578518086990519993285655852781,
    11559732032986387107991004021392285783925812861821192530917403151452391805634,
)
"""x of the generator of G2."""


class Statement(NamedTuple):
    """A proof, its verifying key, and the public inputs that it should prove."""

    vk: bytes
    publics: Sequence[int]
    proof: bytes


class KeyPair(NamedTuple):
    """The keys of a setup: the proving key (large, uncompressed) and the verifying key."""

    pk: bytes
    vk: bytes


class Proved(NamedTuple):
    """A proof and the public inputs that it proves."""

    proof: bytes
    publics: tuple[int, ...]


def key_size(n_public: int) -> int:
    """Return the number of bytes in a verifying key for this number of public inputs."""
    return 32 + 3 * 64 + 8 + 32 * (n_public + 1)


def check_key(vk: bytes, n_public: int) -> None:
    """Refuse a verifying key for which somebody could forge proofs (threats Z7 and Z11).

    The checks are listed in docs/internals/protocol.md, section 12:

    - Every point has canonical bytes, is on its curve and in the subgroup, and is not the identity.
    - The key has one IC point more than public inputs. No two are equal or opposite.
    - No two of beta, gamma and delta are equal or opposite.
    - delta is not the generator or its opposite. Else nobody contributed to phase 2 of the setup.

    No check can find every known ratio between a key's points. Raises: DecodeError.
    """
    native.vk_check(vk, n_public)
    values = native.vk_points(vk)
    # Equal and opposite points have the same x. `first` names the first point with each x.
    xs = {"beta": values[2:4], "gamma": values[6:8], "delta": values[10:12]}
    xs |= {f"IC point {index}": (x,) for index, x in enumerate(values[14::2])}
    first: dict[tuple[int, ...], str] = {_G2_X: "the generator"} if xs["delta"] == _G2_X else {}
    for name, x in xs.items():
        if first.setdefault(x, name) != name:
            raise DecodeError(
                f"verifying key: {name} equals {first[x]} or its opposite, so proofs can be forged",
                hint="make the keys again, by a setup to which somebody contributes",
            )


def verify(vk: bytes, publics: Sequence[int], proof: bytes) -> None:
    """Verify a proof. The key must have passed `check_key()` before.

    Raises: ProofInvalid when the proof is malformed or invalid; InvalidInput when the key is
    malformed, a public input is outside [0, r), or the key is for another number of inputs.
    """
    try:
        native.groth16_verify(vk, publics, proof)
    except ProofInvalid as exc:
        exc.hint = "compare the key and the public inputs with those that the proof was made for"
        raise


def verify_batch(statements: Sequence[Statement]) -> None:
    """Verify many proofs in one batch, which is much faster. Their keys may differ.

    One equation covers all proofs. In this equation, each proof is weighted by a fresh random
    number of 128 bits, so that errors cannot cancel out (threat Z23). If the equation fails, the
    proofs are verified one by one, and the error names the first invalid proof.

    Raises: ProofInvalid, InvalidInput as `verify`.
    """
    for index, fault in failing(statements).items():
        known = ProofInvalid if isinstance(fault, ProofInvalid) else InvalidInput
        raise known(f"proof {index} of the batch: {fault}", hint=fault.hint) from fault


def failing(statements: Sequence[Statement]) -> dict[int, GrailError]:
    """Return the errors of the invalid proofs by index. The result is empty if all are valid.

    This function first verifies all proofs in one batch. If the batch fails, it verifies each proof
    separately. A single proof goes straight to `verify`, which caches the proofs that this process
    has verified before.
    """
    if len(statements) > 1:
        with suppress(GrailError):
            native.groth16_verify_batch(statements)
            return {}
    found: dict[int, GrailError] = {}
    for index, statement in enumerate(statements):
        try:
            verify(*statement)
        except GrailError as fault:
            found[index] = fault
    return found


def setup(r1cs: bytes, seed: bytes, *, sha256: bytes | None = None) -> KeyPair:
    """Make keys for development. They depend only on the circuit and the 32-byte seed.

    A caller that has the SHA-256 of `r1cs` can pass it, which saves time. A wrong hash gives other
    keys for the same circuit.

    Raises: DecodeError when `r1cs` is malformed, InvalidInput when the seed does not have 32 bytes.
    """
    if len(seed) != SEED_SIZE:
        raise InvalidInput(f"setup seed: got {len(seed)} bytes, expected {SEED_SIZE}")
    return KeyPair(*native.groth16_setup(r1cs, seed, sha256))


def verifying_key(r1cs: bytes, seed: bytes, *, sha256: bytes | None = None) -> bytes:
    """Return the verifying key of `setup()` in a fraction of the time. Raises the same errors."""
    if len(seed) != SEED_SIZE:
        raise InvalidInput(f"setup seed: got {len(seed)} bytes, expected {SEED_SIZE}")
    return native.groth16_verifying_key(r1cs, seed, sha256)


def prove_witness(pk: bytes, r1cs: bytes, wtns: bytes) -> Proved:
    """Prove a witness in iden3's format, such as circom's. For many proofs, use `Prover`.

    Raises: Unsatisfied (`.values["constraint"]` is the index of the first constraint that fails),
    DecodeError.
    """
    return Proved(*native.prove_wtns(pk, r1cs, wtns))


class Prover:
    """A circuit with its proving key and its witness program. It is loaded once for many proofs."""

    def __init__(self, r1cs: bytes, pk: bytes, program: bytes) -> None:
        self._native = native.Prover(r1cs, pk, program)

    def witness(self, inputs: Sequence[int]) -> bytes:
        """Compute the witness, and return it as `.wtns` bytes. It contains the private inputs.

        This method does not check the constraints. `prove` and `grail.zk.r1cs` check them.

        Raises: InvalidInput when an input is outside [0, r), or when the number of inputs is wrong.
        """
        return self._native.witness(inputs)

    def prove(self, inputs: Sequence[int], *, seed: bytes | None = None) -> Proved:
        """Compute the witness, and make a proof with new randomness (threat Z21).

        So two proofs of one witness differ. For tests, a `seed` of 32 bytes makes the proof depend
        only on the seed, the key and the witness. It then hides nothing from those who know the
        seed. Raises: Unsatisfied (`.values["constraint"]` is the index of the first constraint that
        fails), InvalidInput.
        """
        return Proved(*self._native.prove(inputs, seed))

    def prove_witness(self, wtns: bytes) -> Proved:
        """Prove a witness that another program made. Raises: Unsatisfied, DecodeError."""
        return Proved(*self._native.prove_wtns(wtns))


class Simulator:
    """Makes valid proofs of a circuit from the seed of its setup, without a proving key.

    This class is for tests. A proof takes a millisecond, and verifies like any other proof. The
    constraints are checked, as in `Prover`. `sha256` is as for `setup()`.
    """

    def __init__(
        self, r1cs: bytes, vk: bytes, program: bytes, seed: bytes, *, sha256: bytes | None = None
    ) -> None:
        self._native = native.Simulator(r1cs, vk, program, seed, sha256)

    def prove(self, inputs: Sequence[int], *, seed: bytes | None = None) -> Proved:
        """Check the witness and make a proof, as `Prover.prove` does."""
        return Proved(*self._native.prove(inputs, seed))
