"""Finds the maps of apps in which a wallet may have money, for the warning of `pay("max")`."""

from __future__ import annotations

from collections.abc import Iterator

from grail.client.chain.apps.related_apps import fetch_description
from grail.client.chain.maps.index import load_trees_at
from grail.client.max_amount.remainders import describe_entries
from grail.display.key_figures import abbreviate_id
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, script_fe
from grail.wallet.ledger import Ledger
from grail.wallet.tx_stages import list_stages


async def list_map_entries(session: Session, script: bytes) -> list[str]:
    """Describe a wallet's entries in the apps that it has called, or that have a name here.

    Other apps stay unread: anybody can deploy large ones, which would delay the payment.
    """
    ledger = session.ledger
    labels = session.labels
    owner = script_fe(script)
    named_apps = {app for app in ledger.list_contracts() if labels.is_named_here(app.token)}
    texts = list[str]()
    for app in named_apps.union(_iter_called_apps(ledger, script)):
        name = abbreviate_id(labels.format_token(app.token))
        try:
            if (description := await fetch_description(session, app)) is None:
                continue
            for main_utxo in ledger.holders(app.nft, 0):
                for tree in load_trees_at(session, description, app, main_utxo.outpoint):
                    texts += describe_entries(name, tree.shape, tree.entries, owner)
        except GrailError:  # paying sats must work without the operators
            texts.append(f"any entries in {name}, which cannot be read now")
    return sorted(texts)


def _iter_called_apps(ledger: Ledger, script: bytes) -> Iterator[Contract]:
    for tx in ledger.iter_newest_first():
        spent_scripts = (
            parent.outputs[txin.outpoint.vout].script
            for txin in tx.inputs
            if (parent := ledger.get_seen_tx(txin.outpoint.txid)) is not None
        )
        if script in spent_scripts:
            for stage in list_stages(ledger, tx):
                yield from stage.spell.contracts
