"""The settings of a study: reads `vary=`, and finds a setting that a user names."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice, product
from typing import Any

from grail.comparison.market import TokenWalk, is_resampled
from grail.errors import InvalidInput
from grail.simulation.apps import SimulatedApp
from grail.simulation.wallet import SimulatedWallet
from grail.studies.outcomes import OWN_COLUMNS, unwrap_numpy_scalar
from grail.studies.paths import is_unedited_walk
from grail.user_input.short_repr import format_input

Setting = Mapping[str, Any]
"""The keyword arguments of a study's function."""

MAX_SETTINGS = 1_000

SIGNIFICANT_DIGITS = 12
"""Labels and look-ups round a float to so many digits, so that 0.1 + 0.2 is 0.3."""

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
            hint="remove the repeats, or give the functions, classes and apps different names",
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
    # `product` reads each column to its end, which a huge range or an endless iterator never has.
    cut_columns = (islice(column, MAX_SETTINGS + 1) for column in columns)
    return (dict(zip(grid, values, strict=True)) for values in product(*cut_columns))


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


def replace_with_names(value: Any) -> Any:
    """Replace the apps, wallets and walks of a setting by their names, as a result keeps them."""
    if isinstance(value, SimulatedApp | SimulatedWallet):
        return value.name
    if is_unedited_walk(value):
        return _format_walk(value)
    return _map_items(replace_with_names, value)


def _map_items(convert: Callable[[Any], Any], value: Any) -> Any:
    """Convert the items of a plain dict, list or tuple. Return any other value as it is."""
    if type(value) is dict:
        return {key: convert(item) for key, item in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(convert, value))
    return value


def _format_walk(walk: Any) -> str:
    """Return a call such as `random_walk(steps=24, volatility=0.02)`."""
    name = "resample" if is_resampled(walk) else "random_walk"
    arguments = (
        f"{key}={format_input(value, 40) if key == 'prices' else _simplify(value)}"
        for key, value in walk.given.items()
        if key not in {"drift", "seed"} or value != 0
    )
    index = f"[{walk.token!r}]" if isinstance(walk, TokenWalk) else ""
    return f"{name}({', '.join(arguments)}){index}"


def _simplify(value: Any) -> Any:
    """Round floats and turn arrays into lists, so that `==` and `str` do what a user expects."""
    if type(value).__module__.partition(".")[0] == "numpy" and hasattr(value, "tolist"):
        value = value.tolist()
    if type(value) is float:
        return float(f"{value:.{SIGNIFICANT_DIGITS}g}")
    return _map_items(_simplify, value)


def format_setting(setting: Setting) -> str:
    """Return a label of one line, such as `leverage=50, margin=150`."""
    values = _simplify(replace_with_names({**setting}))
    parts = (f"{name}={getattr(value, '__name__', value)}" for name, value in values.items())
    return " ".join(", ".join(parts).splitlines()) or "all"


def _is_same(value: Any, other: Any) -> bool:
    if value is other:
        return True
    try:
        return bool(value == other)
    except ValueError:  # a frame, or an object with an array, has no single truth value
        return False


def find_setting(settings: Sequence[Setting], which: object) -> int:
    """Return the index of the only setting that fits `which`. Raises `InvalidInput`."""
    wanted = _simplify(replace_with_names(which))
    candidates = [_simplify(replace_with_names({**setting})) for setting in settings]

    def is_equal(setting: Setting) -> bool:
        values = tuple(setting.values())
        is_only_value = len(values) == 1 and _is_same(wanted, values[0])
        return is_only_value or _is_same(wanted, values) or _is_same(wanted, setting)

    def is_included(setting: Setting) -> bool:
        if not isinstance(wanted, Mapping):
            return wanted is None
        return all(name in setting and _is_same(wanted[name], setting[name]) for name in wanted)

    matches = [index for index, setting in enumerate(candidates) if is_equal(setting)]
    matches = matches or [index for index, setting in enumerate(candidates) if is_included(setting)]
    if len(matches) != 1:
        raise InvalidInput(
            f"{format_input(which)} matches {len(matches):,} settings, expected one",
            hint=f"pass a setting as a dict, such as {format_input(settings[0], 100)}",
        )
    return matches[0]
