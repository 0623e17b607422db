"""Reads a joined network's charter, and tracks its operators' hosts."""

from __future__ import annotations

import contextlib
import time
from dataclasses import replace
from typing import Final

from grail.bitcoin.addresses import Roster
from grail.errors import DecodeError, GrailError, TooNew, Unavailable
from grail.payments.joined_network import REJOIN_HINT, list_operator_hosts
from grail.protocol.founding.charter import Charter
from grail.quorum.members import ATTESTED, SILENT, Member, Survey, survey_members
from grail.quorum.transport import Connect
from grail.storage.network_file import FILE, NetworkFile, Operator, load
from grail.storage.private_files import read_private

MAX_AGE: Final = 3_600
"""Seconds after which the operators in a file are checked again."""

MIN_BACK_OFF: Final = 5.0
MAX_BACK_OFF: Final = 300.0
"""Seconds between attempts to find a new roster's members. Each failure doubles the pause."""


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
