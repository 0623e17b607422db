"""The hash function Poseidon over BN254's scalar field, with circomlib's parameters.

The state has t = inputs + 1 elements, with t from 2 to 17. It starts as (0, inputs), and the hash
is its first element after the last round. The numbers that a circuit gets from a transaction are
hashed with t = 17 (docs/internals/protocol.md, section 6). Circuits use the same `constants`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, lru_cache

from grail import native
from grail.errors import InvalidInput

MAX_INPUTS = 16
"""Maximum number of inputs. Circomlib defines the number of rounds only up to this limit."""


@cache
def constants(t: int) -> tuple[int, int, tuple[int, ...], tuple[tuple[int, ...], ...]]:
    """Return the number of full rounds, of partial rounds, the round constants and the MDS matrix.

    Each round has three steps:

    1. Add the constants `round_constants[round * t : (round + 1) * t]`.
    2. Raise elements to the fifth power. The first and the last `full / 2` rounds do this for all
       elements, the `partial` rounds between them only for element 0.
    3. Multiply by the matrix: new[i] = sum over j of mds[i][j] * old[j].

    Raises `InvalidInput` unless t is 2 to 17.
    """
    full, partial, flat, matrix = native.poseidon_constants(t)
    rows = tuple(tuple(matrix[i * t : (i + 1) * t]) for i in range(t))
    return full, partial, tuple(flat), rows


def poseidon(inputs: Sequence[int]) -> int:
    """Return the hash of 1 to 16 field elements. Raises `InvalidInput` for other inputs."""
    if not 1 <= len(inputs) <= MAX_INPUTS:
        raise InvalidInput(f"poseidon: got {len(inputs)} inputs, expected 1 to {MAX_INPUTS}")
    return _hash(tuple(inputs))


@lru_cache(maxsize=256)
def _hash(inputs: tuple[int, ...]) -> int:
    """Cached, because the wallet and the operators check the same transaction several times."""
    return native.poseidon(inputs)
