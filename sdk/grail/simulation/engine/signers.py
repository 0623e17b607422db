"""The keys with which simulated wallets sign messages."""

from __future__ import annotations

from hashlib import sha256

from grail.client.apps.messages import derive_public_key
from grail.simulation.engine.world import World
from grail.wallet.account import WatchOnlyAccount


def derive_signing_secret(world: World, wallet: str, class_name: str) -> bytes:
    """Return a wallet's secret for a class of apps. Raises `InvalidInput` without the key."""
    if account := world.directory.get_account(wallet):
        # Forked apps store the real public key. A signature still covers the fork's network id.
        return account.derive_message_secret(class_name)
    return sha256(world.directory.network_id + f"{class_name} {wallet}".encode()).digest()


def map_keys_to_signers(world: World) -> dict[int, tuple[str, type]]:
    """Return the wallet's name and the app's class for each key of the deployed apps."""
    classes = {state.app.outline.name: state.app.plain.rules.app for state in world.apps.values()}
    accounts = world.directory.fork.accounts if world.directory.fork else {}
    return {
        int(derive_public_key(derive_signing_secret(world, wallet, name)), 16): (wallet, app)
        for wallet in world.wallets
        if not isinstance(accounts.get(wallet), WatchOnlyAccount)
        for name, app in classes.items()
    }
