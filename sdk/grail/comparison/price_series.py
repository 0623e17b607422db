"""The result of `grail.read_prices`: a list of prices, a table and a chart."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, time
from decimal import Decimal
from fractions import Fraction
from typing import Any, overload

from grail.display import Cell, Html, Table, import_pandas
from grail.display.key_figures import disambiguate_figure
from grail.display.small_chart import render_small_history
from grail.errors import InvalidInput
from grail.markup import NumberText
from grail.markup.long_tables import select_ends
from grail.user_input.short_repr import format_input

MAX_CHART_POINTS = 200
"""A chart has about this many points, so that a saved notebook stays small."""


@dataclass(frozen=True, repr=False)
class PriceSeries(Table, Sequence[float]):
    """A sequence of prices, from the oldest to the newest. A slice keeps its times.

    - `times`: the time of each price in UTC, or None if the source has no times.
    - `about`: what was read and what was guessed. It is empty for a plain list of numbers.
    """

    path: Sequence[float]
    times: Sequence[datetime] | None = None
    about: str = ""

    def __len__(self) -> int:
        return len(self.path)

    def __iter__(self) -> Iterator[float]:
        return iter(self.path)

    @overload
    def __getitem__(self, index: int) -> float: ...
    @overload
    def __getitem__(self, index: slice) -> PriceSeries: ...
    def __getitem__(self, index: int | slice) -> float | PriceSeries:
        if isinstance(index, slice):
            return PriceSeries(self.path[index], self.times and self.times[index])
        return self.path[index]

    def with_unit(self, unit: str) -> list[str]:
        """Return the prices as `wallet.set_price` takes them, such as "1987.5 USD per ETH".

        `unit` names both tokens, as in "USD per ETH". Raises `InvalidInput`.
        """
        if not isinstance(unit, str) or "per" not in unit.split()[1:-1]:
            raise InvalidInput(
                f"with_unit: got {format_input(unit)}, expected a unit of the form TOKEN per TOKEN",
                hint='write with_unit("USD per ETH") if the numbers are the price of one ETH',
            )
        return [f"{_to_decimal(price):f} {unit.strip()}" for price in self.path]

    def to_frame(self) -> Any:
        """A DataFrame with the column `price`, and `time` if the times are known."""
        times = {"time": self.times} if self.times else {}
        return import_pandas().DataFrame(times | {"price": self.path})

    def _title(self) -> str:
        title = self.about or f"{len(self):,} {'price' if len(self) == 1 else 'prices'}"
        if len(self) < 2:
            return title
        lowest = _format_price(min(self.path))
        highest = _format_price(max(self.path))
        return f"{title}\nlowest {lowest}, highest {highest}"

    def _head(self) -> Sequence[str]:
        return ("time" if self.times else "step", "price")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self._format_rows(range(len(self)))

    def _select_rows(self) -> tuple[Sequence[Sequence[Cell]], int]:
        steps, omitted = select_ends(range(len(self)))
        return self._format_rows(steps), omitted

    def _format_rows(self, steps: Sequence[int]) -> list[Sequence[Cell]]:
        labels: Sequence[Cell] = steps
        if self.times:
            time_format = _choose_time_format(self.times)
            labels = [f"{self.times[step]:{time_format}}" for step in steps]
        prices = (NumberText(_format_price(self.path[step])) for step in steps)
        return [*zip(labels, prices, strict=True)]

    def _picture(self) -> Html:
        if len(self) < 2:
            return Html("")
        start, end = (str(label) for label, _ in self._format_rows([0, len(self) - 1]))
        points = [*map(Fraction, _keep_extremes(self.path))]
        return render_small_history("price", points, start, end)


def _to_decimal(price: float) -> Decimal:
    """Return the shortest number that is this float. Those are the digits of its file."""
    return Decimal(repr(price)).normalize()


def _format_price(price: float) -> str:
    return disambiguate_figure(f"{_to_decimal(price):,f}", price)


def _choose_time_format(times: Sequence[datetime]) -> str:
    if all(moment.time() == time() for moment in times):
        return "%Y-%m-%d"
    return "%Y-%m-%d %H:%M:%S" if any(moment.second for moment in times) else "%Y-%m-%d %H:%M"


def _keep_extremes(prices: Sequence[float]) -> Sequence[float]:
    """Shorten a series for a chart. Taking every n-th price instead could hide a short crash."""
    if len(prices) <= MAX_CHART_POINTS:
        return prices
    size = 2 * len(prices) // MAX_CHART_POINTS + 1
    points = [prices[0]]
    for start in range(0, len(prices), size):
        window = prices[start : start + size]
        points += sorted((min(window), max(window)), key=window.index)
    return [*points, prices[-1]]
