"""Amounts in a view, and the fields for them. `web/amounts.js` reads these fields."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace

from grail.client.overview.units import ViewUnits
from grail.display import Html, tag
from grail.display.key_figures import (
    Unit,
    abbreviate_id,
)
from grail.page.forms import render_amount_field, render_labelled_field

NO_LIMIT = "no limit"
"""A field's text for the largest 64-bit integer. `web/typed_fields.py` reads it."""

_BALANCE = tag("span", class_="balance")
_BALANCE_MAX = Html(" " + tag("button", "Max", type="button", class_="max"))
_SEARCHED_MAX = Html(
    tag("span", class_="available")
    + " "
    + tag("button", "Max", type="button", class_="max", disabled="")
)


def render_holdings(units: ViewUnits, holdings: Mapping[str, int]) -> Html:
    """Render one amount on each line."""
    return Html(
        "".join(units.get_unit(name).render_amount(held) for name, held in holdings.items())
    )


def render_token_select(name: str, label: str, units: Iterable[Unit]) -> Html:
    """Render a field that offers these tokens."""
    options = (unit.render_option(abbreviate_id(unit.name)) for unit in units)
    return render_labelled_field(label, tag("select", *options, name=name))


def render_unit_field(
    name: str,
    label: str,
    units: Sequence[Unit],
    *,
    unit_from: str = "",
    picker: str = "",
    value: str = "",
    is_paid_in: bool = True,
    max_path: str = "",
    takes_max: bool = False,
) -> Html:
    """Render a field in which a bare number counts the unit beside it.

    That is the only one of `units`, or the one that the form's `unit_from` names. A `picker`
    for the token replaces the unit's label. Only an amount that `is_paid_in` has the wallet's
    balance and Max, since these say nothing about what can be withdrawn or borrowed. With the
    API's `max_path`, `web/max.js` asks the server instead, and shows no Max for a limit. If the
    form's route `takes_max`, Max enters the word "max".
    """
    control = tag(
        "input",
        name=name,
        value=value,
        required="",
        placeholder="0",
        inputmode="decimal",
        aria_label=label,
        **({"data_max": max_path} if max_path else {}),
    )
    limits = []
    if max_path:
        limits = [_BALANCE, _SEARCHED_MAX]
    elif is_paid_in:
        limits = [_BALANCE, _BALANCE_MAX]
    attributes = {"data_paid_in": ""} if is_paid_in else {}
    if takes_max:
        attributes["data_takes_max"] = ""
    return render_amount_box(label, control, units, unit_from, picker, limits=limits, **attributes)


def render_integer_field(name: str, label: str, value: str, max_path: str) -> Html:
    """Render a field for a number without a unit. It gets a Max if the call pays that number."""
    if not max_path:
        return render_amount_field(name, label, value=value)
    field = render_amount_field(name, label, value=value, data_max=max_path)
    return tag("div", field, tag("small", _SEARCHED_MAX), class_="integer-field")


def render_number_field(
    name: str, label: str, units: Sequence[Unit], value: str, max_path: str = ""
) -> Html:
    """Render a field for a number of unknown meaning. The user must pick or type its unit.

    No choice is a safe default: 144 may count blocks, and 100 may be a price in whole tokens.
    """
    choices = [Unit("", 0, "Choose a unit", "", ""), Unit("", 0, "plain number", "units", "units")]
    choices += [replace(unit, suffix=unit.suffix or unit.name) for unit in units]
    if value and value != NO_LIMIT:
        value = f"{value} units"  # so that no choice scales a default
    picker = tag("select", *(unit.render_option() for unit in choices), aria_label="Unit")
    return render_unit_field(
        name, label, choices, picker=picker, value=value, is_paid_in=False, max_path=max_path
    )


def render_amount_box(
    label: str,
    control: Html,
    units: Sequence[Unit],
    unit_from: str,
    picker: str,
    *,
    limits: Sequence[Html] = (_BALANCE,),
    **attributes: str,
) -> Html:
    """Render the box around an amount's input or output. See `render_unit_field`."""
    balance = tag("small", *limits) if limits else ""
    unit_label = picker or tag("span", "" if unit_from else units[0].label, class_="symbol")
    unit = tag("span", tag("span", aria_hidden="true"), unit_label, class_="unit")
    return tag(
        "div",
        tag("div", tag("span", label, class_="label"), balance, class_="split"),
        tag("div", control, unit, class_="split"),
        class_="amount",
        data_units=json.dumps([*map(asdict, units)]),
        data_unit_from=unit_from,
        **attributes,
    )
