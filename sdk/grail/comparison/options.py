"""Checks the options of a random market: numbers, numbers by token, shocks and correlations.

A walk of one price has the single token None, so that it needs no code of its own.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from itertools import combinations
from typing import Any

from grail.comparison import cells
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input

type ByToken = float | Mapping[Any, float]
"""One number for all tokens, or a dict in which an omitted token has 0."""

MIN_SHOCK = -0.999
MAX_SHOCK = 10

_TOKENS_HINT = 'name all tokens in volatility=, as in volatility={"ETH": 0.01, "USDC": 0}'


def validate_number_option(name: str, value: Any, minimum: float, maximum: float) -> float:
    """Check an option that is a number. Raises `InvalidInput`."""
    number = None if isinstance(value, str) else cells.parse_number(value, ".")
    if number is None or not minimum <= number <= maximum:
        raise InvalidInput(
            f"{name}: got {format_input(value)}, expected a number from {minimum:,} to {maximum:,}",
            hint="write a share as a fraction: 0.01 is 1 %" if maximum <= 1 else "",
        )
    return number


def read_by_token(
    name: str, value: ByToken, tokens: Collection[Any], minimum: float, maximum: float
) -> dict[Any, float]:
    """Return an option's number for each token of a walk. Raises `InvalidInput`."""
    if not (isinstance(value, Mapping) and value):
        return dict.fromkeys(tokens, validate_number_option(name, value, minimum, maximum))

    _check_tokens(name, value, tokens)
    return {
        token: validate_number_option(name, value.get(token, 0), minimum, maximum)
        for token in tokens
    }


def _check_tokens(name: str, named_tokens: Iterable[Any], tokens: Collection[Any]) -> None:
    for token in named_tokens:
        if token not in tokens:
            raise InvalidInput(
                f"{name}: got {format_input(token)}, expected a token that volatility= names",
                hint=_TOKENS_HINT,
            )


def read_shocks(shocks: object, tokens: Collection[Any], steps: int) -> dict[int, dict[Any, float]]:
    """Return each token's return in each step that has a shock. Raises `InvalidInput`."""
    if shocks is None:
        return {}
    if not isinstance(shocks, Mapping) or any(step not in range(1, steps + 1) for step in shocks):
        raise InvalidInput(
            f"shocks: got {format_input(shocks)}, expected a dict of steps from 1 to {steps:,}",
            hint='write shocks={12: -0.3}, or shocks={12: {"ETH": -0.3}}',
        )
    return {
        int(step): read_by_token("shocks", shock, tokens, MIN_SHOCK, MAX_SHOCK)
        for step, shock in shocks.items()
    }


def read_correlations(correlation: object, sigmas: Mapping[Any, float]) -> list[list[float]]:
    """Return the matrix for tokens with these volatilities. Raises `InvalidInput`."""
    if correlation is not None and None in sigmas:
        raise InvalidInput(
            "correlation: got one volatility, expected a dict of several tokens", hint=_TOKENS_HINT
        )

    moving_tokens = [token for token, sigma in sigmas.items() if sigma]
    if correlation is None and len(moving_tokens) > 1:
        raise InvalidInput(
            f"correlation: got none, expected one for {format_input(moving_tokens)}",
            hint="write correlation=0.8, or correlation=0 for independent prices",
        )

    by_pair = dict[frozenset[Any], float]()
    if isinstance(correlation, Mapping) and correlation:
        by_pair = _read_pairs(correlation, sigmas)
    elif correlation is not None:
        number = validate_number_option("correlation", correlation, -1, 1)
        by_pair = dict.fromkeys(map(frozenset, combinations(moving_tokens, 2)), number)

    def list_row(token: object) -> list[float]:
        pairs = (frozenset((token, other)) for other in sigmas)
        return [1.0 if len(pair) == 1 else by_pair.get(pair, 0.0) for pair in pairs]

    return [list_row(token) for token in sigmas]


def _read_pairs(
    correlations: Mapping[Any, object], tokens: Collection[Any]
) -> dict[frozenset[Any], float]:
    by_pair = dict[frozenset[Any], float]()
    for pair, value in correlations.items():
        is_pair = isinstance(pair, tuple) and len(pair) == len(set(pair)) == 2
        if not is_pair or frozenset(pair) in by_pair:
            raise InvalidInput(
                f"correlation: got {format_input(pair)}, expected each pair of tokens once",
                hint='write correlation={("ETH", "WBTC"): 0.8}',
            )
        _check_tokens("correlation", pair, tokens)
        by_pair[frozenset(pair)] = validate_number_option("correlation", value, -1, 1)
    return by_pair
