"""Key figures and their units, for the web UI and for cards in notebooks."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from fractions import Fraction
from typing import NamedTuple

from grail.display.amounts import Denomination, format_amount
from grail.markup import Html, card, join, tag

HASH = re.compile(r"[0-9a-f]{64}")

ID = re.compile(r"(?:[tn]/)?([0-9a-f]{64})[/:][0-9a-f]{64}")

_THOUSANDS_WITH_ONE_COMMA = re.compile(r"-?[0-9]{1,3},[0-9]{3}")

_FIELDS_IN_PATH = re.compile(r"^[\w.]+|(?<=\])\.[\w.]+")


def abbreviate_id(name: str) -> str:
    """Abbreviate the id of an unnamed token or app. Return any other name unchanged."""
    match = ID.fullmatch(name)
    return f"unnamed {match[1][:8]}\N{HORIZONTAL ELLIPSIS}" if match else name


def abbreviate_hashes(text: str) -> str:
    """Abbreviate each txid or other hash in a text."""
    return HASH.sub(lambda match: f"{match[0][:10]}\N{HORIZONTAL ELLIPSIS}", text)


def abbreviate_token(token: Denomination) -> Denomination:
    """As `abbreviate_id`, and keep the token's decimals."""
    return Denomination(abbreviate_id(token.name), token.decimals)


def format_field_label(path: str) -> str:
    """Replace the underscores in a field's name or path by spaces. Keys and tokens keep theirs."""
    return _FIELDS_IN_PATH.sub(lambda match: match[0].replace("_", " ").strip(), path)


def format_label(identifier: str) -> str:
    """Turn a name such as `add_liquidity` into a label."""
    words = format_field_label(identifier)
    return words[:1].upper() + words[1:]


def format_figure(number: int | Fraction) -> str:
    """Format an integer in full, and a fraction with about five significant digits."""
    magnitude = abs(Fraction(number))
    if magnitude.denominator == 1 or magnitude >= 10_000:
        return f"{round(number):,}"
    decimals = 4 + len(str(int(1 / magnitude))) if magnitude < 1 else 5 - len(str(int(magnitude)))
    return f"{float(number):,.{decimals}f}".rstrip("0").rstrip(".")


def format_decimal_figure(number: Fraction) -> str:
    """As `format_figure`, for a price or an amount that may have decimals."""
    return disambiguate_figure(format_figure(number), number)


def disambiguate_figure(text: str, number: float | Fraction) -> str:
    """Give a rounded number such as `1,500` two decimals, since calls reject it as ambiguous."""
    return f"{float(number):,.2f}" if _THOUSANDS_WITH_ONE_COMMA.fullmatch(text) else text


class Figure(NamedTuple):
    """A key figure. Its tooltip has the `exact` value, and its `note` follows the unit."""

    label: str
    number: str
    unit: str = ""
    exact: str = ""
    note: str = ""


def render_card_figures(figures: Iterable[Figure], chart: str = "") -> Html:
    """Render key figures for a notebook. The first one is large."""
    items = []
    for figure in figures:
        value = join(card.quantity(figure.number, figure.unit), figure.note, separator=" ")
        items.append(card.figure(figure.label, value, exact=figure.exact))
    return card.figures(*items, kind="lead", chart=chart)


def render_figure(label: str, number: str, unit: str = "", exact: str = "", note: str = "") -> Html:
    """Render a `Figure` for the web UI."""
    value = tag("dd", number, " ", tag("small", unit), note, title=exact)
    return tag("div", tag("dt", label), value)


@dataclass(frozen=True)
class Unit:
    """How a view counts the token `name`: it shows `label`, and sends a number with `suffix`."""

    name: str
    decimals: int
    label: str
    suffix: str
    id: str

    @property
    def denomination(self) -> Denomination:
        """The token's name and the decimals in this view."""
        return Denomination(self.name, self.decimals)

    def render_option(self, text: str = "", **attributes: str) -> Html:
        """Render an option of a select. The form sends the token's id, since names can pass on."""
        return tag(
            "option", text or self.label, value=self.name, data_token_id=self.id, **attributes
        )

    def render_amount(self, units: int) -> Html:
        """Render an exact amount."""
        number = self.denomination.format_number(units)
        return tag("div", number, " ", tag("span", self.label, class_="soft"))

    def render_quantity(self, units: int) -> Html:
        """Render an exact amount for a notebook."""
        return card.quantity(self.denomination.format_number(units), self.label)

    def render_figure(self, label: str, units: int) -> Html:
        """Render a rounded amount as a key figure of the web UI."""
        return render_figure(*self.to_figure(label, units))

    def to_figure(self, label: str, units: int) -> Figure:
        """Round an amount for a key figure."""
        number = Fraction(units, self.denomination.scale)
        rounded = format_decimal_figure(number) if self.decimals else format_figure(number)
        exact = format_amount(units, abbreviate_token(self.denomination))
        return Figure(label, rounded, self.label, exact)
