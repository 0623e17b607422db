"""Reads from a chain what a deploy's checks of the app's callees need."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

from grail.client.chain.apps import related_apps
from grail.client.guards.leaf_values import read_state_fields
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.payments.session import Session


def check_deploy(session: Session, app: Any, fields: Mapping[str, int]) -> None:
    """Run `check_callees` for a new app, whose callees' descriptions have been fetched."""
    # These load the tracer, which most commands do not need.
    from grail.contract.callee_checks.deploy import CallerFacts, check_callees
    from grail.contract.callee_checks.field_values import DeployedCallee

    def find_callee(number: int) -> DeployedCallee | None:
        if (token := session.ledger.find_token(number)) is None:
            return None
        description = related_apps.load_description(session, token.contract)
        main_utxo = next(iter(session.ledger.holders(token.contract.nft, 0)), None)
        if description is None or main_utxo is None:
            return None
        values = read_state_fields(description.main_utxo, main_utxo.charms[token.contract.nft])
        names = (name for name, _ in description.main_utxo.fields)
        describe = partial(_select_if_paying, description)
        callee_fields = dict(zip(names, values, strict=True))
        return DeployedCallee(callee_fields, describe, _has_callees(description))

    def name_app(number: int) -> str:
        token = session.ledger.find_token(number)
        return f"{number:064x}" if token is None else session.labels.format_token(token)

    check_callees(CallerFacts(app), fields, find_callee, name_app)


def _has_callees(description: Description) -> bool:
    return any(method.routes or method.has_requests for method in description.offers.values())


def _select_if_paying(description: Description) -> Description | None:
    paths = (path for method in description.offers.values() for path in method.paths)
    is_paying = any(isinstance(path, ExecutionPath) and path.payments for path in paths)
    return description if is_paying else None
