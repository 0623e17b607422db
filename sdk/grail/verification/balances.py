"""What a coin holds during one run, by token."""

from __future__ import annotations

from grail.verification.model import OTHER_BALANCES, Model, Tables, TokenKey
from grail.verification.numbers import Num
from grail.verification.paths import Unreadable
from grail.verification.smt.terms import Term, Terms


class SymbolicBalances:
    """A coin's amounts. Those of tokens that no field names are rows of a table in `tables`.

    Such tokens are unknown and may be equal, which the table accounts for without a branch.
    """

    def __init__(self, model: Model, holds: Terms, tables: Tables) -> None:
        self._model = model
        self._amounts = list(map(Num, holds))
        self._tables = tables

    def _check_has_table(self) -> None:
        if OTHER_BALANCES not in self._tables:
            raise Unreadable("a token that no field names, in a guarded coin")

    def __getitem__(self, key: TokenKey) -> Num:
        if not isinstance(key, Term):
            return self._amounts[key]
        self._check_has_table()
        return Num(self._tables[OTHER_BALANCES].get_row((key,))[1])

    def __setitem__(self, key: TokenKey, amount: Num) -> None:
        if not isinstance(key, Term):
            self._amounts[key] = amount
            return
        self._check_has_table()
        self._tables[OTHER_BALANCES] = self._tables[OTHER_BALANCES].put((key,), [amount.term])

    def list_amounts(self) -> Terms:
        """Return the amounts in the order of `Coin.holds`."""
        if OTHER_BALANCES not in self._tables:
            return tuple(amount.term for amount in self._amounts)
        return tuple(self[key].term for key in self._model.token_keys)
