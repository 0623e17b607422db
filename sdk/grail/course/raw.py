"""Exercises of lesson 9: the bytes of a transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import grail
from grail.bitcoin.tx import Tx
from grail.codec import compact_size
from grail.course.exercise import Exercise, Tried, compare_answer

SHORT_ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
"""The example key hash of BIP 173. Its script has 22 bytes; that of a wallet here has 34."""


def _make_sample_payments() -> Iterator[Tx]:
    """Yield payments with different amounts, numbers of coins, and lengths of scripts."""
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        yield net.raw(alice.pay(51_000, bob)).tx
        yield net.raw(alice.pay(1_001, SHORT_ADDRESS)).tx
        yield net.raw(net.faucet(bob, 4_500_000_000)).tx  # more than four bytes can hold
        yield net.raw(bob.merge()[0]).tx


def _read(sats: Callable[[bytes], object]) -> Iterator[Tried]:
    for tx in _make_sample_payments():
        expected = tx.outputs[0].sats
        raw = expected.to_bytes(8, "little")
        yield compare_answer(f"the bytes {raw.hex()}", sats(raw), expected)


sats = Exercise(
    "9a sats",
    "Read an amount.",
    _read,
    ('int.from_bytes has two arguments: the bytes, and "little".',),
    """
    def sats(raw):
        return int.from_bytes(raw, "little")
    """,
)


def _listed(amounts: Callable[[bytes], object]) -> Iterator[Tried]:
    for tx in _make_sample_payments():
        expected = [output.sats for output in tx.outputs]
        raw = compact_size(len(expected))
        for txout in tx.outputs:
            raw += txout.sats.to_bytes(8, "little") + compact_size(len(txout.script)) + txout.script
        yield compare_answer(
            f"the {len(raw)} bytes of a payment's new coins", amounts(raw), expected
        )


amounts = Exercise(
    "9b amounts",
    "Read all new coins.",
    _listed,
    (
        "raw[0] is the number of coins. Keep your place in a variable: the first amount is at 1.",
        "An amount takes 8 bytes. The next byte, raw[at + 8], is the length of the condition.",
        "So the next coin begins at the position at + 9 + raw[at + 8].",
    ),
    """
    def amounts(raw):
        found, at = [], 1
        for _ in range(raw[0]):
            found.append(int.from_bytes(raw[at : at + 8], "little"))
            at += 9 + raw[at + 8]
        return found
    """,
)
