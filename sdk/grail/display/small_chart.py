"""Draws the small charts of cards in notebooks. `markup/css/chart.css` has their styles.

A notebook saves every output, so these charts have no tooltips. They have no element ids either,
which would repeat in each cell.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.display.chart import Axis, Number, format_tick
from grail.display.key_figures import format_figure
from grail.markup import Html, tag

Point = tuple[Number, Number]

MAX_CAPTION_LENGTH = 34
"""Number of characters that fit below the narrowest chart."""

LABEL_HEIGHT = 20
"""The height of a label, in percent of the chart's height."""


def render_small_history(name: str, numbers: Sequence[Number], start: str, end: str) -> Html:
    """Render numbers as evenly spaced steps between two captions. A flat chart is omitted."""
    if len(set(numbers)) < 2:
        return Html("")
    axis = Axis.from_values(numbers)
    line = f"M0 {100 - axis.to_percent(numbers[0]):.0f}"
    for step, number in enumerate(numbers, 1):
        line += f"V{100 - axis.to_percent(number):.0f}H{100 * step / len(numbers):.3g}"
    summary = f"{name}: from {format_figure(numbers[0])} to {format_figure(numbers[-1])}"
    return _render_chart(summary, axis, line, (100, numbers[-1]), _render_captions(start, end))


def render_small_curve(
    units: tuple[str, str], points: Sequence[Point], now: Point, after: Point | None = None
) -> Html:
    """Render an exchange's reserves, with marks for the present ones and those `after` a trade."""
    marked = after or now
    points = sorted({*points, now, marked})
    left = points[0][0]
    right = points[-1][0]
    if left == right:
        return Html("")
    axis = Axis.from_values([y for _, y in points])

    def locate(point: Point) -> tuple[float, float]:
        return float(100 * (point[0] - left) / (right - left)), 100 - axis.to_percent(point[1])

    line = "M" + "L".join(f"{x:.1f} {y:.1f}" for x, y in map(locate, points))
    extras = _render_captions(format_tick(left), f"{format_tick(right)} {units[0]}")
    y_caption = _shorten(f"{units[1]} in reserve")
    extras.append(tag("text", y_caption, x="100%", dy=13, text_anchor="end"))
    now_x, now_y = (f"{percent:.0f}%" for percent in locate(now))
    summary = f"{units[1]} in reserve by {units[0]} in reserve: now {_describe_point(now)}"
    if after is None:
        extras.append(tag("text", "now", x=now_x, y=now_y, dx=5, dy=-6))
    else:
        after_x, after_y = (f"{percent:.0f}%" for percent in locate(after))
        extras += [
            tag("circle", cx=now_x, cy=now_y, r=3, class_="before"),
            tag("text", "now", x=now_x, y=now_y, dx=-4, dy=11, text_anchor="end"),
            tag("text", "after", x=after_x, y=after_y, dx=5, dy=-6),
        ]
        summary += f", after the trade {_describe_point(after)}"
    return _render_chart(summary, axis, line, (locate(marked)[0], marked[1]), extras)


def _describe_point(point: Point) -> str:
    return f"{format_figure(point[1])} and {format_figure(point[0])}"


def _shorten(caption: str) -> str:
    if len(caption) <= MAX_CAPTION_LENGTH:
        return caption
    return caption[: MAX_CAPTION_LENGTH - 1] + "\N{HORIZONTAL ELLIPSIS}"


def _render_captions(start: str, end: str) -> list[Html]:
    if len(start) < len(end) and len(start + end) > MAX_CAPTION_LENGTH:  # they would overlap
        start = ""
    return [
        tag("text", _shorten(start), y="100%", dy=15),
        tag("text", _shorten(end), x="100%", y="100%", dy=15, text_anchor="end"),
    ]


def _measure_label(text: str) -> int:
    """Estimate a label's width with its padding, in pixels."""
    return round(6.5 * len(text)) + 10


def _render_chart(
    summary: str, axis: Axis, line: str, mark: tuple[float, Number], extras: Sequence[Html]
) -> Html:
    """Render the grid and the path `line`. `mark` has a position in percent, and a value."""
    mark_x, value = mark
    ticks = [axis.ticks[0], (axis.ticks[0] + axis.ticks[-1]) / 2, axis.ticks[-1]]
    parts = []
    for tick in ticks:
        y = f"{100 - axis.to_percent(tick):.0f}%"
        parts.append(tag("line", x2="100%", y1=y, y2=y))
        if abs(axis.to_percent(tick) - axis.to_percent(value)) > LABEL_HEIGHT:
            parts.append(tag("text", format_tick(tick), x="100%", y=y, dx=12, dy=4))
    paths = tag("path", d=f"{line}V100H0Z", class_="area"), tag("path", d=line, class_="line")
    parts.append(tag("svg", *paths, viewBox="0 0 100 100", preserveAspectRatio="none"))

    label = format_tick(value)
    width = _measure_label(label)
    y = f"{100 - axis.to_percent(value):.0f}%"
    marker = (
        tag("circle", cx=f"{mark_x:.0f}%", cy=y, r=3),
        tag("rect", x="100%", y=y, width=width, height=17, rx=5, transform="translate(7 -8.5)"),
        tag("text", label, x="100%", y=y, dx=7 + width / 2, dy=4, text_anchor="middle"),
    )
    parts.append(tag("g", *marker, class_="now"))

    margin = 8 + max(width, *(_measure_label(format_tick(tick)) for tick in ticks))
    style = f"width:calc(100% - {margin}px)"
    svg = tag("svg", *parts, *extras, class_="chart", style=style, role="img", aria_label=summary)
    # Only our styles reveal it: a page that strips SVG would leave the labels as loose text.
    return tag("div", svg, hidden="hidden")
