"""The list of pending calls above each view, with the buttons Retry, Cancel and Acknowledge."""

from __future__ import annotations

import json
from collections.abc import Mapping

from msgspec import UNSET

from grail.client.overview.units import ViewUnits
from grail.display import Html, tag
from grail.errors import GrailError
from grail.page.api.pending import Pending, Remedy, summarize_pending, to_api_pending
from grail.page.forms import ResultDisplay, render_form, render_form_output, render_hidden_field
from grail.page.public.session import is_visitor
from grail.payments.pending_calls import UNPAID_STATES, CallState, list_pending_calls
from grail.payments.session import Session
from grail.wallet.payee import group_wallets_by_script
from grail.web.error_texts import ErrorReader, format_error_line
from grail.web.site import render_section

OUTPUT_ID = "pending-result"

UNANSWERED_CALLS = tag("div", id="unanswered", role="status", data_own="")
"""The place where `web/attempts.js` lists the calls whose answers the browser has lost."""

NO_KEY_NOTE = "If a program repeats the call after this, that is a second payment."

ACKNOWLEDGE_NOTE = (
    "Sends nothing. Until then, this call stops a program's other calls of its kind, since they "
    "may be its repeat."
)


def render_pending_section(session: Session, *, in_btc: bool | None) -> Html:
    """Render the pending calls of all wallets on this machine. Without any, nothing is visible."""
    try:
        calls = list_pending_calls(session)
    except GrailError as exc:  # a damaged file must not hide every view
        problem = format_error_line(exc, is_visitor=is_visitor(session))
        notice = f"Cannot load the pending calls: {problem}"
        return render_section("pending", tag("p", notice, class_="bad"))
    # Every call runs for a moment. Listing it would move the page under the user's pointer.
    idle_calls = [call for call in calls if call.state is not CallState.RUNNING]
    rows = []
    if idle_calls:
        if in_btc is None:
            in_btc = ViewUnits.for_network(session.labels).in_btc
        reader = ErrorReader(is_visitor=False, labels=session.labels, in_btc=in_btc)
        summaries = {str(call.txid): summarize_pending(session, call, reader) for call in calls}
        for account, *_ in group_wallets_by_script(session.store, session.network.chain).values():
            for call in idle_calls:
                if call.is_made_by(account.script):
                    pending = to_api_pending(session, account.script, call, calls, reader)
                    has_fee = bool(call.open_attempts)
                    rows.append(_render_call(account.name, pending, summaries, has_fee=has_fee))
    box = tag("div", tag("h2", "Pending calls"), tag("ul", *rows), class_="card") if rows else ""
    return render_section("pending", box, render_form_output(id=OUTPUT_ID))


def _render_call(
    wallet: str, call: Pending, summaries: Mapping[str, str], *, has_fee: bool
) -> Html:
    """Cancel `has_fee` unless it only gives up parts that have no transaction yet."""

    def render_button(
        path: str, label: str, answer: ResultDisplay, note: str = "", remedy: Remedy | None = None
    ) -> Html:
        request: dict[str, object] = {"wallet": wallet, "txid": call.txid}
        if remedy is not None and remedy.affects:
            request["affects"] = remedy.affects
            effect = "Also cancels" if path == "cancel" else "Needs the same UTXO as"
            note += f" {effect} {' and '.join(summaries[txid] for txid in remedy.affects)}."
            if path == "retry":
                note += " Only one transaction can spend it."
        return render_form(
            f"{path}-{wallet}-{call.txid}",
            path,
            label,
            render_hidden_field("request", json.dumps(request), data_fields=""),
            tag("small", note),
            card="asked" if path == "cancel" and has_fee else "",
            answer=answer,
            output=OUTPUT_ID,
            accessible_name=f"{label}: {call.summary}. {note}".strip(),
        )

    buttons = []
    caveat = NO_KEY_NOTE if call.key is None else ""
    if call.state is CallState.PAID:
        buttons.append(render_button("retry", "Get the receipt", "retry", caveat))
    elif call.retry is not None:
        note = f"Finishes this call. {caveat or 'It pays only once.'}"
        buttons.append(render_button("retry", "Retry", "retry", note, call.retry))
    if call.cancel is not None:
        is_partly_paid = call.paid_units not in (UNSET, "0")
        note = (
            "Drops the rest; what is paid stays paid." if is_partly_paid else "Cancels this call."
        )
        note += " You first see its miners' fee." if has_fee else ""
        buttons.append(render_button("cancel", "Cancel", "cancellation", note, call.cancel))
    if call.needs_acknowledgement:
        buttons.append(render_button("acknowledge", "Acknowledge", "nothing", ACKNOWLEDGE_NOTE))
    if call.state in UNPAID_STATES:
        buttons.append(render_button("dismiss", "Dismiss", "nothing"))
    return tag(
        "li",
        tag("b", call.summary),
        tag("p", call.status),
        *buttons,
        id=f"pending-{wallet}-{call.txid}",
        data_key=call.key or "",
    )
