"""Names and disassembles scripts as Esplora does, which uses rust-bitcoin's spelling."""

from __future__ import annotations

from btclib.script.script import OP_CODE_NAME_FROM_INT

from grail.bitcoin.script import Op, ScriptType, classify, read
from grail.errors import Truncated

_TYPE_NAMES = {
    ScriptType.P2PKH: "p2pkh",
    ScriptType.P2SH: "p2sh",
    ScriptType.P2WPKH: "v0_p2wpkh",
    ScriptType.P2WSH: "v0_p2wsh",
    ScriptType.P2TR: "v1_p2tr",
    ScriptType.OP_RETURN: "op_return",
}

_OPCODE_NAMES = {
    **{opcode: f"OP_RETURN_{opcode}" for opcode in range(0xBB, 0xFF)},
    **OP_CODE_NAME_FROM_INT,
    **{size: f"OP_PUSHBYTES_{size}" for size in range(1, Op.PUSHDATA1)},
    **{Op.OP_1 + number - 1: f"OP_PUSHNUM_{number}" for number in range(1, 17)},
    Op.OP_1NEGATE: "OP_PUSHNUM_NEG1",
    0xB1: "OP_CLTV",
    Op.CHECKSEQUENCEVERIFY: "OP_CSV",
    0xFF: "OP_INVALIDOPCODE",
}


def name_script_type(script: bytes) -> str:
    """Return an output's `scriptpubkey_type`."""
    if len(script) in (35, 67) and script[0] == len(script) - 2 and script[-1] == Op.CHECKSIG:
        return "p2pk"
    return _TYPE_NAMES.get(classify(script), "unknown") if script else "empty"


def disassemble(script: bytes) -> str:
    """Return the opcodes and the data of a script, such as "OP_0 OP_PUSHBYTES_2 abcd"."""
    words = []
    try:
        for instruction in read(script):
            words.append(_OPCODE_NAMES[instruction.opcode])
            if instruction.data:
                words.append(instruction.data.hex())
    except Truncated:
        words.append("<push past end>")
    return " ".join(words)
