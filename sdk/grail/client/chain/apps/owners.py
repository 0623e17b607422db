"""The names of the apps that can be owners."""

from __future__ import annotations

from grail.payments.session import Session
from grail.protocol.charms.app import Contract, script_fe
from grail.wallet.payee import map_scripts_to_names


def index_app_owners(session: Session) -> dict[int, tuple[str, bytes | None]]:
    """Return the name and the script of each named app that can own, by its number as an owner."""
    owners: dict[int, tuple[str, bytes | None]] = {}
    for name in session.labels.names:
        token = session.labels.get_known_app(name)
        bundle = None if token is None else session.ledger.bundles.get(token.vk)
        if token is not None and bundle is not None and bundle.receives:
            for script in session.ledger.record.guarded(token.contract, session.network):
                owners[script_fe(script)] = name, script
    return owners


def find_app_by_name(session: Session, name: object) -> Contract | None:
    """Return the app that a string from the CLI or web UI names, unless a wallet has the name."""
    if not isinstance(name, str) or (token := session.labels.get_known_app(name.strip())) is None:
        return None
    bundle = session.ledger.bundles.get(token.vk)
    if bundle is None or not bundle.receives:
        return None
    wallets = map_scripts_to_names(session.store, session.network.chain).values()
    return None if name.strip() in wallets else token.contract
