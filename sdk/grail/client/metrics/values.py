"""One metric at one moment. The author's code runs when somebody first reads the value."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from decimal import Decimal
from enum import Enum
from functools import cached_property
from numbers import Integral, Real
from typing import Any

from grail.client.metrics.limits import Margin, measure_margin
from grail.client.metrics.units import NO_UNIT, MetricUnit, format_number
from grail.display.amounts import NO_LIMIT, NO_LIMIT_TEXT, Denomination
from grail.errors import GrailError, InvalidInput

DASH = "\N{EN DASH}"

Value = float | str | None
"""A result: a number, a bool or a string. None is unknown."""


BoundMetric = Callable[[int], Value]
"""A metric with all arguments but its token. One that takes no token ignores the number."""


def try_metric(name: str, compute: Callable[..., Value], *arguments: object) -> tuple[Value, str]:
    """Return a metric's value and "", or None and the reason why the value is unknown."""
    try:
        value = compute(*arguments)
    except Exception as error:  # noqa: BLE001 -- one broken metric must not hide the others
        return None, describe_metric_error(name, error)
    return value, f"{name} has no value" if value is None else ""


def describe_metric_error(name: str, error: Exception) -> str:
    """Return why a metric has no value."""
    if isinstance(error, GrailError):
        return str(error)
    return f"{name} raised {type(error).__name__}: {error}"


@dataclass(eq=False)
class MetricValue:
    """A number of an app, of one of its tokens, of a coin or of a wallet.

    - `token`, `coin`: what it is about, such as `USD` and `Loan 3`; or "".
    - `is_personal`: whether it belongs to a wallet's position. A coin without an owner does not.
    - `is_price`: whether it is the standing price of `token`.
    - `is_stored`: whether it is a coin's field or holding, or an entry of a map.
    """

    name: str
    compute: Callable[[], Value] = field(repr=False)
    scale: MetricUnit = NO_UNIT
    token: str = ""
    coin: str = ""
    is_personal: bool = False
    is_price: bool = False
    is_stored: bool = False
    minimum: float | None = None
    about: str = ""
    maximum: float | None = None

    @cached_property
    def _outcome(self) -> tuple[Value, str]:
        return try_metric(self.name, self.compute)

    def __getstate__(self) -> dict[str, Any]:
        """Pickle the result, and not the app."""
        state = {**vars(self), "_outcome": self._outcome, "compute": None}
        state.pop("margin", None)
        return state

    @property
    def key(self) -> str:
        """Its name in `app.metrics()`, such as `Account 2 loans USD`."""
        return " ".join(filter(None, (self.coin, self.name, self.token)))

    @property
    def label(self) -> str:
        """Its name for people, without the coin."""
        name = self.name if self.is_stored else self.name.replace("_", " ")
        return f"{name} {self.token}".strip()

    @property
    def unit(self) -> str:
        """What `number` counts, such as `USD`, `USD per ETH` or `%`; or ""."""
        return self.scale.label

    @property
    def value(self) -> Value:
        """What the method returns, so an amount is in the smallest units. None if it is unknown."""
        return self._outcome[0]

    @property
    def problem(self) -> str:
        """Why the value is unknown, or ""."""
        return self._outcome[1]

    @property
    def _numeric_value(self) -> float | None:
        value = self.value
        return None if isinstance(value, bool | str) else value

    @property
    def number(self) -> float | None:
        """The value in `unit`. None if it is unknown, a bool or a string."""
        value = self._numeric_value
        factor = self.scale.factor
        return None if value is None else value * factor.numerator / factor.denominator

    @property
    def cell(self) -> Value:
        """The value for a data frame: `number`, a bool, a string, or NaN for a gap."""
        if self.value is None:
            return math.nan
        return self.value if self.number is None else self.number

    @property
    def limits(self) -> list[float]:
        """The minimum and the maximum, as far as they are declared."""
        return [limit for limit in (self.minimum, self.maximum) if limit is not None]

    @property
    def has_limit(self) -> bool:
        """Whether the metric declares a minimum or a maximum."""
        return bool(self.limits)

    @cached_property
    def margin(self) -> Margin | None:
        """The room to its nearer limit. None without a limit, and then the metric does not run."""
        if not self.has_limit or self._numeric_value is None:
            return None
        return measure_margin(self._numeric_value, self.minimum, self.maximum)

    @property
    def is_beyond_limit(self) -> bool:
        """Whether the value is below its minimum or above its maximum."""
        return self.margin is not None and self.margin.is_crossed

    @property
    def is_low(self) -> bool:
        """Whether the value is below the declared minimum."""
        return self.margin is not None and self.margin.is_crossed and not self.margin.is_maximum

    @property
    def is_high(self) -> bool:
        """Whether the value is above the declared maximum."""
        return self.is_beyond_limit and not self.is_low

    @property
    def is_near_limit(self) -> bool:
        """Whether the value is still safe, but within a tenth of a limit."""
        return self.margin is not None and self.margin.is_near

    @property
    def tone(self) -> str:
        """The class of its colour: "bad" beyond a limit, "warn" near one, "good", or else ""."""
        if self.margin is None:
            return ""
        if self.margin.is_crossed:
            return "bad"
        return "warn" if self.margin.is_near else "good"

    @property
    def digits(self) -> str:
        """The rounded number without its unit, or a dash."""
        if (value := self._numeric_value) is not None:
            if self.margin is not None and self.margin.is_maximum:
                return format_number(
                    value, self.scale, maximum=self.maximum, is_personal=self.is_personal
                )
            return format_number(value, self.scale, self.minimum, is_personal=self.is_personal)
        if isinstance(self.value, bool):
            return "yes" if self.value else "no"
        return DASH if self.value is None else str(self.value)

    @property
    def is_unlimited(self) -> bool:
        """Whether it is an amount of the largest integer, other than one that a coin holds."""
        is_amount = isinstance(self.scale.formatter, Denomination)
        return is_amount and not self.name.startswith("holds ") and self.value == NO_LIMIT

    @property
    def is_chartable(self) -> bool:
        """Whether it has a place on an axis."""
        return self.number is not None and math.isfinite(self.number) and not self.is_unlimited

    @property
    def text(self) -> str:
        """The rounded number with its unit."""
        if self.is_unlimited:
            return NO_LIMIT_TEXT
        return self.digits if self.number is None else f"{self.digits} {self.unit}".rstrip()

    def _format_limit(self, limit: float) -> str:
        return f"{format_number(limit, self.scale, limit)} {self.unit}".rstrip()

    @property
    def flag(self) -> str:
        """A text such as `below 1`, `above 80.00 %` or `near 1`; or "" for a safe value."""
        margin = self.margin
        if margin is None or not (margin.is_crossed or margin.is_near):
            return ""
        side = "above" if margin.is_maximum else "below"
        return f"{'near' if margin.is_near else side} {self._format_limit(margin.limit)}"

    @property
    def long_flag(self) -> str:
        """As `flag`, for a sentence: `near its minimum of 1`."""
        if self.margin is None or not self.flag:
            return ""
        word, _, limit = self.flag.partition(" ")
        return f"{word} its {'maximum' if self.margin.is_maximum else 'minimum'} of {limit}"

    @property
    def flagged_text(self) -> str:
        """`text`, followed by `flag` in parentheses."""
        return f"{self.text} ({self.flag})" if self.flag else self.text


def to_value(
    name: str, result: object, minimum: float | None = None, maximum: float | None = None
) -> Value:
    """Convert what a metric has returned. Raises `InvalidInput` for a list and the like."""
    if result is None or isinstance(result, bool):
        return result
    if type(result) is int:  # the commonest result skips the slow checks below
        float(result)  # raises for an integer that no frame or chart could hold
        return result
    if isinstance(result, Enum):
        return result.name
    if isinstance(result, str):
        return str(result)
    if not isinstance(result, Real | Decimal):
        raise InvalidInput(
            f"{name} returned a {type(result).__name__}, expected a number, a bool or a string",
            hint="write one metric for each number",
        )
    number = float(result)
    if isinstance(result, Integral):
        return int(result)
    if number == minimum and result < Decimal(str(minimum)) and not isinstance(result, float):
        return math.nextafter(number, -math.inf)  # rounding must not lift it to the minimum
    if number == maximum and not (isinstance(result, float) or result <= Decimal(str(maximum))):
        return math.nextafter(number, math.inf)
    return None if math.isnan(number) else number
