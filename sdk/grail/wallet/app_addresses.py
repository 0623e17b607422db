"""The addresses at which payments to apps wait."""

from __future__ import annotations

from grail.protocol.charms.app import Contract
from grail.wallet.ledger import Ledger


def find_payable_apps(ledger: Ledger) -> dict[bytes, Contract]:
    """Return the apps that can be paid, by the scripts of their guarded addresses."""
    vks = {vk for vk, bundle in ledger.bundles.items() if bundle.receives}
    return {
        script: contract
        for contract in (ledger.list_contracts() if vks else ())
        if contract.vk in vks
        for script in ledger.record.guarded(contract, ledger.network)
    }
