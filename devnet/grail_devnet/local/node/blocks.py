"""Makes regtest blocks with the same bytes as those of Bitcoin Core."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from functools import lru_cache

from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import Op, number, op_return
from grail.bitcoin.spv import merkle_branch, merkle_root_of, target_from_bits
from grail.bitcoin.tx import Tx, TxIn
from grail.codec import cs
from grail.dataclasses import dataclass, field
from grail.native import hash256
from grail.types import BlockHash, OutPoint, Txid, TxOut

COIN = 100_000_000
"""Number of sats in one bitcoin."""
HALVING = 150
"""Number of blocks after which the reward halves on regtest."""
VERSION = 0x20000000
"""Version of a block that signals no soft fork (BIP 9)."""
NULL = OutPoint(Txid(bytes(32)), 0xFFFFFFFF)
"""The outpoint of a coinbase's only input."""

_TARGET = target_from_bits(REGTEST.pow_limit_bits)
_HEADER = struct.Struct("<I32s32sII")
"""The fields of a header without the nonce."""


@dataclass(frozen=True, slots=True)
class Coin:
    """An unspent output, with the height of its block."""

    output: TxOut
    height: int
    coinbase: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Block:
    """A block. It never changes, so that copies of a chain can share it.

    - `times`: the times of up to ten blocks before this block, and its own time.
    - `number`: blocks are numbered in their order of arrival. Of two equally long branches, the
      chain follows the older one.
    - `spent`: for each transaction after the coinbase, the coins that it spends. They are needed to
      undo the block.
    """

    header: bytes = field(repr=False)
    hash: BlockHash
    height: int
    times: tuple[int, ...] = field(repr=False)
    number: int
    txs: tuple[Tx, ...] = field(repr=False)
    spent: tuple[tuple[Coin, ...], ...] = field(repr=False)

    @property
    def time(self) -> int:
        """The block's time, in seconds since 1970."""
        return self.times[-1]

    @property
    def median(self) -> int:
        """The median time of this block and the ten blocks before it (BIP 113)."""
        return sorted(self.times)[len(self.times) // 2]

    @property
    def previous(self) -> BlockHash:
        """The hash of the previous block."""
        return BlockHash(self.header[4:36])


def genesis() -> Block:
    """Return the first block of regtest."""
    reward = bytes.fromhex(
        "01000000010000000000000000000000000000000000000000000000000000000000000000ffffffff4d04ffff"
        "001d0104455468652054696d65732030332f4a616e2f32303039204368616e63656c6c6f72206f6e206272696e"
        "6b206f66207365636f6e64206261696c6f757420666f722062616e6b73ffffffff0100f2052a01000000434104"
        "678afdb0fe5548271967f1a67130b7105cd6a828e03909a67962e0ea1f61deb649f6bc3f4cef38c4f35504e51e"
        "c112de5c384df7ba0b8d578a4c702b6bf11d5fac00000000"
    )
    tx, time = Tx.parse(reward), 1_296_688_602
    header = header_of(1, BlockHash(bytes(32)), [tx.txid], time) + (2).to_bytes(4, "little")
    return Block(header, REGTEST.genesis_hash, 0, (time,), 0, (tx,), ())


def subsidy(height: int) -> int:
    """Return the number of new sats in a block at this height."""
    return 50 * COIN >> height // HALVING


def coinbase(height: int, sats: int, script: bytes, txs: Sequence[Tx]) -> Tx:
    """Return the transaction that pays a block's reward, and commits to the witnesses of `txs`."""
    outputs, written = _outputs(sats, script, *map(wtxid, txs))
    # The height makes the transaction unique (BIP 34). OP_0 pads the script to its 2-byte minimum.
    tag = number(height) + (bytes([Op.OP_0]) if height <= 16 else b"")
    locktime = height - 1
    raw = b"".join((_BEGINNING, cs(tag), written, locktime.to_bytes(4, "little")))
    # Skip the checks of `Tx(...)`, which double the time: test networks mine years of blocks.
    reward = Tx.__new__(Tx)
    inputs = (TxIn(NULL, tag, 0xFFFFFFFE, _RESERVED),)
    vars(reward).update(
        version=2, inputs=inputs, outputs=outputs, locktime=locktime, txid=Txid(hash256(raw))
    )
    return reward


def header_of(version: int, previous: BlockHash, txids: Sequence[Txid], time: int) -> bytes:
    """Return a header without its last field, the nonce."""
    return _HEADER.pack(version, previous, _merkle_root(txids), time, REGTEST.pow_limit_bits)


def work(header: bytes) -> tuple[bytes, BlockHash]:
    """Find the first nonce with enough work. Returns the header and its hash.

    This takes two attempts on average.
    """
    nonce = 0
    while True:
        whole = header + nonce.to_bytes(4, "little")
        found = hash256(whole)
        if int.from_bytes(found, "little") <= _TARGET:
            return whole, BlockHash(found)
        nonce += 1


def wtxid(tx: Tx) -> Txid:
    """Return the hash of a transaction with its witnesses (BIP 141)."""
    return Txid(hash256(tx.serialize()))


def _merkle_root(hashes: Sequence[Txid]) -> bytes:
    if len(hashes) == 1:
        return hashes[0]
    return merkle_root_of(hashes[0], 0, merkle_branch(hashes, 0))


def _commitment(wtxids: Iterable[Txid]) -> TxOut:
    """Return a coinbase's commitment to the witnesses of all other transactions (BIP 141)."""
    root = _merkle_root([Txid(bytes(32)), *wtxids])
    return TxOut(0, op_return(b"\xaa\x21\xa9\xed" + hash256(root + bytes(32))))


_RESERVED = (bytes(32),)
"""The witness of each coinbase (BIP 141)."""

_BEGINNING = b"\x02\0\0\0\x01" + NULL.serialize()
"""The bytes of a coinbase before the script of its input."""


@lru_cache(maxsize=16)
def _outputs(sats: int, script: bytes, *wtxids: Txid) -> tuple[tuple[TxOut, TxOut], bytes]:
    """Return a coinbase's outputs, and its bytes from the sequence number to the last output.

    The result is cached, because many blocks have the same outputs.
    """
    outputs = TxOut(sats, script), _commitment(wtxids)
    written = [each.sats.to_bytes(8, "little") + cs(each.script) for each in outputs]
    return outputs, b"".join((b"\xfe\xff\xff\xff\x02", *written))
