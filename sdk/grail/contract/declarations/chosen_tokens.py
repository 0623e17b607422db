"""Tokens that a call chooses: `self.reserves[i]`, a parameter, or a field of a guarded coin.

An app holds only the tokens that the fields of its pool name. The circuit compares a chosen token
with each of them, and refuses the call if none is equal. A deploy proves that those tokens differ,
so exactly one is equal. The circuit then reads or changes the units of that token, with no branch.
`grail.contract.any_token` extends this to apps whose coins name tokens of their own.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from grail.contract.values import Number, Token, as_number
from grail.protocol.charms.fact_list import FieldRef
from grail.zk.circuit import Field, enforce_zero
from grail.zk.gadgets.bits import Bool, equal
from grail.zk.gadgets.integers import UInt, select_uint


@dataclass(frozen=True, slots=True)
class Chosen:
    """A token that is unknown when the app is compiled.

    `among` has each token of the app, with the condition that it is the chosen one.
    """

    wires: frozenset[tuple[int, int]]
    among: tuple[tuple[FieldRef | str, Bool], ...] = field(compare=False)

    @classmethod
    def of(cls, token: Token, named: Iterable[Token]) -> Chosen:
        """Add the rule that a token is one of those that the pool names."""
        among = tuple((each.ref, equal(token.field, each.field)) for each in named if each.ref)
        count = sum((yes.field for _, yes in among), Field.constant(0))
        enforce_zero(count - 1, f"{token.field.name or 'this'} is none of the app's tokens")
        return cls(frozenset(token.field.terms.items()), among)

    def otherwise(self, units: Units) -> UInt:  # noqa: ARG002 -- `AnyToken` reads them
        """Return the token's units, if it is none of the pool's tokens."""
        return UInt.constant(0)

    def keep(self, units: Units, amount: Number) -> None:
        """Set the units that `otherwise` returns."""


class Units(dict[Any, Number]):
    """Amounts by token. The key may be a `Chosen` token, which stands for one of the other keys."""

    def __init__(self) -> None:
        """`others` has tokens that the pool need not name, and `lines` where each last changed."""
        super().__init__()
        self.others: dict[Any, Number] = {}
        self.lines: dict[Any, tuple[str, int]] = {}

    def __getitem__(self, token: object) -> Number:
        if not isinstance(token, Chosen):
            return super().__getitem__(token)
        found = token.otherwise(self)
        for ref, yes in token.among:
            found = select_uint(yes, self[ref].uint, found)
        return Number(found)

    def __setitem__(self, token: object, amount: Number) -> None:
        if not isinstance(token, Chosen):
            super().__setitem__(token, amount)
            return
        token.keep(self, amount)
        for ref, yes in token.among:
            self[ref] = Number(select_uint(yes, amount.uint, self.get(ref, as_number(0)).uint))
