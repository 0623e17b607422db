"""Draws the manual's diagrams into docs/static: `python docs/diagrams.py`.

They are plain SVG files with a background of their own, so GitHub and the site show them alike,
in light and dark, without a script or a network.
"""

from __future__ import annotations

from collections.abc import Sequence
from html import escape
from pathlib import Path

FOLDER = Path(__file__).resolve().parent / "static"
INK, FAINT, PLAIN, TRUSTED, NOTE = "#1b1f24", "#9aa4af", "#eef1f5", "#d9f0e0", "#fff4d1"
LANE, ROW = 200, 34

Message = tuple[int, int, str]
"""From which lane to which, and the text. A message to the same lane is a note."""


def text(x: float, y: float, words: str, **style: str) -> str:
    """A line of text around `x`."""
    more = "".join(f' {name.replace("_", "-")}="{value}"' for name, value in style.items())
    return f'<text x="{x:g}" y="{y:g}"{more}>{escape(words)}</text>'


def label(x: float, y: float, words: str) -> str:
    """The text of an arrow. Its white outline keeps it legible where it crosses a line."""
    return text(x, y, words, stroke="#fff", stroke_width="5", paint_order="stroke")


def box(x: float, y: float, width: float, lines: Sequence[str], fill: str) -> str:
    """A box whose top is centred at (x, y). The first line is its name."""
    shape = f'x="{x - width / 2:g}" y="{y:g}" width="{width:g}" height="{12 + 17 * len(lines)}"'
    name, *rest = lines
    return "".join(
        [
            f'<rect {shape} rx="5" fill="{fill}" stroke="{FAINT}"/>',
            text(x, y + 19, name, font_weight="400" if fill == NOTE else "600"),
            *(text(x, y + 36 + 17 * i, line) for i, line in enumerate(rest)),
        ]
    )


def arrow(start: tuple[float, float], end: tuple[float, float], *, both: bool = False) -> str:
    """An arrow between two points."""
    ends = 'marker-end="url(#tip)"' + ' marker-start="url(#tip)"' * both
    return f'<path d="M{start[0]:g} {start[1]:g}L{end[0]:g} {end[1]:g}" stroke="{INK}" {ends}/>'


def picture(width: int, height: int, title: str, parts: Sequence[str]) -> str:
    """The whole file."""
    tip = 'viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8"'
    tip += ' orient="auto-start-reverse"'
    return "\n".join(
        [
            (
                f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" '
                f'width="{width}" font-family="system-ui, sans-serif" font-size="13" '
                f'text-anchor="middle" fill="{INK}" role="img">'
            ),
            f"<title>{escape(title)}</title>",
            f'<marker id="tip" {tip}><path d="M0 0L8 4L0 8z"/></marker>',
            f'<rect width="{width}" height="{height}" rx="8" fill="#fff"/>',
            *parts,
            "</svg>\n",
        ]
    )


def sequence(title: str, lanes: Sequence[str], messages: Sequence[Message]) -> str:
    """A sequence diagram. Lanes of enclaves are green."""
    height, parts = 70 + ROW * len(messages), []
    xs = [LANE // 2 + 20 + LANE * i for i in range(len(lanes))]
    for x, name in zip(xs, lanes, strict=True):
        parts.append(f'<path d="M{x} 40V{height - 12}" stroke="{FAINT}" stroke-dasharray="3 3"/>')
        parts.append(box(x, 12, 160, [name], TRUSTED if "enclave" in name else PLAIN))
    for row, (start, end, words) in enumerate(messages):
        y = 76 + ROW * row
        if start == end:
            parts.append(box(xs[start], y - 22, 6.7 * len(words) + 20, [words], NOTE))
        else:
            parts.append(arrow((xs[start], y), (xs[end], y)))
            parts.append(label((xs[start] + xs[end]) / 2, y - 7, words))
    return picture(LANE * len(lanes) + 40, height, title, parts)


def parties() -> str:
    """Who talks to whom."""
    frame = f'rx="8" fill="none" stroke="{FAINT}" stroke-dasharray="5 4"'
    parts = [
        f'<rect x="300" y="14" width="250" height="262" {frame}/>',
        text(425, 34, "one of 16 operators", font_style="italic"),
        box(95, 50, 150, ["wallet", "builds and proves"], PLAIN),
        box(95, 210, 150, ["Bitcoin", "orders transactions"], PLAIN),
        box(425, 50, 200, ["host", "an untrusted relay"], PLAIN),
        box(425, 210, 200, ["enclave", "checks, votes, signs a share"], TRUSTED),
        box(760, 50, 150, ["other operators", "12 of 16 must sign"], PLAIN),
        box(760, 210, 150, ["key service", "checks the build"], PLAIN),
        arrow((170, 73), (325, 73), both=True),
        label(238, 64, "requests, shares"),
        arrow((95, 96), (95, 210), both=True),
        label(95, 158, "coins, signed transactions"),
        arrow((170, 225), (335, 96)),
        label(245, 186, "blocks, mempool"),
        arrow((425, 96), (425, 210), both=True),
        label(425, 158, "everything, through one socket"),
        arrow((525, 73), (685, 73), both=True),
        label(616, 64, "enclaves' links"),
        arrow((515, 96), (685, 225), both=True),
        label(640, 166, "the key of the enclave's store"),
    ]
    return picture(856, 290, "Who talks to whom", parts)


def draw_four_parts() -> str:
    """The four parts of the design, from the whole network down to one operator's store."""
    frame = f'rx="8" fill="none" stroke="{FAINT}" stroke-dasharray="5 4"'
    heading = {"font_weight": "700", "text_anchor": "start"}
    parts = [
        f'<rect x="14" y="14" width="450" height="112" {frame}/>',
        text(28, 36, "1. Attested roster: each operator proves its code", **heading),
        box(85, 62, 110, ["operator 1", "a key share"], TRUSTED),
        box(225, 62, 110, ["operator 2", "a key share"], TRUSTED),
        text(309, 89, "…"),
        box(393, 62, 110, ["operator 16", "a key share"], TRUSTED),
        arrow((140, 85), (170, 85), both=True),
        text(494, 36, "2. Threshold signing: any 12 of 16", **heading),
        arrow((464, 85), (660, 85)),
        label(562, 76, "check the proof, then sign"),
        box(740, 62, 160, ["Bitcoin", "sees one signature"], PLAIN),
        f'<path d="M365 108L300 156M421 108L486 156" stroke="{FAINT}"/>',
        label(393, 147, "for each operator"),
        f'<rect x="14" y="156" width="820" height="158" {frame}/>',
        text(28, 178, "3. Sealed storage, with passkeys", **heading),
        box(110, 194, 160, ["key service", "only for attested code"], PLAIN),
        box(110, 254, 160, ["a user's passkey", "only for their backup"], PLAIN),
        box(370, 215, 180, ["encrypted store", "key share, votes,", "wallet backups"], PLAIN),
        arrow((190, 217), (280, 235)),
        arrow((190, 277), (280, 259)),
        label(230, 251, "unlock"),
        text(494, 178, "4. Clusters over availability zones", **heading),
        box(720, 194, 200, ["enclave in zone A", "active"], TRUSTED),
        box(720, 254, 200, ["enclave in zone B", "takes over if A fails"], TRUSTED),
        arrow((460, 235), (620, 217), both=True),
        arrow((460, 259), (620, 277)),
    ]
    return picture(848, 328, "The four parts of Grail Pro", parts)


DIAGRAMS = {
    "four-parts.svg": draw_four_parts(),
    "parties.svg": parties(),
    "call.svg": sequence(
        "One call of an action",
        ["wallet", "hosts", "enclaves", "Bitcoin"],
        [
            (0, 0, "builds and proves"),
            (0, 1, "the transaction and its proof"),
            (1, 3, "are its coins unspent?"),
            (1, 2, "the same, with its history"),
            (2, 2, "check the proof and every rule"),
            (2, 0, "votes: 12 equal ones are a decision"),
            (0, 2, "the decision"),
            (2, 0, "lock the coins, and commit to nonces"),
            (0, 2, "12 commitments"),
            (2, 0, "12 shares, which add up to one signature"),
            (0, 3, "the signed transaction"),
        ],
    ),
    "peg.svg": sequence(
        "A peg-in and a peg-out",
        ["wallet", "enclaves", "Bitcoin"],
        [
            (0, 2, "deposit: sats to an address that the operators guard"),
            (2, 2, "six blocks"),
            (0, 1, "peg-in, with a proof"),
            (1, 1, "one unit for each sat?"),
            (1, 0, "signature"),
            (0, 2, "sats into the vault, zkBTC to the wallet"),
            (0, 2, "transfers of zkBTC need no operator"),
            (0, 1, "peg-out, with a proof"),
            (1, 1, "one sat for each burned unit?"),
            (1, 0, "signature"),
            (0, 2, "zkBTC is burned, sats leave the vault"),
        ],
    ),
    "roster-change.svg": sequence(
        "A change of the roster",
        ["new enclaves", "old enclaves", "Bitcoin"],
        [
            (0, 1, "the next roster, signed"),
            (1, 1, "a quorum agrees, and signs"),
            (1, 2, "the Grail NFT names it"),
            (2, 2, "k blocks"),
            (2, 0, "headers: the new roster takes over"),
            (1, 0, "new shares of the same key"),
            (0, 0, "vote and sign from now on"),
            (0, 1, "each confirms its share"),
            (1, 1, "delete the old shares"),
        ],
    ),
}

if __name__ == "__main__":
    for file, drawn in DIAGRAMS.items():
        (FOLDER / file).write_text(drawn)
