"""Chooses the action on which a visitor's view of an app opens."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.abi.composites import CoinReferenceType


def choose_first_action(actions: Sequence[Method], own_kinds: Collection[str] = ()) -> str:
    """Return an action that needs no third party's coin, or "" if there is none.

    It is the first that takes the visitor's coins, which are of `own_kinds`; or else the first that
    opens a coin, such as an account; or else the first that takes no coin.
    """
    usable = [action for action in actions if _collect_coin_kinds(action) <= set(own_kinds)]
    ranked = [*filter(_collect_coin_kinds, usable), *filter(_has_coin_output, usable), *usable]
    return ranked[0].name if ranked else ""


def _collect_coin_kinds(action: Method) -> set[str]:
    return {type_.what for type_ in action.types.values() if isinstance(type_, CoinReferenceType)}


def _has_coin_output(action: Method) -> bool:
    paths = (path for path in action.paths if isinstance(path, ExecutionPath))
    return any(coin.kind for path in paths for coin in path.coins)  # 0 is the main UTXO
