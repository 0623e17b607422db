"""Draws an operator's checks as a row of gates, for the result of `wallet.steal()`.

A request passes the gates in order, up to the first gate that refuses it. Each gate groups related
refusals of docs/internals/protocol.md, section 9. The texts are for students, and avoid jargon.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from grail.display import Html, tag
from grail.payments.flow import short_names


@dataclass(frozen=True)
class Gate:
    """A group of checks: its name in JSON, its label for people, its question, and its rules.

    The answer to the question must be no for every transaction that one of the rules refuses, and
    yes for every transaction that passes them all.
    """

    name: str
    label: str
    asks: str
    refusals: tuple[str, ...]


GATES = (
    Gate("form", "valid format", "Is it a well-formed transaction?", ("PsbtInvalid", "TxShape")),
    Gate(
        "coins exist",
        "inputs exist",
        "Does every coin that it spends exist, as the request describes it?",
        ("PrevoutMismatch",),
    ),
    Gate(
        "owners signed",
        "owners' signatures",
        "Has each owner signed for their coins?",
        ("WitnessInvalid",),
    ),
    Gate(
        "chain",
        "chain verified",
        "Are its coins confirmed or safe to build on, and is this operator up to date?",
        ("NotConfirmed", "ParentUnsafe", "ViewStale"),
    ),
    Gate(
        "apps known",
        "apps accepted",
        "Is its token data well-formed, with a known history, and do its apps have safe keys?",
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
        "guarded coins",
        "Is each guarded coin what the request says that it is?",
        ("GuardUndeclaredCharm", "UnknownGuard", "RowUnknown", "OutputClaimedTwice"),
    ),
    Gate(
        "proof there",
        "proof included",
        "Is there exactly one proof, of a known action, for each app whose coins move?",
        ("ProofMissing", "ProofExtra", "ActionUnknown", "AppMissing"),
    ),
    Gate(
        "fits the action",
        "fits the action",
        "Are the apps' states well-formed, and does each action use only the kinds of coins and "
        "tokens that it declares?",
        ("StateInvalid", "RosterInvalid", "NotKept", "PortCount", "NftOutside", "NotFresh"),
    ),
    Gate(
        "right people",
        "addresses match",
        "Is each deposit or order paid to its owner's address, and is each payment and signer "
        "what the request says that it is?",
        ("RowPayee", "RowCharm", "PayInvalid", "SignerInvalid", "SignerSighash"),
    ),
    Gate(
        "vault adds up",
        "zkBTC fully backed",
        "Does the vault change by one sat for each zkBTC that the operators create or destroy?",
        ("TurnstileBroken", "MintUnseen"),
    ),
    Gate(
        "paid in full",
        "depositors paid in full",
        "Does each depositor get the whole deposit, less the agreed fee, in the right token?",
        ("RowShort",),
    ),
    Gate(
        "vault in order",
        "vault's coins in order",
        "Are the vault's coins few and large, and does the operators' own coin keep its sats?",
        ("VaultShape",),
    ),
    Gate(
        "proof holds",
        "proof valid",
        "Does the proof show that the app's rules hold at this block height?",
        ("HeightStale", "ProofInvalid"),
    ),
    Gate(
        "fee and time",
        "fee, outputs and timing",
        "Are its fee and its outputs acceptable, and is each deposit or order neither too new "
        "nor too old?",
        ("DepositDepth", "OutputForbidden", "FeeOutOfRange", "RecoveryNear"),
    ),
    Gate(
        "no rival",
        "coins reserved for it",
        "Has a quorum reserved these coins for this request, and not for another one?",
        ("OutpointTaken", "NotDecided"),
    ),
)
"""All gates, in the order in which an operator checks."""


def find_gate_index(rule: str) -> int | None:
    """The index of the gate that has this rule, or None."""
    indexes = (index for index, gate in enumerate(GATES) if rule in gate.refusals)
    return next(indexes, None)


@dataclass(frozen=True)
class GatePath:
    """How far a request got. It would have failed the `skipped` gates, which let it through."""

    passed: tuple[Gate, ...] = ()
    skipped: tuple[Gate, ...] = ()
    failed: Gate | None = None

    @classmethod
    def from_answer(cls, rule: str, broken_rules: Collection[str], *, is_signed: bool) -> GatePath:
        """Return the path up to the `rule` of a refusal. It is empty if nobody has checked.

        `broken_rules` are those that the transaction is known to break.
        """
        failed_index = find_gate_index(rule)
        if failed_index is None and not is_signed:
            return cls()
        earlier = GATES[:failed_index]
        skipped = tuple(gate for gate in earlier if set(gate.refusals) & set(broken_rules))
        passed = tuple(gate for gate in earlier if gate not in skipped)
        return cls(passed, skipped, None if failed_index is None else GATES[failed_index])

    @property
    def reached(self) -> tuple[Gate, ...]:
        """The gates that checked the request."""
        return self.passed if self.failed is None else (*self.passed, self.failed)

    @property
    def skipped_text(self) -> str:
        """The labels of the skipped gates."""
        return ", ".join(gate.label for gate in self.skipped)

    def render(self) -> Html:
        """Render the gates that the request passed, and the gate that rejected it."""
        marks = []
        for gate in self.reached:
            css_class = "refused" if gate == self.failed else "passed"
            mark = tag("b", "\N{BALLOT X}" if gate == self.failed else "\N{CHECK MARK}")
            marks.append(tag("li", mark, " ", gate.label, class_=css_class, title=gate.asks))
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
