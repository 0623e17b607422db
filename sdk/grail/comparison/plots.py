"""Plots a comparison with matplotlib: as a figure, or as a picture in the notebook's own theme."""

from __future__ import annotations

import io
import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from importlib import import_module
from itertools import cycle
from typing import Any

from grail.comparison.play import DEPTH
from grail.display import Html, picture
from grail.display.frames import library

Measured = Mapping[str, Mapping[str, Sequence[float | None]]]
"""The columns of each exchange, by their names."""

SIZE = (10, 8)
"""The figure's width and height, in inches."""

POINTS = 400
"""A picture has about this many points in a line, so that a saved notebook stays small."""

COLOURS = ("#3987cf", "#c8741f", "#2fa36b", "#a06be0", "#dd5f9d", "#21a9b3")
"""These are legible on white and on black."""

DASHES = ("-", (0, (5, 1.5)), (0, (1.5, 1.5)), (0, (5, 1.5, 1.5, 1.5)), (0, (9, 2)))
"""They tell lines apart that lie on each other."""

INK = "#010203"
"""A picture is drawn in this colour, which then becomes the page's text colour."""


def plot(measured: Measured, tokens: Sequence[str], times: Sequence[datetime] | None) -> Any:
    """Draw a figure in matplotlib's present style, and return its axes."""
    library("matplotlib", "a plot")
    figure = import_module("matplotlib.pyplot").figure(figsize=SIZE, layout="constrained")
    return _draw(figure, measured, tokens, times, every=1)


def drawn(measured: Measured, tokens: Sequence[str], times: Sequence[datetime] | None) -> Html:
    """Draw a picture without a background. Raises `Unavailable` without matplotlib."""
    matplotlib, text = library("matplotlib", "a plot"), io.StringIO()
    inked = ("text.color", "axes.edgecolor", "axes.labelcolor", "xtick.color", "ytick.color")
    style = dict.fromkeys((*inked, "grid.color"), INK)
    style |= {"svg.fonttype": "none", "svg.hashsalt": "grail", "font.size": "11"}
    steps = len(next(iter(measured.values()))["market"])
    with import_module("matplotlib.style").context("default"), matplotlib.rc_context(style):
        figure = import_module("matplotlib.figure").Figure(SIZE, layout="constrained")
        _draw(figure, measured, tokens, times, every=steps // POINTS + 1)
        figure.savefig(text, format="svg", transparent=True)
    body = text.getvalue().partition("</metadata>")[2].rpartition("</svg>")[0]
    body = re.sub(r"<style.*?</style>", "", body)  # it would apply to the whole page
    body = re.sub(
        r"(\.\d)\d+(?=[^<>]*>)(?= [-\d]| \n)", r"\1", body
    )  # a tenth of a point is enough
    body = re.sub(r"\s*\n\s*", " ", body).replace(f": {INK}", ": currentColor")
    label = "each exchange's price, depth, fees, impermanent loss, result and LVR"
    return picture(72 * SIZE[0], 72 * SIZE[1], label, Html(body))  # matplotlib escapes its texts


def _draw(
    figure: Any,
    measured: Measured,
    tokens: Sequence[str],
    times: Sequence[datetime] | None,
    every: int,
) -> Any:
    base, quote = map(_text, tokens)
    titles = {
        "price": f"Price of {base}, in {quote}",
        "depth": f"Depth within {100 * DEPTH:g} % of the market, in {quote}",
        "fees": "Fees",
        "impermanent loss": "Impermanent loss",
        "result": "Result against holding: fees and loss",
        "LVR": "Loss-versus-rebalancing",
    }
    ticker, market = import_module("matplotlib.ticker"), next(iter(measured.values()))["market"]
    axes = figure.subplots(3, 2, sharex=True)

    def line(axis: Any, values: Sequence[float | None], every: int, **style: Any) -> None:
        steps = [*range(0, len(values) - 1, every), len(values) - 1]
        steps = [at for at in steps if values[at] is not None]
        across = [times[at] for at in steps] if times else steps
        axis.plot(across, [values[at] for at in steps], **style)

    line(axes[0, 0], market, every, color="#888888", linewidth=4, alpha=0.45)
    for axis, (key, title) in zip(axes.flat, titles.items(), strict=True):
        for columns, colour, dash in zip(measured.values(), cycle(COLOURS), cycle(DASHES)):
            looks = {"color": colour, "linestyle": dash, "linewidth": 1.3}
            line(axis, columns[key], 1 if key == "depth" else every, **looks)
        axis.set_title(title, loc="left", fontsize="medium", fontweight="bold")
        axis.grid(alpha=0.15)
        axis.spines[["top", "right"]].set_visible(False)
        if key == "depth":
            axis.set_ylim(bottom=0)
            axis.yaxis.set_major_formatter(ticker.EngFormatter())
        elif key != "price":
            axis.yaxis.set_major_formatter(ticker.PercentFormatter(1, symbol=" %"))
    for axis in axes[-1]:
        if times:
            formatter = import_module("matplotlib.dates").ConciseDateFormatter
            axis.xaxis.set_major_formatter(formatter(axis.xaxis.get_major_locator()))
        else:
            axis.set_xlabel("step")
    names = ["market", *map(_text, measured)]
    figure.legend(axes[0, 0].lines, names, loc="outside upper center", ncols=4, frameon=False)
    return axes


def _text(name: str) -> str:
    """A user's name as a label: short, on one line, and without a formula between two `$`."""
    short = " ".join(name.split())
    return (short if len(short) <= 24 else f"{short[:23]}…").replace("$", r"\$")
