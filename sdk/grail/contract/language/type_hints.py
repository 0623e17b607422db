"""Evaluates the annotations of an app's class, also in a process that has only its pickle.

cloudpickle sends a notebook's class with the globals that its methods use. Under `from __future__
import annotations`, a name that only annotations use is not among them.
"""

from __future__ import annotations

import sys
import typing
from collections.abc import Mapping
from typing import Any


def type_hints(
    annotated: object,
    outer: dict[str, Any] | None = None,
    inner: Mapping[str, Any] | None = None,
    *,
    include_extras: bool = False,
) -> dict[str, Any]:
    """As `typing.get_type_hints`, but an unknown name may also be one of the package `grail`."""
    package, more = sys.modules["grail"], dict[str, Any]()
    while True:
        try:
            return typing.get_type_hints(annotated, outer, inner, include_extras=include_extras)
        except NameError as exc:
            name = exc.name or ""
            if name in more or name not in ("grail", *package.__all__):
                exc.add_note(
                    "If this class was pickled, as for Dask or joblib, import it from a module, "
                    "or leave out `from __future__ import annotations`."
                )
                raise
            more[name] = package if name == "grail" else getattr(package, name)
        own = vars(annotated) if isinstance(annotated, type) else {}
        inner = {**{n: v for n, v in own.items() if isinstance(v, type)}, **(inner or {}), **more}
