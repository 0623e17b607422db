"""The bytes of a circuit: its constraint system (`.r1cs`) and its witness program.

An action that writes to maps has a hundred megabytes of them. The app's id needs only their hashes
and their short form. So the whole bytes exist only while the crate loads them.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import chain

from grail import native
from grail.contract.circuits import compact
from grail.contract.circuits.memory import Forms
from grail.runtime.copying import Immutable
from grail.zk.circuit import Circuit

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

_DIGEST_TAG = hashlib.sha256(b"grail/circuit").digest() * 2
"""The start of a tagged hash, as in BIP 340."""


class CircuitBytes(Immutable):
    """A circuit whose whole bytes are known. Subclasses make them when they are needed."""

    is_own = False
    """Whether this user's compiler wrote the circuit, so that it is well-formed."""

    def __init__(self, r1cs: bytes, program: bytes) -> None:
        self.r1cs = r1cs
        self.program = program
        self._sizes = (len(r1cs), len(program))

    @cached_property
    def short(self) -> compact.ShortCircuit:
        """The compact encoding, which the description of an app with a journal uses."""
        return compact.shorten_circuit(self.r1cs, self.program)

    @cached_property
    def sha256(self) -> bytes:
        """The hash of the constraint system."""
        return sha256_chunks([self.r1cs])

    @cached_property
    def digest(self) -> bytes:
        """The hash that identifies the circuit, over its constraints and witness program."""
        return sha256_chunks([_DIGEST_TAG, self.sha256, self.program])

    @property
    def sizes(self) -> tuple[int, int]:
        """The numbers of bytes of the constraint system and of the program."""
        return self._sizes

    @property
    def kept_size(self) -> int:
        """The number of bytes that stay in memory, without the loaded `forms`."""
        return sum(self.sizes)

    @cached_property
    def folded(self) -> compact.Folded:
        """The program of `short`, with each repeated piece only once."""
        return compact.Folded.of(b"".join(self.short[1]))

    def r1cs_until(self, constraints: int) -> bytes:  # noqa: ARG002 -- a subclass saves the rest
        """Return the constraint system, which may be truncated after this many constraints."""
        return self.r1cs

    @cached_property
    def forms(self) -> Forms:
        """The cache of this circuit's loaded representations, such as its prover."""
        return Forms()

    @property
    def loaded_size(self) -> int:
        """About how many bytes `loaded` takes. The crate keeps a repeated sum only once."""
        r1cs, program = self.sizes
        return r1cs * 3 // 4 + program * 5 // 4

    @property
    def loaded(self) -> native.Circuit:
        """The circuit, parsed for calls."""
        size = self.loaded_size
        return self.forms.get("circuit", lambda: native.Circuit(self.r1cs, self.program), size)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, CircuitBytes):
            return False
        return self is other or (self.sizes == other.sizes and self.digest == other.digest)

    def __hash__(self) -> int:
        return hash(self.sizes)  # the digest is costly, and only `==` needs it


class TracedBytes(CircuitBytes):
    """The bytes of a finished `Circuit`."""

    is_own = True

    def __init__(self, circuit: Circuit) -> None:
        self._circuit = circuit

    @cached_property
    def _files(self) -> compact.CircuitFiles:
        return self._circuit.r1cs_file(), self._circuit.program_file()

    @cached_property
    def r1cs(self) -> bytes:  # type: ignore[override]
        """The constraint system."""
        return compact.join_chunks(self._files[0])

    @cached_property
    def program(self) -> bytes:  # type: ignore[override]
        """The witness program."""
        return compact.join_chunks(self._files[1])

    @cached_property
    def short(self) -> compact.ShortCircuit:
        """The compact encoding, which the description of an app with a journal uses."""
        return compact.shorten_blocks(*self._files)

    @cached_property
    def sha256(self) -> bytes:
        """The hash of the constraint system."""
        return sha256_chunks([self.r1cs] if "r1cs" in vars(self) else self._files[0])

    @cached_property
    def digest(self) -> bytes:
        """The hash that identifies the circuit, over its constraints and witness program."""
        program = [self.program] if "program" in vars(self) else self._files[1]
        return sha256_chunks(chain([_DIGEST_TAG, self.sha256], program))

    @property
    def sizes(self) -> tuple[int, int]:
        """The numbers of bytes of the constraint system and of the program."""
        return self._circuit.sizes

    def build_public_r1cs(self) -> bytes:
        """Return a small constraint system that, given `sha256`, has the same verifying key."""
        return self._files[0].public_part()

    def without_trace(self, *, is_short: bool) -> CircuitBytes:
        """Return the same bytes without the traced circuit, which takes far more memory."""
        if is_short:
            raw: CircuitBytes = ShortBytes(self.short[0], self.folded, self.sizes)
        else:
            raw = PackedBytes(self.r1cs, self.program)
        raw.is_own = True
        vars(raw).update({n: vars(self)[n] for n in vars(self).keys() & {"sha256", "digest"}})
        return raw


class PackedBytes(CircuitBytes):
    """A compressed circuit, of an app without a journal. That is quicker than the short form."""

    def __init__(self, r1cs: bytes, program: bytes) -> None:
        self._sizes = len(r1cs), len(program)
        self._packed: list[bytes] = [zstd.compress(raw, 1) for raw in (r1cs, program)]

    @property
    def r1cs(self) -> bytes:  # type: ignore[override]
        """The constraint system."""
        return bytes(zstd.decompress(self._packed[0]))

    @property
    def program(self) -> bytes:  # type: ignore[override]
        """The witness program."""
        return bytes(zstd.decompress(self._packed[1]))

    @property
    def kept_size(self) -> int:
        """The number of bytes that stay in memory, without the loaded `forms`."""
        return sum(map(len, self._packed))


class ShortBytes(CircuitBytes):
    """A circuit in its short form. Each use of `r1cs` or `program` expands it anew."""

    def __init__(
        self, parts: list[bytes], program: bytes | compact.Folded, sizes: Sequence[int]
    ) -> None:
        self._parts = parts
        self._sizes = (sizes[0], sizes[1])
        self.folded = compact.Folded.of(program) if isinstance(program, bytes) else program

    @property
    def short(self) -> compact.ShortCircuit:
        """The compact encoding, which the description of an app with a journal uses."""
        return self._parts, self.folded.pieces()

    @property
    def r1cs(self) -> bytes:  # type: ignore[override]
        """The constraint system."""
        return compact.expand_r1cs(self._parts)

    def r1cs_until(self, constraints: int) -> bytes:
        """Return the constraint system, truncated after this many constraints."""
        return compact.expand_r1cs(self._parts, constraints)

    @property
    def program(self) -> bytes:  # type: ignore[override]
        """The witness program."""
        return compact.expand_program(self.folded)

    @property
    def kept_size(self) -> int:
        """The number of bytes that stay in memory, without the loaded `forms`."""
        return sum(map(len, (*self._parts, *self.folded)))


def sha256_chunks(chunks: Iterable[bytes]) -> bytes:
    """Return the SHA-256 of the concatenated chunks."""
    hasher = hashlib.sha256()
    for chunk in chunks:
        hasher.update(chunk)
    return hasher.digest()
