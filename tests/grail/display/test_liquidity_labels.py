"""The labels below a chart of liquidity have room at 320 pixels."""

import random
import re
from itertools import pairwise

from grail.display.liquidity_chart import Band, LiquidityChart

CHART_PIXELS, DIGIT_PIXELS = 254, 7.7
LABEL = re.compile(r'<text dy="16" x="([\d.]+)%"[^>]*text-anchor="(\w+)">([^<]*)')


def test_labels_do_not_overlap_in_either_direction():
    rng = random.Random(187)
    for _ in range(100):
        low, high = 60_000 * rng.uniform(0.4, 1), 60_000 * rng.uniform(1, 2.5)
        chosen = rng.choice([None, (low, high)])
        chart = LiquidityChart("P", "a", "b", 60_000, [Band(low, high, 1)], chosen)
        for svg in chart.render_svg(), chart.flip().render_svg():
            spans = []
            for percent, anchor, text in LABEL.findall(svg):
                width = DIGIT_PIXELS * len(text)
                shift = {"start": 0, "middle": 0.5, "end": 1}[anchor]
                left = float(percent) / 100 * CHART_PIXELS - shift * width
                spans.append((left, left + width))
            assert spans
            assert all(right <= left for (_, right), (left, _) in pairwise(spans)), svg
