"""The names under which descriptions, interfaces and signed messages record types."""

from __future__ import annotations

from typing import Any

from grail.contract.datatypes.abi import scalars
from grail.contract.datatypes.values import Number


def get_stored_type_name(type_: Any) -> str:
    """Return the recorded name of a method's type. It is part of apps' ids, so it never changes.

    It is the class's own name, except that `U64` is recorded as `Number`.
    """
    return scalars.U64.name if type_ is Number else str(type_.__name__)
