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
from grail.contract.circuits.keys.key_file import get_zkey_hashes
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
from grail_host.founding.progress import (
    StartAfresh,
    StatementInvalid,
    call_enclave,
    reset_if_key_changed,
)
from grail_host.runtime.card_peers import CardPeer, CardPeers
from grail_host.runtime.enclave_client import EnclaveClient, choose_log_level
from grail_host.runtime.peers import Peers
from grail_host.runtime.periodic import run_periodically
from grail_operator.board import Board
from grail_operator.folder import HostErrorReport, OperatorFolder, Trouble

MIN_PAUSE: Final = 0.05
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
FILES_PAUSE = 10.0
SETTLE_PAUSE = 1.0

PERMANENT_ERRORS: Final = (InvalidInput, StartAfresh, StatementInvalid)
"""The errors that do not end by waiting."""

log = logging.getLogger("grail_host")


class NoticeExchange:
    """Keeps a board current. The host runs `run`, `watch_takeover` and `fetch_keys`."""

    def __init__(self, folder: OperatorFolder, cards: Iterable[Card] = ()) -> None:
        """`cards` name other URLs to try for peers whose hosts do not answer."""
        self._alternate_cards = {card.key: card for card in cards}
        self._last_called_at = -math.inf
        self._folder = folder
        self._key = folder.read_card_key()
        self.board = Board.load(folder)
        self._saved_state = self.board.state
        self._peers = self.board.list_peers()
        self.peers = CardPeers(self._key, self.board.charter.policy.network.id, lambda: self._peers)
        self._report = self._saved_report = HostErrorReport()
        self._board_changed = asyncio.Event()
        self._contacts: dict[Card, tuple[asyncio.Task[None], asyncio.Event]] = {}
        self._proposal_mtime: int | None = None
        self._settled_epochs: dict[XOnlyKey, int] = {}
        self._card_changed_at: dict[XOnlyKey, float] = {}

    async def handle_notices_request(self, body: bytes) -> bytes:
        """Take the caller's notice, and return all notices. Raises `DecodeError`."""
        caller_notices = notices.decode_notices(body)
        if len(caller_notices) > 1:
            raise DecodeError(
                f"notices: got {len(caller_notices)}, expected at most the caller's own"
            )
        # Others may have come by an earlier URL: wallets, and `_try_alternate_card`.
        if caller_notices:
            self._last_called_at = time.monotonic()
        self._merge_notices(caller_notices)
        return notices.encode_notices(self.board.notices)

    def _merge_notices(self, new_notices: list[Notice]) -> None:
        old_state = self.board.state
        now = time.monotonic()
        cards = {notice.enclave: notice.card for notice in old_state.others}
        rate_limited_keys = {
            key
            for key, changed_at in self._card_changed_at.items()
            if now - changed_at < MOVE_PAUSE
        }

        def has_new_card(notice: Notice) -> bool:
            return cards.get(notice.enclave, notice.card) != notice.card

        self._set_board(
            self.board.with_notices(
                n for n in new_notices if not (n.enclave in rate_limited_keys and has_new_card(n))
            )
        )
        self._card_changed_at |= {
            notice.enclave: now for notice in self.board.state.others if has_new_card(notice)
        }
        if self.board.state != old_state:
            self._board_changed.set()

    def _set_board(self, board: Board) -> None:
        self.board, self._peers = board, board.list_peers()

    async def run(self, enclave: EnclaveClient, node: Node) -> None:
        """Take the operator's steps until cancelled. Errors go to the log and to the report."""
        try:
            while True:
                self._board_changed.clear()
                await self.sync_board(enclave, node)
                self._sync_contact_tasks()
                await asyncio.sleep(MIN_PAUSE)
                await _wait_for_event(self._board_changed, STEP_PAUSE)
        finally:
            tasks = [task for task, _ in self._contacts.values()]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def sync_board(self, enclave: EnclaveClient, node: Node) -> None:
        """Take the steps that are possible now, and store the board and the report."""
        error = None
        try:
            self._load_proposal()
            status = await enclave.fetch_status()
            self._set_board(self.board.with_enclave_status(status))
            if self.board.lacks_names:
                view = RosterShown.from_fields(await call_enclave(enclave, ROSTER_VIEW))
                self._set_board(self.board.with_seats(view.state))
            own_notice = self.board.state.own
            statement = (
                Statement(self.board.card.seat(status.key))
                if own_notice is None
                else own_notice.statement
            )
            statement = reset_if_key_changed(statement, status.key)
            statement = replace(
                statement, settled=self._settled_epochs.get(status.key, statement.settled)
            )
            await self._publish_notice(enclave, status, statement)
            await self._publish_notice(
                enclave, status, await self._advance_statement(enclave, node, status, statement)
            )
            if self.board.state != self._saved_state:
                self._saved_state = self.board.state
                self._saved_state.save(self._folder)
        except GrailError as exc:
            error = Trouble(str(exc), exc.hint, stuck=isinstance(exc, PERMANENT_ERRORS))
            if error != self._report.own:
                log.log(choose_log_level(exc), "%s%s", exc, f" ({exc.hint})" if exc.hint else "")
        except Exception:  # a bug: the host continues
            log.exception("notices")
        proposal = self.board.proposal
        is_called = time.monotonic() - self._last_called_at < CALLED_SECONDS
        self._report = HostErrorReport(
            error, self._report.others, proposal.digest.hex() if proposal else "", is_called
        )
        if self._report != self._saved_report:
            with contextlib.suppress(Unavailable):
                self._folder.save_json("report.json", self._report)
                self._saved_report = self._report

    def _load_proposal(self) -> None:
        path = self._folder / "proposal"
        mtime = path.stat().st_mtime_ns if path.exists() else None
        if mtime != self._proposal_mtime:
            self._set_board(
                replace(self.board, proposal=self._folder.read_proposal()).with_notices(())
            )
            self._proposal_mtime = mtime

    async def _advance_statement(
        self, enclave: EnclaveClient, node: Node, status: Status, own: Statement
    ) -> Statement:
        board = self.board
        policy = board.charter.policy
        others = [notice.statement for notice in board.state.others]
        if board.is_founding:
            # An enclave needs a moment to learn of the deploy. A founder who has lost his board
            # must not begin again in that moment.
            coin = await node.gettxout(policy.network.grail_outpoint, mempool=False)
            if coin is not None or own.signature:
                return await first_roster.advance_founding(enclave, policy, own, others)
        if status.index is not None and status.epoch is not None:
            await next_roster.request_removal(enclave, leaving=(self._folder / "leaving").exists())
        if (proposal := board.pending_proposal) is not None:
            return await next_roster.agree_to_roster(
                enclave, proposal.last, proposal.proposed, own, others
            )
        return own

    async def _collect_endorsements(
        self, enclave: EnclaveClient, status: Status, statement: Statement
    ) -> Endorsements:
        """Return this founder's endorsement, and after the deploy those of all founders."""
        charter = self.board.charter
        last_notice = self.board.state.own
        endorsements = (
            last_notice.endorsements if last_notice and last_notice.enclave == status.key else ()
        )
        if statement.founded and not any(endorsements):
            state = RosterShown.from_fields(await call_enclave(enclave, ROSTER_VIEW)).state
            if state is not None and state.epoch == 0 and status.key in state.keys:
                endorsements = endorse(charter, state.roster, self._key)
        if (endorsements and all(endorsements)) or not status.seats or status.seats[0].epoch:
            return endorsements
        seat = status.seats[0]
        first_members = Roster(0, seat.keys, seat.quorum, seat.internal_key)
        return gathered(
            charter,
            first_members,
            [endorsements, *(n.endorsements for n in self.board.state.others)],
        )

    async def _publish_notice(
        self, enclave: EnclaveClient, status: Status, statement: Statement
    ) -> None:
        """Sign a notice with this statement, store it, and send it to all contacts."""
        endorsements = await self._collect_endorsements(enclave, status, statement)
        charter = self.board.charter.digest
        card = self.board.card
        last_notice = self.board.state.own
        if last_notice and (last_notice.card, last_notice.statement, last_notice.endorsements) == (
            card,
            statement,
            endorsements,
        ):
            return
        # The time lets another machine of this operator go on without knowing the last number.
        serial = max(
            time.time_ns() // 1_000_000, 0 if last_notice is None else last_notice.serial + 1
        )
        content = content_of(charter, card, serial, statement, endorsements)
        enclave_signature = read(
            bytes, await call_enclave(enclave, NOTICE_SIGN, written(content)), "signature"
        )
        notice = Notice(
            charter,
            card,
            serial,
            statement,
            enclave_signature,
            self._key.sign(notice_digest(content)),
            endorsements,
        )
        state = replace(self.board.state, own=notice)
        state.save(self._folder)
        self._saved_state = state
        self._set_board(replace(self.board, state=state))
        if statement.founded and not (last_notice and last_notice.statement.founded):
            log.info("the enclave has accepted the first roster")
        self._board_changed.set()
        for _, wakeup in self._contacts.values():
            wakeup.set()

    def _sync_contact_tasks(self) -> None:
        contacts = self.board.list_contacts()
        for card in self._contacts.keys() - set(contacts):
            self._contacts.pop(card)[0].cancel()
            self._record_contact_error(card, "")
        for card in contacts:
            if card not in self._contacts:
                wakeup = asyncio.Event()
                self._contacts[card] = asyncio.create_task(self._poll_contact(card, wakeup)), wakeup

    def _card_to_host(self, card: Card) -> Host:
        return self.peers.build_host(CardPeer(card.key, card.url, card.certificate))

    async def _poll_contact(self, card: Card, wakeup: asyncio.Event) -> None:
        """Exchange notices with one host. Each has its own task, so a slow one delays no other."""
        async with HttpTransport([self._card_to_host(card)], timeout=ANSWER_SECONDS) as transport:
            while True:
                wakeup.clear()
                try:
                    peer_notices = await notices.fetch_notices(transport, 0, self.board.state.own)
                    self._merge_notices(peer_notices)
                    self._check_contact_notice(card, peer_notices)
                    self._record_contact_error(card, "")
                except GrailError as exc:
                    self._record_contact_error(card, str(exc))
                    await self._try_alternate_card(card)
                may_have_moved = (
                    card.name in self._report.others and card.key in self._alternate_cards
                )
                is_quiet = self._is_quiet() and not may_have_moved
                await _wait_for_event(wakeup, QUIET_PAUSE if is_quiet else BUSY_PAUSE)

    async def _try_alternate_card(self, current_card: Card) -> None:
        """Ask for notices at the URL of a card that the operator gave, if that is another card.

        The card itself changes nothing. Only a newer notice moves a peer: an old card is harmless.
        The request has no notice, or the peer would conclude that his present URL works.
        """
        if (card := self._alternate_cards.get(current_card.key, current_card)) == current_card:
            return
        with contextlib.suppress(GrailError):
            async with HttpTransport(
                [self._card_to_host(card)], timeout=ANSWER_SECONDS
            ) as transport:
                self._merge_notices(await notices.fetch_notices(transport, 0))

    def _check_contact_notice(self, card: Card, peer_notices: list[Notice]) -> None:
        """Raise `FoundingInvalid` if the host's own notice does not fit the card and charter."""
        board = self.board
        contact_notice = next(
            (notice for notice in peer_notices if notice.card.key == card.key), None
        )
        if contact_notice is not None:
            contact_notice.check(board.charter.digest, board.charter.policy.network.id)
            if board.state.epoch is None and contact_notice.card != card:
                raise FoundingInvalid("CardSwapped", f"{card.name} now has a different card")

    def _is_quiet(self) -> bool:
        board = self.board
        heard_keys = {notice.enclave for notice in board.notices}
        is_complete = board.state.epoch is not None and heard_keys >= set(board.state.members)
        return is_complete and board.pending_proposal is None

    def _record_contact_error(self, card: Card, error: str) -> None:
        errors = self._report.others
        if errors.get(card.name, "") != error:
            log.info("%s: %s", card.name, error or "the error has cleared")
            errors = {n: text for n, text in (errors | {card.name: error}).items() if text}
            self._report = msgspec.structs.replace(self._report, others=errors)

    async def watch_takeover(self, enclave: EnclaveClient, peers: Peers, apps: AppCopier) -> None:
        """Note when this member has taken over from the last roster. That may take long."""

        async def try_takeover() -> None:
            own_notice = self.board.state.own
            if own_notice is not None and own_notice.statement.settled < (
                self.board.state.epoch or 0
            ):
                statement = await handover.complete_takeover(
                    enclave, peers, own_notice.statement, apps.epoch
                )
                self._settled_epochs = {statement.seat.key: statement.settled}

        await run_periodically("taking over", try_takeover, SETTLE_PAUSE)

    async def fetch_keys(self) -> None:
        """Fetch the network's proving keys that this host lacks, so that it can serve them."""
        store = HashedFiles(self._folder / "files")
        bundles = self.board.charter.parsed_bundles
        for digest in (
            key_digest for bundle in bundles for key_digest in get_zkey_hashes(bundle).values()
        ):
            while store.get_size(digest) is None:
                try:
                    hosts = [self._card_to_host(card) for card in self.board.list_contacts()]
                    async with HttpTransport(hosts) as transport:
                        await files.download_file(
                            digest, transport, what="a proving key", cache=store
                        )
                except GrailError as exc:
                    log.info("%s", exc)
                if store.get_size(digest) is None:
                    await asyncio.sleep(FILES_PAUSE)


async def _wait_for_event(event: asyncio.Event, timeout: float) -> None:  # noqa: ASYNC109
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout):
            await event.wait()
