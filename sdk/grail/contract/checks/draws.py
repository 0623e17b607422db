"""The random values of sample calls. Each has a name, so a search can change just one."""

from __future__ import annotations

import hashlib
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from random import Random
from typing import Any

from grail.contract.datatypes import values
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.maps.declared import Root, Size
from grail.contract.datatypes.maps.hashes import Hash
from grail.contract.language.texts import encode_text_as_number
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

    def __init__(self, constants: Iterable[object], *, varies_strings: bool = False) -> None:
        """`constants` are those of the app's code."""
        self.random = Random(0)  # noqa: S311 -- no secret
        self.genes: Genes = {}
        self._fixed_genes: Genes = {}
        self._numbers: Sequence[int] = _NUMBERS
        literals: list[object] = []
        for constant in constants:
            if type(constant) is tuple:
                literals.extend(constant)
            else:
                literals.append(constant)
        self.strings = {literal for literal in literals if type(literal) is str}
        # A comparison with a literal changes its result next to that literal.
        boundary_values: set[int] = set()
        for literal in literals:
            if type(literal) is int and 0 < literal < 1 << 62:
                boundary_values.update((literal - 1, literal, literal + 1))
        self._limits = sorted(boundary_values) or [1]
        self._encoded_strings = [encode_text_as_number("")]
        words = {string for string in self.strings if " " not in string}
        if varies_strings:  # a circuit can only test for equality, but Python may see a likeness
            words |= {variant for word in words for variant in (word.swapcase(), f"{word} ")}
        for text in sorted(words):
            with suppress(InvalidInput):
                self._encoded_strings.append(encode_text_as_number(text))

    @property
    def literals(self) -> list[object]:
        """The values that the constants have contributed."""
        return [*self._limits, *sorted(self.strings)]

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
        if class_ is values.Condition:
            return self.draw_choice(name, (0, 1))
        if class_ is values.Text:
            return self.draw_choice(name, self._encoded_strings)
        gene = self._fixed_genes.get(name)
        if gene is None:
            gene = class_, self._generate_value(class_)
        self.genes[name] = gene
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
            fitting_strings = [number for number in self._encoded_strings if not number >> 8 * size]
            longest_string = int.from_bytes(b"x" * size)
            return pick([*fitting_strings, longest_string])
        if class_ is Hash or class_ is values.OracleKey:
            return FIRST_ID + pick((0, 0, 1))
        if class_ is Bytes32:
            return pick(_BYTES)
        if class_ is Root or class_ is Size:
            return 0
        if isinstance(class_, type) and issubclass(class_, AppId):
            return FIRST_TOKEN - pick((3, 3, 4))
        raise NoSample(f"cannot generate a sample {getattr(class_, '__name__', class_)}")

    def mutate_genes(
        self, genes: Genes, hints: Sequence[ComparisonHint], hashes: Sequence[int]
    ) -> Genes:
        """Mutate a sample's values, guided by its hints and hashes. Omitted ones are redrawn."""
        random = self.random
        new_genes = dict(genes)
        hash_names = [name for name, gene in genes.items() if gene[0] is Hash] if hashes else []
        if hash_names and random.random() < 0.3:
            # A random value never matches a commitment, so try the hashes that the call computed.
            for name in random.choices(hash_names, k=2):
                new_genes[name] = (Hash, random.choice(hashes))
            return new_genes
        hint = random.choice(hints) if hints else (0, 0)
        is_numeric_hint = bool(hints) and max(map(abs, hint)) < FIRST_ID // 2
        if is_numeric_hint and random.random() < 0.5:
            shifted_gene = self._shift_number(genes, hint)
            if shifted_gene:
                return new_genes | shifted_gene
        switch_rate = 0.3 if is_numeric_hint else 0.7
        if random.random() < switch_rate:
            return new_genes | self._switch_choice(genes, hint)
        drop_rate = random.choice((0.05, 0.15, 0.4))
        del new_genes[random.choice(list(new_genes))]  # so that at least one value is redrawn
        return {name: gene for name, gene in new_genes.items() if random.random() > drop_rate}

    def _switch_choice(self, genes: Genes, hint: ComparisonHint) -> Genes:
        """Give one value another of its options: if possible, an id that the hint has."""
        names = [
            name
            for name, (domain, value) in genes.items()
            if type(domain) is tuple and set(domain) != {value}
        ]
        ids = {abs(operand) for operand in hint if abs(operand) > FIRST_ID // 2}
        hinted_names = [name for name in names if genes[name][1] in ids]
        name = self.random.choice(hinted_names or names)
        options, old_value = genes[name]
        other_options = sorted(set(options) - {old_value})
        return {name: (options, self._pick_option(other_options))}

    def _shift_number(self, genes: Genes, hint: ComparisonHint) -> Genes:
        """Move one number by the distance of a hint: if possible, one that the hint has."""
        random = self.random
        numbers: dict[Hashable, int] = {}
        for name, (domain, stored_number) in genes.items():
            if domain in _UPPER_BOUNDS:
                numbers[name] = stored_number + domain.RANGE.start
        names = [name for name, number in numbers.items() if number in hint]
        if not names and random.random() < 0.5:
            names = list(numbers)
        if not names:
            return {}
        name = random.choice(names)
        step = self._draw_step(numbers[name], hint)
        class_, stored_number = genes[name]
        shifted_number = max(stored_number + step, 0)
        return {name: (class_, min(shifted_number, _UPPER_BOUNDS[class_] - 1))}

    def _draw_step(self, number: int, hint: ComparisonHint) -> int:
        """Return the distance from one operand of a hint to the other, or to just past it."""
        random = self.random
        left, right = hint
        is_left_operand = number == left if number in hint else random.random() < 0.5
        distance = right - left if is_left_operand else left - right
        overshoot = random.choice((0, 1, 1))  # equal operands do not satisfy `<` or `>`
        if distance > 0:
            return distance + overshoot
        if distance < 0:
            return distance - overshoot
        return overshoot * random.choice((1, -1))
