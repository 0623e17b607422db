"""The API's stream of events: new blocks and transactions, with the events of apps."""

from __future__ import annotations

from msgspec import Struct

from grail.client.chain.apps.deployed_list import format_app_name
from grail.page.api.effects import read_action_effects
from grail.page.api.values import Event, to_api_events
from grail.payments.flow import build_flow
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stages import TxStage
from grail.types import BlockHash, Txid
from grail.wallet.tx_stages import list_accepted_stages
from grail.web.api import ApiCall

WATCHED_BLOCKS = 100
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
    stage: int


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

    async def __call__(self, call: ApiCall) -> list[Struct]:
        """The events since the last call."""
        session = call.session
        ledger = call.session.ledger
        await session.refresh()
        heights = range(max(ledger.first, ledger.height + 1 - WATCHED_BLOCKS), ledger.height + 1)
        blocks = {height: ledger.get_block(height)[0] for height in heights}
        events = list[Struct]()
        # Read the ledger before the first await, since other calls may refresh it meanwhile.
        txids = {height: ledger.get_block(height)[1][1:] for height in heights}
        mempool = ledger.unconfirmed_txids
        oldest = min(self._blocks, default=heights.stop)
        for height in (
            height
            for height in heights
            if height >= oldest and self._blocks.get(height) != blocks[height]
        ):
            events += [await _describe_transaction(session, txid, height) for txid in txids[height]]
            events.append(Block(height, str(blocks[height])))
        if not events and blocks != self._blocks:  # the first look, or the chain became shorter
            events.append(Block(heights[-1], str(blocks[heights[-1]])))
        if self._blocks:
            events += [
                await _describe_transaction(session, t, None)
                for t in mempool
                if t not in self._waiting
            ]
        self._blocks, self._waiting = blocks, set(mempool)
        return events


async def _read_app_events(session: Session, contract: Contract, stage: TxStage) -> list[Event]:
    """The events that an accepted stage has put into an app's state."""
    effects = await read_action_effects(session, contract, stage)
    return [] if effects is None else to_api_events(effects.published)


async def _describe_transaction(session: Session, txid: Txid, height: int | None) -> Transaction:
    ledger = session.ledger
    tx = ledger.get_seen_tx(txid)
    if tx is None:  # the network went back in time
        return Transaction(str(txid), height, "", [])
    flow = build_flow(tx, ledger, session.labels)
    actions = []
    for stage in list_accepted_stages(ledger, tx):
        for contract, number in stage.actions.items():
            bundle = ledger.bundles.get(contract.vk)
            if bundle is not None and number in bundle.actions:
                action = bundle.actions[number].name.partition(".")[0]
                app_name = format_app_name(session, contract)
                events = await _read_app_events(session, contract, stage)
                actions.append(Used(app_name, action, events, stage.index))
    return Transaction(str(txid), height, flow.happened if flow else "", actions)
