"""Results that show owners and tokens by name, and still know the wallets and tokens themselves.

A user passes `alice` and `gold` to an app. So `event.who == alice` and `gets[gold]` work too.
"""

from __future__ import annotations

import reprlib
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Self

from grail.contract.app_class.utxo_classes import Sats
from grail.contract.datatypes.values import NOBODY
from grail.display.amounts import NO_DECIMALS, DenominatedDict
from grail.display.plain_data import PlainScalar, register_yaml_representer
from grail.protocol.charms.app import App, script_fe
from grail.wallet.names import Labels


class _Name(str, PlainScalar):
    """A name that also equals the thing that it names. It hashes as its text."""

    __slots__ = ()
    __hash__ = str.__hash__

    def _names(self, other: object) -> bool | None:
        """Whether this is the name of `other`; None if only the texts can be compared."""
        raise NotImplementedError

    def __eq__(self, other: object) -> bool:
        is_match = self._names(other)
        return super().__eq__(other) if is_match is None else is_match

    def __ne__(self, other: object) -> bool:
        is_match = self._names(other)
        return super().__ne__(other) if is_match is None else not is_match


class OwnerName(_Name):
    """An owner as a text. It also equals the owner's wallet or app, its address, or `grail.NOBODY`.

    `number` is the hash of the owner's script, as apps store it. `address` is empty if unknown.
    A classmate's text is their address, which also equals the name that displays show: `@ann`.
    """

    number: int
    address: str

    def __new__(cls, name: str, number: int, address: str = "", *, _label: str = "") -> Self:
        """Attach an owner to a name. `_label` is for `label_owner`."""
        instance = str.__new__(cls, name)
        instance.number = number
        instance.address = address
        if _label:
            vars(instance)["_label"] = _label
        return instance

    def __reduce__(self) -> tuple[Any, ...]:
        return OwnerName, (str(self), self.number, self.address)

    def _grail_stored_number(self) -> int:
        """Return the number that stands for this owner in the hash of a record or a list."""
        return self.number

    def _names(self, other: object) -> bool | None:
        if isinstance(other, OwnerName):
            return self.number == other.number
        if isinstance(other, str):
            aliases = self.address, vars(self).get("_label")
            return True if other and other in aliases else None
        number = extract_owner_number(other)
        return None if number is None else number == self.number


def label_owner[V](value: V) -> V | str:
    """Return a classmate's name for a display, such as `@ann`, and any other value unchanged.

    Programs and JSON get the classmate's address, since students can change their names.
    """
    return vars(value).get("_label", value) if isinstance(value, OwnerName) else value


def extract_owner_number(value: object) -> int | None:
    """Return the number that apps store for a wallet, an app or `grail.NOBODY`; else None."""
    if value is NOBODY:
        return 0
    app = getattr(value, "inner", value)
    script = getattr(value, "script", None) or getattr(app, "guarded_script", None)
    return script_fe(script) if isinstance(script, bytes) else None


class TokenName(_Name):
    """A token as a text. It also equals the token, and whatever has it, such as its issue."""

    token: App

    def __new__(cls, name: str, token: App) -> Self:
        """Attach a token to a name."""
        instance = str.__new__(cls, name)
        instance.token = token
        return instance

    def __reduce__(self) -> tuple[Any, ...]:
        return TokenName, (str(self), self.token)

    def _grail_stored_number(self) -> int:
        """Return the number that stands for this token in the hash of a record or a list."""
        return self.token.fe

    def _names(self, other: object) -> bool | None:
        token = extract_token(other)
        return None if token is None else token == self.token


def extract_token(value: object) -> App | None:
    """Return the token that a value is or has; else None."""
    token = value if isinstance(value, App) else getattr(value, "token", None)
    return token if isinstance(token, App) else None


class _ByName[V](dict[str, V]):
    """A dict with names as keys, in which the named things find their entries too."""

    def _resolve_key(self, raw_key: object) -> object:
        """Return the name under which `raw_key` is stored, or else a key that is not stored."""
        raise NotImplementedError

    def _has_exact_key(self, key: object) -> bool:
        return isinstance(key, str) and super().__contains__(key)

    def __missing__(self, raw_key: object) -> V:
        key = self._resolve_key(raw_key)
        if not self._has_exact_key(key):
            error = KeyError(key)
            error.add_note(f"hint: the keys are {reprlib.repr([*self])}")
            raise error
        return super().__getitem__(str(key))

    def __contains__(self, raw_key: object) -> bool:
        return self._has_exact_key(raw_key) or self._has_exact_key(self._resolve_key(raw_key))

    def get(self, key: Any, default: Any = None, /) -> Any:
        """The value for a name or for the named thing, or `default`."""
        return self[key] if key in self else default

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, dict):
            return NotImplemented
        by_name = {
            key if self._has_exact_key(key) else self._resolve_key(key): value
            for key, value in other.items()
        }
        return len(by_name) == len(other) and super().__eq__(by_name)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = None


register_yaml_representer(_ByName, dict)
register_yaml_representer(DenominatedDict, dict)


class Gets(_ByName[int]):
    """Units by the names of tokens. A token itself, or `grail.SATS`, works as a key too.

    It keeps which token each name meant: an undo may end a name, or a newer token may take it.
    """

    denominations = NO_DECIMALS

    def __init__(
        self,
        units: Mapping[str, int] | Iterable[tuple[str, int]] = (),
        labels: Labels | None = None,
    ) -> None:
        """Without `labels`, as in a copy by `dataclasses.asdict`, tokens are known only by id."""
        super().__init__(units)
        self._labels = labels
        if isinstance(units, Gets):
            self.denominations = units.denominations
        elif labels is not None and labels.decimals:
            self.denominations = labels.denominations
        # Maps a token's id to its key here.
        self._names: dict[str, str] = dict(units._names) if isinstance(units, Gets) else {}  # noqa: SLF001 -- the same class
        for name in self.keys() - self._names.values():
            is_id = "/" in name
            if labels is not None and not is_id and (token := labels.get_known_app(name)):
                self._names[str(token)] = name

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the ids of these tokens in place of all names of this machine."""
        state: dict[str, object] = {"_names": self._names}
        if (denominations := self.denominations.select(self)).decimals:
            state["denominations"] = denominations
        return Gets, (dict(self),), state

    def _resolve_key(self, raw_key: object) -> object:
        if isinstance(raw_key, Sats):
            return "sats"
        labels = self._labels
        token = extract_token(raw_key)
        if token is None and labels is not None and isinstance(raw_key, str):
            token = labels.get_known_app(raw_key)
        id_ = str(raw_key if token is None else token)
        if id_ in self._names:
            return self._names[id_]
        if token is None:
            return raw_key
        # the token may have got its name after these amounts were made
        name = id_ if labels is None or self._has_exact_key(id_) else labels.format_token(token)
        belongs_to_another_token = name in self._names.values()
        return id_ if belongs_to_another_token else name


class ByOwner[V](_ByName[V]):
    """Values by the names of owners. A wallet or its address works as a key too."""

    def __init__(self, values: Mapping[Any, V] | Iterable[tuple[str, V]] = ()) -> None:
        """Keys that are an `OwnerName` can be found by their owners."""
        entries = dict(values)
        super().__init__({str(name): value for name, value in entries.items()})
        self._owners = list(entries)

    def _resolve_key(self, raw_key: object) -> object:
        return next((str(name) for name in self._owners if name == raw_key), raw_key)


def iter_labelled_owners[V](values: Mapping[str, V]) -> Iterator[tuple[str, V]]:
    """Yield the items of a `ByOwner` for a display: see `label_owner`."""
    labels = {str(owner): label_owner(owner) for owner in getattr(values, "_owners", ())}
    return ((labels.get(name, name), value) for name, value in values.items())
