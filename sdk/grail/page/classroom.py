"""The teacher's view of a class: who joined, their results, and the switch for mining."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from grail.display import Cell, Html, markup, render_html_table, tag
from grail.errors import InvalidInput
from grail.page.app_state import render_responsive_table
from grail.page.forms import render_docstring
from grail.page.names import find_view_path
from grail.payments.session import Session
from grail.storage import class_list
from grail.storage.class_list import Progress, Student
from grail.wallet.class_names import qualify_with_student
from grail.web.site import PageRequest, PageResponse, render_section

NOT_SHARED = "This network has no classroom. Run `grail devnet share` to invite students."


async def render_class_page(request: PageRequest) -> PageResponse:
    """The students of a shared network."""
    session = request.session
    if not class_list.is_shared_with_class(session.store):
        return PageResponse(
            "Class", [render_section("students", tag("p", render_docstring(NOT_SHARED)))]
        )
    await session.refresh()
    students = sorted(
        class_list.read_students(session.store).values(), key=lambda student: student.name
    )
    return PageResponse(
        "Class",
        [
            render_section(
                "miners",
                *_render_mining_switch(allowed=class_list.can_students_mine(session.store)),
            ),
            render_section("results", _render_results_table(students), title="Results"),
            render_section(
                "students",
                _render_students_table(session, students),
                title=f"Joined: {len(students)}",
            ),
        ],
        subtitle="Who has joined, and what they have solved.",
    )


async def set_mining_permission(request: PageRequest) -> str:
    """Set who may mine."""
    miners = request.fields.get("who")
    if miners not in ("everybody", "teacher"):
        raise InvalidInput(f"who: got {miners!r:.40}, expected everybody or teacher")
    class_list.set_student_mining(request.session.store, allowed=miners == "everybody")
    return "class"


def _render_mining_switch(*, allowed: bool) -> list[Html]:
    status = "Only you may mine."
    miners = "everybody"
    button = "Let students mine"
    if allowed:
        status = "Everybody may mine."
        miners = "teacher"
        button = "Stop students from mining"
    choice = tag("button", button, name="who", value=miners)
    return [tag("p", status), tag("form", choice, action="class/mining", method="post")]


def _render_results_table(students: list[Student]) -> Html:
    """A row for each exercise that somebody has tried."""
    exercises = {name for student in students for name in student.results}
    if not exercises:
        return tag("p", "Nobody has checked an exercise yet.", class_="soft")
    rows: list[tuple[str, str, str]] = []
    for name in sorted(exercises, key=lambda name: (name[1].isdigit(), name)):
        attempts = [
            (student.name, student.results[name]) for student in students if name in student.results
        ]
        solved = [attempt for attempt in attempts if attempt[1].solved]
        rows.append(
            (
                name,
                _format_attempts(solved),
                _format_attempts(attempt for attempt in attempts if not attempt[1].solved),
            )
        )
    return render_html_table(("exercise", "solved by", "not yet"), rows)


def _format_attempts(attempts: Iterable[tuple[str, Progress]]) -> str:
    return ", ".join(
        f"{name} ({progress.tries}\N{NO-BREAK SPACE}{'try' if progress.tries == 1 else 'tries'})"
        for name, progress in attempts
    )


def _render_students_table(session: Session, students: list[Student]) -> Html:
    def render_links(names: Iterable[str]) -> Html:
        targets = ((name, find_view_path(session, name)) for name in names)
        links_html = ", ".join(
            tag("a", name, href=href) if href else markup(name) for name, href in targets
        )
        return tag("div", Html(links_html), class_="long")

    rows: list[tuple[Cell, ...]] = [
        (
            student.name,
            f"{datetime.fromisoformat(student.joined).astimezone():%H:%M}",
            sum(progress.solved for progress in student.results.values()),
            student.mined,
            render_links(
                [
                    *(
                        qualify_with_student(name, student.name, wallet=True)
                        for name in student.wallets
                        if name != "faucet"
                    ),
                    *(qualify_with_student(name, student.name) for name in student.tokens),
                ]
            ),
        )
        for student in students
    ]
    head = ("student", "joined", "solved", "blocks mined", "wallets, tokens and apps")
    return render_responsive_table(head, rows) if rows else tag("p", "Nobody yet.")
