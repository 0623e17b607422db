"""Finds the token that a number of an app counts, and checks written amounts against it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, partial
from itertools import chain

from grail.calls.user_warnings import warn
from grail.client.apps.amount_declarations import PRICE_PATHS
from grail.client.arguments.amount_checks import (
    TokenLister,
    WrittenAmount,
    check_entries,
    iter_amount_texts,
    iter_number_cells,
)
from grail.client.arguments.bare_numbers import reject_bare_amounts
from grail.client.arguments.list_arguments import find_deploy_lists
from grail.client.guards.leaf_values import collect_numbers, iter_input_leaves, iter_row_leaves
from grail.client.lists.bare_cells import BareNumber
from grail.client.lists.entries import ParsedEntries, report_list_argument
from grail.client.prices.declarations import find_declared_price, has_number_price
from grail.client.prices.written_prices import WrittenPrices
from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import SATS, Description, Method
from grail.contract.compiled.description_checks.sales import resolve_pairs
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.abi.defined import RecordType
from grail.contract.datatypes.abi.scalars import APP, TOKEN
from grail.contract.datatypes.abi.types import AbiType, Leaf, join_path, prefix_errors
from grail.display.amounts import Denomination
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.user_input.amount_text import AmountText
from grail.wallet.amount_formatter import SHARES, Declarations, collect_token_numbers
from grail.wallet.amount_reader import (
    Asset,
    list_meant_assets,
    parse_amount,
    parse_pair_price,
    parse_price,
)
from grail.wallet.names import Labels


@dataclass(frozen=True)
class AmountTokens:
    """Knows which tokens the numbers of one app may count. Its checks raise `InvalidInput`.

    `read_state` returns the stored numbers of the app's fields, and that of its own token.
    """

    description: Description
    labels: Labels
    list_tokens: TokenLister
    read_state: Callable[[], tuple[Sequence[int], int]]
    get_declarations: Callable[[], Declarations]

    @property
    def written_prices(self) -> WrittenPrices:
        """The reader of the app's numbers that declare a `PriceOf`."""
        return WrittenPrices(self.labels, self.get_declarations(), self.get_token)

    def get_token(self, field: str) -> App:
        """Return the token in a field of the app. zkBTC also stands for sats."""
        number = collect_token_numbers(self.description.main_utxo, *self.read_state()).get(field)
        if number is None and field == SATS:
            return self.labels.zkbtc
        for token in self._find_token(number) if number else ():
            return token
        raise InvalidInput(f"{self.description.name}.{field} is not a token of this network")

    def find_declared(
        self, path: str, leaves: Iterable[Leaf] = (), leaf_path: str = ""
    ) -> Sequence[Asset] | None:
        """Return a number's declared asset in a list, which is empty if it is not an amount.

        Returns None if its token is unknown. `leaves` are those of the call or record that has the
        number at `leaf_path`.
        """
        declarations = self.get_declarations()
        if path not in declarations:
            return None
        if (name := declarations[path]) is None:
            return []
        tokens = collect_token_numbers(self.description.main_utxo, *self.read_state())
        tokens |= {leaf.path: leaf.number or 0 for leaf in leaves if leaf.type in (TOKEN, APP)}
        sibling = join_path(leaf_path.rpartition(".")[0], name)
        if number := tokens.get(sibling, tokens.get(name)):
            return self._find_token(number)
        return [None] if name == SATS else None

    def _find_token(self, number: int) -> list[App]:
        return [token for token in self.list_tokens([number]) if token.fe == number]

    def _find_sold(self, method: Method, name: str, inputs: Mapping[str, int]) -> list[App] | None:
        """Return the token that `Trades` gives a parameter, as `find_declared` does."""
        app = self.description
        if app.trades is None or method.name not in app.trades.actions:
            return None
        for sale in chain(*resolve_pairs(app, app.trades)):
            if (sale.method.name, sale.amount) != (method.name, name):
                continue
            if sale.direction and method.types[sale.direction] is TOKEN:
                return self._find_token(inputs[sale.direction])
            if not sale.direction or inputs[sale.direction] == sale.is_first:
                return self._find_token(sale.token(*self.read_state()))
        return None

    def read_price(self, text: str, of: App | None, pair: Sequence[Asset] = ()) -> int:
        """Read a price for the app, as `parse_price` does. It must be of the `pair`, if given."""
        labels = self.labels
        value, base, quote = parse_price(labels, text, of)
        if not pair and of is None:
            pair = [token for path in PRICE_PATHS for token in self.find_declared(path) or ()]
        if len(pair) == 2:
            return parse_pair_price(labels, text, *(token or labels.zkbtc for token in pair))
        # Only a warning, since an app may count prices in a token that it never holds.
        known = None, of, *self.list_tokens(())
        for token in filter(None, (token for token in (base, quote) if token not in known)):
            message = (
                f"{text:.80}: "
                f"this {labels.format_token(token)} is not a token of {self.description.name}. "
                f"Use the app's tokens; if the price is right, pass it as the integer {value}"
            )
            warn(UserWarning(message))
        return value

    def list_call_tokens(
        self, method: Method, inputs: Mapping[str, int], numbers: Iterable[int] = ()
    ) -> Collection[App]:
        """Return the tokens of the app, of a call's arguments, and with these stored numbers."""
        # A token in a list counts only for its own row.
        scalars = {n: t for n, t in method.types.items() if not isinstance(t, ListOf)}
        named = collect_numbers(iter_input_leaves(scalars, inputs), TOKEN)
        return self.list_tokens([*named, *numbers])

    def list_argument_tokens(
        self, method: Method, name: str, inputs: Mapping[str, int], numbers: Iterable[int] = ()
    ) -> Collection[App]:
        """Return the tokens that an argument may count: its declared one, or else the call's."""
        leaves = iter_input_leaves(method.types, inputs)
        declared = self.find_declared(f"{method.name}.{name}", leaves, name)
        if declared is None:
            return self.list_call_tokens(method, inputs, numbers)
        return [*filter(None, declared)]

    def check_argument(
        self, method: Method, name: str, value: object, inputs: Mapping[str, int]
    ) -> Iterator[WrittenAmount]:
        """Check an argument's written amounts. Yields those whose parameter states no token."""
        type_ = method.types[name]
        items = {name: (name, value)}
        if isinstance(value, ParsedEntries) and isinstance(type_, ListOf):
            scalars = {n: t for n, t in method.types.items() if not isinstance(t, ListOf)}
            is_record = len(type_.types) == 1 and isinstance(type_.types[0], RecordType)
            children = type_.types[0].children if is_record else type_.children
            paths = [join_path(f"{method.name}.{name}", child) for child in children]
            self._reject_bare_amounts(value, paths, [*iter_input_leaves(scalars, inputs)])
            list_tokens = partial(self.list_call_tokens, method, inputs)
            report_list_argument(check_entries(self.labels, value, list_tokens))
            is_row = len(type_.types) > 1 or isinstance(type_.types[0], RecordType)
            items = {
                f"{name}[{index}]": (f"{name}: {e.location}", [e.cells if is_row else e.cells[0]])
                for index, e in enumerate(value.entries)
            }
        is_list = name not in items
        prices = self.written_prices
        amounts = []
        totals = Counter[str]()
        for item_path, (label, item) in items.items():
            for column, cell in iter_number_cells(type_, item, name):
                if not isinstance(cell, AmountText):
                    totals[column] += cell
                    continue
                path = item_path + column.removeprefix(name)
                leaves = iter_input_leaves(method.types, inputs)
                stated = self.find_declared(f"{method.name}.{column}", leaves, path)
                stated = self._find_sold(method, column, inputs) if stated is None else stated
                expected: Collection[Asset] | None = stated
                if stated is None and not is_list:
                    expected = self.list_call_tokens(method, inputs)
                with prefix_errors(label):
                    prices.check_amount(f"{method.name}.{column}", cell)
                    units, token = parse_amount(self.labels, cell, expected)
                totals[column] += units
                if token is not None and stated is None:
                    assets = list_meant_assets(self.labels, cell, token)
                    amounts.append(WrittenAmount(label, units, token, 0, path, column, assets))
        for written in amounts:
            yield written._replace(column_total=totals[written.column]) if is_list else written

    def check_value(
        self, path: str, type_: AbiType, value: object, leaves: Sequence[Leaf] = ()
    ) -> None:
        """Check the written amounts in a value that is only stored or signed, beside `leaves`."""
        for cell_path, cell in iter_number_cells(type_, value, path):
            if isinstance(cell, AmountText):
                self.written_prices.check_amount(cell_path, cell)
                expected: Collection[Asset] | None
                expected = self.find_declared(cell_path, leaves, cell_path.partition(".")[2])
                if expected is None:
                    expected = self.list_tokens(collect_numbers(leaves, TOKEN))
                parse_amount(self.labels, cell, expected)

    def check_field_entries(
        self, parsed: ParsedEntries, inputs: Mapping[str, int], decimals: int = 0
    ) -> ParsedEntries:
        """Check a field's entries, given a deploy's inputs and decimals. See `check_entries`."""
        deploy = self.description.get_method(DEPLOY)
        shape = parsed.shape
        declarations = self.get_declarations()
        deploy_leaves = [*iter_input_leaves(deploy.types, inputs)]
        # Only a map's values have declarations. Those of a list field are its items'.
        items = find_deploy_lists(self.description).get(shape.name)
        paths = [f"{DEPLOY}.{items[0]}" if items else ""] * len(shape.keys)
        for index, column in enumerate(shape.values, len(shape.keys)):
            path = f"{DEPLOY}.{shape.name}"
            # Each field of a record is a column.
            if path not in declarations and find_declared_price(declarations, path) is None:
                path = join_path(path, column.name)
            paths.append(path)
            has_amount = any(declared.startswith(path) for declared in declarations)
            if not has_amount and not has_number_price(declarations, path):
                continue
            # One amount of each unit suffices for rows that name the same tokens.
            samples = {}
            for entry in parsed.entries:
                row = iter_row_leaves(shape.columns, (*entry.key, *entry.values))
                tokens = tuple(leaf for leaf in row if leaf.type is TOKEN)
                units = tuple((t.unit, t.raw) for t in iter_amount_texts(entry.cells[index]))
                samples[tokens, units] = entry
            for (tokens, _), entry in samples.items():
                with prefix_errors(shape.name, entry.location):
                    self.check_value(
                        path, column.abi, entry.cells[index], [*deploy_leaves, *tokens]
                    )
        self._reject_bare_amounts(parsed, paths, deploy_leaves, decimals)
        return check_entries(self.labels, parsed, partial(self.list_call_tokens, deploy, inputs))

    def reject_bare_items(
        self, parsed: ParsedEntries, inputs: Mapping[str, int], decimals: int
    ) -> None:
        """As `check_field_entries` for a list field, but check only its bare numbers."""
        first_item = find_deploy_lists(self.description)[parsed.shape.name][0]
        deploy_leaves = [*iter_input_leaves(self.description.get_method(DEPLOY).types, inputs)]
        self._reject_bare_amounts(parsed, [f"{DEPLOY}.{first_item}"], deploy_leaves, decimals)

    def _reject_bare_amounts(
        self,
        parsed: ParsedEntries,
        paths: Sequence[str],
        call_leaves: Sequence[Leaf],
        new_decimals: int = 0,
    ) -> None:
        """Raise `InvalidInput` for a bare number in entries, if its token has decimals.

        `paths` has the key of each column in the declarations.
        """
        columns = parsed.shape.columns
        declarations = self.get_declarations()

        @cache
        def find_token(path: str, leaf_path: str, tokens: tuple[Leaf, ...]) -> Denomination | None:
            if new_decimals and declarations[path] == SHARES:
                return Denomination("", new_decimals)
            assets = self.find_declared(path, [*call_leaves, *tokens], leaf_path) or ()
            scaled = [asset for asset in filter(None, assets) if asset in self.labels.decimals]
            return self.labels.get_denomination(scaled[0]) if scaled else None

        def find_cell_token(number: BareNumber) -> Denomination | None:
            index = number.field.position[0]
            inner_path = re.sub(r"^[^.\[]*", "", number.field.name)  # without the column's name
            path = paths[index] + inner_path
            if not declarations.get(path):
                return None
            entry = parsed.entries[number.entry_index]
            row = iter_row_leaves(columns, (*entry.key, *entry.values))
            tokens = tuple(leaf for leaf in row if leaf.type in (TOKEN, APP))
            return find_token(path, columns[index].name + inner_path, tokens)

        reject_bare_amounts(parsed, find_cell_token)
