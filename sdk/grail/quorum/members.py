"""Finds the hosts of a roster's members, and checks their enclaves. No host is trusted.

The chain names the members' keys, and the digest of the roster's text, which lists the accepted
builds. A notice that a member's enclave signed names the charter and the card of that seat, whoever
passed the notice on. The card's host must then show a new attestation document for the seat's key.
"""

from __future__ import annotations

import contextlib
import secrets
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

import anyio
from anyio.abc import TaskGroup

from grail.bitcoin.addresses import Roster
from grail.errors import (
    AttestationInvalid,
    FoundingInvalid,
    GrailError,
    QuorumNotReached,
    RuleBroken,
    Unavailable,
    one_line,
)
from grail.protocol.attestation import challenge, pcr
from grail.protocol.attestation.attested import MEASURED
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.user_data import Claim
from grail.protocol.attestation.verifier import NONCE_BYTES, Measurement, Policy
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.founding.endorsements import Endorsements
from grail.protocol.founding.notice import Notice
from grail.protocol.requests.attesting import Image
from grail.protocol.requests.frames import ATTEST, ROSTER_VIEW, Frame
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import RosterState
from grail.quorum import notices
from grail.quorum.transport import Connect, Host, HostTransport
from grail.types import XOnlyKey

ATTESTED: Final = "attested"
SILENT: Final = "silent"

SURVEY_TIMEOUT = 15.0
"""Maximum number of seconds for a survey."""

GRACE_SECONDS = 2.0
"""Seconds that the other members get, once a quorum is attested."""

MAX_CARDS: Final = 8
"""Maximum number of one member's cards whose hosts a survey asks."""

FALSE_INVITE_HINT: Final = "do not use this invite: ask an operator whom you trust for the invite"


@dataclass(frozen=True)
class Member:
    """What a survey found out about one seat.

    - `card`: the newest card for which the seat's enclave has vouched, if there is one
    - `verdict`: `ATTESTED`, `SILENT`, or the name of the check that failed
    - `detail`: the reason in words, unless the member is attested
    - `build`: the build that the member has attested
    """

    key: XOnlyKey
    name: str
    card: Card | None
    verdict: str
    detail: str = ""
    build: Image | None = None

    @property
    def told(self) -> str:
        """The verdict and its reason."""
        return f"{self.verdict}: {self.detail}" if self.detail else self.verdict


@dataclass(frozen=True)
class Survey:
    """The members of a roster, sorted by key. `state` is None if no host showed the roster's text.

    `has_notices` says whether any host answered with a notice, valid or not. `endorsements` are
    those in the members' notices, unchecked.
    """

    roster: Roster
    state: RosterState | None
    members: tuple[Member, ...]
    has_notices: bool
    endorsements: tuple[Endorsements, ...] = ()

    @property
    def attested_count(self) -> int:
        """The number of members that passed all checks."""
        return sum(member.verdict == ATTESTED for member in self.members)

    def require_attested_quorum(self) -> RosterState:
        """Return the roster's text, if a quorum is attested.

        Raises `FoundingInvalid` with the name of the check that most members failed, or
        `QuorumNotReached` if the others are only silent, or `Unavailable` if no host answers.
        """
        if self.state is not None and self.attested_count >= self.roster.quorum:
            return self.state
        if not self.has_notices:
            raise Unavailable(
                "no host of this network responds with an operator's notice",
                hint="check your connection, or ask an operator for a newer invite",
            )
        tally = f"{self.attested_count} of {len(self.members)} operators are attested"
        tally += f", and {self.roster.quorum} {'is' if self.roster.quorum == 1 else 'are'} needed"
        faulty = [member for member in self.members if member.verdict not in (ATTESTED, SILENT)]
        if faulty:
            rule = Counter(member.verdict for member in faulty).most_common(1)[0][0]
            violators = [member for member in faulty if member.verdict == rule]
            raise FoundingInvalid(
                rule,
                f"{', '.join(member.name for member in violators)}: {violators[0].detail}; {tally}",
                got=f"{self.attested_count} attested",
                expected=f"at least {self.roster.quorum}",
                hint=FALSE_INVITE_HINT
                if rule == "CharterDiffers"
                else "do not use this network until its operators have fixed this",
            )
        if not any(member.card for member in self.members):
            raise FoundingInvalid(
                "CharterDiffers",
                "the hosts' notices do not match the operators recorded on the chain",
                hint="get a newer invite if the operators have changed. "
                f"Otherwise {FALSE_INVITE_HINT}",
            )
        replies = {member.name: member.told for member in self.members}
        silent = [member for member in self.members if member.verdict == SILENT]
        raise QuorumNotReached(
            "QuorumNotReached",
            f"{tally}; silent: {', '.join(member.name for member in silent)} ({silent[0].detail})",
            replies=replies,
            hint="try again when more operators are up, or ask one of them for a newer invite",
        )


def get_card_host(card: Card) -> Host:
    """Return the host of a card, which must show the card's certificate."""
    return Host(card.url, certificate=card.certificate)


def verify_attested_build(
    document: bytes, nonce: bytes, key: XOnlyKey, charter: Charter, state: RosterState
) -> Image:
    """Return the build in a member's answer to `attest`. Raises `RuleBroken`."""
    builds = tuple(Measurement(dict(zip(MEASURED, image, strict=True))) for image in state.images)
    claim = Claim(charter.policy.network.id, charter.policy.digest, key)
    try:
        attestation = challenge.verified(
            document, nonce, Policy(Root(charter.attesting.root), builds), claim
        )
    except AttestationInvalid as exc:
        if exc.rule != "PcrUnaccepted":
            raise
        message = (
            f"the roster does not accept the enclave's build ({exc.detail}: got {exc.got[:12]})"
        )
        raise FoundingInvalid("BuildWrong", message, got=exc.got, expected=exc.expected) from exc
    if attestation.pcrs.get(pcr.CONFIGURATION) != pcr.measured(charter.policy.to_json().encode()):
        raise FoundingInvalid(
            "ConfigurationWrong", "the enclave attests to a different configuration"
        )
    return tuple(attestation.pcrs[index] for index in MEASURED)


class _Findings:
    """The notices and attestations that the hosts have sent so far. It does no I/O."""

    def __init__(self, charter: Charter, roster: Roster) -> None:
        self._charter = charter
        self._roster = roster
        self.state: RosterState | None = None
        self.newest_notices: dict[XOnlyKey, Notice] = {}
        self._has_notices = False
        self._seen: set[Notice] = set()
        self._false_notices: dict[XOnlyKey, tuple[str, str]] = {}
        self._documents: dict[tuple[XOnlyKey, Card], tuple[bytes, bytes]] = {}
        self._answers: dict[tuple[XOnlyKey, Card], Image | GrailError] = {}

    def add_notice(self, notice: Notice, url: str) -> None:
        """Keep a notice that the host at `url` gave, if it is a member's newest valid one."""
        self._has_notices = True
        key = notice.enclave
        if key not in self._roster.keys or notice in self._seen:
            return
        self._seen.add(notice)
        try:
            notice.check(notice.charter, self._charter.policy.network.id)
        except GrailError:
            message = f"{url} sent a card for this seat that the seat's enclave has not signed"
            self._false_notices.setdefault(key, ("CardSwapped", message))
            return
        if notice.charter != self._charter.digest:
            self._false_notices[key] = (
                "CharterDiffers",
                "the enclave attests to a different charter",
            )
        elif key not in self.newest_notices or self.newest_notices[key].serial < notice.serial:
            self.newest_notices[key] = notice

    def add_roster_text(self, state: RosterState | None) -> None:
        """Keep a roster's text, if it is the one that the chain names."""
        if state is not None and state.roster == self._roster:
            self.state = state
            self._verify_documents()

    def add_document(self, key: XOnlyKey, card: Card, document: bytes, nonce: bytes) -> None:
        """Keep the answer of a card's host. It is verified as soon as the builds are known."""
        self._documents[key, card] = document, nonce
        self._verify_documents()

    def record_failure(self, key: XOnlyKey, card: Card, error: GrailError) -> None:
        """Record why a card's host sent no attestation document."""
        self._answers[key, card] = error

    def _verify_documents(self) -> None:
        while self.state is not None and self._documents:
            (key, card), document_and_nonce = self._documents.popitem()
            try:
                self._answers[key, card] = verify_attested_build(
                    *document_and_nonce, key, self._charter, self.state
                )
            except RuleBroken as exc:
                self._answers[key, card] = exc

    @property
    def is_complete(self) -> bool:
        """Whether there is an answer from the host of each member's newest card."""
        cards = [(key, notice.card) for key, notice in self.newest_notices.items()]
        return len(cards) == len(self._roster.keys) and all(c in self._answers for c in cards)

    def to_survey(self) -> Survey:
        """Return the verdicts as of now."""
        members = tuple(map(self._assess_member, self._roster.keys))
        endorsements = tuple(notice.endorsements for notice in self.newest_notices.values())
        return Survey(self._roster, self.state, members, self._has_notices, endorsements)

    def _assess_member(self, key: XOnlyKey) -> Member:
        owners = {} if self.state is None else {seat.key: seat.owner for seat in self.state.seats}
        if key not in self.newest_notices:
            verdict_and_detail = self._false_notices.get(
                key, (SILENT, "no host sent a notice for this operator")
            )
            return Member(key, owners.get(key, str(key)[:12]), None, *verdict_and_detail)
        card = self.newest_notices[key].card
        name = owners.get(key, card.name)
        answer = self._answers.get((key, card))
        if name != card.name:
            return Member(
                key, name, None, "CardSwapped", f"this operator presents {card.name}'s card"
            )
        if isinstance(answer, tuple):
            return Member(key, name, card, ATTESTED, build=answer)
        if isinstance(answer, RuleBroken):
            return Member(key, name, card, answer.rule, one_line(answer.detail[:200]))
        if (key, card) in self._documents:
            return Member(
                key, name, card, SILENT, "no host provided the on-chain roster's document"
            )
        reason = str(answer or "no answer in time").removeprefix(f"host {card.url}: ")
        return Member(key, name, card, SILENT, one_line(reason[:200]))


class _HostCrawler:
    """Asks hosts for notices, and follows each member's newest card to its host."""

    def __init__(self, findings: _Findings, connect: Connect, tasks: TaskGroup) -> None:
        self._findings = findings
        self._connect = connect
        self._tasks = tasks
        self._visited: dict[XOnlyKey, set[Card]] = {}
        self.transports: list[HostTransport] = []

    def _open_transport(self, host: Host) -> HostTransport:
        self.transports.append(self._connect([host]))
        return self.transports[-1]

    async def crawl_host(self, host: Host) -> None:
        """Fetch a host's notices, and follow their cards. Errors are ignored."""
        with contextlib.suppress(GrailError):
            await self._follow_notices(self._open_transport(host), host.url)

    async def _follow_notices(self, transport: HostTransport, url: str) -> None:
        for notice in await notices.fetch_notices(transport, 0):
            self._findings.add_notice(notice, url)
        for key, notice in self._findings.newest_notices.items():
            visited = self._visited.setdefault(key, set())
            if notice.card not in visited and len(visited) < MAX_CARDS:
                visited.add(notice.card)
                self._tasks.start_soon(self._attest_member, key, notice.card)

    async def _attest_member(self, key: XOnlyKey, card: Card) -> None:
        nonce = secrets.token_bytes(NONCE_BYTES)
        try:
            transport = self._open_transport(get_card_host(card))
            await self._follow_notices(transport, card.url)
            if self._findings.state is None:
                with contextlib.suppress(GrailError):  # another member may show the text
                    view = await transport.ask(0, Frame(ROSTER_VIEW))
                    self._findings.add_roster_text(RosterShown.from_fields(view.unwrap()).state)
            document = (await transport.ask(0, Frame(ATTEST, nonce))).blob()
        except GrailError as exc:
            self._findings.record_failure(key, card, exc)
        else:
            self._findings.add_document(key, card, document, nonce)
        scope = self._tasks.cancel_scope
        partial_survey = self._findings.to_survey()
        if partial_survey.attested_count >= partial_survey.roster.quorum:
            seconds_left = 0 if self._findings.is_complete else GRACE_SECONDS
            scope.deadline = min(scope.deadline, anyio.current_time() + seconds_left)


async def survey_members(
    charter: Charter, roster: Roster, hosts: Iterable[Host], connect: Connect
) -> Survey:
    """Check each member of a roster that was read from the user's own node. Never raises.

    Notices come from `hosts`, from the charter's founders, and from the members that are found.
    """
    findings = _Findings(charter, roster)
    tasks = anyio.create_task_group()
    crawler = _HostCrawler(findings, connect, tasks)
    try:
        async with tasks:
            tasks.cancel_scope.deadline = anyio.current_time() + SURVEY_TIMEOUT
            for host in dict.fromkeys([*hosts, *map(get_card_host, charter.cards)]):
                tasks.start_soon(crawler.crawl_host, host)
    finally:
        with anyio.CancelScope(shield=True):
            for transport in crawler.transports:
                await transport.aclose()
    return findings.to_survey()
