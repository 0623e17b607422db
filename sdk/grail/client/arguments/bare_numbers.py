"""Rejects a table whose amounts have no unit: its 500 may be 500 USD, or 0.0005 USD."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from grail.client.lists.entries import BareNumber, ParsedEntries
from grail.display.amounts import Denomination
from grail.errors import InvalidInput

_UNITS_HINT = (
    'if the list counts the smallest units, pass grail.Amounts(file, "units") or @FILE:units'
)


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
    if not name:
        return f"multiply whole tokens by {token.scale:,} first; {_UNITS_HINT}"
    # `Amounts` gives one token to one column.
    if parsed.has_unit:
        return f'write the unit after each number of this column, as in "5 {name}" or "5 units"'
    if len({(number.field, each) for number, each in tokens.items()}) > 1:
        return f'write the token after each amount, as in "5 {name}"; {_UNITS_HINT}'
    code = f'grail.Amounts(file, "{name}")'
    reference = f"@FILE:{name}"
    if first.field.name != "value":
        code = f'grail.Amounts(file, "{name}", field="{first.field.name}")'
        reference += f":{first.field.name}"
    return f"if the list counts whole {name}, pass {code} or {reference}; {_UNITS_HINT}"
