"""What a method gets when it reads another app. Both ways to run a method share this.

As in Python, a map or a list is a reference: it shows what a later call has written. So each use
goes through a `Look`, which finds the other app's present state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NoReturn, Self

from grail.contract.held import Held, Pooled, code_of, fields_of, wrappers_of
from grail.contract.language.edition import Correction
from grail.contract.other_apps.rules import read_only
from grail.contract.values import misused

Look = Callable[[Callable[[Any], Any]], Any]
"""Applies a function to a map or a list of another app, as that is now."""

STALE = "{callee} would read an old value of {what}, which a call has changed: call {callee} first"
"""The message of the rule that a callee reads nothing that the transaction has changed before."""

SAME_APP = "two fields may name the same app"
"""Marks a path's branch on whether an earlier call has gone to the app that is read."""

_MINTS = frozenset({"mint", "mint_share", "buy_shares"})


class OtherMap:
    """A map or a set of another app."""

    def __init__(self, app: str, name: str, look: Look) -> None:
        self._app, self._name, self._look = app, name, look

    def has(self, key: object) -> Any:
        """Return `key in self` without a branch."""
        return self._look(lambda entries: entries.has(key))

    __contains__ = has

    def __getitem__(self, key: object) -> Any:
        return self._look(lambda entries: entries[key])

    def get(self, key: object, default: Any = None) -> Any:
        """Return a key's value, or `default` if it is absent."""
        return self._look(lambda entries: entries.get(key, default))

    def after(self, key: object, default: Any) -> Any:
        """Return the least key above `key`, or `default` if there is none."""
        return self._look(lambda entries: entries.after(key, default))

    def up_to(self, key: object, default: Any) -> Any:
        """Return the greatest key that is at most `key`, or `default` if there is none."""
        return self._look(lambda entries: entries.up_to(key, default))

    def __iter__(self) -> Any:
        return self._look(iter)  # raises

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_"):
            raise AttributeError(name)
        self._refuse()

    def _refuse(self, *_: object) -> NoReturn:
        read_only(self._app, self._name)

    __setitem__ = __delitem__ = _refuse

    def __repr__(self) -> str:
        return str(self._look(repr))


def _on_present(name: str, *, of_lists: bool = False) -> Any:
    def method(self: OtherList, *given: object) -> object:
        # In 0.5.0 this was a plain tuple, which never equals a list.
        lists = (OtherList, list) if of_lists and Correction.FRESH_READS.applies else OtherList
        others = (tuple(each) if isinstance(each, lists) else each for each in given)
        return _copy(getattr(self._look(tuple), name)(*others))

    return method


def _copy(value: Any) -> Any:
    """Return a slice or a sum of another app's list as such a list, which no call changes."""
    return OtherList(value, lambda use: use(value)) if type(value) is tuple else value


class OtherList(tuple[Any, ...]):  # noqa: SLOT001 -- a tuple's subclass cannot have slots
    """A list field of another app, or of its coin: a tuple of the present items.

    It equals a list with the same items, as the field does in Python.
    """

    _look: Look

    def __new__(cls, items: Iterable[Any], look: Look) -> Self:
        """`items` are those of now."""
        found = super().__new__(cls, items)
        found._look = look
        return found

    def __getitem__(self, at: Any) -> Any:
        return _copy(self._look(lambda items: tuple(items)[at]))

    def __radd__(self, other: Any) -> Any:
        # A list's `+=` asks here first, and must extend that list in place.
        return _copy(other + tuple(self)) if isinstance(other, tuple) else NotImplemented

    __iter__, __contains__, __hash__, __repr__, index, count = map(
        _on_present, ("__iter__", "__contains__", "__hash__", "__repr__", "index", "count")
    )
    __eq__, __ne__, __lt__, __le__, __gt__, __ge__, __add__ = (
        _on_present(f"__{name}__", of_lists=True)
        for name in ("eq", "ne", "lt", "le", "gt", "ge", "add")
    )
    __mul__, __rmul__ = map(_on_present, ("__mul__", "__rmul__"))


class Fields:
    """`self.vault.state`: only the fields of another app, as `app.state` has them outside."""

    def __init__(self, value: Callable[[str], Any]) -> None:
        vars(self)["_value"] = value

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return self._value(name)

    def __setattr__(self, name: str, _: object) -> NoReturn:
        read_only("state", name)


def as_read(held: type[Held], name: str, stored: Any) -> Any:
    """Return a field of another app or of its coin as a method sees it."""
    wrapper = wrappers_of(held).get(name)
    return stored if wrapper is None else wrapper.foreign(stored)


def has_member(app: type[Pooled], name: str) -> bool:
    """Whether an app's class gives this name a meaning of its own."""
    return name in fields_of(app) or any(name in vars(each) for each in app.__mro__)


def means_shares(field: str, app: type[Pooled], name: str, *, mints: bool = False) -> bool:
    """Whether `self.<field>.<name>` is the other app's own token. `mints` is known to a compiler.

    Raises `InvalidInput` for `token`, if the app has both shares and a member of that name.
    """
    if name not in {"token", "own_token"}:
        return False
    if not Correction.TOKEN_FIELD.applies:
        return name == "token"
    if not has_member(app, name):
        return True
    if name == "token" and (mints or code_of(app).uses(*_MINTS)):
        misused(
            f"{field}.token is ambiguous: {app.__name__} has shares, and a `token` of its own",
            f"write self.{field}.own_token for the shares, or self.{field}.state.token",
        )
    return False
