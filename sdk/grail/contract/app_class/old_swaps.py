"""Finds the classes whose `tx.swap` had another rule in 0.16.0, for errors and warnings.

In that release, every swap was partial. So an unedited class compiles to another id today, and so
does each class that has it as an app field, or deploys it. Adding `partial=True` restores them all.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.swaps import PARTIAL_SWAPS_MARK
from grail.contract.app_class.utxo_classes import get_app_fields
from grail.contract.reflection.instructions import iter_code_objects
from grail.errors import InvalidInput


def suggest_partial_swaps(apps: Iterable[Any]) -> str:
    """Return the start of a hint for classes that do not match a deployed app.

    It is empty unless one of them has a swap without `partial=`. The usual hint follows it.
    """
    names = ", ".join(name_classes_without_partial(apps))
    if not names:
        return ""
    return (
        f"add partial=True to each tx.swap of {names} if Grail Pro 0.16.0 deployed the app, since "
        "that was its rule. Otherwise, "
    )


def name_classes_without_partial(apps: Iterable[Any]) -> list[str]:
    """Name the classes with a swap that lacks `partial=`: these, their callees and children."""
    classes = list(dict.fromkeys(apps))
    names = []
    for app in classes:  # the list grows meanwhile
        with suppress(InvalidInput):  # an invalid class has an error of its own
            layout = Layout(app)
            if _has_swap_without_partial(layout):
                names.append(app.__name__)
            related = [*get_app_fields(app).values(), *find_child_classes(app, layout.code)]
            classes += [each for each in related if each not in classes]
    return list(dict.fromkeys(names))


def _has_swap_without_partial(layout: Layout) -> bool:
    if not layout.has_swaps or PARTIAL_SWAPS_MARK in vars(layout.app):
        return False

    # Bytecode has the keywords of each call as a constant, such as ("get", "min_out").
    swap_keywords = []
    for function in layout.code.functions:
        for code in iter_code_objects(function.__code__):
            for constant in code.co_consts:
                if isinstance(constant, tuple) and "get" in constant and "min_out" in constant:
                    swap_keywords.append(constant)

    if not swap_keywords:  # the swaps take `**options`, which may lack the word
        return True
    return any("partial" not in keywords for keywords in swap_keywords)
