"""A list of app fields, such as `strategies: list[Strategy] = [...] * 2`, as a method sees it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, NoReturn

from grail.contract.datatypes.composites.packed import compute_once
from grail.contract.datatypes.values import Number, enforce_condition
from grail.contract.language.running import current_flow, raise_misuse


def _reject_change(name: str) -> NoReturn:
    raise_misuse(
        f"{name} is a list of app fields, which are fixed at the deploy",
        "to replace an app later, give the list the type of a grail.Interface",
    )


@dataclass(frozen=True)
class AppListField:
    """The wrapper of the list. `items` names its app fields. `PackedField` explains the methods."""

    name: str
    items: tuple[str, ...]

    def get(self, coin: object) -> AppList:  # noqa: D102
        return AppList(self.name, [vars(coin)[item] for item in self.items])

    def set(self, _coin: object, _value: object, _write: Callable[[Any], None]) -> None:  # noqa: D102
        _reject_change(self.name)

    def stored(self, value: object) -> object:  # noqa: D102
        return value

    def track_argument(self, coin: object, value: object) -> None:
        """Do nothing: the list cannot change."""

    def wrap_stored_value(self, _stored: object) -> NoReturn:  # noqa: D102
        raise_misuse(
            f"{self.name} has the app fields of another app, which only that app can use",
            "declare your own fields for those apps",
        )


class AppList(Sequence[Any]):
    """The apps. Each has its own facts, so an unknown index forks the method."""

    def __init__(self, name: str, apps: list[Any]) -> None:
        self._name = name
        self._apps = apps

    def __len__(self) -> int:
        return len(self._apps)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._apps)

    def __getitem__(self, index: Any) -> Any:
        if type(index) in {int, slice}:
            return self._apps[index]
        count = len(self)
        message = f"{self._name} has {count} apps, from 0 on"
        enforce_condition(index < count, message)
        if isinstance(index, int):  # in concrete execution
            enforce_condition(index >= -count, message)
            return self._apps[int(index)]
        if type(index) is Number:  # a second use of this index needs no second fork
            choose = partial(self._choose_position, index)
            return self._apps[compute_once(index.element, ("position", count), choose)]
        enforce_condition(index >= -count, message)
        return self._apps[self._choose_position(index % count)]

    def _choose_position(self, index: Any) -> int:
        flow = current_flow.get()
        last = len(self) - 1
        for position in range(last):
            is_chosen = index == position
            if flow is not None and not is_chosen.element.is_constant:
                is_chosen = flow.decide(is_chosen, f"the choice of an app of {self._name}")
            if is_chosen:
                return position
        return last

    def __setitem__(self, _index: object, _value: object) -> NoReturn:
        _reject_change(self._name)

    def __eq__(self, _other: object) -> NoReturn:
        raise_misuse(
            f"{self._name} cannot be compared as a whole", "compare the tokens of its apps"
        )

    __hash__ = None  # type: ignore[assignment]

    def __deepcopy__(self, _memo: object) -> NoReturn:
        raise_misuse(f"the apps of {self._name} cannot be copied", "keep their fields in variables")

    def __repr__(self) -> str:
        return repr(self._apps)
