"""`grail spell ...`: shows spells, and verifies their proofs.

A spell is the part of a transaction that says where tokens and app states (charms) go. These
commands also read the spells of Charms, another project whose layout Grail follows
(docs/how-to/charms-spells.md).
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.input_files import read_file
from grail.commands.shared_options import Network, format_epilog, open_network, print_result
from grail.commands.terminal import READ_EXITS, Json, print_json_or_text
from grail.errors import InvalidInput, SpellIncorrect
from grail.user_input.pasted_text import is_txid
from grail.user_input.saved_files import decode_json_file, saved_hex
from grail.user_input.short_repr import format_input
from grail.user_input.text_files import decode_text

if TYPE_CHECKING:
    from grail.bitcoin.tx import Tx
    from grail.protocol.charms.upstream.proof import Keys

MAX_FILE = 8_000_000
"""Maximum number of bytes in a file. The largest possible transaction fits in hexadecimal."""

TX_INPUT_HINT = "pass a txid of 64 hexadecimal digits, or a file with a whole transaction in hex"

verbs = typer.Typer(
    name="spell", help="Show and verify transactions' spells.", no_args_is_help=True
)

KeyFolder = Annotated[
    Path | None,
    typer.Option(
        "--keys",
        metavar="FOLDER",
        help="The folder with the verifying keys for proofs of Charms. Ignored for a TXID.",
    ),
]
Height = Annotated[
    int | None,
    typer.Option(
        "--height",
        min=0,
        metavar="N",
        help="The height of the transaction's block, or of the next block if it is unconfirmed. "
        "Rejects a version of Charms that is too old at this height.",
    ),
]


@verbs.command("show", epilog=format_epilog("spell show transaction.hex --json", READ_EXITS))
def show_spell(
    which: Annotated[
        str,
        typer.Argument(metavar="TXID|FILE", help="A txid, or a file with a transaction in hex."),
    ],
    *,
    network: Network = None,
    keys: KeyFolder = None,
    as_json: Json = False,
) -> None:
    """Show the spell of a transaction.

    This shows apps, outputs, proofs, and the verdict of the rules. For a FILE there is no verdict,
    since the rules need the chain. A proof of the Charms project is shown as valid, invalid,
    absent, unchecked or refused. Unchecked: this machine lacks the verifying key, or does not know
    the version of Charms. Refused: that version is too old for the transaction's block.
    """
    if is_txid(which):
        with open_network(network) as net:
            print_result(net.spell(which), as_json=as_json)
        return
    from grail.views.charms_view import charms_view, is_of_charms
    from grail.views.views import read_spell

    txs, is_list = _read_transactions(which)
    views = [
        charms_view(tx, _load_verifying_keys(keys)) if is_of_charms(tx) else read_spell(tx)
        for tx in txs
    ]
    values = [view.as_dict() for view in views]
    print_json_or_text(
        values if is_list else values[0], as_json=as_json, text="\n\n".join(map(str, views))
    )


@verbs.command(epilog=format_epilog("spell verify transaction.hex --height 948000", READ_EXITS))
def verify(
    file: Annotated[str, typer.Argument(metavar="FILE", help="A file with a transaction in hex.")],
    *,
    height: Height = None,
    keys: KeyFolder = None,
    as_json: Json = False,
) -> None:
    """Verify the proof of a Charms spell.

    The exit code is 0 if the proof is valid, 1 if not, 2 if FILE is not a Charms transaction,
    and 4 if the proof's key is not on this machine. FILE may also have the JSON that Charms writes.
    In a list, all spells must be valid, and transactions without a spell are skipped. A spell of
    Charms 16 cannot be verified, so it fails.
    """
    from grail.views.charms_view import is_of_charms
    from grail.views.views import read_spell

    txs, is_list = _read_transactions(file)
    spells = [tx for tx in txs if is_of_charms(tx) or read_spell(tx).spell is not None]
    values, texts = zip(
        *(_verify_charms_spell(tx, file, height, keys) for tx in spells or txs), strict=True
    )
    print_json_or_text(
        list(values) if is_list else values[0], as_json=as_json, text="\n".join(texts)
    )


def _verify_charms_spell(
    tx: Tx, file: str, height: int | None, keys: Path | None
) -> tuple[dict[str, object], str]:
    """Verify one spell. Returns the result for JSON, and as text."""
    from grail.protocol.charms.upstream import proof, versions
    from grail.views.charms_view import is_of_charms
    from grail.views.views import read_spell

    if not is_of_charms(tx) and read_spell(tx).spell is not None:
        raise InvalidInput(
            f"{file}: its spell belongs to a Grail network, not to the Charms project",
            hint="such a spell is checked against the chain; run: grail spell show TXID",
        )
    proven_spell = proof.read(tx)
    if proven_spell is None:
        raise SpellIncorrect("SpellAbsent", "the transaction carries no spell")
    proof.verify(proven_spell, _load_verifying_keys(keys))
    version = proven_spell.spell.version
    if height is not None:
        versions.check_age(version, height)
    last_height = versions.version(version).last_height
    age = "" if last_height is None else f" (retired above height {last_height:,})"
    return (
        {"valid": True, "txid": str(tx.txid), "version": version, "last_height": last_height},
        f"the proof is valid for the spell of version {version}{age} in\n{tx.txid}",
    )


def _read_transactions(path: str) -> tuple[list[Tx], bool]:
    """Read a file with hex, or with the JSON of Charms. Also returns whether it has a list."""
    from grail.bitcoin.tx import Tx

    content = read_file(Path(path), MAX_FILE, TX_INPUT_HINT)
    try:
        text = decode_text(content, "the file")
        document = decode_json_file(content) if text.lstrip().startswith(("{", "[")) else text
        raw_txs = [
            _decode_tx_hex(item)
            for item in (document if isinstance(document, list) and document else [document])
        ]
    except InvalidInput as exc:
        raise InvalidInput(f"{path}: {exc}", hint=TX_INPUT_HINT) from exc
    try:
        return [Tx.parse(raw) for raw in raw_txs], isinstance(document, list)
    except InvalidInput as exc:
        exc.hint = exc.hint or TX_INPUT_HINT
        raise


def _decode_tx_hex(item: object) -> bytes:
    """The bytes of a transaction in hex, which Charms wraps as `{"bitcoin": HEX}`.

    Version 16 also writes `{"bitcoin": {"tx": HEX, "spell": HEX}}`. Only `tx` is read.
    """
    if isinstance(item, dict) and [key.lower() for key in item] == ["bitcoin"]:
        [item] = item.values()
    if isinstance(item, dict) and "tx" in item:
        item = item["tx"]
    if not isinstance(item, str):
        raise InvalidInput(
            f'got {format_input(item)}, expected {{"bitcoin": HEX}} or a list of these'
        )
    return saved_hex(item.encode(errors="replace"))


def _load_verifying_keys(folder: Path | None) -> Keys:
    from grail.protocol.charms.upstream import keys

    return keys.read(keys.folders() if folder is None else [folder])
