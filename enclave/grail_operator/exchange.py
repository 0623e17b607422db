"""The work of an independent operator's host: it takes its own steps, and exchanges notices.

The host talks only to its own enclave, and reads only the notices of other hosts. It sends a new
notice to all of them at once, and asks them at intervals for what it has missed.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

import msgspec

from grail.bitcoin.addresses import Roster
from grail.contract.keys.key_file import get_zkey_hashes
from grail.errors import DecodeError, FoundingInvalid, GrailError, InvalidInput, Unavailable
from grail.node.node import Node
from grail.protocol.founding.card import Card
from grail.protocol.founding.endorsements import Endorsements, endorse, gathered
from grail.protocol.founding.notice import Notice, content_of
from grail.protocol.founding.statement import Statement
from grail.protocol.requests.frames import NOTICE_SIGN, ROSTER_VIEW, Status
from grail.protocol.requests.roster import notice_digest
from grail.protocol.roster.shown import RosterShown
from grail.quorum import files, notices
from grail.quorum.transport import Host, HttpTransport
from grail.storage.hashed_files import HashedFiles
from grail.types import XOnlyKey
from grail.wire import read, written
from grail_host.chain.app_copier import AppCopier
from grail_host.founding import first_roster, handover, next_roster
from grail_host.founding.progress import StartAfresh, StatementInvalid, ask, for_key
from grail_host.runtime.card_peers import CardPeers, Peer
from grail_host.runtime.enclave_client import EnclaveClient, level_of
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import run_periodically
from grail_operator.board import Board
from grail_operator.folder import Folder, Report, Trouble

LEAST_PAUSE: Final = 0.05
STEP_PAUSE: Final = 0.5
"""Seconds between two looks at the enclave and the folder, unless a new notice comes."""

BUSY_PAUSE, QUIET_PAUSE = 2.0, 15.0
"""Seconds between two requests to another host, while something is missing and otherwise."""

MOVE_PAUSE = 15.0
"""Least number of seconds between two changes of one member's card. Each change makes the host dial
the card's URL, and open its connections to all peers again."""

CALLED_SECONDS: Final = 45.0
"""Seconds for which a call shows that others reach this host. Each peer calls thrice as often."""

ANSWER_SECONDS: Final = 15.0
FILES_PAUSE, SETTLE_PAUSE = 10.0, 1.0

STUCK: Final = (InvalidInput, StartAfresh, StatementInvalid)
"""The errors that do not end by waiting."""

log = logging.getLogger("grail_host")


class Exchange:
    """Keeps an operator's board current. The host runs `run`, `settle` and `fetch_keys`."""

    def __init__(self, folder: Folder, cards: Iterable[Card] = ()) -> None:
        """`cards` name other URLs to try for peers whose hosts do not answer."""
        self._given = {card.key: card for card in cards}
        self._called = -math.inf
        self._folder, self._key = folder, folder.key()
        self.board = Board.load(folder)
        self._stored = self.board.known
        self._peers = self.board.peers()
        self.peers = CardPeers(self._key, self.board.charter.policy.network.id, lambda: self._peers)
        self._report = self._reported = Report()
        self._news = asyncio.Event()
        self._contacts: dict[Card, tuple[asyncio.Task[None], asyncio.Event]] = {}
        self._read_proposal: int | None = None
        self._settled: dict[XOnlyKey, int] = {}
        self._moved: dict[XOnlyKey, float] = {}

    async def answer(self, body: bytes) -> bytes:
        """Take the caller's notice, and return all notices. Raises `DecodeError`."""
        given = notices.decode_notices(body)
        if len(given) > 1:
            raise DecodeError(f"notices: got {len(given)}, expected at most the caller's own")
        if given:  # others may have come by an earlier URL: wallets, and `_try_given`
            self._called = time.monotonic()
        self._hear(given)
        return notices.encode_notices(self.board.notices)

    def _hear(self, heard: list[Notice]) -> None:
        before, now = self.board.known, time.monotonic()
        cards = {each.enclave: each.card for each in before.others}
        resting = {key for key, since in self._moved.items() if now - since < MOVE_PAUSE}

        def moves(notice: Notice) -> bool:
            return cards.get(notice.enclave, notice.card) != notice.card

        self._set(self.board.heard(n for n in heard if not (n.enclave in resting and moves(n))))
        self._moved |= {each.enclave: now for each in self.board.known.others if moves(each)}
        if self.board.known != before:
            self._news.set()

    def _set(self, board: Board) -> None:
        self.board, self._peers = board, board.peers()

    async def run(self, enclave: EnclaveClient, node: Node) -> None:
        """Take the operator's steps until cancelled. Errors go to the log and to the report."""
        try:
            while True:
                self._news.clear()
                await self.look(enclave, node)
                self._follow_contacts()
                await asyncio.sleep(LEAST_PAUSE)
                await _until(self._news, STEP_PAUSE)
        finally:
            tasks = [task for task, _ in self._contacts.values()]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def look(self, enclave: EnclaveClient, node: Node) -> None:
        """Do what can be done now, and store the board and the report."""
        trouble = None
        try:
            self._load_proposal()
            status = await enclave.status()
            self._set(self.board.after(status))
            if self.board.lacks_names:
                shown = RosterShown.from_fields(await ask(enclave, ROSTER_VIEW))
                self._set(self.board.named(shown.state))
            own = self.board.known.own
            said = Statement(self.board.card.seat(status.key)) if own is None else own.statement
            said = for_key(said, status.key)
            said = replace(said, settled=self._settled.get(status.key, said.settled))
            await self._publish(enclave, status, said)
            await self._publish(enclave, status, await self._step(enclave, node, status, said))
            if self.board.known != self._stored:
                self._stored = self.board.known
                self._stored.keep(self._folder)
        except GrailError as exc:
            trouble = Trouble(str(exc), exc.hint, stuck=isinstance(exc, STUCK))
            if trouble != self._report.own:
                log.log(level_of(exc), "%s%s", exc, f" ({exc.hint})" if exc.hint else "")
        except Exception:  # a bug: the host continues
            log.exception("notices")
        proposal = self.board.proposal
        is_called = time.monotonic() - self._called < CALLED_SECONDS
        self._report = Report(
            trouble, self._report.others, proposal.digest.hex() if proposal else "", is_called
        )
        if self._report != self._reported:
            with contextlib.suppress(Unavailable):
                self._folder.keep_json("report.json", self._report)
                self._reported = self._report

    def _load_proposal(self) -> None:
        path = self._folder / "proposal"
        changed = path.stat().st_mtime_ns if path.exists() else None
        if changed != self._read_proposal:
            self._set(replace(self.board, proposal=self._folder.proposal()).heard(()))
            self._read_proposal = changed

    async def _step(
        self, enclave: EnclaveClient, node: Node, status: Status, own: Statement
    ) -> Statement:
        board = self.board
        policy, others = board.charter.policy, [each.statement for each in board.known.others]
        if board.is_founding:
            # An enclave needs a moment to learn of the deploy. A founder who has lost his board
            # must not begin again in that moment.
            coin = await node.gettxout(policy.network.grail_outpoint, mempool=False)
            if coin is not None or own.signature:
                return await first_roster.step(enclave, policy, own, others)
        if status.index is not None and status.epoch is not None:
            await next_roster.leave(enclave, leaving=(self._folder / "leaving").exists())
        if (proposal := board.pending) is not None:
            return await next_roster.agree(enclave, proposal.last, proposal.proposed, own, others)
        return own

    async def _endorsements(
        self, enclave: EnclaveClient, status: Status, statement: Statement
    ) -> Endorsements:
        """Return this founder's endorsement, and after the deploy those of all founders."""
        charter, last = self.board.charter, self.board.known.own
        had = last.endorsements if last and last.enclave == status.key else ()
        if statement.founded and not any(had):
            state = RosterShown.from_fields(await ask(enclave, ROSTER_VIEW)).state
            if state is not None and state.epoch == 0 and status.key in state.keys:
                had = endorse(charter, state.roster, self._key)
        if (had and all(had)) or not status.seats or status.seats[0].epoch:
            return had
        seat = status.seats[0]
        first = Roster(0, seat.keys, seat.quorum, seat.internal_key)
        return gathered(charter, first, [had, *(n.endorsements for n in self.board.known.others)])

    async def _publish(self, enclave: EnclaveClient, status: Status, statement: Statement) -> None:
        """Sign a notice with this statement, store it, and send it to all contacts."""
        endorsed = await self._endorsements(enclave, status, statement)
        charter, card, last = self.board.charter.digest, self.board.card, self.board.known.own
        if last and (last.card, last.statement, last.endorsements) == (card, statement, endorsed):
            return
        # The time lets another machine of this operator go on without knowing the last number.
        serial = max(time.time_ns() // 1_000_000, 0 if last is None else last.serial + 1)
        content = content_of(charter, card, serial, statement, endorsed)
        vouch = read(bytes, await ask(enclave, NOTICE_SIGN, written(content)), "signature")
        own = Notice(
            charter,
            card,
            serial,
            statement,
            vouch,
            self._key.sign(notice_digest(content)),
            endorsed,
        )
        known = replace(self.board.known, own=own)
        known.keep(self._folder)
        self._stored = known
        self._set(replace(self.board, known=known))
        if statement.founded and not (last and last.statement.founded):
            log.info("the enclave has accepted the first roster")
        self._news.set()
        for _, changed in self._contacts.values():
            changed.set()

    def _follow_contacts(self) -> None:
        wanted = self.board.contacts()
        for card in self._contacts.keys() - set(wanted):
            self._contacts.pop(card)[0].cancel()
            self._note(card, "")
        for card in wanted:
            if card not in self._contacts:
                changed = asyncio.Event()
                self._contacts[card] = asyncio.create_task(self._follow(card, changed)), changed

    def _host(self, card: Card) -> Host:
        return self.peers.host(Peer(card.key, card.url, card.certificate))

    async def _follow(self, card: Card, changed: asyncio.Event) -> None:
        """Exchange notices with one host. Each has its own task, so a slow one delays no other."""
        async with HttpTransport([self._host(card)], timeout=ANSWER_SECONDS) as transport:
            while True:
                changed.clear()
                try:
                    heard = await notices.fetch_notices(transport, 0, self.board.known.own)
                    self._hear(heard)
                    self._check_own_notice(card, heard)
                    self._note(card, "")
                except GrailError as exc:
                    self._note(card, str(exc))
                    await self._try_given(card)
                is_sought = card.name in self._report.others and card.key in self._given
                is_quiet = self._is_quiet() and not is_sought
                await _until(changed, QUIET_PAUSE if is_quiet else BUSY_PAUSE)

    async def _try_given(self, known: Card) -> None:
        """Ask for notices at the URL of a card that the operator gave, if that is another card.

        The card itself changes nothing. Only a newer notice moves a peer: an old card is harmless.
        The request has no notice, or the peer would conclude that his present URL works.
        """
        if (card := self._given.get(known.key, known)) == known:
            return
        with contextlib.suppress(GrailError):
            async with HttpTransport([self._host(card)], timeout=ANSWER_SECONDS) as transport:
                self._hear(await notices.fetch_notices(transport, 0))

    def _check_own_notice(self, card: Card, heard: list[Notice]) -> None:
        """Raise `FoundingInvalid` if the host's own notice does not fit the card and charter."""
        board = self.board
        own = next((each for each in heard if each.card.key == card.key), None)
        if own is not None:
            own.check(board.charter.digest, board.charter.policy.network.id)
            if board.known.epoch is None and own.card != card:
                raise FoundingInvalid("CardSwapped", f"{card.name} has another card by now")

    def _is_quiet(self) -> bool:
        board = self.board
        heard = {notice.enclave for notice in board.notices}
        is_complete = board.known.epoch is not None and heard >= set(board.known.members)
        return is_complete and board.pending is None

    def _note(self, card: Card, trouble: str) -> None:
        others = self._report.others
        if others.get(card.name, "") != trouble:
            log.info("%s: %s", card.name, trouble or "no trouble any more")
            others = {n: text for n, text in (others | {card.name: trouble}).items() if text}
            self._report = msgspec.structs.replace(self._report, others=others)

    async def settle(self, enclave: EnclaveClient, peers: Peers, apps: AppCopier) -> None:
        """Note when this member has taken over from the last roster. That may take long."""

        async def look() -> None:
            own = self.board.known.own
            if own is not None and own.statement.settled < (self.board.known.epoch or 0):
                said = await handover.settle(enclave, peers, own.statement, apps.epoch)
                self._settled = {said.seat.key: said.settled}

        await run_periodically("taking over", look, SETTLE_PAUSE)

    async def fetch_keys(self) -> None:
        """Fetch the network's proving keys that this host lacks, so that it can serve them."""
        store = HashedFiles(self._folder / "files")
        bundles = self.board.charter.parsed_bundles
        for digest in (each for bundle in bundles for each in get_zkey_hashes(bundle).values()):
            while store.get_size(digest) is None:
                try:
                    hosts = [self._host(card) for card in self.board.contacts()]
                    async with HttpTransport(hosts) as transport:
                        await files.download_file(
                            digest, transport, what="a proving key", cache=store
                        )
                except GrailError as exc:
                    log.info("%s", exc)
                if store.get_size(digest) is None:
                    await asyncio.sleep(FILES_PAUSE)


async def _until(event: asyncio.Event, seconds: float) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
