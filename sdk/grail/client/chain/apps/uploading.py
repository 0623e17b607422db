"""Gives the hosts the files and the proving keys of the apps that a wallet has deployed."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from itertools import chain

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.keys import sending
from grail.contract.compiled.description import Description
from grail.payments.checks import stored_apps
from grail.payments.receipt import Receipt
from grail.payments.send import Payer
from grail.protocol.charms.app import Contract

NOWHERE = Contract(bytes(32), bytes(32))
"""Placeholder for the contract of an app that is not deployed yet."""

NewApp = tuple[AsyncDeployedApp, Receipt]


async def upload_new_apps(
    wallet: Payer, new_apps: Sequence[NewApp], family: Sequence[Description], *, has_keys: bool
) -> None:
    """Give the hosts the files of new apps. `family` has the descendants of the first one."""
    session = wallet.session
    files = (
        session.known_apps.list_family_files(app.description.compiled.bundle, receipt.txid)
        for app, receipt in new_apps
    )
    await stored_apps.upload_apps(session, [*chain(*files)], is_new=True)
    if has_keys:
        for app, receipt in new_apps:
            await _upload_proving_keys(wallet, app, receipt)
        _, receipt = new_apps[0]
        for child in reversed(family):  # a host takes a child only after its factory
            await _upload_proving_keys(wallet, AsyncDeployedApp(session, child, NOWHERE), receipt)


async def _upload_proving_keys(wallet: Payer, app: AsyncDeployedApp, receipt: Receipt) -> None:
    """Upload the keys to the hosts. A failure is only a warning, since the app is deployed."""
    compiled = app.description.compiled
    zkeys = {action: circuit.pk for action, circuit in compiled.circuits.items()}
    upload = await sending.upload_keys(
        wallet.session, app.name, compiled.bundle, receipt.txid, zkeys, show_progress=wallet.shown
    )
    if upload.faults:
        warnings.warn(
            f"{app.name} is deployed, but only {upload.kept} of {len(upload.hosts)} hosts have its "
            f"proving keys, and other users need at least one: {upload.faults}. "
            "Send them again with app.send_keys(), or `grail app keys APP --send`",
            stacklevel=2,
        )
