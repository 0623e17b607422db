"""Checks that displays with decimals show the same amounts as they do without."""

import re
from unittest.mock import patch

NUMBER = r"\d(?:[\d,]*\d)?(?:\.\d+)?"


def render(*results):
    """Return each result's text and HTML."""
    return [text for result in results for text in (str(result), result._repr_html_())]


def find_amounts(texts, names):
    """Return each number that stands with one of these tokens, and that token's name."""
    name = f"({'|'.join(map(re.escape, names))})(?![\\w.-]?\\w)"
    pattern = rf"(?<![\w.,])({NUMBER}) {name}|holds {name}[ |]+({NUMBER})"
    text = "|".join(texts).replace(' <span class="soft">', " ")  # a unit in the web UI
    text = re.sub(r"<[^>]*>", "|", text)
    text = re.sub(r"\n +", " ", text)  # a wrapped cell
    text = re.sub(r"\|1 [^|=]* = [^|]*", "", text)  # a price
    return [(a or d, b or c) for a, b, c, d in re.findall(pattern, text)]


def check_round_trip(net, labels, show):
    """Parse each amount in the texts of `show()` back to its units. Returns their number."""
    names = [labels.format_token(token) for token in labels.decimals]
    if not names:
        return 0
    amounts = find_amounts(show(), names)
    units = {each: net.parse_units(" ".join(each)) for each in set(amounts)}
    with patch.object(labels, "decimals", {}):
        expected = find_amounts(show(), names)
    assert [(f"{units[each]:,}", each[1]) for each in amounts] == expected
    return len(amounts)
