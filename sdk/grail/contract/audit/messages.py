"""Signed messages in an audit. They name their signer's key, in place of a signature."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from grail.contract.datatypes.abi.message_shape import MessageShape
from grail.contract.datatypes.signed.parameter import WRONG_KEY
from grail.contract.execution.plain.messages import PlainSigned
from grail.contract.execution.plain.refusal import Refusal

SIGNER = "signed by"
"""The name of the key among a simulated message's numbers."""


@dataclass(frozen=True, slots=True)
class MessageArgument:
    """A message that a simulated user, or a stranger, has signed with `key`."""

    shape: MessageShape
    values: tuple[Any, ...]
    key: int

    @property
    def fields(self) -> Mapping[str, Any]:
        """The values by name."""
        return dict(zip(self.shape.names, self.values, strict=True))

    def view(self, decode: Callable[[Any], Any]) -> SimpleNamespace:
        """Return what invariants see: the decoded fields, and `signed_by(key)`."""
        # A field that the class itself declares may have a name such as `a__b`.
        fields = {name: decode(value) for name, value in self.fields.items()}
        fields |= self.shape.nest_values(self.values, lambda _, value: decode(value))
        return SimpleNamespace(**{"signed_by": lambda key: key == self.key, **fields})


class SimulatedSigned(PlainSigned):
    """A `MessageArgument` as a method sees it."""

    __slots__ = ()

    def _verify_signature(self, key: int) -> None:
        if key != self._inputs[SIGNER]:
            raise Refusal(WRONG_KEY)
