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
from grail_host.chain.follower import Follower
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.periodic import run_periodically

PAUSE = 2.0
"""Seconds between two calls of `look`."""

BATCH = 100
"""Maximum number of blocks in one request to the node."""


@dataclass(frozen=True, slots=True)
class Found:
    """A transaction that creates or spends the Grail NFT.

    `port` is the transaction's output that holds the NFT.
    """

    tx: Tx
    block: BlockHash
    height: int
    port: OutPoint


class RosterSpellWatcher:
    """Shows the transactions of the Grail NFT to the enclave, in their order."""

    def __init__(
        self,
        node: Node,
        enclave: EnclaveClient,
        follower: Follower,
        configuration: Configuration,
        bundles: Sequence[bytes] = (),
    ) -> None:
        self._node = node
        self._enclave = enclave
        self._follower = follower
        self._configuration = configuration
        self._bundles = tuple(bundles)
        self._found: list[Found] = []
        self._from = 0
        self._unwanted: OutPoint | None = None
        self._members: tuple[XOnlyKey, ...] = ()
        self._looked: tuple[BlockHash, OutPoint | None] | None = None
        self._reader = BlockReader(node, BATCH)

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        await run_periodically("the Grail NFT's spends", self.look, PAUSE)

    async def look(self) -> None:
        """Show the enclave new transactions. Raises `Unavailable` or `Refused`."""
        status = await self._enclave.status()
        if status.keys != self._members:  # a founder refuses the deploy until it accepts the roster
            self._members, self._unwanted, self._looked = status.keys, None, None
        tip = await self._node.getbestblockhash()
        if self._looked == (tip, status.port):
            return  # there is no new block
        if status.port and await self._node.gettxout(status.port, mempool=False) is not None:
            self._looked = tip, status.port  # the NFT is unspent, so there is no new roster
            return
        await self._undo()
        self._looked = tip, await self._show()

    async def _show(self) -> OutPoint | None:
        """Show all new transactions. Returns the NFT's newest output that the enclave knows."""
        while True:
            status = await self._enclave.status()
            found = await self._after(status)
            if found is None or found.port == self._unwanted:
                return status.port
            depth = await self._node.getblockcount() - found.height + 1
            if depth < self._configuration.network.k:
                return status.port
            await self._follower.sync()
            known = await self._known(found, status.seats)
            record = assemble_record(found.tx, self._bundles, known)
            try:
                (await self._enclave.ask(Frame(RECORD, record.fields()))).unwrap()
            except Refused as exc:
                if exc.rule == "RosterInvalid":
                    self._unwanted = found.port  # a retry would get the same refusal
                raise

    async def _undo(self) -> None:
        """Forget transactions whose blocks were removed by a reorganisation."""
        for count, each in enumerate(self._found):
            tip = await self._node.getblockcount()
            if each.height > tip or await self._node.getblockhash(each.height) != each.block:
                del self._found[count:]
                self._from, self._unwanted = 0, None
                return

    async def _after(self, status: Status) -> Found | None:
        """The first transaction that the enclave does not have on record, or None."""
        ports = [each.port for each in self._found]
        shown = ports.index(status.port) + 1 if status.port in ports else 0
        if shown < len(self._found):
            return self._found[shown]
        while (found := await self._next()) is not None:
            self._found.append(found)
            self._from = found.height
            if found.port == status.port:
                continue
            if status.port is None or status.port in [each.port for each in self._found]:
                return found
        return None

    async def _next(self) -> Found | None:
        """The transaction that spends the NFT's newest known output, or None if it is unspent."""
        at = self._found[-1].port if self._found else self._configuration.network.grail_outpoint
        if await self._node.gettxout(at, mempool=False) is not None:
            return None
        self._from = max(self._from, self._configuration.pinned.height + 1)
        last = await self._node.getblockcount()
        while self._from <= last:
            for block, txs in await self._reader.read(self._from, last):
                for tx in txs:
                    if any(txin.outpoint == at for txin in tx.inputs):
                        height = (await self._node.getblockheader_info(block)).height
                        return self._read(tx, block, height)
                self._from += 1
        # No block has the spend, so a reorganisation has removed it. Search again from the last
        # transaction found.
        self._from = self._found[-1].height if self._found else 0
        return None

    def _read(self, tx: Tx, block: BlockHash, height: int) -> Found:
        """Find the output that holds the NFT. Raises `Unavailable` if there is none."""
        nft = Contract.parse(self._configuration.zkbtc).nft
        try:
            read = spell.parse(tx)
        except SpellIncorrect:
            read = None
        outs = () if read is None else read.outs
        ports = [index for index, held in enumerate(outs) if nft in held]
        if len(ports) != 1:
            raise Unavailable(
                f"transaction {tx.txid} has {len(ports)} outputs with the Grail NFT, expected 1"
            )
        return Found(tx, block, height, OutPoint(tx.txid, ports[0]))

    async def _known(self, found: Found, seats: Sequence[EpochSeat]) -> KnownChain:
        """The evidence that the enclave needs for a transaction, from the operator's own node."""
        record = record_of(self._configuration, seats)
        txs = {found.tx.txid: found.tx}
        inclusions = {found.tx.txid: await self._node.inclusion(found.tx.txid, found.block)}
        while True:
            known = KnownChain(txs, inclusions, record, self._configuration.network, of_change=True)
            absent = missing(Psbt.of(found.tx), known)
            if not absent:
                return known
            for txid in absent:
                status = await self._node.transaction_status(txid)
                txs[txid] = Tx.parse(await self._node.getrawtransaction(txid, status.block))
                if status.block is not None:
                    inclusions[txid] = await self._node.inclusion(txid, status.block)


def record_of(configuration: Configuration, seats: Sequence[EpochSeat]) -> Record:
    """Return the record of the rosters that an enclave knows."""
    epochs = tuple(
        Epoch(Roster(seat.epoch, seat.keys, seat.quorum, seat.internal_key), seat.start)
        for seat in seats
    )
    return Record(Contract.parse(configuration.zkbtc), epochs)
