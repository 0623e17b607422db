"""Adds a call's warnings to its answer, and completes the rows of its request for a signature."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from grail.calls.user_warnings import redirect_warnings
from grail.client.chain.apps.deployed_list import format_app_name
from grail.page.api.outcomes import is_interrupted, record_failure
from grail.page.api.pending import Cancellation
from grail.page.api.values import Receipt, resolve_contract
from grail.payments.prepared_call import SignatureNeeded
from grail.web.api import ApiCall, Endpoint, Stream
from grail.web.hints import name_web_controls, omit_api_notes


def add_call_report(route: Endpoint | Stream) -> Endpoint | Stream:
    """Let a route collect warnings, if its answer has room for them.

    The client cannot see the server's output. Blocking routes, which mine, are left as they are.
    """
    if isinstance(route, Stream) or not inspect.iscoroutinefunction(route.handle):
        return route
    _, answer_type = route.types
    if answer_type is not Cancellation and not hasattr(answer_type, "warnings"):
        return route

    @functools.wraps(route.handle)
    async def handle(call: ApiCall, *inputs: object) -> Any:
        def adapt(text: str) -> str:
            api_text = name_web_controls(text)
            return omit_api_notes(api_text) if call.reader else api_text

        is_resuming = await is_interrupted(call, *inputs)
        try:
            with redirect_warnings(call.record_warning), record_failure(call, *inputs):
                answer = await route.handle(call, *inputs)
        except SignatureNeeded as needed:
            in_btc = call.in_btc or any(getattr(body, "in_btc", False) for body in inputs)
            # Clients find the amounts in the first rows, and the fee in the last.
            *amounts, fee = needed.btc_rows if in_btc else needed.prepared.rows
            rows = [*amounts, *_iter_prompt_rows(call, needed), fee]
            web_rows = dict.fromkeys((label, adapt(text)) for label, text in rows)
            needed.prepared = replace(needed.prepared, rows=tuple(web_rows))
            raise
        report = answer.receipt if isinstance(answer, Cancellation) else answer
        if report is not None:
            report.warnings = [*dict.fromkeys(map(adapt, [*report.warnings, *call.warnings]))]
        if is_resuming and isinstance(report, Receipt):  # the SDK also sets it for a resumed call
            report.earlier = False
        return answer

    return replace(route, handle=handle)


def _iter_prompt_rows(call: ApiCall, needed: SignatureNeeded) -> Iterator[tuple[str, str]]:
    action = needed.action
    if "app" in call.path_params:
        app = format_app_name(call.session, resolve_contract(call.session, call.path_params["app"]))
        action = action.removeprefix(f"{app} ")
        yield "app", app
    yield "action", action
    yield from call.prompt_rows
    yield from (("warning", text) for text in call.warnings)
    if (deadline := needed.prepared.deadline) is not None:
        blocks = max(0, deadline - call.session.ledger.height)
        yield "expires", f"in {blocks:,} block{'s' * (blocks != 1)}, at block {deadline:,}"
