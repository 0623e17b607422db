"""Classifies an invariant's values, to find two that can never be equal."""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import is_dataclass
from enum import Enum
from numbers import Number
from types import BuiltinFunctionType, FunctionType, GeneratorType, MethodType, SimpleNamespace
from typing import Any

from grail.contract.app_class.utxo_classes import Sats
from grail.contract.audit.named_values import AppOwner, NamedBytes, NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.view_values import TextValue
from grail.contract.audit.views import LeftView, View, is_app_view
from grail.contract.datatypes.values import MAX_AMOUNT, NOBODY, Owner, Token
from grail.contract.reflection import source
from grail.protocol.charms.app import App

NUMBER = "a number"
OWNER = "an owner"
TOKEN = "a token"  # noqa: S105 -- not a password
ANY_ID = "an owner, an app or a key"
METHOD = "a method that is not called"
EXTERNAL = "an object from outside the app (such as a wallet)"
IDS = frozenset({OWNER, TOKEN, ANY_ID})

_KINDS: tuple[tuple[Any, str], ...] = (
    (NamedBytes | bytes | bytearray, "bytes"),
    (AppOwner, OWNER),
    (NamedId, ANY_ID),
    (Sats, TOKEN),
    (str, "a string"),
    (Number, NUMBER),
    (View | LeftView, "a coin"),
    (list, "a list"),
    (tuple, "a tuple"),
    (AbstractSet, "a set"),
    (Mapping, "a map"),
    (type({}.values()), "the values() of a map"),
    (SimpleNamespace, "a record"),
    (GeneratorType, "a generator"),
    (MethodType | FunctionType | BuiltinFunctionType, METHOD),
    (App, EXTERNAL),
)


def classify_value(chain: AuditChain, value: Any) -> str | None:
    """Return a value's kind in words. None may stand for any kind, as may `pytest.approx(1)`."""
    if value is None:
        return None
    if type(value) is int:
        return NUMBER
    if value is NOBODY or is_app_view(value):
        return ANY_ID
    if type(value) is NamedId:
        type_: Any = Token if value == chain.token else chain.id_types.get(value, object)
        return {Owner: OWNER, Token: TOKEN}.get(type_, ANY_ID)
    for classes, kind in _KINDS:
        if isinstance(value, classes):
            return kind
    equality: Any = type(value).__eq__
    is_handwritten = isinstance(equality, FunctionType) and not source.is_generated(equality)
    if is_handwritten and source.is_outside_sdk(equality):
        return None
    if isinstance(value, Enum):
        return f"a member of {type(value).__name__}"
    if is_dataclass(value):
        return "a record"
    # The SDK's remaining objects are handles, apart from a constant such as `U64(5)`.
    is_of_sdk = any(source.is_foreign(base.__module__, "") for base in type(value).__mro__)
    return EXTERNAL if is_of_sdk and not hasattr(type(value), "ABI") else None


def find_mismatch(chain: AuditChain, left: Any, right: Any) -> tuple[str, str] | None:
    """Return the kinds of two values, or of two of their parts, if these are never equal."""
    if type(left) is type(right) and type(left) in (int, bool, str):
        return None
    first = classify_value(chain, left)
    second = classify_value(chain, right)
    if first is None or second is None:
        return None
    if first == second:
        if isinstance(left, tuple) and len(left) != len(right) and left and right:
            return None  # their parts may have other meanings
        parts = zip(_list_parts(left), _list_parts(right), strict=False)
        is_alike = not is_dataclass(left) or type(left) is type(right)
        mismatches = (find_mismatch(chain, *pair) for pair in parts if is_alike)
        return next(filter(None, mismatches), None)
    if ANY_ID in (first, second) and {first, second} <= IDS:
        return None
    if first == NUMBER and _can_encode(chain, left, right, second):
        return None
    if second == NUMBER and _can_encode(chain, right, left, first):
        return None
    return first, second


def _list_parts(value: object) -> list[object]:
    if isinstance(value, tuple | list):
        return list(value)
    return list(source.get_instance_attributes(value).values()) if is_dataclass(value) else []


def _can_encode(chain: AuditChain, number: Any, value: object, kind: str) -> bool:
    """Return whether a bare number may stand for a value of this kind, as 0 does for `NOBODY`."""
    if isinstance(value, TextValue | NamedBytes):
        return not number
    if kind not in IDS:
        return False
    # The audit has small numbers without names for untrusted keys, and for the ids of other apps.
    return kind == ANY_ID or chain.plain.uses_others or not 0 < abs(number) <= MAX_AMOUNT
