"""Rejects a call that would leak a secret or endanger funds, unless its user has seen that risk.

A check describes a risk as a warning. A preview shows it, and sending that preview accepts it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from grail.calls.user_warnings import PrivacyWarning, warn
from grail.errors import InvalidInput

RISK_CODES = "privacy_leak", "funds_at_risk"

CALL_HINT = (
    "nothing was sent. To accept this, send a preview of the app's action: "
    "alice.use(app.preview(alice, ...)), or `grail app use ... --preview --yes`"
)
"""It names the command, since a swap or a liquidity call has no preview that accepts a risk."""

TOGETHER_HINT = (
    "nothing was sent. To accept this, call the block's preview() after its last step, or add "
    "--preview --yes"
)

DEPLOY_HINT = "nothing was deployed. Correct this, and deploy again"

_NEW_RISK_HINT = (
    "nothing was sent, since the preview did not show this. Send a new preview after the next block"
)


@dataclass(frozen=True)
class AcceptedRisks:
    """The messages of the risks that a call's previews have shown, and how to accept others."""

    shown: Collection[str] = ()
    hint: str = CALL_HINT
    is_previewed: bool = False

    def check(self, risks: Iterable[Warning]) -> None:
        """Raise `InvalidInput` for the first risk that the user has not seen."""
        for risk in risks:
            if str(risk) in self.shown:
                continue
            error = InvalidInput(str(risk), hint=_NEW_RISK_HINT if self.is_previewed else self.hint)
            if isinstance(risk, PrivacyWarning):
                raise error.with_code("privacy_leak")
            raise error.with_code("funds_at_risk")


def report_risks(
    risks: Iterable[Warning],
    accepted: AcceptedRisks | None,
    other_warnings: Iterable[Warning] = (),
    seen_warnings: set[str] | None = None,
) -> tuple[str, ...]:
    """Reject a risk that is not `accepted`; None accepts all. Warns, and returns their messages.

    `seen_warnings` collects the warnings of one call, so that a rebuild repeats none of them.
    """
    risks = list(risks)
    if accepted is not None:
        accepted.check(risks)
    seen_warnings = set() if seen_warnings is None else seen_warnings
    for warning in (*risks, *other_warnings):
        if str(warning) not in seen_warnings:
            seen_warnings.add(str(warning))
            warn(warning)
    return tuple(map(str, risks))
