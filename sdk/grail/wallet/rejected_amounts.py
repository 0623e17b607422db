"""Repeats a rejection's numbers in whole tokens. They go into its hint: programs match messages."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import CoinClass, Description
from grail.contract.datatypes.abi.scalars import APP, TOKEN
from grail.contract.datatypes.abi.types import Leaf, Scalar, join_path
from grail.contract.language.failed_operation import IN_MAIN_UTXO, FailedOperation
from grail.display.amounts import Denomination, amount
from grail.errors import Unsatisfied, escaped
from grail.wallet.amount_formatter import SHARES, AmountFormatter
from grail.wallet.named_values import TokenName

_AMOUNT_HINT = "_amount_hint"

_SUBSCRIPT = re.compile(r"\[[^][]*\]")
_SUM = re.compile(r"[\w. +-]+")


@dataclass(frozen=True)
class CallAmounts:
    """Knows the declared tokens of the numbers in one call, by the names that rules give them.

    `arguments` has stored numbers, and `coins` the kind and the stored fields of each coin.
    """

    description: Description
    formatter: AmountFormatter
    name_token: Callable[[int], TokenName | None]
    method_name: str
    arguments: Mapping[str, Any]
    coins: Iterable[tuple[int, Iterable[int]]]

    def add_hint(self, error: Unsatisfied, operation: FailedOperation) -> None:
        """Add the operation to the hint, if it counts a token with decimals."""
        left_tokens = self._collect_tokens(operation.left.name)
        right_tokens = self._collect_tokens(operation.right.name)
        # An undeclared side, such as a constant limit, counts what the other side does.
        match [*(left_tokens or right_tokens)], [*(right_tokens or left_tokens)]:
            case [Denomination() as left], [Denomination() as right] if (
                left.decimals or right.decimals
            ):
                texts = amount(operation.left.value, left), amount(operation.right.value, right)
                text = escaped(operation.describe(*texts))
                if text not in str(error):
                    vars(error)[_AMOUNT_HINT] = text
                    error.hint = f"{error.hint}; {text}" if error.hint else text

    def correct_token(self, name: str, inferred: Denomination) -> Denomination | None:
        """Return the token that a message names: the inferred one, unless another is declared."""
        match [*self._collect_tokens(name)]:
            case [None]:
                return None
            case [Denomination() as declared] if declared.name != inferred.name:
                # Messages count zkBTC in sats.
                return Denomination("zkBTC", 0) if declared.name == "zkBTC" else declared
        return inferred

    def _collect_tokens(self, formula: str) -> set[Denomination | None]:
        """Return what the terms of a name or a sum count. None stands for `AmountOf(None)`."""
        formula = _SUBSCRIPT.sub("", formula)
        if not _SUM.fullmatch(formula):
            return set()
        tokens: set[Denomination | None] = set()
        for term in re.split(" [+-] ", formula):
            if term.endswith(IN_MAIN_UTXO):
                held = self.formatter.resolve_token(term.removesuffix(IN_MAIN_UTXO))
                tokens.update([held] if held else [])
                continue
            # A rule does not say whose `amount` it means, so all of that name must agree.
            meanings = set(self._iter_meanings(term))
            if len(meanings) == 1:
                tokens.update(*meanings)
        return tokens

    def _iter_meanings(self, name: str) -> Iterator[tuple[Denomination | None, ...]]:
        """Yield the token of each number with this name; nothing in the tuple if it is unknown."""
        formatter = self.formatter
        for root, leaves in self._scopes:
            if name not in leaves or leaves[name].type in (TOKEN, APP):
                continue
            default = SHARES if (root, name) == (DEPLOY, "shares") else ""
            declared = formatter.declarations.get(join_path(root, name), default)
            if declared is None:
                yield (None,)
                continue
            paths = join_path(name.rpartition(".")[0], declared), declared
            scopes = [
                {declared: self.name_token(leaves[path].number or 0)}
                for path in paths
                if path in leaves and leaves[path].type in (TOKEN, APP)
            ]
            token = formatter.resolve_token(declared, scopes)
            yield () if token is None else (token,)

    @cached_property
    def _scopes(self) -> list[tuple[str, dict[str, Leaf]]]:
        """The leaves of the arguments, of the maps and of each coin, with their paths' root."""
        scopes = [
            (self.method_name, self._iter_argument_leaves()),
            (DEPLOY, self._iter_map_leaves()),
        ]
        for kind, fields in self.coins:
            coin_class = self.description.coins[kind]
            scopes.append(
                (coin_class.name if kind else DEPLOY, _iter_coin_leaves(coin_class, fields))
            )
        return [(root, {leaf.path: leaf for leaf in leaves}) for root, leaves in scopes]

    def _iter_argument_leaves(self) -> Iterator[Leaf]:
        method = self.description.methods.get(self.method_name)
        for name, type_ in method.types.items() if method else ():
            number = self.arguments.get(name)
            if isinstance(type_, Scalar) and isinstance(number, int):
                yield from type_.leaves(number, name)

    def _iter_map_leaves(self) -> Iterator[Leaf]:
        for shape in self.description.maps:
            is_record = [column.name for column in shape.values] != ["value"]
            for column in shape.values:
                path = join_path(shape.name, column.name) if is_record else shape.name
                yield from column.abi.leaves(None, path)


def _iter_coin_leaves(coin_class: CoinClass, fields: Iterable[int]) -> Iterator[Leaf]:
    columns = zip(dict(coin_class.fields), coin_class.lists, coin_class.types, fields, strict=False)
    for name, list_name, type_, number in columns:
        yield from type_.leaves(number, name)
        if list_name:  # an item at an unknown position
            yield from type_.leaves(None, list_name)


def get_amount_hint(error: Unsatisfied) -> str:
    """Return the part of a rejection's hint that has its numbers in whole tokens, or ""."""
    return str(vars(error).get(_AMOUNT_HINT, ""))
