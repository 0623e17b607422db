"""The browser page's views of the operators, and of their answers to each signing request."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from urllib.parse import quote

from grail.display import Html, html_table, inside, tag
from grail.errors import InvalidInput, Unavailable
from grail.page import forms
from grail.page.api.network import answering, switches
from grail.page.forms import form
from grail.payments.flow import squares
from grail.payments.request_log import NOT_NEEDED, YES, LoggedRequest
from grail.payments.session import Session
from grail.thefts import gates
from grail.views.roster_picture import NetworkGraph
from grail.views.roster_view import RosterView, roster_view, said_of
from grail.web.site import PageRequest, PageResponse, facts, link, paged, section

ROWS = 20
"""Number of requests on a page."""


async def operators(visit: PageRequest) -> PageResponse:
    """The roster with its zones, and the newest requests."""
    session = visit.session
    await session.refresh()
    answers = await answering(session)
    try:
        roster = await roster_view(session)
    except Unavailable:
        roster = None
    more = []
    if roster is not None:
        folded = tag("details", tag("summary", "Builds, zones and attestations"), inside(roster))
        more = [
            section("details", folded),
            section("links", NetworkGraph(roster).picture(), title="Links"),
        ]
    return PageResponse("Operators", [_roster(visit, answers, roster), _requests(visit), *more])


def _roster(visit: PageRequest, answers: Mapping[str, bool], roster: RosterView | None) -> Html:
    """Whether the operators can sign now, and each one's status, with a button on a devnet."""
    quorum = visit.session.context().roster.quorum
    members = {each.name: each for each in roster.members} if roster else {}
    can_switch, rows, ready = switches(visit.network) is not None, list[list[str]](), 0
    for name, is_up in answers.items():
        member = members.get(name)
        signs = is_up and not (member and (member.cut_off or member.guilty))
        ready += signs
        said = (said_of(member) if member else "running") if is_up else "no answer"
        rows.append([name, tag("span", said, class_="good" if signs else "bad")])
        if can_switch:
            verb = "stop" if is_up else "start"
            path = f"operators/{quote(name, safe='')}/{verb}"
            button = form(f"switch-{name}", path, verb.title(), answer="nothing", output="switched")
            rows[-1].append(button)
    count = f"{ready} of {len(rows)} operators can sign, and it takes {quorum}."
    state = tag("p", count)
    if ready < quorum:
        stuck = " Payments between wallets still work. Pegs, swaps and apps wait."
        state = tag("p", tag("b", "Nothing is signed now. "), count, stuck, class_="alarm")
    table = html_table(("operator", "status", *[""] * can_switch), rows)
    return section("roster", state, forms.answers(id="switched"), table)


def _requests(visit: PageRequest) -> Html:
    names, pages = paged(visit, visit.session.request_log.names(), ROWS)
    found = ((name, visit.session.request_log.get(name)) for name in names)
    rows = [
        (_clock(asked.at), link(asked.what or "a request", "requests", name), _outcome(asked))
        for name, asked in found
        if asked is not None
    ]
    if not rows:
        return section(
            "requests",
            tag("p", "None yet. A payment between wallets asks no operator."),
            title="Requests",
        )
    return section(
        "requests", html_table(("at", "request", "outcome"), rows), pages, title="Requests"
    )


def _outcome(asked: LoggedRequest) -> str:
    signers = sum(said == YES for said in asked.signatures.values())
    if not asked.outcome:
        return f"signed by {signers}\N{NO-BREAK SPACE}of\N{NO-BREAK SPACE}{len(asked.votes)}"
    rules = dict.fromkeys(said.partition(":")[0] for said in asked.refusals.values())
    return tag("span", f"refused: {', '.join(rules)}" if rules else asked.outcome, class_="bad")


async def request(visit: PageRequest) -> PageResponse:
    """One request: who voted, who signed, and who refused by which rule."""
    session = visit.session
    asked = session.request_log.get(visit.named["name"])
    if asked is None:
        raise InvalidInput(
            "this request is not stored any more", hint="choose one of the newest 200 requests"
        )
    what = (
        [("transaction", link(asked.txid, "transactions", asked.txid, class_="code"))]
        if asked.txid and not asked.outcome
        else []
    )
    about = facts(
        ("at", _clock(asked.at)), ("outcome", _outcome(asked)), *what, ("why", asked.outcome)
    )
    refused = ": refused" if asked.outcome and asked.refusals else ""
    return PageResponse(
        f"{asked.what or 'Request'}{refused}",
        [
            section("about", about),
            *_checks(asked),
            section("answers", _answers(session, asked), title="Operators"),
        ],
    )


def _checks(asked: LoggedRequest) -> Iterator[Html]:
    """The row of checks that a refused request passed, up to the one that failed."""
    failed = (gates.gate_of(said.partition(":")[0]) for said in asked.refusals.values())
    stopped = next((each for each in failed if each is not None), None)
    if asked.outcome and stopped is not None:
        asks = facts(("failed check", gates.GATES[stopped].asks))
        yield section("checks", gates.draw(stopped), asks, title="Checks")


def answers_of(session: Session, txid: str) -> Iterator[Html]:
    """A section with the signers of a transaction, if its request is still stored."""
    if asked := session.request_log.about(txid):
        yield section("answers", _answers(session, asked), title="Operators")


def _answers(session: Session, asked: LoggedRequest) -> Html:
    """The operators that voted, signed or refused, with the rules of the refusals."""
    names = sorted({*asked.votes, *asked.signatures})
    rows = [
        (stage, squares({name: said.get(name) == YES for name in names}), "")
        for stage, said in (("voted", asked.votes), ("signed", asked.signatures))
        if YES in said.values()
    ]
    amiss: dict[tuple[str, str], dict[str, bool]] = defaultdict(dict)
    for name in names:
        said = {asked.votes.get(name), asked.signatures.get(name)} - {YES, NOT_NEEDED, None}
        for each in said:
            why = session.labels.named(asked.refusals.get(name, ""))
            amiss["refused" if why else str(each), why][name] = False
    for (word, why), who in amiss.items():
        rows.append((tag("span", word, class_="bad"), tag("span", squares(who), class_="bad"), why))
    hollow = tag("p", "Hollow: the operator was not needed, or did not agree.", class_="soft")
    spare = any(said != YES for said in asked.signatures.values()) or len(asked.signatures) < len(
        names
    )
    return Html(
        html_table(("", "operators", ""), rows) + (hollow if spare and asked.signatures else "")
    )


def _clock(at: float) -> str:
    return time.strftime("%H:%M:%S", time.localtime(at))
