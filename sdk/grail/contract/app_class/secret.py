"""Secret numbers: a user commits to a number now, and proves later which number it is.

The app stores the seal, which is the Poseidon hash of the number and a random salt. The seal does
not reveal the number. No other number has the same seal, so the user cannot change the number.
The number is a private input of the proof. Others see it only if the action stores or pays it.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, ClassVar, Self, cast

from grail.contract.datatypes.values import U64, Condition, Number, Seal
from grail.contract.language.copying import SharedByCopies
from grail.contract.language.running import require_fork
from grail.crypto.poseidon import poseidon as hashed
from grail.errors import InvalidInput
from grail.user_input.quantities import read_integer
from grail.zk import location
from grail.zk.circuit import Field
from grail.zk.gadgets.bits import equal
from grail.zk.gadgets.poseidon import poseidon
from grail.zk.r1cs import MODULUS

if TYPE_CHECKING:
    from grail.contract.app_class.call import Call

SEALED = int.from_bytes(b"sealed number", "big")
"""First input of a seal's hash. This domain separator keeps seals distinct from other hashes."""


class Secret(Mapping[str, int]):
    """A secret number with a random salt, such as `Secret(7)`. Actions can take it as an argument.

    Save the secret until you use it. `saved = dict(secret)` contains the number and the salt,
    and `Secret(**saved)` restores the secret.
    """

    PARTS: ClassVar[tuple[str, ...]] = ("number", "salt")

    def __init__(self, number: int, salt: int | None = None) -> None:
        """Raises `InvalidInput` for a number above 64 bits, or for a salt that does not fit."""
        self.number: U64 = read_integer(number, "units")
        if not 0 <= number < 1 << 64:
            raise InvalidInput(f"secret: got {number:,}, expected 0 to 2^64 - 1")
        is_random_salt = salt is None
        self._salt = secrets.randbelow(MODULUS) if salt is None else read_integer(salt, "")
        # apps store 253 bits; a third of all seals has 254
        while is_random_salt and self.seal >> 253:
            self._salt = secrets.randbelow(MODULUS)
        if not 0 <= self._salt < MODULUS or self.seal >> 253:
            raise InvalidInput("secret: the salt was not made for this number")

    @property
    def seal(self) -> int:
        """The commitment. The app stores it until an action opens it."""
        return hashed([SEALED, self.number, self._salt])

    @classmethod
    def given(cls, _: Call, private: Callable[[str], Field]) -> Self:
        """Read the caller's secret from the circuit's private inputs."""
        return cast(Self, ShownSecret(Number.read(private("number")), private("salt")))

    def opens(self, seal: Seal | int) -> bool:
        """Return whether `seal` commits to this secret. Apps check this before using `number`."""
        return self.seal == seal

    def __getitem__(self, part: str) -> int:
        return {"number": self.number, "salt": self._salt}[part]

    def __iter__(self) -> Iterator[str]:
        return iter(self.PARTS)

    def __len__(self) -> int:
        return len(self.PARTS)

    def __repr__(self) -> str:
        return "a sealed number"


class ShownSecret(Secret, SharedByCopies):
    """A secret inside a traced action: its number and salt are private inputs."""

    _number: Number
    _used_at: tuple[str, int] | None
    _is_opened: bool

    def __init__(self, number: Number, salt: Field) -> None:
        vars(self).update(_number=number, _salt=salt, _used_at=None, _is_opened=False)

    @property
    def number(self) -> U64:  # type: ignore[override]
        """The caller's number. Only `opens` proves that it is the sealed number."""
        vars(self)["_used_at"] = self._used_at or location.find_app_line()
        return cast(U64, self._number)

    def opens(self, seal: Seal | int) -> bool:
        """Return whether `seal` commits to this secret. Apps check this before using `number`."""
        if not self._is_opened:
            require_fork("a secret's check")  # else a check on one side would count for both
        vars(self)["_is_opened"] = True
        commitment = poseidon([SEALED, self._number.element, cast(Field, self._salt)])
        return cast(bool, Condition(equal(commitment, cast(Seal, seal).field)))

    def check_used(self) -> None:
        """Raise `InvalidInput` if the app used the number without comparing it with a seal."""
        if self._used_at and not self._is_opened:
            raise InvalidInput(
                f"{location.format_location(*self._used_at)}: the method uses a secret without "
                "comparing it with a seal",
                hint='call tx.require(secret.opens(self.seal), "wrong number") on each branch that '
                "uses the secret",
            )
