"""The note that tells what an escrow's address does not: read back whole, or not at all."""

from __future__ import annotations

import pytest

from grail import codec
from grail.bitcoin.network import REGTEST
from grail.bitcoin.script import op_return
from grail.crypto.schnorr import KeyPair
from grail.draft.escrow import TERMS_PREFIX, Terms, compute_owner_mark
from grail.errors import InvalidInput
from grail.wallet.account import Account

ACCOUNT = Account("alice", KeyPair(b"\x07" * 32), REGTEST)
TERMS = Terms.of(ACCOUNT, 5, 6)


def test_a_note_tells_the_terms() -> None:
    assert Terms.from_op_return(TERMS.note()) == TERMS
    assert TERMS.numbers == (compute_owner_mark(ACCOUNT.script), 5, 6)


TOLD = [ACCOUNT.script, [1], 144, bytes(ACCOUNT.internal_key)]


@pytest.mark.parametrize(
    "note",
    [
        b"",
        ACCOUNT.script,
        op_return(TERMS_PREFIX),
        op_return(TERMS_PREFIX, b"\xff"),
        op_return(TERMS_PREFIX, codec.encode(TOLD), b""),
        op_return(TERMS_PREFIX, codec.encode(TOLD[:3])),
        op_return(TERMS_PREFIX, codec.encode([*TOLD[:3], b"short"])),
        op_return(TERMS_PREFIX, codec.encode(["text", *TOLD[1:]])),
        op_return(TERMS_PREFIX, codec.encode([TOLD[0], ["1"], *TOLD[2:]])),
        op_return(TERMS_PREFIX, codec.encode([TOLD[0], [-1], *TOLD[2:]])),
        op_return(TERMS_PREFIX, codec.encode([TOLD[0], [True], *TOLD[2:]])),
        op_return(TERMS_PREFIX, codec.encode([*TOLD[:2], True, TOLD[3]])),
        op_return(TERMS_PREFIX, codec.encode(TOLD))[:-1],
        op_return(TERMS_PREFIX, codec.encode(TOLD)) + b"\x51",
    ],
)
def test_what_is_no_note_tells_nothing(note: bytes) -> None:
    assert Terms.from_op_return(note) is None


@pytest.mark.parametrize("delay", [0, 143, 65_536])
def test_a_delay_out_of_range_is_refused(delay: int) -> None:
    with pytest.raises(InvalidInput, match="expected 144 to 65535"):
        Terms.of(ACCOUNT, delay=delay)
