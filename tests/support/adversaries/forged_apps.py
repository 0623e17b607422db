"""A deployer who edits his own app's description or bundle, and whose wallet checks nothing."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from unittest.mock import AsyncMock, patch

from grail.client.chain.apps import related_apps
from grail.contract.compiled import app_bytes
from grail.contract.pipeline import pooled_compiler


def with_bundle(described, **changes):
    bundle = replace(described.compiled.bundle, **changes)
    return replace(described, compiled=replace(described.compiled, bundle=bundle))


def edited(described, **changes):
    """Return a description with these changes, and with its new hash in the bundle."""
    described = replace(described, **changes)
    return with_bundle(described, about=hashlib.sha256(app_bytes.serialize(described)).digest())


def deploy(wallet, app, edit=lambda same: same, **given):
    """Deploy an app with the description that `edit` makes of the true one."""
    true = pooled_compiler.describe
    forged = edit(true(type(app)))
    with (
        patch.object(
            pooled_compiler, "describe", lambda c, **_: forged if c is type(app) else true(c)
        ),
        patch.object(pooled_compiler, "describe_for_deploy", lambda _, **__: forged),
        patch.object(related_apps, "check_app_field_classes", AsyncMock()),
    ):
        return wallet.deploy(app, **given)
