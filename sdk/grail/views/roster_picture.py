"""Draws the operators in a circle, grouped by zone (data centre), with a line for each link.

A line joins two operators if the enclaves of both report that their link is open and works. The
colour of an operator shows its standing: for example, whether it agrees with the others, or was
expelled. Each standing also has a symbol, for readers who cannot tell the colours apart.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from itertools import combinations

from grail.display import Html, page, render_picture, tag
from grail.markup import card
from grail.views.roster_view import Member, RosterView, Standing, format_standing, said_of, standing

WIDTH = 640
HEIGHT = 440
RADIUS = 155
LINE = 14
LOOKS = {
    Standing.IN_STEP: ("var(--good)", ""),
    Standing.LEAVING: ("var(--good)", ">"),
    Standing.CUT_OFF: ("var(--plot)", "/"),
    Standing.BEHIND: ("var(--plot)", "?"),
    Standing.BEHIND_LEAVING: ("var(--plot)", "?>"),
    Standing.NO_ANSWER: ("var(--soft)", "x"),
    Standing.SILENT: ("var(--soft)", "-"),
    Standing.EXPELLED: ("var(--bad)", "!"),
}
"""The colour and the symbol of each standing."""


@dataclass(frozen=True, repr=False)
class NetworkGraph:
    """A picture of a roster's members. Outside a notebook, it prints as text."""

    roster: RosterView

    @property
    def edges(self) -> tuple[tuple[str, str], ...]:
        """The pairs of members that both report an open link with each other, each pair once."""
        links = self.roster.links
        return tuple(
            (name, peer)
            for name in sorted(links)
            for peer in sorted(links[name])
            if name < peer and name in links.get(peer, ())
        )

    @property
    def complete(self) -> bool:
        """Whether all members that are not expelled are in sync, heard of, and fully linked."""
        members = [member for member in self.roster.members if not member.guilty]
        all_reported = all(
            None not in (member.alive, member.attested, member.image) for member in members
        )
        all_in_sync = all(
            standing(member) in (Standing.IN_STEP, Standing.LEAVING) for member in members
        )
        pairs = combinations(sorted(member.name for member in members), 2)
        return all_reported and all_in_sync and set(pairs) <= set(self.edges)

    def __str__(self) -> str:
        """One line for each member, with its standing and its missing links."""
        names = [member.name for member in self.roster.members]
        edges = set(self.edges)
        lines = []
        for member in self.roster.members:
            name = member.name
            missing = [n for n in names if n != name and not {(name, n), (n, name)} & edges]
            missing_note = f", no link to {', '.join(missing)}" if missing else ""
            lines.append(f"{member.name} ({member.seat.zone}): {said_of(member)}{missing_note}")
        return "\n".join(lines)

    def __repr__(self) -> str:
        return str(self)

    def _repr_html_(self) -> str:
        heading = card.heading("Operators", note="a line for each open link")
        return page(heading, card.pad(card.attempt(self.picture)))

    def picture(self) -> Html:
        """The members in a circle, grouped by zone, and a line for each link."""
        seats = sorted(self.roster.members, key=lambda member: (member.seat.zone, member.name))
        positions = {
            member.name: (
                WIDTH / 2 + RADIUS * math.sin(2 * math.pi * index / len(seats)),
                HEIGHT / 2 - RADIUS * math.cos(2 * math.pi * index / len(seats)),
            )
            for index, member in enumerate(seats)
        }
        parts = []
        for name, peer in self.edges:
            if name in positions and peer in positions:
                x1, y1 = positions[name]
                x2, y2 = positions[peer]
                ends = {"x1": f"{x1:.1f}", "y1": f"{y1:.1f}", "x2": f"{x2:.1f}", "y2": f"{y2:.1f}"}
                parts.append(tag("line", **ends, stroke="var(--info)", opacity=0.4))
        for member in seats:
            parts += _draw_member(member, *positions[member.name])
        return render_picture(WIDTH, HEIGHT, str(self), *parts)


def _draw_member(member: Member, x: float, y: float) -> list[Html]:
    colour, mark = LOOKS[standing(member)]
    label_scale = 1 + 24 / RADIUS
    text_x = WIDTH / 2 + (x - WIDTH / 2) * label_scale
    text_y = HEIGHT / 2 + (y - HEIGHT / 2) * label_scale
    anchor = "middle" if abs(x - WIDTH / 2) < 20 else "start" if x > WIDTH / 2 else "end"
    status_lines = (
        [] if standing(member) is Standing.IN_STEP else [format_standing(standing(member))]
    )
    lines = [member.name, member.seat.zone, *status_lines]
    # Labels of upper members stand above their discs, labels of lower members below them.
    elevation = (HEIGHT / 2 - y) / RADIUS
    text_y += 4 * (1 - elevation) - LINE * (len(lines) - 1) * (1 + elevation) / 2
    return [
        tag(
            "circle",
            tag("title", said_of(member)),
            cx=f"{x:.1f}",
            cy=f"{y:.1f}",
            r=11,
            fill=colour,
        ),
        tag("text", mark, x=f"{x:.1f}", y=f"{y + 4:.1f}", fill="#fff", text_anchor="middle"),
        *(
            tag(
                "text",
                line,
                x=f"{text_x:.1f}",
                y=f"{text_y + LINE * index:.1f}",
                text_anchor=anchor,
                font_weight=400 if index else 600,
                fill="currentColor",
            )
            for index, line in enumerate(lines)
        ),
    ]
