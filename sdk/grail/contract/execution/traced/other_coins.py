"""A coin of another app, as the argument of a traced method."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NoReturn

from grail.contract.app_class.other_apps import reads, rules
from grail.contract.app_class.other_apps.reads import OtherList
from grail.contract.app_class.utxo_classes import (
    Held,
    get_fields,
    get_list_fields,
)
from grail.contract.datatypes.bytes32.halves import list_high_field_names
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.composites.containers import get_raw_attribute
from grail.contract.execution.traced.callee_runs import (
    strip_token_ref,
)
from grail.contract.execution.traced.changes import Changes
from grail.contract.execution.traced.protocols import Facts
from grail.contract.language.running import raise_misuse, require_fork
from grail.zk import location
from grail.zk.circuit import Field


class OtherCoin:
    """A coin of another app as an argument. Its fields are proven when that app takes it."""

    _name: str
    _held: type[Held]
    _field: str
    _private: Callable[[str], Field]
    _seen: dict[str, Field]
    _read_at: tuple[str, int]
    _is_passed = False
    _taken: tuple[Changes, Held] | None = None
    """Once the app has been called: what its action did, and the coin as that has left it."""

    def __init__(self, name: str, coin_class: type[Held], field: str, facts: Facts) -> None:
        read_input = facts.private_field
        vars(self).update(_name=name, _held=coin_class, _field=field, _private=read_input, _seen={})

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return reads.wrap_foreign_field(self._held, name, self._read_raw_field(name))

    def _read_raw_field(self, name: str) -> Any:
        if name in get_list_fields(self._held):
            return self._read_list(name)
        if name not in get_fields(self._held):
            fields = ", ".join(get_fields(self._held))
            raise_misuse(
                f"{self._name}.{name} is not a field of this coin", f"read one of: {fields}"
            )
        if change := self._find_change(name):
            return strip_token_ref(get_raw_attribute(change[1], name))
        vars(self).setdefault("_read_at", location.find_app_line())
        if issubclass(type_ := get_fields(self._held)[name], Split):
            return type_.of(
                *map(self._read_field_input, (*list_high_field_names(name, type_.COUNT), name))
            )
        return type_.read(self._read_field_input(name))

    def _find_change(self, name: str) -> tuple[Changes, Held] | None:
        change = self._taken
        return change if change and change[0].may_change_field(change[1], name) else None

    def _read_list(self, name: str) -> OtherList:
        items = [getattr(self, item) for item in get_list_fields(self._held)[name].names]
        was_taken = self._taken is not None

        def access_list(access: Callable[[Any], Any]) -> Any:
            change = None if was_taken else self._find_change(name)
            if change is None:
                return access(items)
            changes, coin = change
            return access(map(strip_token_ref, changes.get_initial_list(coin, name)))

        return OtherList(items, access_list)

    def _read_field_input(self, name: str) -> Field:
        if not self._is_passed:
            require_fork("a read of another app's coin")
        if name not in self._seen:
            self._seen[name] = self._private(f"{self._name}.{name}")
        return self._seen[name]

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.reject_foreign_write(self._name, name)
