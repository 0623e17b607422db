"""Where a coin's own tokens stand among its amounts, in simulations and traces.

A coin's `holds` has shares, the units of each of the pool's tokens, and sats. A coin that holds any
other token has one more amount for each of its fields of type `Token`, before the sats.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from grail.contract.abi.parsing import field_types
from grail.contract.abi.scalars import APP, TOKEN
from grail.protocol.charms.fact_list import IN, Fact, FieldRef, Name

Numbers = tuple[int, ...]
CoinNumbers = tuple[int, Numbers, Numbers]
"""A coin's kind, fields and `holds`."""


class Other(NamedTuple):
    """Stands in place of an index into `holds`, for a token that the pool does not name."""

    token: int


Place = int | Other


class Amounts(NamedTuple):
    """An app's `holds`: their least length, and each kind's fields that name a token.

    The pool holds the shares of the apps in its `app_fields` as a guarded coin holds its tokens.
    """

    width: int
    token_fields: Sequence[Sequence[int]]
    app_fields: Sequence[int] = ()

    @classmethod
    def of(cls, types: Iterable[Iterable[str]]) -> Amounts:
        """Read the names of each kind's types, as `CoinClass.means` has them."""
        kinds = [[*enumerate(field_types(tuple(names)))] for names in types]
        fields = [[at for at, type_ in each if type_ is TOKEN] for each in kinds]
        return cls(2 + len(fields[0]), fields, [at for at, type_ in kinds[0] if type_ is APP])

    def _own(self, kind: int) -> Sequence[int]:
        return self.token_fields[kind] if kind > 0 else () if kind else self.app_fields

    def named(self, kind: int, fields: Numbers) -> list[int]:
        """Return the tokens that a coin names beside the pool's fixed ones."""
        return [fields[at] for at in self._own(kind)]

    def facts(self, kind: int, j: int, fields: Numbers) -> dict[Fact, int]:
        """Return the facts that count a spent coin's own tokens, each with its token."""
        refs = (FieldRef(kind, j, at) for at in self._own(kind))
        return {Fact(Name.UNITS, (IN, kind, j, ref)): fields[ref.field] for ref in refs}

    def others(self, coin: CoinNumbers) -> dict[int, int]:
        """Return what a coin holds of tokens that the pool does not name."""
        kind, fields, holds = coin
        pairs = zip(self.named(kind, fields), holds[self.width - 1 : -1], strict=False)
        return {token: units for token, units in pairs if units}

    def holding(self, coin: CoinNumbers, others: Mapping[int, int]) -> Numbers:
        """Return a coin's `holds` with these other tokens. This is the inverse of `others`."""
        left = dict(others)
        more = [left.pop(token, 0) for token in self.named(*coin[:2])]
        return widened(coin[2], more) if any(more) else coin[2]

    def moved(
        self,
        coins: Iterable[CoinNumbers],
        paid: Iterable[tuple[int, Place, int]] = (),
        received: Iterable[tuple[Place, int]] = (),
    ) -> Moved:
        """Return the common order of amounts for the coins and payments of one call."""
        held = [token for coin in coins for token in self.others(coin)]
        held += [place.token for _, place, units in paid if units and isinstance(place, Other)]
        held += [place.token for place, _ in received if isinstance(place, Other)]
        return Moved(self, tuple(dict.fromkeys(held)))


class Moved(NamedTuple):
    """The amounts of one call: those of the pool, with one for each of `tokens` before the sats."""

    amounts: Amounts
    tokens: Numbers

    def holds(self, coin: CoinNumbers) -> Numbers:
        """Return what a coin holds, in this order."""
        held, holds = self.amounts.others(coin), coin[2]
        more = (held.get(token, 0) for token in self.tokens)
        return (*holds[: self.amounts.width - 1], *more, holds[-1])

    def paid(self, paid: Iterable[tuple[int, Place, int]]) -> list[tuple[int, int, int]]:
        """Return payments with their places in this order."""
        return [(owner, self.place(place) if units else 0, units) for owner, place, units in paid]

    def place(self, place: Place) -> int:
        """Return a place in this order."""
        sats = self.amounts.width - 1
        if isinstance(place, Other):
            return sats + self.tokens.index(place.token)
        return place + len(self.tokens) * (place == sats)


def widened(holds: Sequence[int], more: Iterable[int]) -> Numbers:
    """Return amounts, or their tokens, with more of them before the sats."""
    return (*holds[:-1], *more, holds[-1])
