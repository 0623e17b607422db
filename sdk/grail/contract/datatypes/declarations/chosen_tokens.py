"""Tokens that a call chooses: `self.reserves[i]`, a parameter, or a field of a guarded coin.

An app holds only the tokens that the fields of its pool name. The circuit compares a chosen token
with each of them, and refuses the call if none is equal. A deploy proves that those tokens differ,
so exactly one is equal. The circuit then reads or changes the units of that token, with no branch.
`grail.contract.app_class.any_token` extends this to apps whose coins name tokens of their own.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from grail.contract.datatypes.values import Number, Token, as_number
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
    def of(cls, token: Token, app_tokens: Iterable[Token]) -> Chosen:
        """Constrain a token to be one of those that the main UTXO names."""
        matches = tuple(
            (app_token.ref, equal(token.field, app_token.field))
            for app_token in app_tokens
            if app_token.ref
        )
        count = sum((is_match.field for _, is_match in matches), Field.constant(0))
        enforce_zero(count - 1, f"{token.field.name or 'this'} is none of the app's tokens")
        return cls(frozenset(token.field.terms.items()), matches)

    def get_other_balance(self, units: Units) -> UInt:  # noqa: ARG002 -- `AnyToken` reads them
        """Return the token's units, if it is none of the main UTXO's tokens."""
        return UInt.constant(0)

    def set_other_balance(self, units: Units, amount: Number) -> None:
        """Set the units that `get_other_balance` returns."""


class Units(dict[Any, Number]):
    """Amounts by token. The key may be a `Chosen`, which equals one of the other keys."""

    def __init__(self) -> None:
        """`others` has tokens that the app need not name, and `lines` each one's last change."""
        super().__init__()
        self.others: dict[Any, Number] = {}
        self.lines: dict[Any, tuple[str, int]] = {}

    def __getitem__(self, token: object) -> Number:
        if not isinstance(token, Chosen):
            return super().__getitem__(token)
        balance = token.get_other_balance(self)
        for ref, is_match in token.among:
            balance = select_uint(is_match, self[ref].uint, balance)
        return Number(balance)

    def __setitem__(self, token: object, amount: Number) -> None:
        if not isinstance(token, Chosen):
            super().__setitem__(token, amount)
            return
        token.set_other_balance(self, amount)
        for ref, is_match in token.among:
            self[ref] = Number(select_uint(is_match, amount.uint, self.get(ref, as_number(0)).uint))
