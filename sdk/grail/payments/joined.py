"""A session's part on a joined network: its charter, and operators who change or move."""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from grail.bitcoin.addresses import Roster
from grail.errors import DecodeError, GrailError, TooNew, Unavailable
from grail.protocol.founding.charter import Charter
from grail.quorum.members import ATTESTED, SILENT, Member, Survey, survey
from grail.quorum.transport import NOBODY, Connect, Host
from grail.storage.network_file import FILE, NetworkFile, Operator, load
from grail.storage.private_files import read_private

MAX_AGE: Final = 3_600
"""Seconds after which the operators in a file are checked again."""

FIRST_PAUSE: Final = 5.0
LAST_PAUSE: Final = 300.0
"""Seconds between attempts to find a new roster's members. Each failure doubles the pause."""

AGAIN: Final = "join again with the network's invite: that keeps your wallets"

_ON_A_DEVNET = re.compile(r"; on a devnet[:,] .*?(?=\. [A-Z]|$)")


def fit_hint(hint: str, file: NetworkFile) -> str:
    """Return a hint, on a joined network without its part that begins with "on a devnet"."""

    def instead(found: re.Match[str]) -> str:
        return ": pay the wallet's address from another wallet" if "faucet" in found[0] else ""

    return hint if file.charter is None else _ON_A_DEVNET.sub(instead, hint)


def read_charter(file: NetworkFile) -> Charter:
    """Return the charter of a joined network. Raises `Unavailable` or `DecodeError`."""
    raw = None if file.charter is None else read_private(file.charter)
    if raw is None:
        raise Unavailable(f"network {file.name}: its charter is missing", hint=AGAIN)
    try:
        return Charter.parse(raw)
    except TooNew:
        raise
    except GrailError as exc:
        raise DecodeError(f"{file.charter}: not a charter ({exc})", hint=AGAIN) from exc


def host_of(operator: Operator, token: str = "") -> Host:
    """Return an operator's host, or `NOBODY` if the file has no URL for the operator."""
    return Host(operator.url, token, certificate=operator.certificate) if operator.url else NOBODY


def relisted(file: NetworkFile, found: Survey) -> NetworkFile:
    """Return the file with the members of a survey as its operators.

    Only a member's own host can change or remove a URL that the file has. So no other host can cut
    the wallet off from a member by an old or a forged notice.
    """
    before = {each.key: each for each in file.operators if each.url}

    def listed(member: Member) -> Operator:
        card, nowhere = member.card, Operator(member.name, member.key, "", file.folder)
        if member.key in before and (card is None or member.verdict == SILENT):
            return before[member.key]
        if card is None or member.verdict not in (ATTESTED, SILENT):
            return nowhere
        return replace(nowhere, url=card.url, zones=card.zones, certificate=card.certificate)

    return replace(file, operators=tuple(map(listed, found.members)))


def hosts_of(operators: Iterable[Operator]) -> list[Host]:
    """Return the hosts of those operators that have a URL."""
    return [host_of(each) for each in operators if each.url]


class OperatorFinder:
    """Decides when a session looks for the operators' hosts, and saves what it finds."""

    def __init__(self, charter: Charter) -> None:
        self.charter = charter
        self._pause = FIRST_PAUSE
        self._not_before = 0.0

    def is_due(self, file: NetworkFile, roster: Roster) -> bool:
        """Whether the file lacks a member of this roster, or is older than `MAX_AGE`."""
        if time.monotonic() < self._not_before:
            return False
        if not {each.key for each in file.operators}.issuperset(roster.keys):
            return True
        try:
            return time.time() - (file.folder / FILE).stat().st_mtime > MAX_AGE
        except OSError:
            return False

    async def find(self, file: NetworkFile, roster: Roster, connect: Connect) -> NetworkFile:
        """Check the members of a roster, and return the file with them. Never raises."""
        found = await survey(self.charter, roster, hosts_of(file.operators), connect)
        if found.state is not None:
            file = relisted(file, found)
        self._not_before = 0.0
        with contextlib.suppress(GrailError):  # a full disk must not stop a payment
            # Read first: the user may have joined again meanwhile, with another node.
            replace(load(file.folder), operators=file.operators).save()
        if self.is_due(file, roster):
            self._not_before = time.monotonic() + self._pause
            self._pause = min(2 * self._pause, LAST_PAUSE)
        else:
            self._pause = FIRST_PAUSE
        return file
