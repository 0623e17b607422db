"""The random values of sample calls. Each has a name, so a search can change just one."""

from __future__ import annotations

import hashlib
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from random import Random
from typing import Any

from grail.contract import values
from grail.contract.bytes32.traced import Bytes32
from grail.contract.declarations.app_values import AppId
from grail.contract.maps.declared import Root, Size
from grail.contract.maps.hashes import Hash
from grail.errors import InvalidInput

Genes = dict[Hashable, tuple[Any, int]]
"""By its name, the class or the options, and the stored number of each value of a sample."""

ComparisonHint = tuple[int, int]
"""Two numbers that a call has compared. A changed sample tries to bring them together."""

FIRST_ID = 1 << 220
FIRST_TOKEN = 1 << 230

_NUMBERS = (0, 0, 1, 1, 2, 3, 7, 100, 1_000, 12_345, 10**6, 10**9)
_SMALL_NUMBERS = (0, 0, 1, 1, 2)
_LARGE_NUMBERS = (1, 12_345, 10**6, 10**9)
_BYTES = (0, 0, 1 << 255, *[int.from_bytes(hashlib.sha256(bytes(32)).digest())] * 2)
_UPPER_BOUNDS = {values.Number: 1 << 63, values.Wide: 1 << 128, values.Signed: 1 << 64}


class NoSample(Exception):
    """A method takes a value of a type for which no sample can be generated."""


class ValueGenerator:
    """Draws deterministically from few values, so that comparisons are both true and false."""

    def __init__(self, constants: Iterable[object]) -> None:
        """`constants` are those of the app's code."""
        self.random = Random(0)  # noqa: S311 -- no secret
        self.genes: Genes = {}
        self._fixed_genes: Genes = {}
        self._numbers: Sequence[int] = _NUMBERS
        literals = [
            n
            for constant in constants
            for n in (constant if type(constant) is tuple else [constant])
        ]
        self.strings = {literal for literal in literals if type(literal) is str}
        boundary_values = {
            n + offset
            for n in literals
            if type(n) is int and 0 < n < 1 << 62
            for offset in (-1, 0, 1)
        }
        self._limits = sorted(boundary_values) or [1]
        self._encoded_strings = [values.text_number("")]
        for text in sorted(string for string in self.strings if " " not in string):
            with suppress(InvalidInput):
                self._encoded_strings.append(values.text_number(text))

    def begin(self, fixed_genes: Genes) -> None:
        """Begin a sample that has these values, and draws all others."""
        self.genes = {}
        self._fixed_genes = fixed_genes
        self._numbers = self.random.choice((_NUMBERS, _NUMBERS, _SMALL_NUMBERS, _LARGE_NUMBERS))

    def draw_choice(self, name: Hashable, options: Sequence[int]) -> int:
        """Return one of these numbers."""
        gene = self._fixed_genes.get(name)
        if gene is None or gene[1] not in options:
            gene = tuple(options), self._pick_option(options)
        self.genes[name] = gene
        return gene[1]

    def value(self, name: Hashable, class_: Any) -> int:
        """Return a random value of a class, as its stored number. Raises `NoSample`."""
        if class_ is values.Condition or class_ is values.Text:
            return self.draw_choice(
                name, self._encoded_strings if class_ is values.Text else (0, 1)
            )
        gene = self.genes[name] = self._fixed_genes.get(name) or (
            class_,
            self._generate_value(class_),
        )
        return gene[1]

    def _pick_option(self, options: Sequence[int]) -> int:
        return options[int(self.random.random() * len(options))]  # `choice` takes thrice as long

    def _generate_value(self, class_: Any) -> int:
        pick = self._pick_option
        if class_ is values.Number or class_ is values.Wide:
            return pick(self._numbers if self.random.random() < 0.75 else self._limits)
        if class_ is values.Signed:
            return values.BIAS + pick((1, -1)) * self._generate_value(values.Number)
        if size := getattr(class_, "SIZE", 0):
            return pick(
                [
                    *(n for n in self._encoded_strings if not n >> 8 * size),
                    int.from_bytes(b"x" * size),
                ]
            )
        if class_ is Hash or class_ is values.OracleKey:
            return FIRST_ID + pick((0, 0, 1))
        if class_ is Bytes32:
            return pick(_BYTES)
        if class_ is Root or class_ is Size:
            return 0
        if isinstance(class_, type) and issubclass(class_, AppId):
            return FIRST_TOKEN - pick((3, 3, 4))
        raise NoSample(f"no sample of a {getattr(class_, '__name__', class_)} can be made up")

    def mutate_genes(
        self, genes: Genes, hints: Sequence[ComparisonHint], hashes: Sequence[int]
    ) -> Genes:
        """Mutate a sample's values, guided by its hints and hashes. Omitted ones are redrawn."""
        random = self.random
        new_genes = dict(genes)
        hash_names = [name for name, gene in genes.items() if gene[0] is Hash] if hashes else []
        if hash_names and random.random() < 0.3:
            return new_genes | {
                n: (Hash, random.choice(hashes)) for n in random.choices(hash_names, k=2)
            }
        hint = random.choice(hints) if hints else (0, 0)
        is_numeric_hint = bool(hints) and max(map(abs, hint)) < FIRST_ID // 2
        if (
            is_numeric_hint
            and random.random() < 0.5
            and (shifted_gene := self._shift_number(genes, hint))
        ):
            return new_genes | shifted_gene
        if random.random() < (0.3 if is_numeric_hint else 0.7):
            return new_genes | self._switch_choice(genes, hint)
        drop_rate = random.choice((0.05, 0.15, 0.4))
        del new_genes[random.choice([*new_genes])]
        return {name: gene for name, gene in new_genes.items() if random.random() > drop_rate}

    def _switch_choice(self, genes: Genes, hint: ComparisonHint) -> Genes:
        """Give one value another of its options: if possible, an id that the hint has."""
        names = [
            name
            for name, (domain, n) in genes.items()
            if type(domain) is tuple and {*domain} != {n}
        ]
        ids = {abs(operand) for operand in hint if abs(operand) > FIRST_ID // 2}
        name = self.random.choice([n for n in names if genes[n][1] in ids] or names)
        options, old_value = genes[name]
        return {name: (options, self._pick_option(sorted({*options} - {old_value})))}

    def _shift_number(self, genes: Genes, hint: ComparisonHint) -> Genes:
        """Move one number by the distance of a hint: if possible, one that the hint has."""
        random = self.random
        numbers = {
            n: v + domain.RANGE.start for n, (domain, v) in genes.items() if domain in _UPPER_BOUNDS
        }
        if not (names := [name for name, number in numbers.items() if number in hint]):
            names = [*numbers] if random.random() < 0.5 else []
        if not names:
            return {}
        name = random.choice(names)
        step = hint[1] - hint[0]
        is_left_operand = (
            numbers[name] == hint[0] if numbers[name] in hint else random.random() < 0.5
        )
        step = step if is_left_operand else -step
        overshoot = random.choice((0, 1, 1)) * (
            1 if step > 0 else -1 if step else random.choice((1, -1))
        )
        class_, stored_number = genes[name]
        return {
            name: (class_, min(max(stored_number + step + overshoot, 0), _UPPER_BOUNDS[class_] - 1))
        }
