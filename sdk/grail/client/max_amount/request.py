"""The word "max" among a call's arguments, and the number that a search finds for it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import BYTES32, Integer
from grail.contract.datatypes.abi.types import AbiType
from grail.errors import InvalidInput
from grail.user_input.quantities import is_max_word
from grail.wallet.amount_reader import Asset


@dataclass(frozen=True)
class MaxRequest:
    """The parameter that is "max", and what its preview has shown, if it had one.

    - `ceiling`: the search never exceeds it.
    - `is_all`: the call moves everything, or is rejected.
    - `is_expired`: the preview is forgotten. The call can finish a transaction, but build none.
    """

    parameter: str
    ceiling: int | None = None
    is_all: bool = False
    is_expired: bool = False


class AssetMove(NamedTuple):
    """Units of an asset that a call moves, and whether the sender pays them."""

    asset: Asset
    units: int
    is_paid_in: bool


@dataclass(frozen=True)
class MaxAmount:
    """The result of a search.

    - `units`: the argument, and `stored` the same as the app stores it.
    - `is_all`: whether the app itself limits what moves, so that `units` stands for everything.
    - `payment`: the payment that equals the amount, apart from fees and rounding, if there is one.
    - `waiting_units`: what the wallet has of that asset, but cannot pay before the next block.
    """

    parameter: str
    units: int
    stored: int
    is_all: bool
    payment: AssetMove | None
    waiting_units: int = 0

    @property
    def shown_units(self) -> int:
        """The number that users see: for All, what it moves now."""
        return self.payment.units if self.is_all and self.payment else self.units

    @property
    def later_request(self) -> MaxRequest:
        """The request for sending a preview of this amount: never more, and for All never less."""
        return MaxRequest(self.parameter, None if self.is_all else self.units, self.is_all)


def is_max(type_: AbiType | None, value: object) -> bool:
    """Whether an argument asks for the largest amount. For a string or an owner, "max" is text."""
    return is_max_word(value) and isinstance(type_, Integer)


def list_private_parameters(method: Method) -> list[str]:
    """Return the parameters that the chain must not learn. A Max may be computed from them."""
    types = method.types
    return [name for name in types if name in method.private or types[name].is_secret]


def read_max_request(
    method: Method, values: Mapping[str, object], *, is_allowed: bool
) -> MaxRequest | None:
    """Return the argument that is "max", if any. Raises `InvalidInput` if it may not be."""
    names = [name for name, type_ in method.types.items() if is_max(type_, values.get(name))]
    if not names:
        return None
    name = names[0]
    if not is_allowed:
        raise InvalidInput(
            f"{method.name}: {name}: got {values[name]!r}, expected {Integer.expected}",
            hint='pass a number: "max" works only when you preview or send one action by itself',
        )
    if len(names) > 1:
        raise InvalidInput(
            f'{method.name}: got "max" for {" and ".join(names)}, expected it for one amount',
            hint="pass numbers for the others, since each maximum depends on them",
        )
    # A `Bytes32` is an id or a preimage. A form must not post it early, but it limits no amount.
    private = [
        each
        for each in list_private_parameters(method)
        if each in method.private or method.types[each] is not BYTES32
    ]
    if private:
        raise InvalidInput(
            f'{method.name}: {name} cannot be "max", because {private[0]} may be a secret',
            hint="pass a number: the largest one could reveal a private value",
        )
    return MaxRequest(name)
