"""The web UI's views of the operators' answers to each signing request."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator

from grail.display import Html, render_html_table, tag
from grail.errors import InvalidInput
from grail.payments.flow import squares
from grail.payments.request_log import (
    IT_WORKED,
    NOT_NEEDED,
    UNANSWERED,
    WAS_REFUSED,
    YES,
    LoggedRequest,
)
from grail.payments.session import Session
from grail.thefts.gates import GatePath, find_gate_index
from grail.web.site import (
    PageRequest,
    PageResponse,
    paged,
    render_definitions,
    render_section,
    render_view_link,
)

REQUESTS_PER_PAGE = 20
"""Number of requests on a page."""


def render_request_log(request: PageRequest) -> Html:
    """Render the table of the newest signing requests."""
    names, pages = paged(request, request.session.request_log.names(), REQUESTS_PER_PAGE)
    entries = ((name, request.session.request_log.get(name)) for name in names)
    rows = [
        (
            _format_time(entry.at),
            render_view_link(entry.what or "a request", "requests", name),
            _render_outcome(entry),
        )
        for name, entry in entries
        if entry is not None
    ]
    title = "Requests from this machine"
    if not rows:
        return render_section(
            "requests",
            tag("p", "None yet. A payment between wallets needs no operator."),
            title=title,
        )
    caption = tag("div", tag("h2", title), pages, class_="split caption")
    return render_section(
        "requests", caption, render_html_table(("time", "request", "outcome"), rows)
    )


def _render_outcome(entry: LoggedRequest) -> str:
    signers = sum(answer == YES for answer in entry.signatures.values())
    if not entry.outcome:
        return f"signed by {signers}\N{NO-BREAK SPACE}of\N{NO-BREAK SPACE}{len(entry.votes)}"
    text = entry.outcome
    if entry.theft == IT_WORKED:
        text = "it worked: a quorum signed the theft"
    elif entry.theft == UNANSWERED:
        text = "too few answered" if YES in entry.votes.values() else "nobody answered"
    elif rules := _list_refusing_rules(entry):
        text = f"refused: {', '.join(rules)}"
    return tag("span", text, class_="bad")


def _list_refusing_rules(entry: LoggedRequest) -> list[str]:
    return [*dict.fromkeys(answer.partition(":")[0] for answer in entry.refusals.values())]


async def render_request_page(request: PageRequest) -> PageResponse:
    """Render one signing request: who voted, who signed, and who rejected it by which rule."""
    session = request.session
    entry = session.request_log.get(request.named["name"])
    if entry is None:
        raise InvalidInput(
            "this request is no longer stored", hint="choose one of the latest 200 requests"
        )
    tx_rows = (
        [("transaction", render_view_link(entry.txid, "transactions", entry.txid, class_="code"))]
        if entry.txid and (entry.theft == IT_WORKED or not entry.outcome)
        else []
    )
    summary = render_definitions(
        ("time", _format_time(entry.at)),
        ("outcome", _render_outcome(entry)),
        *tx_rows,
        ("votes" if entry.theft else "reason", entry.outcome),
    )
    verdict = entry.theft or (WAS_REFUSED if entry.outcome and entry.refusals else "")
    title_suffix = f": {verdict}" if verdict else ""
    return PageResponse(
        f"{entry.what or 'Request'}{title_suffix}",
        [
            render_section("about", summary),
            *_render_checks(entry),
            render_section("answers", _render_operator_answers(session, entry), title="Operators"),
        ],
    )


def _render_checks(entry: LoggedRequest) -> Iterator[Html]:
    """Yield the checks that a rejected request or a theft passed, up to the one that failed."""
    rules = (rule for rule in _list_refusing_rules(entry) if find_gate_index(rule) is not None)
    has_worked = entry.theft == IT_WORKED
    path = GatePath.from_answer(next(rules, ""), entry.broken_rules, is_signed=has_worked)
    if entry.outcome and path.reached:
        label = "honest operators checked" if has_worked else "failed check"
        explanation = render_definitions(
            ("not checked", path.skipped_text), (label, path.failed.asks if path.failed else "")
        )
        yield render_section("checks", path.render(), explanation, title="Checks")


def render_signers_section(session: Session, txid: str) -> Iterator[Html]:
    """A section with the signers of a transaction, if its request is still stored."""
    if entry := session.request_log.about(txid):
        yield render_section("answers", _render_operator_answers(session, entry), title="Operators")


def _render_operator_answers(session: Session, entry: LoggedRequest) -> Html:
    """Render the operators that voted, signed or rejected, with each rejection's rule."""
    names = sorted({*entry.votes, *entry.signatures})
    rows = [
        (stage, squares({name: answers.get(name) == YES for name in names}), "")
        for stage, answers in (("voted", entry.votes), ("signed", entry.signatures))
        if YES in answers.values()
    ]
    by_failure: dict[tuple[str, str], dict[str, bool]] = defaultdict(dict)
    for name in names:
        failures = {entry.votes.get(name), entry.signatures.get(name)} - {YES, NOT_NEEDED, None}
        for failure in failures:
            reason = session.labels.replace_ids_with_names(entry.refusals.get(name, ""))
            by_failure["refused" if reason else str(failure), reason][name] = False
    for (word, reason), group in by_failure.items():
        rows.append(
            (tag("span", word, class_="bad"), tag("span", squares(group), class_="bad"), reason)
        )
    legend = tag("p", "A hollow mark: the operator was not needed, or did not sign.", class_="soft")
    has_nonsigners = any(answer != YES for answer in entry.signatures.values()) or len(
        entry.signatures
    ) < len(names)
    return Html(
        render_html_table(("", "", ""), rows)
        + (legend if has_nonsigners and entry.signatures else "")
    )


def _format_time(timestamp: float) -> str:
    return time.strftime("%H:%M:%S", time.localtime(timestamp))
