"""The web UI's view of the operators: the quorum, the replicas in their zones, and buttons."""

from __future__ import annotations

from urllib.parse import quote

from grail.display import Html, render_html_table, render_without_styles, tag
from grail.display.key_figures import render_figure
from grail.page.api.network import get_operator_controls
from grail.page.forms import render_form, render_form_output
from grail.page.requests import render_request_log
from grail.views.operators_view import OperatorsView, fetch_operators, format_quorum_status
from grail.views.replicas import ReplicaState, list_zones
from grail.views.roster_picture import NetworkGraph
from grail.views.roster_view import RosterView, said_of
from grail.views.zones_picture import draw_zones
from grail.web.site import PageRequest, PageResponse, render_section

OUTPUT_ID = "switched"


async def render_operators_page(request: PageRequest) -> PageResponse:
    """The operators' live state, and the newest requests."""
    controls = get_operator_controls(request.network)
    view, roster = await fetch_operators(request.session, controls)
    has_buttons = controls is not None
    zones = tag(
        "div",
        draw_zones(view.clusters, view.quorum),
        _render_zone_buttons(view) if has_buttons else "",
        id="zones",
    )
    table = _render_operator_table(view, roster, has_buttons=has_buttons)
    overview = tag("div", zones, table, id="overview")
    sections = [
        render_section(
            "roster",
            _render_figures(view),
            _render_quorum(view),
            render_form_output(id=OUTPUT_ID),
            overview,
        ),
        render_request_log(request),
    ]
    if roster is not None:
        details = tag(
            "details",
            tag("summary", "Builds, zones and attestations"),
            render_without_styles(roster),
        )
        sections.append(render_section("details", details))
        sections.append(render_section("links", NetworkGraph(roster).picture(), title="Links"))
    return PageResponse(
        "Operators", sections, subtitle="Who can sign, and what this machine asked them to sign."
    )


def _render_figures(view: OperatorsView) -> Html:
    figures = (
        render_figure("Can sign", str(view.available), f"of {len(view.clusters)}"),
        render_figure("Quorum", str(view.quorum)),
        render_figure("May still fail", str(max(0, view.margin))),
    )
    return tag("dl", *figures, class_="figures")


def _render_quorum(view: OperatorsView) -> Html:
    status = format_quorum_status(view)
    if view.margin >= 0:
        return tag("p", status)
    outage_note = " Payments between wallets still work. Pegs, swaps and apps wait."
    return tag("p", tag("b", "Signing is unavailable. "), status, outage_note, class_="alarm")


def _render_zone_buttons(view: OperatorsView) -> Html:
    """Render Stop or Start for each zone, and both for a zone that is partly down."""
    replicas = [replica for cluster in view.clusters for replica in cluster.replicas]
    groups = []
    for zone in filter(None, list_zones(view.clusters)):
        states = {replica.state for replica in replicas if replica.zone == zone}
        commands = []
        if states != {ReplicaState.DOWN}:
            commands.append("stop")
        if ReplicaState.DOWN in states:
            commands.append("start")
        # The ids leave the command out, so that Stop turns into Start and keeps the focus.
        buttons = [
            _render_button(f"zone-{index}-{zone}", "zones", zone, verb, f"{verb.title()} {zone}")
            for index, verb in enumerate(commands)
        ]
        groups.append(tag("div", *buttons))
    return tag("div", *groups, id="zone-buttons")


def _render_operator_table(
    view: OperatorsView, roster: RosterView | None, *, has_buttons: bool
) -> Html:
    details = {member.name: said_of(member) for member in roster.members} if roster else {}
    rows = []
    for cluster in view.clusters:
        name = cluster.name
        is_running = cluster.answers and not cluster.is_halted
        status = details.get(name, "running") if is_running else cluster.status
        row = [name, tag("span", status, class_="good" if cluster.can_sign else "bad")]
        if has_buttons:
            command = "stop" if cluster.answers else "start"
            label = command.title()
            row.append(_render_button(f"switch-{name}", "operators", name, command, label))
        rows.append(row)
    head = ("operator", "status", "action") if has_buttons else ("operator", "status")
    return render_html_table(head, rows)


def _render_button(form_id: str, collection: str, name: str, command: str, label: str) -> Html:
    path = f"{collection}/{quote(name, safe='')}/{command}"
    accessible_name = f"{command.title()} {name}"
    return render_form(
        form_id, path, label, answer="nothing", output=OUTPUT_ID, accessible_name=accessible_name
    )
