"""`grail operator run --afresh`: gives an enclave an empty store, if nobody needs its key."""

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
from grail.storage.private_files import private_folder
from grail.storage.store import MemoryStore
from grail_host.founding import first_roster, handover, next_roster
from grail_host.founding.progress import StatementInvalid
from grail_operator import emulated, wallet
from grail_operator.board import Board
from grail_operator.chartering import check_chain
from grail_operator.folder import Folder

WITHOUT: Final = "start it without --afresh, and do what `grail operator status` says"


def check_unpromised(board: Board) -> None:
    """Raise `InvalidInput` if another operator may be about to publish a seat for this enclave."""
    own, pending, policy = board.known.own, board.pending, board.charter.policy
    if own is None:
        return
    if board.is_founding and own.statement.founded:
        try:
            missing = first_roster.missing(policy, board.statements)
        except StatementInvalid:
            return
        is_promised = missing is None or not missing.stuck
    else:
        is_promised = (
            pending is not None
            and own.enclave in pending.proposed.keys
            and next_roster.missing(pending.last, pending.proposed, board.statements) is None
        )
    if is_promised:
        raise InvalidInput(
            "this enclave's key is in a roster that can be published at any moment", hint=WITHOUT
        )


def check_unseated(board: Board, rosters: Sequence[Roster], final: int) -> None:
    """Raise `InvalidInput` if the network needs this enclave's share of the key.

    `rosters` are all on the node's chain, and the first `final` of them are final.
    """
    known = board.known
    assert known.own is not None
    key = known.own.enclave
    if known.epoch is not None and known.epoch >= len(rosters):
        raise InvalidInput(
            f"the node lacks the roster of epoch {known.epoch}, so it cannot tell who has a seat",
            hint="wait until the node is synced",
        )
    if any(key in roster.keys for roster in rosters[max(final - 1, 0) :]):
        raise InvalidInput(
            "this enclave has a seat, and an empty store would lose its share of the key",
            hint="start it without --afresh. If its store is lost, the others first remove it",
        )
    if final > 1 and key in rosters[final - 2].keys:
        now = rosters[final - 1]
        if handover.late(now.epoch, now.keys, now.quorum, board.statements):
            raise InvalidInput(
                f"this enclave has left the roster, but {handover.LACKING}", hint=WITHOUT
            )


async def _check_chain(board: Board, node: tuple[str, str]) -> None:
    async with Node(*node) as client:
        await check_chain(client, board.charter)
    session = await invites.open_chain_only_session(
        board.charter, node[0], Path(node[1]), MemoryStore()
    )
    await session.close()
    ledger = session.ledger
    if any(coin.height is None for coin in ledger.holders(session.zkbtc.nft)):
        raise InvalidInput(
            "a roster is waiting for a block, and may have this enclave's key", hint=WITHOUT
        )
    deciding = ledger.record.deciding(ledger.height + 1)
    check_unseated(board, ledger.record.rosters, 0 if deciding is None else deciding.number + 1)


async def start_afresh(folder: Folder, node: tuple[str, str], *, stays: bool) -> Path | None:
    """Move the enclave's store aside, so that it draws a new key. Returns where the files are now.

    `stays` says that the operator keeps his charter. Raises `InvalidInput` if the enclave's key has
    a seat, may be about to get one, or has not handed over yet.
    """
    if folder.charter() is None:
        return None
    board = Board.load(folder)
    if stays:
        check_unpromised(board)
    if board.known.own is not None:
        await _check_chain(board, node)
    elif any((folder / name).exists() for name in emulated.STATE):
        raise InvalidInput(
            "the board does not name this enclave's key, which may have a seat", hint=WITHOUT
        )
    aside = private_folder(folder / f"earlier-{secrets.token_hex(4)}")
    for name in (*emulated.STATE, "proposal", "proposed", "leaving", *wallet.NETWORK):
        if (folder / name).exists():
            (folder / name).rename(aside / name.rpartition("/")[2])
    replace(board.known, own=None).keep(folder)
    return aside
