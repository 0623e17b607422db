"""`market.plot()`: a panel for each token's price, and below them one for the liquidations."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from datetime import datetime
from importlib import import_module
from itertools import cycle, pairwise
from typing import Any

from grail.comparison.plots import format_label
from grail.display.frames import import_optional
from grail.display.palette import GREY, SERIES_COLOURS, style_axes
from grail.market.liquidations import Liquidations
from grail.market.valuation import Valuation

PANEL_SIZE = (8, 2)
"""A panel's width and height, in inches."""


def plot_prices(
    valuations: Sequence[Valuation],
    times: Sequence[datetime] | None,
    liquidations: Liquidations | None,
) -> list[Any]:
    """Draw the valuation of each step, from step 0 on, and return the panels' axes."""
    import_optional("matplotlib", "a plot")
    *tokens, unit = valuations[0].denominations
    count = len(tokens) + (liquidations is not None)
    width, height = PANEL_SIZE
    _, grid = import_module("matplotlib.pyplot").subplots(
        count, sharex=True, squeeze=False, figsize=(width, height * count + 1), layout="constrained"
    )
    panels = list(grid[:, 0])

    moments = list(times[: len(valuations)] if times else range(len(valuations)))
    prices = [valuation.list_whole_prices() for valuation in valuations]
    for index, (token, colour) in enumerate(zip(tokens, cycle(SERIES_COLOURS))):
        panels[index].plot(moments, [row[index] for row in prices], color=colour)
        _set_title(panels[index], f"{token.name}, in {unit.symbol}")
    if liquidations is not None:
        _draw_liquidations(panels[-1], moments, liquidations)

    for panel in panels:
        panel.grid(visible=True)
        style_axes(panel)
    if not times:
        panels[-1].set_xlabel("step")
        panels[-1].locator_params(axis="x", integer=True)
    return panels


def _set_title(panel: Any, title: str) -> None:
    panel.set_title(format_label(title, 60), loc="left", fontweight="bold")


def _draw_liquidations(panel: Any, moments: Sequence[Any], liquidations: Liquidations) -> None:
    """Stack each step's missed liquidations, by their problem, on those that were sent."""
    _set_title(panel, "liquidations")
    panel.locator_params(axis="y", integer=True)
    if not liquidations.attempts:
        return

    counts = defaultdict[str, Counter[int]](Counter)
    for attempt in liquidations.attempts:
        counts[attempt.problem][attempt.step] += 1
    width = 0.8 * min(later - earlier for earlier, later in pairwise(moments))
    heights = Counter[int]()
    missed_colours = cycle(reversed(SERIES_COLOURS))
    for problem, by_step in sorted(counts.items()):
        colour = next(missed_colours) if problem else GREY
        panel.bar(
            [moments[step] for step in by_step],
            list(by_step.values()),
            width,
            bottom=[heights[step] for step in by_step],
            color=colour,
            edgecolor=colour,  # in a long run, a bar is narrower than a pixel
            label=f"missed: {problem}" if problem else "sent",
        )
        heights.update(by_step)
    panel.legend()
