"""Makes regtest blocks with the same bytes as those of Bitcoin Core."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import Op, number, op_return
from grail.bitcoin.spv import merkle_branch, merkle_root_of, target_from_bits
from grail.bitcoin.tx import Tx, TxIn
from grail.codec import cs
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
SPAN = 11
"""Number of blocks from which a median time is computed."""
NOBODY = op_return()
"""Script that gets a block's reward if that is 0 sats, so that no wallet gets worthless coins."""

_BITS = REGTEST.pow_limit_bits
_TARGET = target_from_bits(_BITS).to_bytes(32, "big")
_HEADER = struct.Struct("<I32s32sIII")
"""A header's fields: version, previous block, Merkle root, time, target (nBits), nonce."""


@dataclass(frozen=True, slots=True)
class LocalCoin:
    """An unspent output, with the height of its block."""

    output: TxOut
    height: int
    coinbase: bool = False


@dataclass(slots=True, eq=False)  # not frozen, since that would double the time to create a block
class LocalBlock:
    """A block. It never changes, so that copies of a chain can share it.

    - `time`: in seconds since 1970.
    - `median`: the median time of this block and the ten blocks before it (BIP 113).
    - `number`: blocks are numbered in their order of arrival. Of two equally long branches, the
      chain follows the older one.
    - `stored`: the block's transactions. An *idle* block stores none. It has only a coinbase that
      pays 0 sats to `NOBODY`, and that transaction follows from the height.
    - `spent`: for each transaction after the coinbase, the coins that it spends. They are needed to
      undo the block.
    """

    header: Final[bytes] = field(repr=False)
    hash: Final[BlockHash]
    height: Final[int]
    time: Final[int]
    median: Final[int]
    number: Final[int]
    txids: Final[tuple[Txid, ...]] = field(repr=False)
    stored: Final[tuple[Tx, ...]] = field(repr=False)
    spent: Final[tuple[tuple[LocalCoin, ...], ...]] = field(repr=False)

    @property
    def txs(self) -> tuple[Tx, ...]:
        """The block's transactions, the coinbase first."""
        return self.stored or (idle_coinbase(self.height),)

    @property
    def previous(self) -> BlockHash:
        """The hash of the previous block."""
        return BlockHash(self.header[4:36])


def genesis() -> LocalBlock:
    """Return the first block of regtest."""
    raw_coinbase = bytes.fromhex(
        "01000000010000000000000000000000000000000000000000000000000000000000000000ffffffff4d04ffff"
        "001d0104455468652054696d65732030332f4a616e2f32303039204368616e63656c6c6f72206f6e206272696e"
        "6b206f66207365636f6e64206261696c6f757420666f722062616e6b73ffffffff0100f2052a01000000434104"
        "678afdb0fe5548271967f1a67130b7105cd6a828e03909a67962e0ea1f61deb649f6bc3f4cef38c4f35504e51e"
        "c112de5c384df7ba0b8d578a4c702b6bf11d5fac00000000"
    )
    tx = Tx.parse(raw_coinbase)
    time = 1_296_688_602
    header = _HEADER.pack(1, bytes(32), tx.txid, time, _BITS, 2)
    return LocalBlock(header, REGTEST.genesis_hash, 0, time, time, 0, (tx.txid,), (tx,), ())


def subsidy(height: int) -> int:
    """Return the number of new sats in a block at this height."""
    return 50 * COIN >> height // HALVING


def coinbase(height: int, sats: int, script: bytes, txs: Sequence[Tx]) -> Tx:
    """Return the transaction that pays a block's reward, and commits to the witnesses of `txs`."""
    outputs, raw_outputs = _build_coinbase_outputs(sats, script, *map(wtxid, txs))
    script_sig = _build_coinbase_script(height)
    # Skip the checks of `Tx(...)`, which double the time: test networks mine years of blocks.
    tx = Tx.__new__(Tx)
    inputs = (TxIn(NULL, script_sig, 0xFFFFFFFE, _COINBASE_WITNESS),)
    txid = Txid(_compute_coinbase_txid(height, script_sig, raw_outputs))
    vars(tx).update(version=2, inputs=inputs, outputs=outputs, locktime=height - 1, txid=txid)
    return tx


def idle_coinbase(height: int) -> Tx:
    """Return the only transaction of an idle block."""
    return coinbase(height, 0, NOBODY, ())


def idle_txids(heights: range) -> list[Txid]:
    """Return the txid of `idle_coinbase()` for each height. This creates no transactions."""
    _, raw_outputs = _build_coinbase_outputs(0, NOBODY)
    return Txid.each(
        [
            _compute_coinbase_txid(height, _build_coinbase_script(height), raw_outputs)
            for height in heights
        ]
    )


def _build_coinbase_script(height: int) -> bytes:
    """Return the script of a coinbase's input."""
    # The height makes the transaction unique (BIP 34). OP_0 pads the script to its 2-byte minimum.
    return number(height) if height > 16 else number(height) + bytes([Op.OP_0])


def _compute_coinbase_txid(height: int, script_sig: bytes, raw_outputs: bytes) -> bytes:
    """Return a coinbase's txid. `raw_outputs` comes from `_build_coinbase_outputs()`."""
    locktime = (height - 1).to_bytes(4, "little")
    return hash256(_COINBASE_PREFIXES[len(script_sig)] + script_sig + raw_outputs + locktime)


def block_times(before: Sequence[LocalBlock], nows: Iterable[int]) -> tuple[list[int], list[int]]:
    """Return the times and the median times of the blocks that follow the chain `before`.

    `nows` has the clock's time for each block. A block gets a later time if the median demands it.
    """
    recent_times = [block.time for block in before[-SPAN:]]
    median = before[-1].median
    all_times = [*recent_times, *nows]
    if len(recent_times) == SPAN and all_times == sorted(set(all_times)):
        return all_times[SPAN:], all_times[1 + SPAN // 2 : -(SPAN // 2)]  # all times rise
    times = []
    medians = []
    for now in all_times[len(recent_times) :]:
        recent_times.append(now if now > median else median + 1)
        del recent_times[:-SPAN]
        median = sorted(recent_times)[len(recent_times) // 2]
        times.append(recent_times[-1])
        medians.append(median)
    return times, medians


def work(
    previous: bytes, roots: Sequence[bytes], times: Sequence[int]
) -> tuple[list[bytes], list[BlockHash]]:
    """Mine consecutive headers with these Merkle roots and times. Returns headers and hashes.

    Each header has the first nonce with enough work. That takes two attempts on average.
    """
    headers = []
    hashes = []
    for root, time in zip(roots, times, strict=True):
        nonce = 0
        while True:
            header = _HEADER.pack(VERSION, previous, root, time, _BITS, nonce)
            block_hash = hash256(header)
            if block_hash[::-1] <= _TARGET:
                break
            nonce += 1
        headers.append(header)
        hashes.append(block_hash)
        previous = block_hash
    return headers, BlockHash.each(hashes)


def wtxid(tx: Tx) -> Txid:
    """Return the hash of a transaction with its witnesses (BIP 141)."""
    return Txid(hash256(tx.serialize()))


def merkle_root(hashes: Sequence[Txid]) -> bytes:
    """Return the root of the Merkle tree over these hashes."""
    if len(hashes) == 1:
        return hashes[0]
    return merkle_root_of(hashes[0], 0, merkle_branch(hashes, 0))


def _build_witness_commitment(wtxids: Iterable[Txid]) -> TxOut:
    """Return a coinbase's commitment to the witnesses of all other transactions (BIP 141)."""
    root = merkle_root([Txid(bytes(32)), *wtxids])
    return TxOut(0, op_return(b"\xaa\x21\xa9\xed" + hash256(root + bytes(32))))


_COINBASE_WITNESS = (bytes(32),)
"""The witness of each coinbase (BIP 141)."""

_COINBASE_PREFIXES = [b"\x02\0\0\0\x01" + NULL.serialize() + bytes([size]) for size in range(6)]
"""The bytes of a coinbase before the script of its input, by the length of that script."""


@lru_cache(maxsize=16)
def _build_coinbase_outputs(
    sats: int, script: bytes, *wtxids: Txid
) -> tuple[tuple[TxOut, TxOut], bytes]:
    """Return a coinbase's outputs, and its bytes from the sequence number to the last output.

    The result is cached, because many blocks have the same outputs.
    """
    outputs = TxOut(sats, script), _build_witness_commitment(wtxids)
    raw_outputs = [output.sats.to_bytes(8, "little") + cs(output.script) for output in outputs]
    return outputs, b"".join((b"\xfe\xff\xff\xff\x02", *raw_outputs))
