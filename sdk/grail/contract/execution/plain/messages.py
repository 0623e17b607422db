"""A signed message as an argument of a method that runs as plain Python."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from grail.contract.datatypes.composites.packed import assemble_argument
from grail.contract.datatypes.signed.keys import is_valid_signature
from grail.contract.datatypes.signed.parameter import WRONG_KEY, WRONG_SCOPE, MessageType, Signed
from grail.contract.execution.plain.field_types import FieldTypes
from grail.contract.execution.plain.ids import PlainPublicKey
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.running import get_plain_call
from grail.crypto.poseidon import poseidon


class PlainSigned(Signed[Any]):
    """A message, made from its private inputs by name: its fields, the key and the signature.

    A message type's `shape` names the flat fields, `parts` has their types, and `form` is the type
    of the record that they make up.
    """

    __slots__ = ("_inputs", "_shape")

    def __init__(
        self, message_type: MessageType, types: FieldTypes, inputs: Mapping[str, int]
    ) -> None:
        fields = zip(message_type.parts, message_type.shape.names, strict=True)
        leaves = (types[type_].read(inputs[name]) for type_, name in fields)
        super().__init__(assemble_argument(message_type.form, leaves))
        self._shape = message_type.shape
        self._inputs = inputs

    def require_signed(self, key: Any) -> None:
        """Reject the call unless this `PublicKey` signed the message for this app and network."""
        self._use_message()
        self._verify_signature(PlainPublicKey.assigned(key).number)

    def _use_message(self) -> Any:
        """Return the record, and mark the message as used."""
        self._used_at = "", 0  # the file and line of the first use, which only the compiler needs
        return self._message

    def _verify_signature(self, key: int) -> None:
        # (x, y) is the signer's point, whose hash is `key`; (rx, ry, s) is the EdDSA signature.
        *fields, x, y, rx, ry, s = map(self._inputs.__getitem__, self._shape.inputs)
        if poseidon([x, y]) != key:
            raise Refusal(WRONG_KEY)
        # The scope is the app and the network, so the signature is valid nowhere else.
        digest = self._shape.digest(get_plain_call().scope, fields)
        if not is_valid_signature(digest, x, y, rx, ry, s):
            raise Refusal(WRONG_SCOPE)


def is_used_message(argument: object) -> bool:
    """Return whether an argument is a message that its method has read or verified."""
    return isinstance(argument, PlainSigned) and argument._used_at is not None  # noqa: SLF001
