"""`Hidden[T]`: a dataclass's argument that `pandas.DataFrame(results)` leaves out.

pandas calls `dataclasses.asdict`, which fails on any dict with tokens as keys, since a token is a
dataclass too. `Hidden` is an `InitVar` that `__post_init__` stores; type checkers see a field.
"""

from dataclasses import InitVar
from typing import TYPE_CHECKING, Annotated, TypeVar

if TYPE_CHECKING:
    T = TypeVar("T")
    Hidden = Annotated[T, "hidden"]
else:
    Hidden = InitVar
