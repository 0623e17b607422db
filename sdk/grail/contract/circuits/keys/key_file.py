"""The proving key of one action as a `.zkey` file, which is loaded when it is first needed.

A bundle names the SHA-256 of each action's file in `setup.contributions`, in the order of the
actions' numbers (docs/internals/protocol.md, section 5).
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from grail import native
from grail.crypto.schnorr import tagged_hash
from grail.errors import Incorrect, ProofInvalid, Unavailable, Unsatisfied
from grail.protocol.charms.bundle import Bundle, Setup
from grail.storage.hashed_files import open_download_cache
from grail.zk.groth16 import Proved
from grail.zk.snarkjs import Zkey

DEVNET_SETUP = b"grail devnet setup 1"
"""The seed of the devnet's keys. Everybody knows this seed and can forge proofs with it. Never use
these keys for real money."""

KeySource = Callable[[bytes], bytes | None]
"""Returns the file with a SHA-256, or None if it is missing."""

_NEW_KEYS_HINT = "the app's author must hold a ceremony for exactly this app: `grail keys new`"


def make_seed_setup(seed: bytes = DEVNET_SETUP) -> Setup:
    """Return the setup of keys from a seed. It has no files, so the seed gives both hashes."""
    return Setup(
        ptau=tagged_hash("grail/setup/ptau", seed),
        contributions=(tagged_hash("grail/setup/contribution", seed),),
        single_party=True,
    )


def has_seeded_keys(bundle: Bundle) -> bool:
    """Whether a bundle says that its keys come from the public seed."""
    return bundle.setup == make_seed_setup()


def get_zkey_hashes(bundle: Bundle) -> dict[str, bytes]:
    """Return the SHA-256 of each action's `.zkey`. Empty if the bundle names no such files."""
    hashes = bundle.setup.contributions
    if len(hashes) != len(bundle.actions) or bundle.setup.ptau == make_seed_setup().ptau:
        return {}
    actions = (action.name for _, action in sorted(bundle.actions.items()))
    return dict(zip(actions, hashes, strict=True))


def get_key_file(bundle: Bundle, action: str, source: KeySource | None = None) -> KeyFile | None:
    """Return an action's key file, or None if its key comes from the public seed."""
    if has_seeded_keys(bundle):
        return None
    return KeyFile(action, get_zkey_hashes(bundle).get(action), bundle.action(action).vk, source)


@dataclass(frozen=True)
class KeyFile:
    """The source of an action's proving key, and the hash and verifying key it must match.

    `digest` is None if the bundle names no file. The default `source` is the user's cache.
    """

    action: str
    digest: bytes | None
    vk: bytes
    source: KeySource | None = None

    def named(self) -> bytes:
        """Return the file's SHA-256. Raises `Incorrect` if the bundle names no file."""
        if self.digest is None:
            raise Incorrect(
                f"{self.action}: the app's keys are not derived from the public seed, and its "
                "bundle does not list one proving key for each action",
                hint=_NEW_KEYS_HINT,
            )
        return self.digest

    def find(self) -> bytes | None:
        """Return the file if this machine has it."""
        return (self.source or open_download_cache().get)(self.named())

    def read(self) -> bytes:
        """Return the file. Raises `Unavailable` if this machine lacks it."""
        if (raw := self.find()) is None:
            raise Unavailable(
                f"{self.action}: the proving key {self.named().hex()} is not on this machine",
                hint="a wallet fetches it from the hosts. If your program calls prove() itself, "
                "first await grail.payments.keys.files.load(session, assembled.acts)",
            )
        return raw

    def prover(self, raw: bytes, r1cs: bytes, program: bytes) -> ZkeyProver:
        """Check a file against the bundle and the circuit. Raises `Incorrect` or `DecodeError`."""
        if (actual := hashlib.sha256(raw).digest()) != self.named():
            raise Incorrect(
                f"{self.action}: the proving key has SHA-256 {actual.hex()}, expected "
                f"{self.named().hex()}"
            )
        prover = ZkeyProver(self.action, raw, r1cs, program)
        if prover.vk != self.vk:
            raise Incorrect(
                f"{self.action}: the proving key does not belong to the bundle's verifying key",
                hint=_NEW_KEYS_HINT,
            )
        return prover


class ZkeyProver:
    """A circuit with a ceremony's proving key. It has the methods of `groth16.Prover`.

    Raises `Incorrect` if the key's sizes are not the circuit's. A key of another circuit with the
    same sizes is found out at the first proof, because each proof is verified.
    """

    def __init__(self, action: str, raw: bytes, r1cs: bytes, program: bytes) -> None:
        self._action = action
        self._r1cs = r1cs
        self._program = program
        self._key = Zkey(raw)
        info = native.r1cs_info(r1cs)
        self.vk = self._key.vk
        actual = (self._key.wires, self._key.publics)
        expected = (info.wires, info.publics)
        if actual != expected or self._key.domain <= info.constraints:
            raise Incorrect(
                f"{action}: got a {self._key}, expected one for this circuit, which has "
                f"{info.wires} wires ({info.publics} public) and {info.constraints} constraints",
                hint=_NEW_KEYS_HINT,
            )

    def witness(self, inputs: Sequence[int]) -> bytes:
        """Compute the witness, without checking the constraints. Raises `InvalidInput`."""
        return native.program_run(self._program, inputs)

    def prove(self, inputs: Sequence[int], *, seed: bytes | None = None) -> Proved:
        """Compute the witness, and prove it. Raises `Unsatisfied`, `Incorrect`, `InvalidInput`."""
        return self.prove_witness(self.witness(inputs), seed=seed)

    def prove_witness(self, wtns: bytes, *, seed: bytes | None = None) -> Proved:
        """Prove a witness. Raises `Unsatisfied`, `Incorrect` or `DecodeError`."""
        if (failed := native.r1cs_check(self._r1cs, wtns)) is not None:
            raise Unsatisfied(f"constraint {failed} does not hold", values={"constraint": failed})
        try:
            return self._key.prove(wtns, seed=seed)
        except ProofInvalid as exc:
            raise Incorrect(
                f"{self._action}: the proving key is corrupt, or is for another circuit: its proof "
                "of a true statement does not verify",
                hint=_NEW_KEYS_HINT,
            ) from exc
