"""The bytes of a circuit: its constraint system (`.r1cs`) and its witness program.

An action that writes to maps has a hundred megabytes of them. The app's id needs only their hashes
and their short form, so the whole bytes are made when the action is first called.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import chain

from grail import native
from grail.contract.circuits import compact
from grail.runtime.copying import Immutable
from grail.zk.circuit import Circuit

_TAG = hashlib.sha256(b"grail/circuit").digest() * 2
"""The start of a tagged hash, as in BIP 340."""


class CircuitBytes(Immutable):
    """A circuit whose whole bytes are known. Subclasses make them when they are needed."""

    def __init__(self, r1cs: bytes, program: bytes) -> None:
        self.r1cs, self.program = r1cs, program

    @cached_property
    def short(self) -> compact.Short:
        """The form in which the description of an app with a journal has the circuit."""
        return compact.shorten(self.r1cs, self.program)

    @cached_property
    def sha256(self) -> bytes:
        """The hash of the constraint system."""
        return sha256_of([self.r1cs])

    @cached_property
    def digest(self) -> bytes:
        """The hash that identifies the circuit, over its constraints and witness program."""
        return sha256_of([_TAG, self.sha256, self.program])

    @property
    def sizes(self) -> tuple[int, int]:
        """The numbers of bytes of the constraint system and of the program."""
        return len(self.r1cs), len(self.program)

    @cached_property
    def loaded(self) -> native.Circuit:
        """The circuit, parsed once for all calls."""
        return native.Circuit(self.r1cs, self.program)

    def __eq__(self, other: object) -> bool:
        return self is other or (isinstance(other, CircuitBytes) and self.digest == other.digest)

    def __hash__(self) -> int:
        return hash(self.digest)


class TracedBytes(CircuitBytes):
    """The bytes of a finished `Circuit`."""

    def __init__(self, circuit: Circuit) -> None:
        self._circuit = circuit

    @cached_property
    def _files(self) -> compact.Files:
        return self._circuit.r1cs_file(), self._circuit.program_file()

    @cached_property
    def r1cs(self) -> bytes:  # type: ignore[override]
        """The constraint system."""
        return compact.joined(self._files[0])

    @cached_property
    def program(self) -> bytes:  # type: ignore[override]
        """The witness program."""
        return compact.joined(self._files[1])

    @cached_property
    def short(self) -> compact.Short:
        """The form in which the description of an app with a journal has the circuit."""
        return compact.shorten_blocks(*self._files)

    @cached_property
    def sha256(self) -> bytes:
        """The hash of the constraint system."""
        return sha256_of([self.r1cs] if "r1cs" in vars(self) else self._files[0])

    @cached_property
    def digest(self) -> bytes:
        """The hash that identifies the circuit, over its constraints and witness program."""
        program = [self.program] if "program" in vars(self) else self._files[1]
        return sha256_of(chain([_TAG, self.sha256], program))

    @property
    def sizes(self) -> tuple[int, int]:
        """The numbers of bytes of the constraint system and of the program."""
        return self._circuit.sizes

    def public_part(self) -> bytes:
        """Return a small constraint system that, given `sha256`, has the same verifying key."""
        return self._files[0].public_part()


class ShortBytes(CircuitBytes):
    """A circuit in its short form, from the user's own cache."""

    def __init__(self, short: compact.Short, sizes: Sequence[int], digest: bytes) -> None:
        self.short, self._sizes, self.digest = short, (sizes[0], sizes[1]), digest

    @cached_property
    def _whole(self) -> tuple[bytes, bytes]:
        parts, program = self.short
        return compact.expand(parts, b"".join(program), compact.Budget())

    @property
    def r1cs(self) -> bytes:  # type: ignore[override]
        """The constraint system."""
        return self._whole[0]

    @property
    def program(self) -> bytes:  # type: ignore[override]
        """The witness program."""
        return self._whole[1]

    @property
    def sizes(self) -> tuple[int, int]:
        """The numbers of bytes of the constraint system and of the program."""
        return self._sizes


def sha256_of(pieces: Iterable[bytes]) -> bytes:
    """Return the SHA-256 of these pieces together."""
    state = hashlib.sha256()
    for piece in pieces:
        state.update(piece)
    return state.digest()
