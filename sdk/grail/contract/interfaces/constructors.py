"""Reads the first values of an app that a wallet or a factory deploys."""

from __future__ import annotations

import inspect
from dataclasses import is_dataclass

from grail.calls import user_warnings
from grail.contract import source
from grail.contract.held import Pooled, defaults_of
from grail.contract.language.edition import Correction
from grail.contract.list_fields import Several
from grail.contract.maps.declared import ABSENT
from grail.errors import InvalidInput


def given_to(app: Pooled) -> dict[str, object]:
    """Return the values that the user, or his `__init__`, gave to an app's class, by name.

    Raises `InvalidInput` if `__init__` has assigned a field whose first value the class fixes.
    """
    given, held = dict(vars(app).get("_given", {})), type(app)
    assigned = vars(app).get("_assigned", {}) if Correction.WHOLE_CLASS.applies else {}
    for name, value in assigned.items():
        default = inspect.getattr_static(held, name, ABSENT)
        default = [*default.start] if isinstance(default, Several) else default
        is_fixed = name in defaults_of(held) or (isinstance(default, list) and ... not in default)
        if value is default or (type(value) is type(default) and value == default):
            continue
        if is_fixed:
            raise InvalidInput(
                f"{held.__name__}.{name} is assigned before the deploy, but a field with a value "
                f"in the class always begins with that value, {default!r:.30}",
                hint=f"leave that value out, or assign it in `def start(self, tx, {name}: ..)`",
            )
        given[name] = value
    return given


def first_values(app: object) -> dict[str, object] | None:
    """Return `given_to` for an instance of an app's class, and None for the class itself."""
    if isinstance(app, type) and issubclass(app, Pooled):
        _warn_of_constructor(app)
    return given_to(app) if isinstance(app, Pooled) else None


def _warn_of_constructor(app: type[Pooled]) -> None:
    """Warn if a class is deployed as it is, so that its own constructor does not run."""
    for name in ("__init__", "__post_init__")[: 1 + is_dataclass(app)]:
        method = source.function_in(source.vars_of(app, name))
        if method and source.is_outside_sdk(method) and not source.is_generated(method):
            what = f"{app.__name__}.{name} does not run, because deploy got the class itself"
            user_warnings.warn(UserWarning(f"{what}. Hint: write deploy({app.__name__}(..))"))
