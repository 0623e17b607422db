"""Recognises the description of an adapter, so that results can speak of its exchange."""

from __future__ import annotations

from grail.contract.app_class.swaps import EXCHANGE_FIELD
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.abi.scalars import TOKEN


def looks_like_adapter(app: Description) -> bool:
    """Whether an app has an adapter's name, field and action, and can keep or divert no token.

    Anybody can deploy such an app, so this decides only how it is shown.
    """
    actions = [method for method in app.methods.values() if method.is_action]
    paths = [path for method in actions for path in method.paths if isinstance(path, ExecutionPath)]
    return (
        app.apps.keys() == {EXCHANGE_FIELD}
        and app.name == f"{app.apps[EXCHANGE_FIELD]}Adapter"
        and {method.name for method in actions} == {"deploy", "trade"}
        and len(app.coins) == 1
        and [type_ for type_ in app.main_utxo.types if type_.kind == TOKEN.kind] == [TOKEN]
        and not any(path.payments for path in paths)
        and all(request.route for path in paths for request in path.links.requests)
    )


def get_exchange_index(adapter: Description) -> int:
    """Return the place of the exchange among an adapter's fields."""
    return [name for name, _ in adapter.main_utxo.fields].index(EXCHANGE_FIELD)
