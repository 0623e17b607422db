"""`net.raw(payment)`: shows the bytes of a transaction, and what each field means."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from grail.bitcoin import addresses
from grail.bitcoin.network import Chain
from grail.bitcoin.script import Op, ScriptType, classify
from grail.bitcoin.tx import LOCKTIME_THRESHOLD, Tx
from grail.codec import compact_size
from grail.display import Cell, Html, Renderable, format_amount, tag
from grail.errors import InvalidInput

FORM = "form"
COIN = "coin"
AMOUNT = "amount"
OWNER = "owner"
SIGNATURE = "signature"

COLOURS = {
    FORM: "transparent",
    COIN: "#6a8cf055",
    AMOUNT: "#ffab3d55",
    OWNER: "#1a9c6855",
    SIGNATURE: "#88888855",
}
"""The background colour for each kind of bytes. The colours suit both light and dark pages."""

UNREPLACED = 0xFFFFFFFE
"""An input with this sequence number or a higher one does not allow a replacement (BIP 125)."""

FINAL = 0xFFFFFFFF
"""If all inputs have this sequence number, Bitcoin ignores the transaction's locktime."""


MOST = 2_000
"""Maximum number of bytes in the coloured hex dump in a notebook. The table is never cut."""


@dataclass(frozen=True, slots=True)
class Part:
    """A field of a transaction: its kind, its bytes, and their meaning."""

    kind: str
    raw: bytes
    says: str


def parts_of(tx: Tx, chain: Chain) -> Iterator[Part]:
    """The fields of a transaction, in order. Together they have all of its bytes."""
    has_witness = any(txin.witness for txin in tx.inputs)
    yield Part(FORM, tx.version.to_bytes(4, "little"), f"version {tx.version}")
    if has_witness:
        yield Part(FORM, b"\x00\x01", "SegWit marker: signatures follow at the end")
    yield Part(FORM, compact_size(len(tx.inputs)), f"inputs: {len(tx.inputs)}")
    for txin in tx.inputs:
        outpoint = txin.outpoint
        yield Part(
            COIN, outpoint.serialize(), f"output {outpoint.vout} of transaction {outpoint.txid}"
        )
        script = compact_size(len(txin.script_sig)) + txin.script_sig
        yield Part(
            FORM,
            script,
            "empty scriptSig (no legacy signature)" if len(script) == 1 else "a signature",
        )
        rbf_phrase = "may" if txin.sequence < UNREPLACED else "does not ask to"
        sequence = txin.sequence.to_bytes(4, "little")
        yield Part(FORM, sequence, f"{rbf_phrase} be replaced by one with a higher fee")
    yield Part(FORM, compact_size(len(tx.outputs)), f"outputs: {len(tx.outputs)}")
    for txout in tx.outputs:
        yield Part(AMOUNT, txout.sats.to_bytes(8, "little"), format_amount(txout.sats))
        script = compact_size(len(txout.script)) + txout.script
        yield Part(OWNER, script, script_in_words(txout.script, chain))
    if has_witness:
        for number, txin in enumerate(tx.inputs):
            stack = (compact_size(len(item)) + item for item in txin.witness)
            raw = compact_size(len(txin.witness)) + b"".join(stack)
            yield Part(SIGNATURE, raw, f"witness that unlocks input {number + 1}")
    yield Part(FORM, tx.locktime.to_bytes(4, "little"), _describe_locktime(tx))


def _describe_locktime(tx: Tx) -> str:
    if not tx.locktime or all(txin.sequence == FINAL for txin in tx.inputs):
        return "locktime: valid in any block"
    if tx.locktime < LOCKTIME_THRESHOLD:
        return f"locktime: valid in any block after block {tx.locktime:,}"
    time = datetime.fromtimestamp(tx.locktime, UTC)
    return f"locktime: valid in any block after {time:%Y-%m-%d %H:%M:%S} UTC"


def script_in_words(script: bytes, chain: Chain) -> str:
    """Who may spend an output with this script."""
    if script[:1] == bytes([Op.RETURN]):
        return f"{len(script):,} bytes of data: nobody can spend this"
    if classify(script) is ScriptType.P2TR:
        spender = "spendable with the key of"
    else:
        spender = "spendable by the script of"
    try:
        return f"{spender} {addresses.to_address(script, chain.hrp)}"
    except InvalidInput:
        return f"spendable by a script of {len(script):,} bytes"


@dataclass(frozen=True, repr=False)
class RawTransaction(Renderable):
    """A transaction in the form that every node stores."""

    _may_omit_rows = False

    tx: Tx
    parts: Sequence[Part]

    def hex(self) -> str:
        """Return the bytes in hexadecimal, as a node's `sendrawtransaction` takes them."""
        return self.tx.serialize().hex()

    def _title(self) -> str:
        return f"{len(self.tx.serialize()):,} bytes"

    def _id(self) -> str:
        return str(self.tx.txid)

    def _head(self) -> Sequence[str]:
        return ("bytes", "in hexadecimal", "meaning")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [(len(part.raw), _abbreviate_hex(part.raw), part.says) for part in self.parts]

    def _picture(self) -> Html:
        spans = list[Html]()
        size = 0
        for part in self.parts:
            if size > MOST:
                spans.append(tag("span", "..."))
                break
            size += len(part.raw)
            style = f"background:{COLOURS[part.kind]}"
            spans.append(tag("span", part.raw[:MOST].hex(), title=part.says, style=style))
        legend = [
            tag("span", kind, " ", style=f"background:{colour};margin-right:12px")
            for kind, colour in COLOURS.items()
            if kind != FORM
        ]
        code_style = "font:12px/1.6 ui-monospace,monospace;overflow-wrap:anywhere"
        return Html(tag("div", *spans, style=code_style) + tag("div", *legend))


def _abbreviate_hex(raw: bytes) -> str:
    text = raw.hex()
    return text if len(text) <= 24 else f"{text[:12]}...{text[-8:]}"
