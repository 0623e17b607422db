"""`net.attestation()`: fetches a new attestation document from an operator, and verifies it."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import anyio

from grail.display import Cell, Html, Id, Renderable, render_picture, tag
from grail.errors import InvalidInput, NotOnThisNetwork, Unavailable
from grail.payments.session import Session
from grail.payments.signing import TAKEOVER_PAUSE, TAKEOVER_SECONDS
from grail.protocol.attestation import challenge
from grail.protocol.attestation.attested import MEASURED, Attested
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.user_data import Claim
from grail.protocol.attestation.verifier import NONCE_BYTES, Measurement, Policy
from grail.protocol.requests.frames import ATTEST, Frame
from grail.storage.network_file import Operator
from grail.views.pool_curve import path, text
from grail.views.roster_view import roster_view

BOX_WIDTH = 150
BOX_HEIGHT = 44


@dataclass(frozen=True, repr=False)
class OperatorAttestation(Renderable):
    """An operator's verified attestation document.

    `document` has the signed bytes, which `grail attest verify` reads, and `content` their values.
    """

    operator: str
    document: bytes
    content: Attested

    @property
    def root_pem(self) -> str:
        """The root certificate, whose hash the network's configuration pins, as PEM."""
        import ssl  # Python in a browser lacks it

        return ssl.DER_cert_to_PEM_cert(self.content.cabundle[0])

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON. Bytes are hexadecimal."""
        content = self.content.as_dict()
        return {"operator": self.operator, **content, "document": self.document.hex()}

    def _title(self) -> str:
        return f"{self.operator} runs a build that the roster accepts"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            ("hardware", self.content.kind),
            ("time", f"{self.content.time:%Y-%m-%d %H:%M:%S} UTC"),
            ("PCR0", Id(self.content.pcrs[0].hex())),
            ("root", Id(self.content.root.sha256.hex())),
        ]

    def _picture(self) -> Html:
        """Draw the chain of signatures, and the three facts that the document proves."""
        parts = [
            *_draw_box(1, 1, "root certificate", "pinned by the network"),
            *_draw_arrow(151, 225, "certifies"),
            *_draw_box(225, 1, "security module", "measures the enclave"),
            *_draw_arrow(375, 449, "signs"),
            *_draw_box(449, 1, "document", "attests to three facts"),
            path("M524,45 V89 M524,67 H76 V89 M300,67 V89", "var(--soft)", width=1),
        ]
        facts = [
            ("✓ accepted code", f"PCR0 {self.content.pcrs[0].hex()[:12]}"),
            ("✓ the right key", f"of {self.operator[:18]}"),
            ("✓ not a replay", "has our random nonce"),
        ]
        for index, (title, detail) in enumerate(facts):
            parts += _draw_box(1 + 224 * index, 89, title, detail, "var(--good)")
        return render_picture(600, 140, "the chain of trust from the root to the document", *parts)


def _draw_box(x: int, y: int, title: str, detail: str, colour: str = "var(--soft)") -> list[Html]:
    style: dict[str, str | float] = {"stroke": colour, "fill": colour, "fill_opacity": 0.12}
    centre = x + BOX_WIDTH / 2
    return [
        tag("rect", x=x, y=y, width=BOX_WIDTH, height=BOX_HEIGHT, rx=6, **style),
        text(centre, y + 18, title, "middle", font_weight=600),
        text(centre, y + 35, detail, "middle"),
    ]


def _draw_arrow(start: int, end: int, label: str) -> list[Html]:
    return [
        path(f"M{start},26 H{end} m-7,-4 l7,4 l-7,4", "currentColor", width=1),
        text((start + end) / 2, 18, label, "middle"),
    ]


async def fetch_attestation(session: Session, name: str) -> OperatorAttestation:
    """Request a document for a new nonce, and verify its root, build, key and nonce."""
    attesting = session.configuration.attesting
    if attesting is None:
        raise NotOnThisNetwork(
            "net.attestation needs attested operators, and this network has none",
            hint="use grail.local(attested=True), or a devnet",
        )
    if not isinstance(name, str):
        raise InvalidInput(
            f"got {type(name).__name__}, expected an operator's name",
            hint="net.operators() lists the names",
        )
    await session.refresh()
    await session.find_operators(if_due=True)
    operator = session.file.get_operator(name)
    nonce = secrets.token_bytes(NONCE_BYTES)
    document = await _request_document(session, operator, nonce)

    # The configuration has only the first roster's builds, which an upgrade replaces.
    images = (await roster_view(session)).state.images
    builds = tuple(Measurement(dict(zip(MEASURED, image, strict=True))) for image in images)
    claim = Claim(session.network.id, session.configuration.digest, operator.key)
    content = challenge.verified(document, nonce, Policy(Root(attesting.root), builds), claim)
    return OperatorAttestation(name, document, content)


async def _request_document(session: Session, operator: Operator, nonce: bytes) -> bytes:
    """Ask the operator's active replica. If it has several, wait for a failover."""
    transport = session.open_transport([operator.key])
    failover_timeout = TAKEOVER_SECONDS if len(operator.zones) > 1 else 0
    deadline = anyio.current_time() + failover_timeout
    while True:
        try:
            with anyio.fail_after(session.limits.answer):
                reply = await transport.ask(0, Frame(ATTEST, nonce))
            return reply.blob()
        except (Unavailable, TimeoutError) as exc:
            if anyio.current_time() >= deadline:
                raise Unavailable(
                    f"{operator.name} sent no attestation document: {str(exc) or 'timeout'}",
                    hint="try again when it is up, or ask another operator",
                ) from exc
        await anyio.sleep(TAKEOVER_PAUSE)
