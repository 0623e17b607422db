"""Session support for joined networks: reads the charter, and tracks the operators' hosts."""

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
from grail.quorum.members import ATTESTED, SILENT, Member, Survey, survey_members
from grail.quorum.transport import NOBODY, Connect, Host
from grail.storage.network_file import FILE, NetworkFile, Operator, load
from grail.storage.private_files import read_private

MAX_AGE: Final = 3_600
"""Seconds after which the operators in a file are checked again."""

MIN_BACK_OFF: Final = 5.0
MAX_BACK_OFF: Final = 300.0
"""Seconds between attempts to find a new roster's members. Each failure doubles the pause."""

REJOIN_HINT: Final = "join again with the network's invite: that keeps your wallets"

_DEVNET_ADVICE = re.compile(r"; on a devnet[:,] .*?(?=\. [A-Z]|$)")


def adapt_hint_to_network(hint: str, file: NetworkFile) -> str:
    """Return a hint, without its "on a devnet" part if the network is a joined one."""

    def replace_advice(match: re.Match[str]) -> str:
        return ": pay the wallet's address from another wallet" if "faucet" in match[0] else ""

    return hint if file.charter is None else _DEVNET_ADVICE.sub(replace_advice, hint)


def read_charter(file: NetworkFile) -> Charter:
    """Return the charter of a joined network. Raises `Unavailable` or `DecodeError`."""
    raw = None if file.charter is None else read_private(file.charter)
    if raw is None:
        raise Unavailable(f"network {file.name}: its charter is missing", hint=REJOIN_HINT)
    try:
        return Charter.parse(raw)
    except TooNew:
        raise
    except GrailError as exc:
        raise DecodeError(f"{file.charter}: not a charter ({exc})", hint=REJOIN_HINT) from exc


def get_operator_host(operator: Operator, token: str = "") -> Host:
    """Return an operator's host, or `NOBODY` if the file has no URL for the operator."""
    return Host(operator.url, token, certificate=operator.certificate) if operator.url else NOBODY


def update_operators(file: NetworkFile, member_survey: Survey) -> NetworkFile:
    """Return the file with the members of a survey as its operators.

    Only a member's own host can change or remove a URL that the file has. So no other host can cut
    the wallet off from a member by an old or a forged notice.
    """
    old_operators = {operator.key: operator for operator in file.operators if operator.url}

    def to_operator(member: Member) -> Operator:
        card = member.card
        without_url = Operator(member.name, member.key, "", file.folder)
        if member.key in old_operators and (card is None or member.verdict == SILENT):
            return old_operators[member.key]
        if card is None or member.verdict not in (ATTESTED, SILENT):
            return without_url
        return replace(without_url, url=card.url, zones=card.zones, certificate=card.certificate)

    return replace(file, operators=tuple(map(to_operator, member_survey.members)))


def list_operator_hosts(operators: Iterable[Operator]) -> list[Host]:
    """Return the hosts of those operators that have a URL."""
    return [get_operator_host(operator) for operator in operators if operator.url]


class OperatorFinder:
    """Decides when a session looks for the operators' hosts, and saves what it finds."""

    def __init__(self, charter: Charter) -> None:
        self.charter = charter
        self._pause = MIN_BACK_OFF
        self._not_before = 0.0

    def is_due(self, file: NetworkFile, roster: Roster) -> bool:
        """Whether the file lacks a member of this roster, or is older than `MAX_AGE`."""
        if time.monotonic() < self._not_before:
            return False
        if not {operator.key for operator in file.operators}.issuperset(roster.keys):
            return True
        try:
            return time.time() - (file.folder / FILE).stat().st_mtime > MAX_AGE
        except OSError:
            return False

    async def find_operators(
        self, file: NetworkFile, roster: Roster, connect: Connect
    ) -> NetworkFile:
        """Check the members of a roster, and return the file with them. Never raises."""
        member_survey = await survey_members(
            self.charter, roster, list_operator_hosts(file.operators), connect
        )
        if member_survey.state is not None:
            file = update_operators(file, member_survey)
        self._not_before = 0.0
        with contextlib.suppress(GrailError):  # a full disk must not stop a payment
            # Read first: the user may have joined again meanwhile, with another node.
            replace(load(file.folder), operators=file.operators).save()
        if self.is_due(file, roster):
            self._not_before = time.monotonic() + self._pause
            self._pause = min(2 * self._pause, MAX_BACK_OFF)
        else:
            self._pause = MIN_BACK_OFF
        return file
