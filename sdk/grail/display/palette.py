"""The colours of matplotlib's plots. They match the cards' colours in `markup/css`."""

from __future__ import annotations

from typing import Any

SERIES_COLOURS = ("#dd7608", "#6a8cf0", "#1a9c68", "#a06be0", "#dd5f9d", "#21a9b3")
"""The colours of a plot's lines, in order. They are legible on white and on black."""

GREY = "#888888"


def style_axes(axes: Any) -> None:
    """Give one panel the look of a card's chart: a faint grid, and no box."""
    axes.spines[["top", "right"]].set_visible(False)
    axes.spines[["left", "bottom"]].set_color(GREY)
    axes.tick_params(color=GREY, grid_color=GREY, grid_alpha=0.2)
