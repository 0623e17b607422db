"""The settings of a study: reads `vary=`, and finds a setting that a user names."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice, product
from typing import Any

from grail.errors import InvalidInput
from grail.studies.outcomes import OWN_COLUMNS, unwrap_numpy_scalar
from grail.user_input.short_repr import format_input

Setting = Mapping[str, Any]
"""The keyword arguments of a study's function."""

MAX_SETTINGS = 1_000

_VARY_HINT = 'write vary={"margin": [50, 150]}, or vary=[{"margin": 50}, {"margin": 150}]'


def read_settings(vary: Any) -> list[Setting]:
    """Return the combinations of a dict of lists, or a list's dicts. Raises `InvalidInput`."""
    if vary is None:
        return [{}]
    combinations = _iter_combinations(vary) if isinstance(vary, Mapping) else vary
    rows = [*islice(combinations, MAX_SETTINGS + 1)] if isinstance(combinations, Iterable) else []
    if not rows or not all(isinstance(row, Mapping) for row in rows):
        raise InvalidInput(
            f"vary: got {format_input(vary)}, expected at least one setting", hint=_VARY_HINT
        )
    if len(rows) > MAX_SETTINGS:
        raise InvalidInput(
            f"vary: got over {MAX_SETTINGS:,} settings", hint="vary fewer values in one study"
        )
    settings: list[Setting] = [
        {name: unwrap_numpy_scalar(value) for name, value in row.items()} for row in rows
    ]
    for name in OWN_COLUMNS:
        if any(name in setting for setting in settings):
            raise InvalidInput(
                f"vary: a study's frame has its own column {name}", hint="rename that parameter"
            )
    [(label, count)] = Counter(map(format_setting, settings)).most_common(1)
    if count > 1:
        raise InvalidInput(
            f"vary: got the setting {label} {count} times, expected it once",
            hint="remove the repeats, or give the functions and classes different names",
        )
    return settings


def _iter_combinations(grid: Mapping[str, Any]) -> Iterable[Setting]:
    for name, values in grid.items():
        if isinstance(values, str | Mapping) or not isinstance(values, Iterable):
            raise InvalidInput(
                f"vary: got {format_input(values)} for {name}, expected a list of values",
                hint=_VARY_HINT,
            )
    # The order of a set of strings differs between processes, and the first setting is the base.
    columns = (sorted(v, key=str) if isinstance(v, set | frozenset) else v for v in grid.values())
    return (dict(zip(grid, values, strict=True)) for values in product(*columns))


def check_function(function: Callable[..., object], settings: Iterable[Setting]) -> None:
    """Raise `InvalidInput` unless a study can call this function with each setting."""
    if not callable(function) or inspect.iscoroutinefunction(function):
        raise InvalidInput(
            f"study: got {format_input(function)}, expected a function that is not async",
            hint="pass the function itself, as in grail.study(day, prices)",
        )
    signature = inspect.signature(function)
    for setting in settings:
        try:
            signature.bind(None, None, None, **setting)
        except TypeError as error:
            parameters = ", ".join(("sim", "prices", "rng", *map(str, setting)))
            raise InvalidInput(
                f"study: cannot call the function with ({parameters}): {error}",
                hint="give it these parameters, or correct the names in vary=",
            ) from None


def format_setting(setting: Setting) -> str:
    """Return a label such as `leverage=50, margin=150`."""
    parts = (f"{name}={getattr(value, '__name__', value)}" for name, value in setting.items())
    return ", ".join(parts) or "all"


def find_setting(settings: Sequence[Setting], which: object) -> int:
    """Return the index of the only setting that fits `which`. Raises `InvalidInput`."""

    def is_equal(setting: Setting) -> bool:
        values = tuple(setting.values())
        return which in (values, setting) or values == (which,)

    def is_included(setting: Setting) -> bool:
        return which is None or (isinstance(which, Mapping) and which.items() <= setting.items())

    matches = [index for index, setting in enumerate(settings) if is_equal(setting)]
    matches = matches or [index for index, setting in enumerate(settings) if is_included(setting)]
    if len(matches) != 1:
        raise InvalidInput(
            f"{format_input(which)} matches {len(matches):,} settings, expected one",
            hint=f"pass a setting as a dict, such as {format_input(settings[0], 100)}",
        )
    return matches[0]
