"""A *third app* is one that a callee's view reads. The reader needs a field for it too.

The fact `read` can name only a field of the acting app's own main UTXO.
"""

from __future__ import annotations

from typing import NamedTuple, NoReturn

from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    collect_app_code,
    get_app_fields,
    get_app_lists,
    get_own_tokens,
    get_view_methods,
)
from grail.contract.datatypes.declarations.methods import find_property_getter
from grail.contract.language.running import raise_misuse
from grail.contract.reflection.instructions import summarize_bytecode

WRONG_THIRD_APP = "the app that is read has a {} that no field of this app names"
"""The message of the rule that both name the same app. It takes the name of the callee's field."""


class ThirdAppField(NamedTuple):
    """The app field `name` of the app in `callee`, and the reader's `own_fields` of its class."""

    callee: str
    name: str
    own_fields: tuple[str, ...]


def list_third_app_fields(reader: type[MainUtxo]) -> list[ThirdAppField]:
    """Return the third apps that a class has fields for, and that its callees' views may read."""
    own_classes = get_app_fields(reader)
    third_fields = []
    for callee, callee_class in own_classes.items():
        for name, third_class in get_app_fields(callee_class).items():
            own_fields = tuple(own for own in own_classes if own_classes[own] is third_class)
            if (
                own_fields
                and name not in get_own_tokens(callee_class)
                and _may_view(callee_class, name)
            ):
                third_fields.append(ThirdAppField(callee, name, own_fields))
    return third_fields


def _may_view(app: type[MainUtxo], field: str) -> bool:
    """Return whether the code of an app's views and properties names one of its app fields."""
    properties = (name for name in dir(app) if find_property_getter(app, name))
    functions = collect_app_code(app).find_called_functions(*get_view_methods(app), *properties)
    names = {field, *(name for name, items in get_app_lists(app).items() if field in items)}
    return any(names.intersection(summarize_bytecode(each.__code__).names) for each in functions)


def reject_missing_third_app(reader: type, field: str, app: type) -> NoReturn:
    """Raise `InvalidInput` if a view reads a third app, for which its reader has no field."""
    raise_misuse(
        f"this view reads {field}, so {reader.__name__} needs a field for that app too",
        f"declare `{field}: {app.__name__}` in {reader.__name__}, and pass the same app",
    )
