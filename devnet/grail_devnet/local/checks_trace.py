"""Records the result and the duration of each check by a local operator, for `net.trace()`."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, field

from grail.bitcoin.psbt import Psbt
from grail.contract.execution.debug.trace import CallTrace, Trace, render_collapsible
from grail.display import Cell, Html, Renderable
from grail.errors import GrailError, InvalidInput
from grail.protocol.requests.evidence import SigningRequest
from grail.runtime.lru import Bounded
from grail.types import Txid

KEPT = 100
"""Maximum number of requests that are kept. The oldest ones are dropped first."""

PASSED = "passed"

UNSENT_TXID = Txid(bytes(32))
"""The txid in the trace of a preview or a refusal."""


@dataclass(frozen=True)
class Checked:
    """The result of one operator's check. `verdict` is "passed" or the rejection's name."""

    operator: str
    check: str
    verdict: str
    seconds: float


@dataclass(frozen=True, repr=False)
class RequestTrace(Trace):
    """What the apps did in one transaction (`calls`), and the operators' checks in order."""

    _may_omit_rows = False

    txid: Txid
    steps: Sequence[Checked]

    @property
    def refusals(self) -> dict[str, str]:
        """The name of each rejection, by the operator that rejected the request."""
        return {step.operator: step.verdict for step in self.steps if step.verdict != PASSED}

    def _title(self) -> str:
        rejection_count = len(self.refusals)
        outcome = f"rejected by {rejection_count} operators" if rejection_count else "all passed"
        return f"operators' checks of {self.txid} (times in ms): {outcome}"

    def _head(self) -> Sequence[str]:
        return ("error on failure", *dict.fromkeys(step.operator for step in self.steps))

    def _rows(self) -> Sequence[Sequence[Cell]]:
        cells = {(step.check, step.operator): step for step in self.steps}
        return [
            (check, *(_format_check(cells.get((check, operator))) for operator in self._head()[1:]))
            for check in dict.fromkeys(step.check for step in self.steps)
        ]

    def __str__(self) -> str:
        checks = Renderable.__str__(self) if self.steps else ""
        return "\n\n".join(filter(None, [super().__str__(), checks]))

    def _render_parts(self) -> list[Html]:
        checks = Renderable._render_parts(self) if self.steps else []  # noqa: SLF001 -- its base class
        if self.calls and checks:
            checks = [
                render_collapsible("the operators' checks", *checks, is_open=bool(self.refusals))
            ]
        return [*super()._render_parts(), *checks]


def _format_check(step: Checked | None) -> str:
    if step is None:
        return ""
    milliseconds = f"{1000 * step.seconds:.1f}"
    return f"{milliseconds} ok" if step.verdict == PASSED else f"{milliseconds} {step.verdict}"


@dataclass
class _Request:
    raw: bytes = b""
    steps: list[Checked] = field(default_factory=list)


class Traces:
    """The checks of a network's newest requests, stored by each request's digest."""

    def __init__(self) -> None:
        self._requests: Bounded[bytes, _Request] = Bounded(KEPT)

    def _at(self, digest: bytes) -> _Request:
        return self._requests.setdefault(digest, _Request())

    def asked(self, request: bytes) -> None:
        """Record a request that a client sends."""
        self._at(hashlib.sha256(request).digest()).raw = request

    def note(
        self, operator: str, digest: bytes, check: str, verdict: str, nanoseconds: int
    ) -> None:
        """Record a check."""
        step = Checked(operator, check, verdict, nanoseconds / 1e9)
        self._at(digest).steps.append(step)

    def of(self, txid: Txid | None, calls: Sequence[CallTrace] = ()) -> RequestTrace:
        """Return the checks of `txid`, or of the newest transaction. Raises `InvalidInput`."""
        steps: list[Checked] = []
        for request in reversed(self._requests.values()):
            if request.steps and request.raw:
                request_txid = _parse_request_txid(request.raw)
                if txid is None or request_txid == txid:
                    txid = request_txid
                    steps = [*request.steps, *steps]
        if txid is None or not (steps or calls):
            raise InvalidInput(
                "no operator here checked this transaction",
                hint=f"trace one of the last {KEPT} requests; plain payments need no operator",
            )
        return RequestTrace(txid, steps, calls=calls)


def _parse_request_txid(request: bytes) -> Txid | None:
    try:
        return Psbt.parse(SigningRequest.parse(request).psbt).tx.txid
    except GrailError:
        return None
