"""`copy.copy` and `copy.deepcopy` of the SDK's objects in a method."""

from __future__ import annotations

from typing import Self

from grail.runtime.copying import Immutable


class SharedByCopies(Immutable):
    """An object that records how a method uses it. A real copy would hide uses from the checks."""

    __slots__ = ()

    def __copy__(self) -> Self:
        return self
