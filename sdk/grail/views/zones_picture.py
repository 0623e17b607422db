"""Draws a column for each zone, and a row for each operator with its replicas.

Each state is also written out, for readers who cannot tell the colours apart.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.display import Html, render_picture, tag
from grail.views.pool_curve import path, text
from grail.views.replicas import OperatorCluster, ReplicaState, list_zones

UNKNOWN_ZONE = "zone unknown"

NAME_WIDTH = 112
ZONE_WIDTH = 104
STATUS_WIDTH = 84
REPLICA_WIDTH = 72
ROW_HEIGHT = 27
ZONES_TOP = 48
HEADER_HEIGHT = 30
MAX_LABEL = 14

GREEN = "var(--good)"
RED = "var(--bad)"
GREY = "var(--soft)"
ORANGE = "var(--plot)"

REPLICA_STYLES: dict[ReplicaState, dict[str, str | float]] = {
    ReplicaState.ACTIVE: {"stroke": GREEN, "fill": GREEN, "fill_opacity": 0.35},
    ReplicaState.STANDBY: {"stroke": "var(--info)", "fill": "none"},
    ReplicaState.DOWN: {"stroke": RED, "fill": RED, "fill_opacity": 0.2, "stroke_dasharray": "4 3"},
    ReplicaState.UNKNOWN: {"stroke": GREY, "fill": "none", "stroke_dasharray": "2 3"},
}


def draw_zones(clusters: Sequence[OperatorCluster], quorum: int) -> Html:
    """Draw the quorum's margin as a bar, and below it the replicas in their zones."""
    zones = list_zones(clusters)
    centres = {zone: NAME_WIDTH + (index + 0.5) * ZONE_WIDTH for index, zone in enumerate(zones)}
    zones_right = NAME_WIDTH + len(zones) * ZONE_WIDTH
    zone_height = HEADER_HEIGHT + len(clusters) * ROW_HEIGHT + 6
    parts = _draw_quorum_bar(clusters, quorum)
    for zone, x in centres.items():
        is_down = not any(zone in cluster.remaining_zones for cluster in clusters)
        parts += _draw_zone(zone, x, zone_height, is_down=is_down)
    descriptions = []
    for row, cluster in enumerate(clusters):
        y = ZONES_TOP + HEADER_HEIGHT + (row + 0.5) * ROW_HEIGHT
        parts += _draw_cluster(cluster, centres, y, zones_right)
        states = [f"{replica.state} in {replica.zone or '?'}" for replica in cluster.replicas]
        descriptions.append(f"{cluster.name}: {', '.join(states)}")
    width = max(zones_right + STATUS_WIDTH, 480)  # notebooks stretch a narrower picture
    return render_picture(width, ZONES_TOP + zone_height + 2, "; ".join(descriptions), *parts)


def _draw_quorum_bar(clusters: Sequence[OperatorCluster], quorum: int) -> list[Html]:
    """Draw a cell for each operator, filled if it can sign, and a mark at the quorum."""
    available = sum(cluster.can_sign for cluster in clusters)
    colour = GREEN
    if available <= quorum:
        colour = ORANGE if available == quorum else RED
    # The bar ends before the zones begin: a cell above a zone would look like that zone's state.
    step = (NAME_WIDTH - 8) / len(clusters)
    gap = min(4, step / 4)
    parts = [text(NAME_WIDTH + 4, 33, f"{available} can sign, quorum: {quorum}", font_weight=600)]
    for index in range(len(clusters)):
        style = {"fill": colour} if index < available else {"fill": "none", "stroke": GREY}
        x = round(index * step + gap / 2, 1)
        parts.append(tag("rect", x=x, y=23, width=round(step - gap, 1), height=12, rx=2, **style))
    mark_x = round(quorum * step, 1)
    parts.append(path(f"M{mark_x},17 V41", "currentColor"))
    return parts


def _draw_zone(zone: str, x: float, height: int, *, is_down: bool) -> list[Html]:
    colour = RED if is_down else GREY
    width = ZONE_WIDTH - 8
    frame = tag(
        "rect",
        x=x - width / 2,
        y=ZONES_TOP,
        width=width,
        height=height,
        rx=8,
        fill=colour,
        fill_opacity=0.08,
        stroke=colour,
        stroke_opacity=1 if is_down else 0.4,
    )
    name = _shorten_label(zone or UNKNOWN_ZONE)
    ink = RED if is_down else "currentColor"
    return [frame, text(x, ZONES_TOP + 20, name, "middle", font_weight=600, fill=ink)]


def _draw_cluster(
    cluster: OperatorCluster, centres: dict[str, float], y: float, right: int
) -> list[Html]:
    """Draw an operator's name, replicas and status, joined by a line."""
    parts = [text(0, y + 4, _shorten_label(cluster.name))]
    line = f"M{NAME_WIDTH - 8},{y}"
    for replica in sorted(cluster.replicas, key=lambda replica: replica.zone):
        x = centres[replica.zone]
        left = x - REPLICA_WIDTH / 2
        line += f" H{left} m{REPLICA_WIDTH},0"
        style = REPLICA_STYLES[replica.state]
        parts.append(tag("rect", x=left, y=y - 10, width=REPLICA_WIDTH, height=20, rx=10, **style))
        parts.append(text(x, y + 4, str(replica.state), "middle"))
    parts.append(path(f"{line} H{right + 4}", GREY, width=1, opacity="0.5"))
    colour = GREEN
    if not cluster.can_sign:
        colour = ORANGE if cluster.is_failing_over else RED
    parts.append(text(right + 10, y + 4, cluster.status, fill=colour))
    return parts


def _shorten_label(name: str) -> str:
    """Cut the middle of a long name: similar names, as of AWS's zones, differ at the end."""
    return name if len(name) <= MAX_LABEL else f"{name[:6]}…{name[-6:]}"
