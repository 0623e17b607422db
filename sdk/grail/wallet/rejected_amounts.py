"""Repeats a rejection's numbers in whole tokens. They go into its hint: programs match messages."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import CoinClass, Description, Method
from grail.contract.datatypes.abi.scalars import APP, TOKEN, Integer
from grail.contract.datatypes.abi.types import Leaf, Scalar, join_path
from grail.contract.language.failed_operation import IN_MAIN_UTXO, MINUS, FailedOperation
from grail.display.amounts import NO_LIMIT_TEXT, Denomination, PriceScale, format_amount_or_no_limit
from grail.errors import Unsatisfied, escaped
from grail.wallet.amount_formatter import SHARES, AmountFormatter
from grail.wallet.named_values import TokenName

_AMOUNT_HINT = "_amount_hint"

_SUBSCRIPT = re.compile(r"\[[^][]*\]")
_NAME = re.compile(r"[\w.]+")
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
        """Add the amounts that count tokens with decimals to the hint, and how to get the most."""
        self._add_operation(error, operation)
        if advice := self._describe_arguments(operation, f"{error} {error.hint}"):
            error.hint = f"{error.hint}; {advice}" if error.hint else advice

    def _describe_arguments(self, operation: FailedOperation, known_text: str) -> str:
        """Name the call's declared amounts, unless the failed rule is about something else."""
        method = self.description.methods.get(self.method_name)
        if method is None or operation.relation in ("", "other than"):
            return ""
        texts = dict(self._iter_declared_arguments(method))
        left_names = set(_NAME.findall(operation.left.name))
        right_names = set(_NAME.findall(operation.right.name))
        numbers = {name for name, type_ in method.types.items() if isinstance(type_, Integer)}
        if named := numbers & (left_names | right_names):
            texts = {name: text for name, text in texts.items() if name in named}
        clauses = [
            f"{name} {'has' if text == NO_LIMIT_TEXT else 'is'} {text}"
            for name, text in texts.items()
            if text not in known_text
        ]
        # On the right of a comparison is a limit, such as `min_out`.
        is_too_large = operation.relation == MINUS or (
            operation.relation in ("at most", "less than") and right_names.isdisjoint(texts)
        )
        is_private = method.private or any(type_.is_secret for type_ in method.types.values())
        takes_max = method.is_action and method.name != DEPLOY and not is_private
        if len(texts) == 1 and is_too_large and takes_max:
            clauses.append(f'for the largest {min(texts)} that passes, write "max"')
        return "; ".join(clauses)

    def _iter_declared_arguments(self, method: Method) -> Iterator[tuple[str, str]]:
        """Yield each public parameter that counts a token with decimals, and its amount."""
        root, leaves = self._scopes[0]
        for name, type_ in method.types.items():
            if isinstance(type_, Integer) and name in leaves and name not in method.private:
                match self._find_meaning(root, leaves, name):
                    case (Denomination() as token,) if token.decimals:
                        units = type_.to_python(leaves[name].number or 0)
                        yield name, format_amount_or_no_limit(units, token)

    def _add_operation(self, error: Unsatisfied, operation: FailedOperation) -> None:
        if text := self._describe_prices(operation):
            vars(error)[_AMOUNT_HINT] = text
            error.hint = f"{error.hint}; {text}" if error.hint else text
            return
        left_tokens = self._collect_tokens(operation.left.name)
        right_tokens = self._collect_tokens(operation.right.name)
        # An undeclared side, such as a constant limit, counts what the other side does.
        match [*(left_tokens or right_tokens)], [*(right_tokens or left_tokens)]:
            case [Denomination() as left], [Denomination() as right] if (
                left.decimals or right.decimals
            ):
                left_text = format_amount_or_no_limit(operation.left.value, left)
                right_text = format_amount_or_no_limit(operation.right.value, right)
                text = escaped(operation.describe(left_text, right_text))
                if text not in str(error):
                    vars(error)[_AMOUNT_HINT] = text
                    error.hint = f"{error.hint}; {text}" if error.hint else text

    def _describe_prices(self, operation: FailedOperation) -> str:
        """Return the operation in prices, if its sides declare one `PriceOf` and no amount."""
        sides = operation.left, operation.right
        if any(self._collect_tokens(side.name) for side in sides):
            return ""
        match [*{scale for side in sides for scale in self._iter_price_scales(side.name)}]:
            case [PriceScale() as scale]:
                return escaped(operation.describe(*(scale.format_price(s.value) for s in sides)))
        return ""

    def _iter_price_scales(self, name: str) -> Iterator[PriceScale | None]:
        """Yield the scale of each number with this name; None for one that is no price."""
        name = _SUBSCRIPT.sub("", name)
        paths = [join_path(root, name) for root, leaves in self._scopes if name in leaves]
        if name.endswith(".value"):  # of a signed price
            paths.append(join_path(self.method_name, name.removesuffix(".value")))
        return map(self.formatter.find_price_scale, paths)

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
        for root, leaves in self._scopes:
            if name in leaves and leaves[name].type not in (TOKEN, APP):
                yield self._find_meaning(root, leaves, name)

    def _find_meaning(
        self, root: str, leaves: Mapping[str, Leaf], name: str
    ) -> tuple[Denomination | None, ...]:
        default = SHARES if (root, name) == (DEPLOY, "shares") else ""
        declared = self.formatter.declarations.get(join_path(root, name), default)
        if declared is None:
            return (None,)
        paths = join_path(name.rpartition(".")[0], declared), declared
        scopes = [
            {declared: self.name_token(leaves[path].number or 0)}
            for path in paths
            if path in leaves and leaves[path].type in (TOKEN, APP)
        ]
        token = self.formatter.resolve_token(declared, scopes)
        return () if token is None else (token,)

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
                yield from type_.iter_leaves(number, name)

    def _iter_map_leaves(self) -> Iterator[Leaf]:
        for shape in self.description.maps:
            is_record = [column.name for column in shape.values] != ["value"]
            for column in shape.values:
                path = join_path(shape.name, column.name) if is_record else shape.name
                yield from column.abi.iter_leaves(None, path)


def _iter_coin_leaves(coin_class: CoinClass, fields: Iterable[int]) -> Iterator[Leaf]:
    columns = zip(dict(coin_class.fields), coin_class.lists, coin_class.types, fields, strict=False)
    for name, list_name, type_, number in columns:
        yield from type_.iter_leaves(number, name)
        if list_name:  # an item at an unknown position
            yield from type_.iter_leaves(None, list_name)


def get_amount_hint(error: Unsatisfied) -> str:
    """Return the part of a rejection's hint that has its numbers in whole tokens, or ""."""
    return str(vars(error).get(_AMOUNT_HINT, ""))
