"""Draws an operator's checks as a row of gates, for the result of `wallet.steal()`.

A request passes the gates in order, up to the first gate that refuses it. Each gate groups related
refusals of docs/internals/protocol.md, section 9. The texts are for students, and avoid jargon.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from grail.display import Html, tag
from grail.payments.flow import short_names


@dataclass(frozen=True)
class Gate:
    """A group of checks: its name in JSON, the question that it answers, and its rules' names."""

    name: str
    asks: str
    refusals: tuple[str, ...]

    @property
    def label(self) -> str:
        """The name for people. `name` is a value in the JSON API."""
        return _LABELS.get(self.name, self.name)


_LABELS = {
    "form": "valid format",
    "coins exist": "inputs exist",
    "owners signed": "owners' signatures",
    "chain": "confirmations",
    "apps known": "known apps",
    "proof there": "proof included",
    "right people": "correct recipients",
    "vault adds up": "zkBTC fully backed",
    "proof holds": "proof valid",
    "fee and time": "fee and timing",
    "no rival": "no conflict",
}

GATES = (
    Gate("form", "Is it a well-formed transaction?", ("PsbtInvalid", "TxShape")),
    Gate("coins exist", "Does every coin that it spends exist?", ("PrevoutMismatch",)),
    Gate("owners signed", "Has each owner signed for their coins?", ("WitnessInvalid",)),
    Gate(
        "chain",
        "Are the coins in a block, with enough confirmations, and is this operator up to date?",
        ("NotConfirmed", "ParentUnsafe", "ViewStale"),
    ),
    Gate(
        "apps known",
        "Is the whole history of its apps and tokens known?",
        (
            "SpellInvalid",
            "HistoryMissing",
            "TwoSpells",
            "ForeignSpell",
            "BundleMismatch",
            "KeyUnsafe",
            "SingleParty",
            "AppExtra",
        ),
    ),
    Gate(
        "guarded coins",
        "Is each guarded coin what the request says that it is?",
        ("GuardUndeclaredCharm", "UnknownGuard", "RowUnknown", "OutputClaimedTwice"),
    ),
    Gate(
        "proof there",
        "Is there a proof for each app whose coins move?",
        (
            "ProofMissing",
            "ProofExtra",
            "ActionUnknown",
            "AppMissing",
            "StateInvalid",
            "RosterInvalid",
        ),
    ),
    Gate(
        "right people",
        "Does each payment go to its owner, and is nothing created from nothing?",
        (
            "NotKept",
            "PortCount",
            "NftOutside",
            "NotFresh",
            "RowPayee",
            "RowCharm",
            "PayInvalid",
            "SignerInvalid",
            "SignerSighash",
        ),
    ),
    Gate(
        "vault adds up",
        "Is there a sat in the vault for each zkBTC?",
        ("TurnstileBroken", "MintUnseen", "RowShort", "VaultShape"),
    ),
    Gate(
        "proof holds",
        "Does the proof show that the app's rules hold?",
        ("HeightStale", "ProofInvalid"),
    ),
    Gate(
        "fee and time",
        "Is the fee reasonable, and can it be mined now?",
        ("DepositDepth", "OutputForbidden", "FeeOutOfRange", "RecoveryNear"),
    ),
    Gate(
        "no rival",
        "Are these coins not reserved for another request?",
        ("OutpointTaken", "NotDecided"),
    ),
)
"""All gates, in the order in which an operator checks."""


def find_gate_index(rule: str) -> int | None:
    """The index of the gate that has this rule, or None."""
    indexes = (index for index, gate in enumerate(GATES) if rule in gate.refusals)
    return next(indexes, None)


def render_gates(failed_index: int | None) -> Html:
    """Render the gates that the request passed, and the gate that rejected it."""
    marks = []
    for index, gate in enumerate(GATES):
        if failed_index is None or index < failed_index:
            css_class = "passed"
            mark = "\N{CHECK MARK}"
        elif index == failed_index:
            css_class = "refused"
            mark = "\N{BALLOT X}"
        else:
            break  # the later gates were not tried
        marks.append(tag("li", tag("b", mark), " ", gate.label, class_=css_class, title=gate.asks))
    return tag("ol", *marks, class_="gates")


SILENT = "no answer"
"""Stands in place of a rule for an operator that did not answer."""


def render_vote_lamps(answers: Mapping[str, str]) -> Html:
    """A lamp for each operator: full if it refused, hollow if it agreed, crossed out if silent."""
    parts = []
    for (name, rule), short_name in zip(answers.items(), short_names(answers), strict=True):
        tooltip = f"{name}: {rule or 'agreed'}"
        parts += [tag({"": "i", SILENT: "s"}.get(rule, "b"), short_name, title=tooltip), " "]
    return tag("div", *parts, class_="lamps")
