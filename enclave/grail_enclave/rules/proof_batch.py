"""Verifies the proofs of a transaction's ancestors in one batch, which is over twice as fast.

While an enclave checks these ancestors (the *history*), `verify()` only collects the proofs.
`settle()` then checks all proofs in one equation with new random weights of 128 bits (threat Z23).
The results for the history count only if every proof is valid. The proofs of the transaction that
the enclave is asked to sign are never batched.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.errors import GrailError, Incorrect
from grail.zk import groth16
from grail.zk.groth16 import Statement


class ProofBatch:
    """The proofs of one history. The checker of spells (`Validator`) calls `verify()` for each."""

    def __init__(self) -> None:
        self._pending: list[Statement] = []
        self._verdicts: dict[Statement, GrailError | None] | None = None

    def __len__(self) -> int:
        return len(self._pending)

    def verify(self, vk: bytes, publics: Sequence[int], proof: bytes) -> None:
        """Add a proof to the batch.

        Once `settle()` has failed, check the proof alone instead, and raise the same errors as
        `groth16.verify()`.
        """
        statement = Statement(vk, tuple(publics), proof)
        if self._verdicts is None:
            self._pending.append(statement)
        elif statement not in self._verdicts:
            groth16.verify(*statement)
        elif (error := self._verdicts[statement]) is not None:
            raise error

    def settle(self) -> None:
        """Check all collected proofs. Raises `Incorrect` unless every proof is valid.

        After a failure, the result of each proof is stored, so that the history can be checked
        again.
        """
        if not self._pending:
            return
        errors = groth16.failing(self._pending)
        if errors:
            verdicts = {each: errors.get(index) for index, each in enumerate(self._pending)}
            self._verdicts = verdicts
            raise Incorrect(f"{len(errors)} of {len(self._pending)} proofs are invalid")
        self._pending.clear()
