"""Reads the parameters of the in-memory node's RPC calls, with the error codes of bitcoind."""

from __future__ import annotations

from decimal import Decimal

from grail.bitcoin import addresses
from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx
from grail.errors import GrailError, InvalidInput


class CallError(Exception):
    """An error answer to an RPC call. `code` is a code of Bitcoin Core's rpc/protocol.h."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


def parse_hash(text: str) -> bytes:
    """Return the bytes of a hash in hexadecimal text. Raises `CallError`."""
    try:
        digest = bytes.fromhex(text)[::-1]
    except ValueError:
        digest = b""
    if len(digest) != 32:
        raise CallError(-8, f"got {text[:80]!r}, expected a hash of 64 hexadecimal digits")
    return digest


def parse_tx(text: str) -> Tx:
    """Return a transaction from hexadecimal text. Raises `CallError`."""
    try:
        return Tx.parse(bytes.fromhex(text))
    except (GrailError, ValueError):
        raise CallError(-22, "TX decode failed. Make sure the tx has at least one input.") from None


def parse_amount(btc: str | float) -> int:
    """Return the sats of an amount in BTC. Raises `CallError`."""
    try:
        sats = Decimal(str(btc)).scaleb(8)
        if 0 <= sats <= 21 * 10**14 and sats == int(sats):
            return int(sats)
    except ArithmeticError:
        pass
    raise CallError(-3, "Invalid amount")


def parse_descriptor(descriptor: str) -> bytes:
    """Return the script of an address, or of an output descriptor `raw(..)` or `addr(..)`."""
    text = descriptor.partition("#")[0]
    try:
        if text.startswith("raw(") and text.endswith(")"):
            return bytes.fromhex(text[4:-1])
        if text.startswith("addr(") and text.endswith(")"):
            text = text[5:-1]
        return addresses.from_address(text, REGTEST.hrp)
    except (InvalidInput, ValueError):
        raise CallError(-5, f"got {text[:80]!r}, expected raw(HEX), addr(ADDRESS)") from None
