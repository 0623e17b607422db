"""The API's stream of events: new blocks and transactions, with the events of apps."""

from __future__ import annotations

from msgspec import Struct

from grail.bitcoin.tx import Tx
from grail.page.api.effects import effects_of
from grail.page.api.values import Event, events_of, name_of
from grail.payments.flow import flow_of
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract
from grail.types import BlockHash, Txid
from grail.web.api import Call

DEPTH = 100
"""Number of the newest blocks that are reported at one look, and watched for a reorganisation."""


class Block(Struct, tag="block"):
    """A new block. If its height is not above the last one, the chain was reorganised."""

    height: int
    hash: str


class Used(Struct):
    """An action of an app in a transaction, and the events that it emitted."""

    app: str
    action: str
    events: list[Event]


class Transaction(Struct, tag="transaction"):
    """A transaction that was sent (`height` is null), or that a block has confirmed."""

    txid: str
    height: int | None
    summary: str
    actions: list[Used]


class Watch:
    """New blocks and transactions, as server-sent events.

    The first event is the newest block. Earlier events are not repeated, so read the state again
    after each connect.
    """

    def __init__(self) -> None:
        self._blocks: dict[int, BlockHash] = {}
        self._waiting: set[Txid] = set()

    async def __call__(self, call: Call) -> list[Struct]:
        """The events since the last call."""
        session, ledger = call.session, call.session.ledger
        await session.refresh()
        heights = range(max(ledger.first, ledger.height + 1 - DEPTH), ledger.height + 1)
        blocks, found = {at: ledger.block(at)[0] for at in heights}, list[Struct]()
        # Read the ledger before the first await, since other calls may refresh it meanwhile.
        txids = {at: ledger.block(at)[1][1:] for at in heights}
        waiting, oldest = ledger.waiting, min(self._blocks, default=heights.stop)
        for at in (at for at in heights if at >= oldest and self._blocks.get(at) != blocks[at]):
            found += [await _told(session, txid, at) for txid in txids[at]]
            found.append(Block(at, str(blocks[at])))
        if not found and blocks != self._blocks:  # the first look, or the chain became shorter
            found.append(Block(heights[-1], str(blocks[heights[-1]])))
        if self._blocks:
            found += [await _told(session, t, None) for t in waiting if t not in self._waiting]
        self._blocks, self._waiting = blocks, set(waiting)
        return found


async def _events(session: Session, contract: Contract, tx: Tx) -> list[Event]:
    """The events that a valid transaction has put into an app's state."""
    found = await effects_of(session, contract, tx)
    return [] if found is None else events_of(found.published)


async def _told(session: Session, txid: Txid, height: int | None) -> Transaction:
    ledger = session.ledger
    tx, verdict = ledger.ever_seen(txid), ledger.verdict(txid)
    if tx is None:  # the network went back in time
        return Transaction(str(txid), height, "", [])
    flow, used = flow_of(tx, ledger, session.labels), []
    # Anybody can publish a spell that names an action. Only a valid one has carried it out.
    found = spell.readable(tx) if verdict and (verdict.checked or verdict.signed) else None
    for proof in found.proofs if found else ():
        assert found is not None
        contract = found.contracts[proof.contract]
        bundle = ledger.bundles.get(contract.vk)
        if bundle is not None and proof.action in bundle.actions:
            action = bundle.actions[proof.action].name.partition(".")[0]
            used.append(
                Used(name_of(session, contract), action, await _events(session, contract, tx))
            )
    return Transaction(str(txid), height, flow.happened if flow else "", used)
