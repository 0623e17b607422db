"""Draws a chart with axes. Only its line stretches, so its text has one size at every width."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction

from grail.display.key_figures import format_figure
from grail.markup import Html, tag

Number = int | Fraction

ChartPoint = tuple[int | None, Number]
"""The height of an action's block (None if unconfirmed), and the number after the action."""

MAX_LABEL_LENGTH = 10
"""Number of characters that fit beside the chart."""

BLOCK_LABELS = 6
"""Maximum number of block heights below a chart."""


@dataclass(frozen=True)
class Axis:
    """Evenly spaced round numbers that cover some values."""

    ticks: Sequence[Fraction]

    @classmethod
    def from_values(cls, values: Sequence[Number]) -> Axis:
        """Choose a step of 1, 2 or 5 times a power of ten."""
        low = Fraction(min(values))
        high = Fraction(max(values))
        if low == high:  # a flat line runs through the middle
            low -= abs(low) / 50
            high += abs(high) / 50
        # Labels have few digits, so they could not tell the ticks of a smaller range apart.
        span = Fraction(max(high - low, Fraction(abs(high), 1_000)) or 1)
        power = Fraction(10) ** math.floor(math.log10(span / 4))
        step = next(power * n for n in (1, 2, 5, 10, 20) if power * n * 4 >= span)
        if all(value.denominator == 1 for value in values):
            step = max(step, Fraction(1))
        first = math.floor(low / step)
        last = math.ceil(high / step)
        if first == last:
            last += 1
        return cls([index * step for index in range(first, last + 1)])

    def to_percent(self, value: Number) -> float:
        """Return a value's position, from 0 at the lowest tick to 100."""
        return float(100 * (value - self.ticks[0]) / (self.ticks[-1] - self.ticks[0]))


def format_tick(number: Number) -> str:
    """Format a number so that it fits beside a chart."""
    text = format_figure(number)
    if len(text) <= MAX_LABEL_LENGTH:
        return text
    for exponent, suffix in ((6, "M"), (9, "B"), (12, "T")):
        if 1 <= abs(scaled := Fraction(number, 10**exponent)) < 1_000:
            return format_figure(scaled) + suffix
    return _format_scientific(number)


def _format_scientific(number: Number) -> str:
    return f"{Decimal(f'{float(number):.4e}').normalize():e}" if number else "0"


def _choose_tick_format(numbers: Iterable[Number]) -> Callable[[Number], str]:
    """Return one notation for all labels of an axis."""
    needs_exponent = any("e" in format_tick(number) for number in numbers)
    return _format_scientific if needs_exponent else format_tick


def render_history_chart(
    name: str,
    caption: str,
    points: Sequence[ChartPoint],
    now: Number | None,
    limits: Mapping[str, Number] | None = None,
) -> Html:
    """Render a number as evenly spaced steps, one for each action.

    `now` is the value of its key figure, if it has one. Time or another app may have changed it
    since the last action, and it then gets a step of its own. `limits` are labelled lines.
    """
    times = ["unconfirmed" if height is None else f"block {height:,}" for height, _ in points]
    if now is not None and now != points[-1][1]:
        points = [*points, (None, now)]
        times.append("now")
    numbers = [number for _, number in points]
    limits = limits or {}
    axis = Axis.from_values([*numbers, *limits.values()])
    width = 100 / len(points)
    line = f"M0 {100 - axis.to_percent(numbers[0]):.1f}"
    parts = []
    for index, (when, number) in enumerate(zip(times, numbers, strict=True)):
        line += f"V{100 - axis.to_percent(number):.1f}H{(index + 1) * width:.1f}"
        tooltip = tag("title", f"{when}: {format_figure(number)}")
        area = {"x": f"{index * width:.2f}%", "width": f"{width:.2f}%", "height": "100%"}
        parts.append(tag("rect", tooltip, class_="hover", **area))
    for title, limit in limits.items():
        y = f"{100 - axis.to_percent(limit):.1f}%"
        label = tag("text", f"{title} {format_figure(limit)}", y=y, dx=8, dy=-7)
        parts.append(tag("g", tag("line", x2="100%", y1=y, y2=y), label, class_="limit"))
    labels = dict[int, tuple[float, str]]()
    for index in range(0, len(points), math.ceil(len(points) / BLOCK_LABELS)):
        if (height := points[index][0]) is not None and index * width < 88:  # "now" needs room
            text = f"{height:,}" if index else f"Block {height:,}"
            labels.setdefault(height, (index * width, text))
    parts += _render_x_labels([*labels.values(), (100, "last" if now is None else "now")])
    summary = f"{name}: from {format_figure(numbers[0])} to {format_figure(numbers[-1])}"
    plot = _render_plot(axis, line, 0, (100, numbers[-1]))
    caption_text = tag("text", caption, y=-10)
    return tag("svg", caption_text, *plot, *parts, class_="chart", role="img", aria_label=summary)


def render_curve_chart(
    caption: str, points: Sequence[tuple[Number, Number]], now: tuple[Number, Number]
) -> Html:
    """Render a line through points, with a mark at `now`."""
    points = sorted([*points, now])
    x_axis = Axis.from_values([x for x, _ in points])
    y_axis = Axis.from_values([y for _, y in points])
    steps = (f"{x_axis.to_percent(x):.1f} {100 - y_axis.to_percent(y):.1f}" for x, y in points)
    format_x = _choose_tick_format(x_axis.ticks)
    mark = x_axis.to_percent(now[0]), now[1]
    return tag(
        "svg",
        tag("text", caption, y=-10),
        *_render_plot(y_axis, "M" + "L".join(steps), x_axis.to_percent(points[0][0]), mark),
        *_render_x_labels([(x_axis.to_percent(x), format_x(x)) for x in x_axis.ticks]),
        class_="chart",
        role="img",
        aria_label=f"{caption}: now {format_figure(now[1])} and {format_figure(now[0])}",
    )


def _render_x_labels(labels: Sequence[tuple[float, str]]) -> list[Html]:
    """Render (percent, text) pairs. A phone shows only those at the ends and in the middle."""
    texts = []
    for x, text in labels:
        css_class = "" if x in (0, 100) or 45 < x < 60 else "minor"
        position = {"x": f"{x:.1f}%", "y": "100%", "text_anchor": "middle" if x else "start"}
        texts.append(tag("text", text, dy=21, class_=css_class, **position))
    return texts


def _render_plot(axis: Axis, line: str, left: float, now: tuple[float, Number]) -> list[Html]:
    """Render the grid, the path `line` that begins at `left`, and the mark of the present value."""
    now_x, now_value = now
    format_y = _choose_tick_format([*axis.ticks, now_value])
    stops = tag("stop", stop_opacity=0.3), tag("stop", offset=1, stop_opacity=0)
    parts = [tag("linearGradient", *stops, id="chart-fill", x2=0, y2=1)]
    for tick in axis.ticks:
        y = f"{100 - axis.to_percent(tick):.1f}%"
        parts.append(tag("line", x2="100%", y1=y, y2=y))
        if abs(axis.to_percent(tick) - axis.to_percent(now_value)) > 12:  # or the mark covers it
            parts.append(tag("text", format_y(tick), x="100%", y=y, dx=14, dy=4))
    area = tag("path", d=f"{line}V100H{left:.1f}Z", fill="url(#chart-fill)")
    path = tag("path", d=line, class_="line")
    parts.append(tag("svg", area, path, viewBox="0 0 100 100", preserveAspectRatio="none"))
    label = format_y(now_value)
    width = 7 * len(label) + 14
    y = f"{100 - axis.to_percent(now_value):.1f}%"
    mark = (
        tag("line", x2="100%", y1=y, y2=y),
        tag("circle", cx=f"{now_x:.1f}%", cy=y, r=5),
        tag("rect", x="100%", y=y, width=width, height=20, rx=5, transform="translate(8 -10)"),
        tag("text", label, x="100%", y=y, dx=8 + width / 2, dy=4, text_anchor="middle"),
    )
    return [*parts, tag("g", *mark, class_="now")]
