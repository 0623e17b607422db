"""Exercises of lesson 10: a locker that opens for a proof, and the proof's constraints."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache, partial

from grail.course.exercise import Exercise, Tried
from grail.display import Cell, Renderable
from grail.errors import InvalidInput, ProofInvalid, Unsatisfied
from grail.user_input.quantities import read_integer
from grail.zk import groth16
from grail.zk.circuit import Circuit, Field
from grail.zk.r1cs import MODULUS, witness_file

SECRET_NAMES = ("x", "a", "b")
"""The names of the secret numbers."""

LINES = ("x * x == a", "a * x == b", "b + x == door")
"""The constraints, which the lesson calls lines. Each can contain one multiplication at most."""


@dataclass(frozen=True, repr=False)
class OpeningProof(Renderable):
    """A proof that somebody knows the secret numbers of a locker."""

    raw: bytes

    def _title(self) -> str:
        return f"a proof of {len(self.raw)} bytes"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        text = self.raw.hex()
        return [("", text[offset : offset + 64]) for offset in range(0, len(text), 64)]


@lru_cache(maxsize=8)
def _build_circuit_and_keys(omitted_line: int) -> tuple[bytes, groth16.KeyPair]:
    """The circuit without the constraint `omitted_line`, and its keys.

    All lockers that lack the same constraint share these keys.
    """
    circuit = Circuit()
    door, x, a, b = circuit.public("door"), *map(circuit.private, SECRET_NAMES)
    lines = ((x, x, a), (a, x, b), (b + x, Field.constant(1), door))
    for number, line in enumerate(lines, 1):
        if number != omitted_line:
            circuit.enforce(*line)
    r1cs = circuit.r1cs().serialize()
    return r1cs, groth16.setup(r1cs, secrets.token_bytes(32))


class Locker(Renderable):
    """A locker with a number on its door.

    It opens for a proof that somebody knows numbers x, a and b that satisfy `LINES`. `forgotten` is
    the number (1 to 3) of a constraint that the locker's maker left out, or 0.
    """

    def __init__(self, door: int, forgotten: int = 0) -> None:
        self.door = read_integer(door, "")
        self.forgotten = forgotten

    def _title(self) -> str:
        return f"a locker with {self.door:,} on its door"

    def _head(self) -> Sequence[str]:
        return ("line", "what must hold")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return list(self.lines.items())

    @property
    def lines(self) -> Mapping[int, str]:
        """The locker's constraints, by number."""
        equations = (line.replace("door", str(self.door)) for line in LINES)
        return {n: line for n, line in enumerate(equations, 1) if n != self.forgotten}

    def prove(self, x: int, a: int, b: int) -> OpeningProof:
        """Make a proof that keeps the numbers secret. Raises `InvalidInput` for wrong numbers."""
        r1cs, keys = _build_circuit_and_keys(self.forgotten)
        witness = [1, *(read_integer(value, "") % MODULUS for value in (self.door, x, a, b))]
        try:
            return OpeningProof(groth16.prove_witness(keys.pk, r1cs, witness_file(witness)).proof)
        except Unsatisfied as exc:
            number, line = list(self.lines.items())[exc.values["constraint"]]
            raise InvalidInput(
                f"no proof can be made: line {number}, {line}, does not hold",
                hint="put your numbers in, and compute both sides",
            ) from None

    def opens(self, proof: OpeningProof) -> bool:
        """Whether the proof is valid for the number on this door."""
        try:
            groth16.verify(_build_circuit_and_keys(self.forgotten)[1].vk, [self.door], proof.raw)
        except ProofInvalid:
            return False
        return True


def _opened(locker: Locker, x: int, a: int, b: int) -> Iterator[Tried]:
    """Check each constraint with the student's numbers, and then make a real proof."""
    values = {
        name: read_integer(n, "numbers") for name, n in zip(SECRET_NAMES, (x, a, b), strict=True)
    }
    all_hold = True
    for number, line in locker.lines.items():
        left_side, _, right_side = line.partition(" == ")
        substitution = " ".join(str(values.get(word, word)) for word in left_side.split())
        actual = _evaluate_expression(left_side, values)
        expected = _evaluate_expression(right_side, values)
        problem = "" if actual == expected else f"{substitution} is {actual}, and not {expected}"
        all_hold = all_hold and not problem
        yield Tried(f"line {number}: {line}", problem)
    if all_hold:
        proof = locker.prove(**values)
        open_problem = "" if locker.opens(proof) else "it stays shut"
        yield Tried(f"{len(proof.raw)} bytes of proof, and the locker opens", open_problem)


def _evaluate_expression(expression: str, variables: Mapping[str, int]) -> int:
    first, *rest = expression.split()
    value = variables[first] if first in variables else int(first)
    if not rest:
        return value
    operator, second = rest
    return value * variables[second] if operator == "*" else value + variables[second]


witness = Exercise(
    "10a witness",
    "Which numbers open the locker?",
    partial(_opened, Locker(30)),
    (
        "Begin with x. Lines 1 and 2 then tell you what a and b must be.",
        "b is x * x * x. Try 2, then 3.",
    ),
    """
    x, a, b = 3, 9, 27
    """,
)

forge = Exercise(
    "10b forge",
    "Open a locker whose designer forgot a line.",
    partial(_opened, Locker(1_000, forgotten=2)),
    (
        "No line connects b with a any more.",
        "Choose any x. Which b makes the last line true?",
    ),
    """
    course.forge.check(x=1, a=1, b=999)
    """,
)
