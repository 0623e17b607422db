"""`grail operator run --afresh`: gives an enclave an empty store, if nobody needs its key.

A *statement* has an enclave's public messages in a founding or a change of the roster, such as its
agreement to a *proposal* for the next roster. A *notice* is a signed statement that hosts pass on.
The `Board` has the notices that this operator keeps; `board.state.own` is that of its own enclave.
"""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from grail.bitcoin.addresses import Roster
from grail.connection import invites
from grail.errors import InvalidInput
from grail.node.node import Node
from grail.storage.private_files import ensure_private_folder
from grail.storage.store import MemoryStore
from grail_host.founding import first_roster, handover, next_roster
from grail_host.founding.progress import StatementInvalid
from grail_operator import emulated, wallet
from grail_operator.board import Board
from grail_operator.chartering import check_node_chain
from grail_operator.folder import OperatorFolder

OMIT_AFRESH_HINT: Final = "start it without --afresh, and do what its `status` says"


def check_no_pending_seat(board: Board) -> None:
    """Raise `InvalidInput` if another operator may be about to publish a seat for this enclave."""
    own_notice = board.state.own
    proposal = board.pending_proposal
    policy = board.charter.policy
    if own_notice is None:
        return
    # A blocker is what a roster still waits for. If it is stuck, waiting will not help.
    if board.is_founding and own_notice.statement.founded:
        try:
            blocker = first_roster.find_founding_blocker(policy, board.statements)
        except StatementInvalid:
            return
        has_pending_seat = blocker is None or not blocker.is_stuck
    else:
        has_pending_seat = (
            proposal is not None
            and own_notice.enclave in proposal.proposed.keys
            and next_roster.find_proposal_blocker(
                proposal.last, proposal.proposed, board.statements
            )
            is None
        )
    if has_pending_seat:
        raise InvalidInput(
            "this enclave's key is in a roster that can be published at any moment",
            hint=OMIT_AFRESH_HINT,
        )


def check_share_not_needed(board: Board, rosters: Sequence[Roster], final_count: int) -> None:
    """Raise `InvalidInput` if the network needs this enclave's share of the key.

    `rosters` are all on the node's chain, and the first `final_count` of them are final.
    """
    state = board.state
    assert state.own is not None
    key = state.own.enclave
    if state.epoch is not None and state.epoch >= len(rosters):
        raise InvalidInput(
            f"the node is missing the roster of epoch {state.epoch}, "
            "so it cannot tell who is a member",
            hint="wait until the node is synced",
        )
    if any(key in roster.keys for roster in rosters[max(final_count - 1, 0) :]):
        raise InvalidInput(
            "this enclave is a member, and an empty store would lose its share of the key",
            hint="start it without --afresh. If its store is lost, "
            "ask the others to remove it first",
        )
    if final_count > 1 and key in rosters[final_count - 2].keys:
        current_roster = rosters[final_count - 1]
        if handover.find_late_members(
            current_roster.epoch, current_roster.keys, current_roster.quorum, board.statements
        ):
            raise InvalidInput(
                f"this enclave has left the roster, but {handover.HANDOVER_PENDING_MESSAGE}",
                hint=OMIT_AFRESH_HINT,
            )


async def _check_key_unused_on_chain(board: Board, node: tuple[str, str]) -> None:
    """Raise `InvalidInput` if a roster on the chain needs the key, or is still unconfirmed.

    `node` has the node's URL and the path of its cookie file.
    """
    async with Node(*node) as client:
        await check_node_chain(client, board.charter)
    session = await invites.open_chain_only_session(
        board.charter, node[0], Path(node[1]), MemoryStore()
    )
    await session.close()
    ledger = session.ledger
    if any(coin.height is None for coin in ledger.holders(session.zkbtc.nft)):
        raise InvalidInput(
            "an unconfirmed roster may contain this enclave's key",
            hint=OMIT_AFRESH_HINT,
        )
    active_epoch = ledger.record.deciding(ledger.height + 1)
    check_share_not_needed(
        board, ledger.record.rosters, 0 if active_epoch is None else active_epoch.number + 1
    )


async def reset_enclave_store(
    folder: OperatorFolder, node: tuple[str, str], *, keeps_charter: bool
) -> Path | None:
    """Move the enclave's store aside, so that it draws a new key. Returns where the files are now.

    `keeps_charter` says that the operator keeps his charter. Raises `InvalidInput` if the enclave's
    key has a seat, may be about to get one, or has not handed over yet.
    """
    if folder.read_charter() is None:
        return None
    board = Board.load(folder)
    if keeps_charter:
        check_no_pending_seat(board)
    if board.state.own is not None:
        await _check_key_unused_on_chain(board, node)
    elif any((folder / name).exists() for name in emulated.STATE_FOLDERS):
        raise InvalidInput(
            "the stored notices do not include this enclave's key, which may be in the roster",
            hint=OMIT_AFRESH_HINT,
        )
    backup_folder = ensure_private_folder(folder / f"earlier-{secrets.token_hex(4)}")
    for name in (*emulated.STATE_FOLDERS, "proposal", "proposed", "leaving", *wallet.NETWORK_FILES):
        if (folder / name).exists():
            (folder / name).rename(backup_folder / name.rpartition("/")[2])
    replace(board.state, own=None).save(folder)
    return backup_folder
