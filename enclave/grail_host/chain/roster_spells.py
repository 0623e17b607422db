"""Finds the transactions that set a new roster (list of operators), and sends them to the enclave.

The roster is stored on the chain, in the Grail NFT. The network's deploy creates the NFT, and each
transaction that spends it names the next roster. An enclave sees only block headers, so its host
searches the blocks for these transactions. Once such a transaction is final (`k` blocks deep), the
host sends it to the enclave, with a proof that it is in a block. A new enclave gets all such
transactions, from the deploy on. If a host withholds one, its enclave never learns of the new
roster, and can no longer sign. Safety is not affected.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from grail.bitcoin.addresses import Roster
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx
from grail.errors import Refused, SpellIncorrect, Unavailable
from grail.node.node import BlockReader, Node
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract
from grail.protocol.charms.roster_record import Epoch, Record
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import KnownChain, assemble_record, missing
from grail.protocol.requests.frames import RECORD, EpochSeat, Frame, Status
from grail.types import BlockHash, OutPoint, XOnlyKey
from grail_host.chain.follower import HeaderFollower
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.periodic import ChangeSignal, run_periodically

POLL_SECONDS = 2.0
"""Minimum number of seconds between two calls of `sync_rosters`."""

BLOCKS_PER_BATCH = 100
"""Maximum number of blocks in one request to the node."""


@dataclass(frozen=True, slots=True)
class RosterTx:
    """A transaction that creates or spends the Grail NFT.

    `nft_outpoint` is the transaction's output that holds the NFT.
    """

    tx: Tx
    block: BlockHash
    height: int
    nft_outpoint: OutPoint


class RosterSpellWatcher:
    """Sends the transactions of the Grail NFT to the enclave, in their order."""

    def __init__(
        self,
        node: Node,
        enclave: EnclaveClient,
        follower: HeaderFollower,
        configuration: Configuration,
        bundles: Sequence[bytes] = (),
    ) -> None:
        self._node = node
        self._enclave = enclave
        self._follower = follower
        self._configuration = configuration
        self._bundles = tuple(bundles)
        self._roster_txs: list[RosterTx] = []
        self._scan_height = 0
        self._recorded_count = 0
        self._rejected_outpoint: OutPoint | None = None
        self._members: tuple[XOnlyKey, ...] = ()
        self._last_synced: tuple[BlockHash, OutPoint | None] | None = None
        self._reader = BlockReader(node, BLOCKS_PER_BATCH)

    async def run(self, changes: ChangeSignal | None = None) -> None:
        """Call `sync_rosters` after `changes`, or at intervals, until cancelled."""

        async def sync_and_notify() -> None:
            old_count = self._recorded_count
            await self.sync_rosters()
            if changes is not None and self._recorded_count != old_count:
                await changes.notify()  # nobody signs until the key is handed over

        label = "the Grail NFT's spends"
        await run_periodically(label, sync_and_notify, POLL_SECONDS, changes=changes)

    async def sync_rosters(self) -> None:
        """Send the enclave new roster transactions. Raises `Unavailable` or `Refused`."""
        status = await self._enclave.fetch_status()
        if status.keys != self._members:  # a founder refuses the deploy until it accepts the roster
            self._members = status.keys
            self._rejected_outpoint = None
            self._last_synced = None
        tip = await self._node.getbestblockhash()
        if self._last_synced == (tip, status.port):
            return  # there is no new block
        if status.port and await self._node.gettxout(status.port, mempool=False) is not None:
            self._last_synced = tip, status.port  # the NFT is unspent, so there is no new roster
            return
        await self._drop_reorged_txs()
        self._last_synced = tip, await self._send_final_roster_txs()

    async def _send_final_roster_txs(self) -> OutPoint | None:
        """Send all new transactions. Returns the NFT's newest output that the enclave knows."""
        while True:
            status = await self._enclave.fetch_status()
            roster_tx = await self._find_first_unrecorded_tx(status)
            if roster_tx is None or roster_tx.nft_outpoint == self._rejected_outpoint:
                return status.port
            depth = await self._node.getblockcount() - roster_tx.height + 1
            if depth < self._configuration.network.k:
                return status.port
            await self._follower.sync()
            evidence = await self._fetch_evidence(roster_tx, status.seats)
            record = assemble_record(roster_tx.tx, self._bundles, evidence)
            try:
                (await self._enclave.ask(Frame(RECORD, record.fields()))).unwrap()
            except Refused as exc:
                if exc.rule == "RosterInvalid":
                    # a retry would get the same refusal
                    self._rejected_outpoint = roster_tx.nft_outpoint
                raise
            self._recorded_count += 1

    async def _drop_reorged_txs(self) -> None:
        """Forget transactions whose blocks were removed by a reorganisation."""
        for index, roster_tx in enumerate(self._roster_txs):
            tip = await self._node.getblockcount()
            if (
                roster_tx.height > tip
                or await self._node.getblockhash(roster_tx.height) != roster_tx.block
            ):
                del self._roster_txs[index:]
                self._scan_height = 0
                self._rejected_outpoint = None
                return

    async def _find_first_unrecorded_tx(self, status: Status) -> RosterTx | None:
        """The first transaction that the enclave does not have on record, or None."""
        outpoints = [entry.nft_outpoint for entry in self._roster_txs]
        recorded_count = outpoints.index(status.port) + 1 if status.port in outpoints else 0
        if recorded_count < len(self._roster_txs):
            return self._roster_txs[recorded_count]
        while (roster_tx := await self._scan_for_nft_spend()) is not None:
            self._roster_txs.append(roster_tx)
            self._scan_height = roster_tx.height
            if roster_tx.nft_outpoint == status.port:
                continue
            if status.port is None or status.port in [
                entry.nft_outpoint for entry in self._roster_txs
            ]:
                return roster_tx
        return None

    async def _scan_for_nft_spend(self) -> RosterTx | None:
        """The transaction that spends the NFT's newest known output, or None if it is unspent."""
        outpoint = (
            self._roster_txs[-1].nft_outpoint
            if self._roster_txs
            else self._configuration.network.grail_outpoint
        )
        if await self._node.gettxout(outpoint, mempool=False) is not None:
            return None
        self._scan_height = max(self._scan_height, self._configuration.pinned.height + 1)
        tip_height = await self._node.getblockcount()
        while self._scan_height <= tip_height:
            for block, txs in await self._reader.read(self._scan_height, tip_height):
                for tx in txs:
                    if any(txin.outpoint == outpoint for txin in tx.inputs):
                        height = (await self._node.getblockheader_info(block)).height
                        return self._parse_roster_tx(tx, block, height)
                self._scan_height += 1
        # No block has the spend, so a reorganisation has removed it. Search again from the last
        # transaction found.
        self._scan_height = self._roster_txs[-1].height if self._roster_txs else 0
        return None

    def _parse_roster_tx(self, tx: Tx, block: BlockHash, height: int) -> RosterTx:
        """Find the output that holds the NFT. Raises `Unavailable` if there is none."""
        nft = Contract.parse(self._configuration.zkbtc).nft
        try:
            tx_spell = spell.parse(tx)
        except SpellIncorrect:
            tx_spell = None
        outs = () if tx_spell is None else tx_spell.outs
        nft_vouts = [index for index, charms in enumerate(outs) if nft in charms]
        if len(nft_vouts) != 1:
            raise Unavailable(
                f"transaction {tx.txid} has {len(nft_vouts)} outputs with the Grail NFT, expected 1"
            )
        return RosterTx(tx, block, height, OutPoint(tx.txid, nft_vouts[0]))

    async def _fetch_evidence(self, roster_tx: RosterTx, seats: Sequence[EpochSeat]) -> KnownChain:
        """The evidence that the enclave needs for a transaction, from the operator's own node."""
        record = build_roster_record(self._configuration, seats)
        txs = {roster_tx.tx.txid: roster_tx.tx}
        inclusions = {
            roster_tx.tx.txid: await self._node.inclusion(roster_tx.tx.txid, roster_tx.block)
        }
        while True:
            evidence = KnownChain(
                txs, inclusions, record, self._configuration.network, of_change=True
            )
            missing_txids = missing(Psbt.of(roster_tx.tx), evidence)
            if not missing_txids:
                return evidence
            for txid in missing_txids:
                status = await self._node.transaction_status(txid)
                txs[txid] = Tx.parse(await self._node.getrawtransaction(txid, status.block))
                if status.block is not None:
                    inclusions[txid] = await self._node.inclusion(txid, status.block)


def build_roster_record(configuration: Configuration, seats: Sequence[EpochSeat]) -> Record:
    """Return the record of the rosters that an enclave knows."""
    epochs = tuple(
        Epoch(Roster(seat.epoch, seat.keys, seat.quorum, seat.internal_key), seat.start)
        for seat in seats
    )
    return Record(Contract.parse(configuration.zkbtc), epochs)
