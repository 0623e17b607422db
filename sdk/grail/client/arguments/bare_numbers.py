"""Rejects a table whose amounts have no unit: its 500 may be 500 USD, or 0.0005 USD."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from grail.client.lists.bare_cells import BareNumber
from grail.client.lists.entries import ParsedEntries
from grail.display.amounts import Denomination
from grail.errors import InvalidInput


def reject_bare_amounts(
    parsed: ParsedEntries, find_token: Callable[[BareNumber], Denomination | None]
) -> None:
    """Raise `InvalidInput` for a bare number whose declared token has decimals.

    `find_token` returns that token. The token of a new app has no name yet.
    """
    tokens = {number: token for number in parsed.bare_numbers if (token := find_token(number))}
    if not tokens:
        return
    first, token = next(iter(tokens.items()))
    location = parsed.entries[first.entry_index].location
    label = token.name or "the app's token"
    raise InvalidInput(
        f"{parsed.shape.name}: {location}: {first.field.name} has no unit, "
        f"but {label} has {token.decimals} decimals",
        hint=_suggest_units(parsed, tokens),
    ).with_code("ambiguous_amount")


def _suggest_units(parsed: ParsedEntries, tokens: Mapping[BareNumber, Denomination]) -> str:
    first, token = next(iter(tokens.items()))
    name = token.name
    units_hint = f"if the list counts the smallest units, pass {_format_amounts(parsed, 'units')}"
    if not name:
        return f"multiply whole tokens by {token.scale:,} first; {units_hint}"

    # `Amounts` gives one token to one column.
    if parsed.has_unit:
        return f'write the unit after each number of this column, as in "5 {name}" or "5 units"'
    if len({(number.field, each) for number, each in tokens.items()}) > 1:
        return f'write the token after each amount, as in "5 {name}"; {units_hint}'

    field = "" if first.field.name == "value" else first.field.name
    whole_tokens = _format_amounts(parsed, name, field)
    return f"if the list counts whole {name}, pass {whole_tokens}; {units_hint}"


def _format_amounts(parsed: ParsedEntries, unit: str, field: str = "") -> str:
    """Return the code that gives a list its unit. Only a file has a spelling for the shell."""
    arguments = f'"{unit}", field="{field}"' if field else f'"{unit}"'
    if not parsed.is_imported:
        return f"grail.Amounts(rows, {arguments})"
    options = f"{unit}:{field}" if field else unit
    return f"grail.Amounts(file, {arguments}) or @FILE:{options}"
