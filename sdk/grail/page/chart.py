"""Draws a number of an app over time, as steps: it changes only with an action."""

from __future__ import annotations

from collections.abc import Sequence
from fractions import Fraction

from grail.display import Html, tag

WIDTH = 400
HEIGHT = 170
TOP = 22
BOTTOM = 38
EDGE = 5

ChartPoint = tuple[int | None, int | Fraction]
"""The height of an action's block (None if unconfirmed), and the number after the action."""


def format_figure(number: int | Fraction) -> str:
    """Format an integer in full, and a fraction with about five significant digits."""
    magnitude = abs(Fraction(number))
    if magnitude.denominator == 1 or magnitude >= 10_000:
        return f"{round(number):,}"
    decimals = 4 + len(str(int(1 / magnitude))) if magnitude < 1 else 5 - len(str(int(magnitude)))
    return f"{float(number):,.{decimals}f}".rstrip("0").rstrip(".")


def render_chart(name: str, points: Sequence[ChartPoint]) -> Html:
    """Render one or more points as an SVG step chart, evenly spaced, the oldest on the left."""
    numbers = [number for _, number in points]
    low = min(numbers)
    high = max(numbers)
    floor = HEIGHT - BOTTOM
    step = (WIDTH - 2 * EDGE) / len(points)

    def scale_y(number: int | Fraction) -> float:
        fraction = Fraction(number - low, high - low) if high != low else Fraction(1, 2)
        return round(floor - float(fraction) * (floor - TOP), 1)

    def format_height(height: int | None) -> str:
        return "unconfirmed" if height is None else f"block {height:,}"

    coordinates = [
        (round(EDGE + index * step, 1), scale_y(number)) for index, number in enumerate(numbers)
    ]
    line = " ".join(f"H{x} V{top}" for x, top in coordinates[1:])
    parts = [tag("path", d=f"M{EDGE},{coordinates[0][1]} {line} H{WIDTH}", class_="line")]
    for (x, top), (height, number) in zip(coordinates, points, strict=True):
        tooltip = tag("title", f"{format_height(height)}: {format_figure(number)}")
        parts.append(tag("circle", tooltip, cx=x, cy=top, r=3))
    bounds = [("highest ", high, -8), ("lowest ", low, 16)] if high != low else [("", low, -8)]
    for word, number, shift in bounds:
        parts.insert(0, tag("path", d=f"M0,{scale_y(number)} H{WIDTH}", class_="bound"))
        parts.append(tag("text", f"{word}{format_figure(number)}", x=0, y=scale_y(number) + shift))
    parts += [
        tag("text", format_height(points[0][0]), x=0, y=HEIGHT - 3, class_="when"),
        tag("text", "now", x=WIDTH, y=HEIGHT - 3, text_anchor="end", class_="when"),
    ]
    label = f"{name}: from {format_figure(numbers[0])} to {format_figure(numbers[-1])}"
    box = f"0 0 {WIDTH} {HEIGHT}"
    return tag("svg", *parts, viewBox=box, role="img", aria_label=label, class_="chart")
