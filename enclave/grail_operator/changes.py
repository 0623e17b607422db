"""The subcommands that change a roster, and `publish`, which also sends the deploy."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Any

from grail.apps.shipped import compile_shipped_apps
from grail.apps.zkbtc.roster import check_provable
from grail.client.chain.founding import publish_deploy
from grail.client.chain.rosters import publish_roster
from grail.connection import invites
from grail.display import Cell, Renderable
from grail.errors import FoundingInvalid, InsufficientFunds, InvalidInput, Refused, Unavailable
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.founding.notice import Notice
from grail.protocol.founding.proposal import Proposal
from grail.protocol.requests.attesting import Image
from grail.protocol.requests.frames import ROSTER_SAY, ROSTER_VIEW, Status
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import RosterState, Seat
from grail.quorum import notices
from grail.quorum.transport import Host, HttpTransport
from grail.storage.hashed_files import HashedFiles
from grail.storage.private_files import ensure_private_folder, write_private
from grail.types import Txid
from grail_enclave.system.sockets import address
from grail_host.founding import first_roster, next_roster
from grail_host.founding.progress import FoundingBlocker, call_enclave
from grail_host.runtime.enclave_client import EnclaveClient, SocketClient
from grail_operator import consent, wallet
from grail_operator.board import Board
from grail_operator.folder import OperatorFolder

ENCLAVE_TIMEOUT = 10.0


def _check_running(folder: OperatorFolder) -> None:
    folder.require_charter()
    if not folder.is_running():
        raise Unavailable(
            f"{folder.read_card().name} is not running",
            hint=f"grail operator run{folder.home_option}",
        )


@contextlib.asynccontextmanager
async def connect_own_enclave(folder: OperatorFolder) -> AsyncIterator[EnclaveClient]:
    """Connect to the operator's enclave. Raises `Unavailable` if the operator does not run."""
    _check_running(folder)
    client = SocketClient(address(folder.read_host_settings().socket), seconds=ENCLAVE_TIMEOUT)
    async with contextlib.aclosing(client):
        yield client


@dataclass(frozen=True)
class ProposedChange:
    """What a proposal is to change.

    - `accept`: the first digits of newcomers' builds that the roster does not accept yet
    - `add_builds`, `drop_builds`: further builds to accept, and first digits of builds to refuse
    """

    add: Sequence[Card] = ()
    remove: Sequence[str] = ()
    quorum: int | None = None
    accept: Sequence[str] = ()
    add_builds: Sequence[Image] = ()
    drop_builds: Sequence[str] = ()


@dataclass(frozen=True, repr=False)
class ProposalShown(Renderable):
    """A summary of a proposal, for operators to compare."""

    proposal: Proposal

    def _title(self) -> str:
        proposed = self.proposal.proposed
        warning = f"\n{invites.NO_SPARE_WARNING}" if proposed.quorum == len(proposed.seats) else ""
        return (
            f"proposal {self.proposal.fingerprint}\n"
            f"roster of epoch {proposed.epoch}: any {proposed.quorum} of {len(proposed.seats)} "
            f"must sign (now {self.proposal.last.quorum} of {len(self.proposal.last.seats)})"
            f"{warning}"
        )

    def _rows(self) -> Sequence[Sequence[Cell]]:
        proposal = self.proposal
        old_builds = set(proposal.last.images)
        new_builds = set(proposal.proposed.images)
        return [
            *(("joins", f"{card.name} at {card.url}") for card in proposal.cards),
            *(("leaves", seat.owner) for seat in proposal.leaving),
            *(
                ("new build", consent.format_build_id(build))
                for build in sorted(new_builds - old_builds)
            ),
            *(
                ("dropped build", consent.format_build_id(build))
                for build in sorted(old_builds - new_builds)
            ),
        ]

    def as_dict(self) -> dict[str, Any]:
        """Plain values for JSON."""
        proposal = self.proposal
        return {
            "proposal": proposal.text(),
            "fingerprint": proposal.fingerprint,
            "epoch": proposal.proposed.epoch,
            "joining": [seat.owner for seat in proposal.joining],
            "leaving": [seat.owner for seat in proposal.leaving],
        }


async def _fetch_current_roster(enclave: EnclaveClient) -> RosterState:
    view = RosterShown.from_fields(await call_enclave(enclave, ROSTER_VIEW))
    status = await enclave.fetch_status()
    if status.epoch is None or view.state is None or view.state.epoch != status.epoch:
        raise InvalidInput(
            "this operator's enclave does not have the current roster",
            hint="propose as a member, once `grail operator status` reports that it signs",
        )
    return view.state


async def _fetch_newcomer_notice(card: Card, charter: Charter) -> Notice:
    """Ask a newcomer's host for its notice. Raises `Unavailable` or `FoundingInvalid`."""
    async with HttpTransport([Host(card.url, certificate=card.certificate)]) as host:
        try:
            host_notices = await notices.fetch_notices(host, 0)
        except Unavailable as exc:
            hint = f"ask {card.name} to start their operator first: grail operator run INVITE"
            raise Unavailable(f"{card.name}: {exc}", hint=hint) from exc
    if not host_notices:
        raise Unavailable(f"{card.name}'s enclave has not started yet", hint="try again soon")
    host_notices[0].check(charter.digest, charter.policy.network.id)
    consent.check_cards([host_notices[0].card], [card], "host's notice")
    return host_notices[0]


def _compute_next_builds(last: RosterState, change: ProposedChange) -> set[Image]:
    newcomer_builds = {card.build for card in change.add}
    builds = {*last.images, *change.add_builds}
    consent.check_builds(newcomer_builds, builds, change.accept, change.add)
    for digits in change.drop_builds:
        matches = [build for build in builds if build[0].hex().startswith(digits.strip().lower())]
        if len(matches) != 1:
            raise InvalidInput(
                f"{len(matches)} accepted builds begin with {digits[:40]!r}, expected one",
                hint=", ".join(map(consent.format_build_id, last.images)),
            )
        builds.remove(matches[0])
    return builds | newcomer_builds


def _check_unique_owner_names(state: RosterState) -> None:
    for name, count in state.shares("owner").items():
        if count > 1:
            raise InvalidInput(
                f"the roster would have two operators named {name}",
                hint=f"to replace the current one, add --remove {name}",
            )


def check_keys_never_seated(status: Status, joining: Sequence[Seat]) -> None:
    """Raise `InvalidInput` for a newcomer whose key had a seat: no enclave would agree."""
    for seat in joining:
        if any(seat.key in roster.keys for roster in status.seats):
            raise InvalidInput(
                f"{seat.owner}'s enclave has left the roster, and its key cannot rejoin",
                hint=f"ask {seat.owner} to run `grail operator run --afresh` once; then propose",
            )


async def create_proposal(folder: OperatorFolder, change: ProposedChange) -> ProposalShown:
    """Make a proposal, to which nobody has agreed yet. Raises `GrailError`."""
    async with connect_own_enclave(folder) as enclave:
        last, status = await _fetch_current_roster(enclave), await enclave.fetch_status()
    charter = folder.require_charter()
    builds = _compute_next_builds(last, change)
    newcomer_notices = [await _fetch_newcomer_notice(card, charter) for card in change.add]
    newcomer_notices.sort(key=lambda notice: notice.enclave)
    proposed = next_roster.propose_roster(
        last,
        charter.policy,
        add=[notice.statement.seat for notice in newcomer_notices],
        remove=change.remove,
        quorum=change.quorum,
        images=builds,
    )
    if (proposed.seats, proposed.quorum, proposed.images) == (last.seats, last.quorum, last.images):
        raise InvalidInput(
            "nothing would change", hint="pass --add CARD, --remove NAME or --quorum"
        )
    check_keys_never_seated(status, next_roster.list_new_seats(last, proposed))
    _check_unique_owner_names(proposed)
    check_provable(len(proposed.seats), proposed.quorum)
    proposal = Proposal(
        charter.digest, last, proposed, tuple(notice.card for notice in newcomer_notices)
    )
    write_private(folder / "proposed", proposal.digest)
    return ProposalShown(proposal)


async def agree_to_proposal(
    folder: OperatorFolder, proposal: Proposal, cards: Sequence[Card], builds: Sequence[str]
) -> None:
    """Check a proposal and store it. The running host then has its enclave agree.

    `cards` are those of the newcomers, from their owners. Raises `GrailError`.
    """
    charter = folder.require_charter()
    own_card = folder.read_card()
    last = proposal.last
    if proposal.charter != charter.digest:
        raise FoundingInvalid("CharterDiffers", "the proposal is for another network")
    async with connect_own_enclave(folder) as enclave:
        status = await enclave.fetch_status()
        if status.epoch is None or status.epoch < last.epoch:
            raise Unavailable(
                f"this enclave has not read the roster of epoch {last.epoch} yet",
                hint=f"try again soon; `grail operator status{folder.home_option}` "
                "says what is missing",
            )
        if status.epoch > last.epoch:
            raise InvalidInput(
                f"the proposal follows the roster of epoch {last.epoch}, but the chain has epoch "
                f"{status.epoch}",
                hint="if the change is still wanted, create a new proposal",
            )
        await call_enclave(enclave, ROSTER_SAY, last.serialize())
        if await _fetch_current_roster(enclave) != last:
            raise FoundingInvalid(
                "RosterSwapped",
                "the proposal's copy of the current roster does not match the chain",
            )
    if status.key not in (*last.keys, *proposal.proposed.keys):
        raise InvalidInput(
            f"{own_card.name}'s enclave is in neither roster of the proposal",
            hint="a newcomer's enclave generates a new key at each start until it has agreed: "
            "ask for a new proposal",
        )
    if status.key not in last.keys:
        next_roster.check_seat_owner(proposal.proposed, own_card.seat(status.key))
    rebuilt_roster = next_roster.propose_roster(
        last,
        charter.policy,
        add=proposal.joining,
        remove=[seat.key for seat in proposal.leaving],
        quorum=proposal.proposed.quorum,
        images=proposal.proposed.images,
    )
    if rebuilt_roster != proposal.proposed:
        raise FoundingInvalid(
            "RosterSwapped", "the proposal changes the roster entry of a remaining member"
        )
    _check_unique_owner_names(rebuilt_roster)
    check_provable(len(rebuilt_roster.seats), rebuilt_roster.quorum)
    consent.check_cards(proposal.cards, [own_card, *cards], "proposal")
    consent.check_builds(
        rebuilt_roster.images, {*last.images, own_card.build}, builds, proposal.cards
    )
    folder.save_document(proposal)


async def set_leave_request(folder: OperatorFolder, *, leaving: bool) -> None:
    """Ask for this operator's removal from now on, or no longer. Raises `GrailError`."""
    async with connect_own_enclave(folder) as enclave:
        await next_roster.request_removal(enclave, leaving=leaving)
    # The host repeats the request, since a restarted enclave forgets it.
    if leaving:
        write_private(folder / "leaving", b"", lasting=True)
    else:
        (folder / "leaving").unlink(missing_ok=True)


def _make_not_ready_error(folder: OperatorFolder, blocker: FoundingBlocker | None) -> Unavailable:
    hint = blocker.hint if blocker else ""
    return Unavailable(
        f"nothing was published: {blocker}",
        hint=hint or f"grail operator status{folder.home_option}",
    )


async def publish_agreed_roster(folder: OperatorFolder, fee_rate: int | None = None) -> Txid:
    """Send the deploy, or the roster that a quorum has agreed to. Raises `GrailError`."""
    _check_running(folder)  # otherwise the board may name keys that are lost by now
    board = Board.load(folder)
    charter = board.charter
    policy = board.charter.policy
    account = wallet.load_or_create_account(folder, policy.network.chain)
    if board.is_founding:
        state = first_roster.build_accepted_roster_state(policy, board.statements)
        if state is None:
            owners = [card.name for card in charter.cards]
            raise _make_not_ready_error(
                folder, first_roster.find_founding_blocker(policy, board.statements, owners)
            )
        apps = compile_shipped_apps().with_bundles(
            charter.bundles, HashedFiles(folder / "files").get
        )
        async with folder.make_node_client() as node:
            deployment = await publish_deploy(
                node, policy, apps.zkbtc, state.roster, account, fee_rate=fee_rate
            )
        return deployment.tx.txid
    if (proposal := board.pending_proposal) is None:
        raise InvalidInput(
            "there is nothing to publish",
            hint="to publish a proposal, agree to it yourself: "
            f"grail operator agree PROPOSAL{folder.home_option}",
        )
    if blocker := next_roster.find_proposal_blocker(
        proposal.last, proposal.proposed, board.statements
    ):
        raise _make_not_ready_error(folder, blocker)
    node_settings = folder.read_node_settings()
    network = await invites.join_network(
        charter,
        node_settings.url,
        node_settings.cookie,
        folder=ensure_private_folder(folder / "wallet"),
        urls=[card.url for card in board.list_contacts()],
    )
    session = await invites.open_session(network.file)
    try:
        if session.ledger.record.rosters[-1].epoch > proposal.last.epoch:
            raise InvalidInput(
                "the next roster is published already",
                hint=f"grail operator status{folder.home_option}",
            )
        roster = proposal.proposed.roster
        publication = await publish_roster(
            session, account, roster, give_up=True, fee_rate=fee_rate
        )
    except Refused as exc:
        exc.hint = (
            f"see what is missing with `grail operator status{folder.home_option}`, "
            "and publish again"
        )
        raise
    except InsufficientFunds as exc:
        exc.hint = await wallet.build_shortage_hint(session.node, account, folder.home_option)
        raise
    finally:
        await session.close()
    return publication.txid
