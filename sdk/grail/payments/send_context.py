"""The part of `Session` that the send path uses, as a protocol to avoid an import cycle."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Protocol

import anyio

from grail.bitcoin.network import Network
from grail.bitcoin.tx import Tx
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import Purse
from grail.node.node import Node
from grail.payments.known_apps import KnownApps
from grail.payments.open_psbts import OpenPsbts
from grail.payments.outbox import Outbox
from grail.payments.receipt import Receipt
from grail.payments.request_log import RequestLog
from grail.payments.status import LiveStatus
from grail.protocol.charms.app import Contract
from grail.protocol.requests.configuration import Configuration
from grail.protocol.rounds.messages import Scope
from grail.quorum.asking import QuorumLimits, Slow
from grail.quorum.client import Collected
from grail.quorum.pool_queue import PlaceCallback, ReadyWaiter, Turn
from grail.quorum.transport import HostTransport
from grail.storage.network_file import NetworkFile
from grail.storage.store import Store
from grail.types import OutPoint, Txid, XOnlyKey
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger
from grail.wallet.names import Labels

ProgressCallback = Callable[[str], None]
"""Tells the progress bar which step begins."""


def ignore_progress(_step: str) -> None:
    """The `ProgressCallback` of a call without a progress bar."""


class SendContext(Protocol):
    """The part of `Session` that the send path uses. `Session` documents each member."""

    file: NetworkFile
    store: Store
    configuration: Configuration
    network: Network
    node: Node
    ledger: Ledger
    known_apps: KnownApps
    outbox: Outbox
    open_psbts: OpenPsbts
    labels: Labels
    request_log: RequestLog
    receipts: list[Receipt]
    limits: QuorumLimits
    slow: Slow
    rate: int
    watch_only_scripts: frozenset[bytes]
    trusted_scripts: frozenset[bytes]
    prover_limiter: anyio.CapacityLimiter | None

    async def refresh(self) -> Context:
        """Read new blocks, and send dropped transactions again."""

    def context(self) -> Context:
        """Return what is needed to draft a transaction."""

    def scope(self) -> Scope:
        """Return the `Scope` of the present roster."""

    async def find_operators(self) -> bool:
        """On a joined network, find the operators again. Returns whether a host has changed."""

    def open_transport(self, keys: Sequence[XOnlyKey]) -> HostTransport:
        """Return the transport to these operators."""

    def list_held_coins(self, script: bytes, among: Sequence[OutPoint] | None = None) -> list[Coin]:
        """Return the coins at a script that no dropped transaction needs."""

    def at_rate(self, purse: Purse, fee_rate: int | None, *, cancel: bool = False) -> Purse:
        """Return the funding with the user's fee rate."""

    def outlook(self, txid: Txid) -> LiveStatus:
        """Return a transaction's live status."""

    async def fetch_transaction(self, txid: Txid) -> Tx:
        """Return a transaction of the outbox or the chain."""

    def turn(self, contract: Contract) -> AbstractAsyncContextManager[Turn]:
        """Wait for a turn to use an app."""

    def turns(
        self,
        contracts: Sequence[Contract],
        ready: ReadyWaiter | None,
        on_place: PlaceCallback | None = None,
    ) -> AbstractAsyncContextManager[list[Turn]]:
        """Wait for a turn at each of these apps."""

    async def request(self, proven: Assembled, *accounts: Account) -> bytes:
        """Return the signing request for a proven transaction."""

    async def sign(self, request: bytes, what: str = "") -> Collected:
        """Let the operators sign a request."""

    async def publish(self, tx: Tx) -> None:
        """Send a transaction to the node."""
