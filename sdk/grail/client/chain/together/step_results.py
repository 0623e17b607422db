"""Stores what the steps of a block return, since no chain has that, and finds it for a repeat.

A result's file is named by its call. A repeat needs the first step's result before it knows the
later steps, so the name may use only what the call's record shows: its intent.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail import codec
from grail.client.app_results import Returned
from grail.payments.operation import get_idempotency_key
from grail.payments.send import Payer
from grail.protocol.charms.app import Contract


def open_step_results(wallet: Payer, intent: bytes, apps: Sequence[Contract]) -> Returned:
    """Return the stored results of a call's step. `apps` has the steps' apps, up to that one."""
    if get_idempotency_key(intent) is not None:
        return _open_results(wallet, intent, apps)
    _, *identity = codec.decode(intent, max_bytes=len(intent))
    return open_results_by_identity(wallet, identity, apps)


def open_results_by_identity(
    wallet: Payer, identity: Sequence[object], apps: Sequence[Contract]
) -> Returned:
    """As `open_step_results` for a call without a key. Up to 0.16.0, it was so with a key too."""
    return _open_results(wallet, codec.encode(list(identity)), apps)


def _open_results(wallet: Payer, call: bytes, apps: Sequence[Contract]) -> Returned:
    *earlier_apps, app = apps
    # An app's first step has no suffix, as in stored files of 0.15.0.
    call_id = wallet.account.script + call + b"+" * earlier_apps.count(app)
    return Returned(wallet.session, app.nft, call_id)
