"""Prints every refusal with its attack, into docs/internals/enclave-rejections.md."""

from __future__ import annotations

import sys
from pathlib import Path

# The packages first: beside `tests`, `tests/grail` would stand for `grail`.
REPOSITORY = Path(__file__).resolve().parents[3]
sys.path[:0] = [
    str(REPOSITORY / folder)
    for folder in ("sdk", "enclave", "devnet", "tests", "tests/support", "tests/campaigns")
]

from socket_attacks import attacks_of_all_steps
from socket_attacks.names import EXCEPTED, ROOT
from socket_attacks.registry import Attack

PAGE = ROOT / "docs/internals/enclave-rejections.md"

HEAD = """# Enclave rejections

This page lists each rejection of an operator's enclave, with an attack that would succeed without it.
Each attack is a request to an enclave's socket. The enclave rejects it with the listed name, and signs
the rejection. Without that one rule, the same request gets a vote or signatures: no other rule stops it.
Mallory is the attacker. A star marks rules about the enclave's memory or identity, which stay in place:
an enclave without that memory, or the operator that the request is for, accepts the same request. If
another defence also stops an attack, the second table names it. This page is written by
`python tests/campaigns/socket_attacks/page.py`.

| rejection | attack | who gains what without it | threats |
|---|---|---|---|
"""

BEHIND = """
Attacks that another defence also stops:

| rejection | attack | also rejected by | why |
|---|---|---|---|
"""

REST = """
Names without an attack:

| name | reason |
|---|---|
"""


def page() -> str:
    """The whole page."""
    attacks = attacks_of_all_steps()
    rows = [
        f"| {_rule(each)} | {_text(each.title)} | {each.gains} | {', '.join(each.threats)} |"
        for each in attacks
    ]
    behind = [
        f"| {each.rule} | {_text(each.title)} | {other.rule} | {other.reason} |"
        for each in attacks
        for other in each.behind
    ]
    rest = [f"| {name} | {reason} |" for name, reason in sorted(EXCEPTED.items())]
    parts = (HEAD, *rows, BEHIND.rstrip("\n"), *behind, REST.rstrip("\n"), *rest)
    return "\n".join((parts[0].rstrip("\n"), *parts[1:])) + "\n"


def _rule(attack: Attack) -> str:
    """The name, with a star where the rule is not what is taken out."""
    removal = attack.removal
    return attack.rule + ("" if removal.state and removal.index is None else " *")


def _text(title: str) -> str:
    return title.replace("_", " ")


if __name__ == "__main__":
    PAGE.write_text(page())
