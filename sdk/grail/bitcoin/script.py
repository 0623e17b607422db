"""Bitcoin scripts: opcodes, pushes, and the types of outputs with their dust limits.

This module writes numbers and pushes in their minimal form. `read` reports the form of each push,
so that a caller can refuse a push that is not minimal.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, IntEnum

from grail import native
from grail.codec import compact_size
from grail.errors import InvalidInput, Truncated
from grail.types import Sats, TxOut, XOnlyKey

DUST_RELAY_RATE = 3_000
"""DUST_RELAY_TX_FEE of Bitcoin Core, which defines the dust limit, in sats per 1,000 vB."""


class Op(IntEnum):
    """The opcodes that this project uses."""

    OP_0 = 0x00
    PUSHDATA1 = 0x4C
    PUSHDATA2 = 0x4D
    PUSHDATA4 = 0x4E
    OP_1NEGATE = 0x4F
    OP_1 = 0x51
    OP_16 = 0x60
    RETURN = 0x6A
    DROP = 0x75
    DUP = 0x76
    EQUAL = 0x87
    EQUALVERIFY = 0x88
    NUMEQUAL = 0x9C
    HASH160 = 0xA9
    CHECKSIG = 0xAC
    CHECKSEQUENCEVERIFY = 0xB2
    CHECKSIGADD = 0xBA


_WIDTHS: Mapping[int, int] = {Op.PUSHDATA1: 1, Op.PUSHDATA2: 2, Op.PUSHDATA4: 4}
"""For each of these opcodes, the number of bytes that give the length of the data."""


class ScriptType(Enum):
    """The type of a scriptPubKey: a standard type that can be paid, `OP_RETURN`, or any other."""

    P2PKH = "p2pkh"
    P2SH = "p2sh"
    P2WPKH = "p2wpkh"
    P2WSH = "p2wsh"
    P2TR = "p2tr"
    OP_RETURN = "op_return"
    OTHER = "other"


PAYABLE = frozenset(
    {
        ScriptType.P2PKH,
        ScriptType.P2SH,
        ScriptType.P2WPKH,
        ScriptType.P2WSH,
        ScriptType.P2TR,
    }
)
"""The output types that wallets use and every node relays."""


@dataclass(frozen=True, slots=True)
class Instruction:
    """One step of a script: the opcode, and the data if the step is a push. `OP_0` is a push."""

    opcode: int
    data: bytes | None

    @property
    def minimal(self) -> bool:
        """Whether a push has the shortest length prefix. True if this is not a push."""
        return self.data is None or self.opcode == push(self.data)[0]


def push(data: bytes) -> bytes:
    """A push of `data` with the shortest length prefix. For integers, use `number`."""
    size = len(data)
    if size < Op.PUSHDATA1:
        return size.to_bytes() + data
    for opcode, width in _WIDTHS.items():
        if size < 1 << (8 * width):
            return bytes([opcode]) + size.to_bytes(width, "little") + data
    raise InvalidInput(f"push: got {size} bytes, expected below 2^32")


def number(n: int) -> bytes:
    """A push of an integer from 0 to 2^31 - 1 in its minimal form.

    That is `OP_0`, one of `OP_1` to `OP_16`, or a push of bytes. Raises `InvalidInput`.
    """
    if not 0 <= n < 1 << 31:
        raise InvalidInput(f"script number: got {n}, expected 0 to 2^31 - 1")
    if n == 0:
        return bytes([Op.OP_0])
    if n <= 16:
        return bytes([Op.OP_1 + n - 1])
    # The number needs one more bit, because the top bit of the last byte is the sign.
    size = n.bit_length() // 8 + 1
    return (n << 8 | size).to_bytes(size + 1, "little")  # the opcode of a short push is its length


def op_return(*pieces: bytes) -> bytes:
    """`OP_RETURN`, followed by a push of each piece."""
    return bytes([Op.RETURN]) + b"".join(push(piece) for piece in pieces)


def read(script: bytes) -> Iterator[Instruction]:
    """Yield the steps of a script, with pushes in their original form.

    Raises `Truncated` when it reaches a push that continues after the end of the script.
    """
    at = 0
    while at < len(script):
        opcode = script[at]
        at += 1
        if opcode > Op.PUSHDATA4:
            yield Instruction(opcode, None)
            continue
        width = _WIDTHS.get(opcode, 0)
        size = int.from_bytes(script[at : at + width], "little") if width else opcode
        data = script[at + width : at + width + size]
        if at + width > len(script) or len(data) != size:
            raise Truncated(
                f"script: opcode {opcode:#04x} pushes past the end, {len(script) - at} bytes left"
            )
        at += width + size
        yield Instruction(opcode, data)


def classify(script: bytes) -> ScriptType:
    """The type of a scriptPubKey."""
    size = len(script)
    if size == 34 and script[:2] == b"\x51\x20":
        return ScriptType.P2TR
    if size == 22 and script[:2] == b"\x00\x14":
        return ScriptType.P2WPKH
    if size == 34 and script[:2] == b"\x00\x20":
        return ScriptType.P2WSH
    if size == 25 and script[:3] == b"\x76\xa9\x14" and script[23:] == b"\x88\xac":
        return ScriptType.P2PKH
    if size == 23 and script[:2] == b"\xa9\x14" and script[22] == Op.EQUAL:
        return ScriptType.P2SH
    if size and script[0] == Op.RETURN:
        return ScriptType.OP_RETURN
    return ScriptType.OTHER


def is_witness_program(script: bytes) -> bool:
    """Whether a script is a witness program of any version (BIP 141)."""
    return (
        4 <= len(script) <= 42
        and (script[0] == Op.OP_0 or Op.OP_1 <= script[0] <= Op.OP_16)
        and script[1] == len(script) - 2
    )


def dust_limit(script: bytes) -> Sats:
    """The fewest sats that an output with this script must hold, for nodes to relay it.

    This is GetDustThreshold of Bitcoin Core at the default rate: the fee for the output, and for an
    input that spends it. The limit is 0 for an `OP_RETURN`, which cannot be spent.
    """
    if script[:1] == bytes([Op.RETURN]):
        return Sats(0)
    output = 8 + len(compact_size(len(script))) + len(script)
    spend = 32 + 4 + 1 + (107 // 4 if is_witness_program(script) else 107) + 4
    return Sats((output + spend) * DUST_RELAY_RATE // 1_000)


def p2tr(output_key: bytes) -> bytes:
    """The scriptPubKey of a taproot output with this output key (BIP 341)."""
    return bytes([Op.OP_1]) + push(XOnlyKey(output_key))


def p2wpkh(key_hash: bytes) -> bytes:
    """The scriptPubKey for the HASH160 of a compressed public key (BIP 141)."""
    if len(key_hash) != 20:
        raise InvalidInput(f"key hash: got {len(key_hash)} bytes, expected 20")
    return bytes([Op.OP_0]) + push(key_hash)


def check_payable(output: TxOut) -> None:
    """Raise `InvalidInput` unless nodes relay the output and somebody can spend it (threat S25)."""
    kind = classify(output.script)
    if kind not in PAYABLE:
        raise InvalidInput(
            f"script {output.script[:8].hex()}.. of {len(output.script)} bytes, expected P2PKH, "
            "P2SH, P2WPKH, P2WSH or P2TR"
        )
    least = dust_limit(output.script)
    if output.sats < least:
        raise InvalidInput(f"{kind.name} output of {output.sats} sats, expected at least {least}")
    if kind is ScriptType.P2TR:
        native.xonly_check(output.script[2:])


def is_payable(output: TxOut) -> bool:
    """Whether an output passes `check_payable`, as operators require of each one that they sign."""
    try:
        check_payable(output)
    except InvalidInput:
        return False
    return True
