"""PSBTs as wallets hand them over: any text form, any order of fields, and nothing lost unsaid."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from generators.sample_psbt import Fields, fields, funded, le, pairs, write

from grail.bitcoin import psbt_file
from grail.bitcoin.psbt import MAGIC, Psbt
from grail.codec import cs
from grail.errors import DecodeError, InvalidInput, TrailingBytes, Truncated
from grail.payments.owner_psbt import read_signed_psbt

PSBT = funded()
RAW = PSBT.serialize()


def maps() -> list[Fields]:
    """The maps of version 0: global, inputs, outputs."""
    known = (*PSBT.inputs, *PSBT.outputs)
    return [{b"\x00": PSBT.tx.serialize_unsigned()}, *(pairs(each.write()) for each in known)]


def written(*found: Fields) -> bytes:
    """The bytes of maps, their keys as they stand."""
    return MAGIC + b"".join(
        b"".join(cs(key) + cs(value) for key, value in one.items()) + b"\x00" for one in found
    )


FORMS: dict[str, Callable[[], str | bytes]] = {
    "bytes": lambda: RAW,
    "base64": PSBT.to_base64,
    "base64 in a file": lambda: PSBT.to_base64().encode() + b"\r\n",
    "base64 in lines": lambda: "\n".join(PSBT.to_base64()[i : i + 64] for i in range(0, 900, 64)),
    "base64 in quotes": lambda: f'"{PSBT.to_base64()}"',
    "PowerShell's >": lambda: PSBT.to_base64().encode("utf-16"),
    "hexadecimal": RAW.hex,  # as Wasabi shows it to other wallets
    "hexadecimal in capitals": lambda: RAW.hex().upper(),
    "version 2": lambda: write(*fields(PSBT)),
    "keys that fall": lambda: written(
        *({k: m[k] for k in sorted(m, reverse=True)} for m in maps())
    ),
}


@pytest.mark.parametrize("form", FORMS)
def test_one_psbt_in_every_form(form: str) -> None:
    assert psbt_file.read(FORMS[form]()) == PSBT


UNSAID = {
    "extended keys": (0, b"\x01" + bytes(78), bytes(4)),
    "its version, which is 0": (0, b"\xfb", bytes(4)),
    "a program's own field": (0, b"\xfc\x05other", b"x"),
    "where a key is kept": (1, b"\x06" + bytes(33), bytes(8)),
    "a signature for everything": (1, b"\x03", le(1)),
    "taproot's default": (1, b"\x03", le(0)),
    "who signs with MuSig2": (1, b"\x1a" + bytes(33), bytes(66)),
    "Sparrow's empty scriptSig": (1, b"\x07", b""),
    "the message of BIP 322": (0, b"\x09", b"hello"),
    "an unknown global field": (0, b"\x40key", b"x"),
    "an unknown field of an input": (1, b"\x40", b"x"),
    "an unknown field with a long type": (1, b"\xfd\x00\x01", b"x"),
    "an unknown field of an output": (3, b"\x40", b"x"),
    "the change's key": (3, b"\x02" + bytes(33), bytes(8)),
    "the change's leaves": (3, b"\x06", b"\x00\xc0\x01\x51"),
}


@pytest.mark.parametrize("case", UNSAID)
def test_what_says_nothing_of_the_transaction_is_left_out(case: str) -> None:
    place, key, value = UNSAID[case]
    found = maps()
    found[place][key] = value
    with pytest.raises(DecodeError):
        Psbt.parse(written(*found))  # operators take nothing of it
    assert psbt_file.read(written(*found)) == PSBT


LOST = {
    "a signature that is not final": (b"\x02" + bytes(33), b"x"),
    "a script that is not final": (b"\x04", b"x"),
    "with a scriptSig": (b"\x07", b"x"),
    "a part of the transaction only": (b"\x03", le(0x83)),
    "round of MuSig2 that is under way": (b"\x1b" + bytes(66), bytes(66)),
}


@pytest.mark.parametrize("text", LOST)
def test_what_would_be_lost_is_named(text: str) -> None:
    found = maps()
    found[1][LOST[text][0]] = LOST[text][1]
    with pytest.raises(DecodeError, match=text):
        psbt_file.read(written(*found))


def test_what_is_no_psbt_is_named() -> None:
    for data in (PSBT.tx.serialize(), PSBT.tx.serialize().hex(), "", "cHNidP", b"\x89PNG"):
        with pytest.raises(DecodeError, match=r"got .*, expected a PSBT"):
            psbt_file.read(data)
    with pytest.raises(Truncated):
        psbt_file.read(RAW[:-1])
    with pytest.raises(TrailingBytes):
        psbt_file.read(RAW + b"\x00")
    with pytest.raises(DecodeError, match="no unsigned transaction"):
        psbt_file.read(written({b"\xfb": bytes(4)}))
    with pytest.raises(DecodeError, match="a key is there twice"):
        psbt_file.read(MAGIC + (cs(b"\xfb") + cs(bytes(4))) * 2 + b"\x00")


def test_S28_more_inputs_than_there_are_bytes() -> None:
    whole = fields(PSBT)[0] | {b"\x04": b"\xff" * 9}
    with pytest.raises(Truncated, match="bytes are too few for 18446744073709551615 inputs"):
        psbt_file.read(write(whole, [], []) + bytes(1_000))


def test_an_empty_transaction_of_bitcoin_core_is_refused_in_one_line() -> None:
    """`createpsbt "[]"`, as in bitcoin/bitcoin#13958: there is nothing to sign in it."""
    with pytest.raises(DecodeError):
        psbt_file.read("cHNidP8BACoCAAAAAAFAQg8AAAAAABepFG6Rty1Vk+fUOR4v9E6R6YXDFkHwhwAAAAAAAA==")


def test_a_final_transaction_is_recognised() -> None:
    raw = PSBT.tx.serialize()
    core = {"hex": raw.hex(), "complete": True}
    for answer in (raw, raw.hex(), f"{raw.hex()}\n".encode(), core, {"result": core}, "abcd"):
        with pytest.raises(InvalidInput) as caught:
            read_signed_psbt(answer)
        assert (caught.value.hint == psbt_file.FINAL_TX_HINT) == (answer != "abcd")
