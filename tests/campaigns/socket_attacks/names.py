"""Every refusal's name, from the protocol's text and from the code, and those without an attack."""

from __future__ import annotations

import ast
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PROTOCOL = ROOT / "docs/internals/protocol.md"

PACKAGES = (
    ROOT / "sdk/grail/protocol/charms",
    ROOT / "sdk/grail/protocol/rounds",
    ROOT / "sdk/grail/protocol/requests",
    ROOT / "enclave" / "grail_enclave",
)
OUTSIDE = {"signing_job", "upstream"}
"""Of whoever asks enclaves: what it raises is no enclave's answer."""

RAISERS = {
    "Behind",
    "Refused",
    "RequestRule",
    "SpellIncorrect",
    "Blocker",
    "_report_conflict",
    "_build_blocker",
    "refuse",
    "rule",
}
NAME = re.compile(r"(?:[A-Z][a-z]+){2,}|Busy")
"""A name in a text, where single words are words."""
CAPITALISED = re.compile(r"(?:[A-Z][a-z]+)+")

EXCEPTED = {
    "Body": "not a rejection: the answer to a `body` frame has it in the place of a rule",
    "Unchecked": "a rule asks for a result that no earlier rule gave; no shipped rule does: test_robustness, S35",
    "InternalError": "a bug in the enclave, which no known request causes: see test_robustness, S35",
    "DepositDepth": "the name of a rule in the configuration; its rejection is NotConfirmed",
    "NoSerialOrder": "needs two apps that read each other: see test_order_of_reads, G20",
    "NotCommitted": "without its nonces an enclave cannot sign: see test_signing_together",
    "KeyInvalid": "about the group key: see test_group_key",
    "EpochBegins": "about changes of the roster: see test_epochs",
    "RosterDoubted": "about changes of the roster: see test_epochs",
    "MemberExpelled": "about members that provably lied: see test_expelled",
    "SignerSighash": "about a signer's script; the enclave rejects the witness before that",
    "SpellIncorrect": "the name of a group of rules; each has its own error name",
    "ReadersFixed": "about users' secrets: see test_keystore",
    "EntryOld": "about users' secrets: see test_keystore",
    "QuestionOld": "about users' secrets: see test_keystore",
    "InputTooLarge": "a security module's answer to its own enclave: see test_nsm",
}
"""Names without an attack, each with the reason."""


def of_the_protocol() -> set[str]:
    """The names in the table of section 9, and those that the rounds of section 10 add."""
    text = PROTOCOL.read_text()
    sections = dict(
        re.findall(r"^## (\d+)\. [^\n]*\n(.*?)(?=^## |\Z)", text, re.DOTALL | re.MULTILINE)
    )
    rows = [line for line in sections["9"].splitlines() if line.startswith("|")]
    table = {name for row in rows for name in NAME.findall(row.split("|")[3])}
    assert len(table) > 40, "section 9 has no table of refusals any more"
    return table | (set(NAME.findall(sections["10"])) & of_the_code())


def of_the_code() -> set[str]:
    """The names that are given to whatever raises or answers a refusal."""
    found: set[str] = set()
    for package in PACKAGES:
        for path in package.rglob("*.py"):
            if not {path.stem, path.parent.name} & OUTSIDE:
                found |= _names(ast.parse(path.read_text()))
    return found


def _names(tree: ast.AST) -> set[str]:
    values: list[ast.expr] = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and _called(node.func) in RAISERS:
            values += node.args[:1]
        elif isinstance(node, ast.IfExp):
            values += [node.body, node.orelse]
    texts = [v.value for v in values if isinstance(v, ast.Constant) and isinstance(v.value, str)]
    return {text for text in texts if CAPITALISED.fullmatch(text)}


def _called(func: ast.expr) -> str:
    return func.attr if isinstance(func, ast.Attribute) else getattr(func, "id", "")
