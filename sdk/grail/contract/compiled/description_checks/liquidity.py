"""Checks a declaration of `LiquidityActions` against an app's description."""

from __future__ import annotations

from collections.abc import Mapping

from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.description_checks.sales import resolve_pairs
from grail.contract.datatypes.abi.composites import GuardedCoinsType
from grail.contract.datatypes.abi.scalars import OWNER, U64, Integer
from grail.contract.datatypes.abi.types import AbiType
from grail.contract.language import trades
from grail.contract.language.liquidity_actions import LiquidityActions
from grail.errors import InvalidInput

_POSITION = "position"

_Forms = Mapping[str, list[tuple[str, ...]]]

_SHARE_FORMS: _Forms = {"add": [("shares",), ("amount0", "amount1")], "remove": [("shares",)]}

_RANGE_FORMS: _Forms = {
    "add": [("lower", "upper", "size")],
    "increase": [(_POSITION, "size")],
    "remove": [(_POSITION, "size"), (_POSITION,)],
    "collect": [(_POSITION,), (_POSITION, "0")],
}


def list_required_parameters(method: Method) -> list[str]:
    """Return the names of the parameters that have no default."""
    return [name for name in method.parameters if name not in method.defaults]


def check_liquidity_actions(app: Description, declared: LiquidityActions) -> None:
    """Raise `InvalidInput` unless the app has the declared actions and positions."""
    if app.trades is None or len(resolve_pairs(app, app.trades)) > 1:
        raise InvalidInput(
            f"{app.name} declares LiquidityActions, which needs an exchange of two tokens",
            hint=f"write {trades.EXAMPLE} in its class",
        )
    kind = None if declared.positions is None else _check_positions(app, declared)
    for role, forms in (_RANGE_FORMS if declared.positions else _SHARE_FORMS).items():
        if (name := getattr(declared, role)) is None:
            continue
        method = app.methods.get(name)
        if method is None or not method.is_action:
            raise InvalidInput(
                f"{app.name} declares {role}={name!r:.40}, which is not one of its actions",
                hint="correct the name in LiquidityActions, or put @grail.action above the method",
            )
        required = list_required_parameters(method)
        if not any(_has_form([method.types[n] for n in required], form, kind) for form in forms):
            expected = " or ".join(f"{name}({', '.join(form)})" for form in forms)
            raise InvalidInput(
                f"{app.name} declares {role}={name!r}: got {name}({', '.join(required)}), "
                f"expected {expected}",
                hint="use integers for these parameters, and defaults for all others",
            )


def _has_form(types: list[AbiType], form: tuple[str, ...], kind: int | None) -> bool:
    return len(types) == len(form) and all(
        isinstance(type_, GuardedCoinsType) and type_.kinds == (kind,)
        if role == _POSITION and kind is not None
        else isinstance(type_, Integer)
        for type_, role in zip(types, form, strict=True)
    )


def _check_positions(app: Description, declared: LiquidityActions) -> int | None:
    """Return the kind of the positions' coins, or None if they are in a map."""
    stores: dict[str, tuple[int | None, Mapping[str, object]]] = {
        shape.name: (None, {column.name: column.abi for column in shape.values})
        for shape in app.maps
        if [column.abi for column in shape.keys] == [U64]
    }
    for kind, coin in enumerate(app.coins[1:], start=1):
        stores[coin.name] = kind, dict(zip(dict(coin.fields), coin.types, strict=True))
    if declared.positions not in stores:
        raise InvalidInput(
            f"{app.name} declares positions={declared.positions!r:.40}, expected a map with U64 "
            f"keys, or a class of guarded coins: {', '.join(stores) or 'it has none'}",
            hint="correct the name in LiquidityActions",
        )
    position_kind, types = stores[declared.positions]
    owner, *numbers = map(types.get, declared.fields)
    if owner is not OWNER or not all(isinstance(type_, Integer) for type_ in numbers):
        raise InvalidInput(
            f"{app.name} declares fields={declared.fields!r:.80}, expected an Owner and three "
            f"integers of {declared.positions}: {', '.join(types)}",
            hint="pass fields= with the names of the owner, both bounds and the size",
        )
    return position_kind
