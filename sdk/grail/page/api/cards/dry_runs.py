"""Runs a paying route up to its draft. Nothing is locked, proved or sent."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import fields, replace
from typing import Any

from grail.draft.assembled import Assembled
from grail.page.api.values import DryRun
from grail.payments.balance_change import Drafted
from grail.web.api import ApiCall, Endpoint


async def draft_request(call: ApiCall, route: Endpoint, request: Any) -> Sequence[Assembled]:
    """Return the transactions that a request would send now. Raises the route's errors."""
    members = {member.name: getattr(call, member.name) for member in fields(call)}
    # With a new key, the route takes the call for no earlier one.
    dry_run = replace(DryRun(**members), once=f"card-{secrets.token_hex(16)}")
    try:
        await route.handle(dry_run, request)
    except Drafted as drafted:
        return drafted.drafts
    raise AssertionError(f"{route.path} has ended without a draft")
