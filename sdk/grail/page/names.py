"""Finds the browser page's view for a name, an address, a block or a transaction.

Search and links both use this module, so that a name leads to the same view everywhere.
"""

from __future__ import annotations

import re
from urllib.parse import quote

from grail.bitcoin.addresses import from_address, to_address
from grail.display.user_input import pasted
from grail.errors import GrailError
from grail.payments.flow import VAULT
from grail.payments.session import Session
from grail.types import Txid
from grail.wallet.payee import learn_owners

LEAST = 6
"""Minimum number of leading hex digits by which a search finds a txid or a block hash."""

HEX = re.compile(r"[0-9a-f]+")


ID = re.compile(r"(?:[tn]/)?([0-9a-f]{64})[/:][0-9a-f]{64}")


def short(name: str) -> str:
    """A name as it is. For the id of a token or an app without a name, its beginning."""
    found = ID.fullmatch(name)
    return f"unnamed {found[1][:8]}\N{HORIZONTAL ELLIPSIS}" if found else name


def view_of(session: Session, name: str) -> str:
    """The path of the view for a wallet, a token, an app or an address; "" if there is none."""
    labels, hrp = session.labels, session.network.chain.hrp
    learn_owners(labels, session.network.chain)
    if name == VAULT:
        return "apps/zkBTC"
    for script, owner in labels.owners.items():
        if owner == name:  # deposits and the faucet have no wallet
            is_wallet = f"{name}.json" in labels.seen
            return f"wallets/{name}" if is_wallet else f"addresses/{to_address(script, hrp)}"
    name = name.removeprefix("app ")
    try:
        if "/" in name or name.lower() in (each.lower() for each in labels.names):
            contract = labels.contract(name)
            known = labels.show(contract.token)
            return f"apps/{quote(name if known == str(contract.token) else known, safe='')}"
        from_address(name, hrp)
    except GrailError:
        return ""
    return f"addresses/{name}"


def search(session: Session, text: str) -> str:
    """The path of the view for a search that the user typed; "" if there is none.

    The text can be anything that `view_of()` accepts, a block height, or the beginning of a block
    hash or txid.
    """
    text = pasted(text)
    ledger, number = session.ledger, text.replace(",", "")
    if number.isdecimal() and len(number) < LEAST + 2 and int(number) <= ledger.height:
        return f"blocks/{int(number)}"
    beginning = text.lower().partition(":")[0]
    if len(beginning) >= LEAST and HEX.fullmatch(beginning):
        for height in range(ledger.height, ledger.first - 1, -1):
            block, txids = ledger.block(height)
            if str(block).startswith(beginning):
                return f"blocks/{height}"
            if found := _beginning(txids, beginning):
                return f"transactions/{found}"
        if found := _beginning(ledger.waiting, beginning):
            return f"transactions/{found}"
    learn_owners(session.labels, session.network.chain)
    owners = {name.lower(): name for name in session.labels.owners.values()}
    return view_of(session, text) or view_of(session, owners.get(text.lower(), text))


def _beginning(txids: tuple[Txid, ...], beginning: str) -> Txid | None:
    return next((txid for txid in txids if str(txid).startswith(beginning)), None)
