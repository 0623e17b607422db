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

Hint = tuple[int, int]
"""Two numbers that a call has compared. A changed sample tries to bring them together."""

FIRST_ID, FIRST_TOKEN = 1 << 220, 1 << 230

_NUMBERS = (0, 0, 1, 1, 2, 3, 7, 100, 1_000, 12_345, 10**6, 10**9)
_SMALL, _LARGE = (0, 0, 1, 1, 2), (1, 12_345, 10**6, 10**9)
_BYTES = (0, 0, 1 << 255, *[int.from_bytes(hashlib.sha256(bytes(32)).digest())] * 2)
_ENDS = {values.Number: 1 << 63, values.Wide: 1 << 128, values.Signed: 1 << 64}


class NoSample(Exception):
    """A method takes a value of a type that cannot be made up."""


class Draws:
    """Draws from few values, so that comparisons come out both ways; the same in every process."""

    def __init__(self, constants: Iterable[object]) -> None:
        """`constants` are those of the app's code."""
        self.random = Random(0)  # noqa: S311 -- no secret
        self.genes: Genes = {}
        self._kept: Genes = {}
        self._numbers: Sequence[int] = _NUMBERS
        written = [n for each in constants for n in (each if type(each) is tuple else [each])]
        self.texts = {each for each in written if type(each) is str}
        limits = {n + d for n in written if type(n) is int and 0 < n < 1 << 62 for d in (-1, 0, 1)}
        self._limits, self._texts = sorted(limits) or [1], [values.text_number("")]
        for text in sorted(each for each in self.texts if " " not in each):
            with suppress(InvalidInput):
                self._texts.append(values.text_number(text))

    def begin(self, kept: Genes) -> None:
        """Begin a sample that has these values, and draws all others."""
        self.genes, self._kept = {}, kept
        self._numbers = self.random.choice((_NUMBERS, _NUMBERS, _SMALL, _LARGE))

    def among(self, name: Hashable, options: Sequence[int]) -> int:
        """Return one of these numbers."""
        gene = self._kept.get(name)
        if gene is None or gene[1] not in options:
            gene = tuple(options), self._pick(options)
        self.genes[name] = gene
        return gene[1]

    def value(self, name: Hashable, class_: Any) -> int:
        """Return the stored number of some value of a class. Raises `NoSample`."""
        if class_ is values.Condition or class_ is values.Text:
            return self.among(name, self._texts if class_ is values.Text else (0, 1))
        gene = self.genes[name] = self._kept.get(name) or (class_, self._new(class_))
        return gene[1]

    def _pick(self, options: Sequence[int]) -> int:
        return options[int(self.random.random() * len(options))]  # `choice` takes thrice as long

    def _new(self, class_: Any) -> int:
        pick = self._pick
        if class_ is values.Number or class_ is values.Wide:
            return pick(self._numbers if self.random.random() < 0.75 else self._limits)
        if class_ is values.Signed:
            return values.BIAS + pick((1, -1)) * self._new(values.Number)
        if size := getattr(class_, "SIZE", 0):
            return pick(
                [*(n for n in self._texts if not n >> 8 * size), int.from_bytes(b"x" * size)]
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

    def changed(self, genes: Genes, hints: Sequence[Hint], hashes: Sequence[int]) -> Genes:
        """Return the values to keep of a sample. Some follow its hints, or become its hashes."""
        random, kept = self.random, dict(genes)
        of_hashes = [name for name, gene in genes.items() if gene[0] is Hash] if hashes else []
        if of_hashes and random.random() < 0.3:
            return kept | {n: (Hash, random.choice(hashes)) for n in random.choices(of_hashes, k=2)}
        hint = random.choice(hints) if hints else (0, 0)
        is_of_numbers = bool(hints) and max(map(abs, hint)) < FIRST_ID // 2
        if is_of_numbers and random.random() < 0.5 and (moved := self._moved(genes, hint)):
            return kept | moved
        if random.random() < (0.3 if is_of_numbers else 0.7):
            return kept | self._switched(genes, hint)
        share = random.choice((0.05, 0.15, 0.4))
        del kept[random.choice([*kept])]
        return {name: gene for name, gene in kept.items() if random.random() > share}

    def _switched(self, genes: Genes, hint: Hint) -> Genes:
        """Give one value another of its options: if possible, an id that the hint has."""
        names = [name for name, (of, n) in genes.items() if type(of) is tuple and {*of} != {n}]
        ids = {abs(each) for each in hint if abs(each) > FIRST_ID // 2}
        name = self.random.choice([n for n in names if genes[n][1] in ids] or names)
        options, old = genes[name]
        return {name: (options, self._pick(sorted({*options} - {old})))}

    def _moved(self, genes: Genes, hint: Hint) -> Genes:
        """Move one number by the distance of a hint: if possible, one that the hint has."""
        random = self.random
        numbers = {n: v + of.RANGE.start for n, (of, v) in genes.items() if of in _ENDS}
        if not (names := [name for name, number in numbers.items() if number in hint]):
            names = [*numbers] if random.random() < 0.5 else []
        if not names:
            return {}
        name, step = random.choice(names), hint[1] - hint[0]
        is_first = numbers[name] == hint[0] if numbers[name] in hint else random.random() < 0.5
        step = step if is_first else -step
        beyond = random.choice((0, 1, 1)) * (
            1 if step > 0 else -1 if step else random.choice((1, -1))
        )
        class_, stored = genes[name]
        return {name: (class_, min(max(stored + step + beyond, 0), _ENDS[class_] - 1))}
