"""The RPC calls of the node. Names, parameters, answers and errors are those of bitcoind."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from grail.bitcoin.script import ScriptType, classify
from grail.bitcoin.tx import Tx
from grail.node.cluster_limits import MAX_CLUSTER_COUNT
from grail.types import BlockHash, OutPoint, Txid
from grail_devnet.local.node import answers
from grail_devnet.local.node.answers import btc
from grail_devnet.local.node.bitcoin import Bitcoin
from grail_devnet.local.node.blocks import LocalBlock, wtxid
from grail_devnet.local.node.mempool import MIN_RATE
from grail_devnet.local.node.params import (
    CallError,
    parse_amount,
    parse_descriptor,
    parse_hash,
    parse_tx,
)
from grail_devnet.local.node.rules import MissingInputs, Rejected

VERSION = 310_000
"""The version of Bitcoin Core whose rules the node follows."""


def answer(calls: Calls, request: object) -> dict[str, object]:
    """Dispatch a JSON-RPC request, and return the response."""
    assert isinstance(request, dict)
    response = {"result": None, "error": None, "id": request.get("id")}
    name = str(request["method"])
    params = list(request.get("params", ()))
    handler = None if name.startswith("_") else getattr(calls, name, None)
    if handler is None:
        return response | {"error": {"code": -32601, "message": "Method not found"}}
    try:
        return response | {"result": handler(*params)}
    except TypeError as exc:  # too many parameters, too few, or one of another type
        return response | {"error": {"code": -1, "message": f"{name}: {exc}"}}
    except CallError as exc:
        return response | {"error": {"code": exc.code, "message": str(exc)}}


class Calls:
    """Has one method for each RPC call, with the call's name."""

    def __init__(self, bitcoin: Bitcoin, started: int) -> None:
        self._state = bitcoin
        self._chain = bitcoin.chain
        self._mempool = bitcoin.mempool
        self._start_time = started

    # ---- blocks

    def getblockchaininfo(self) -> object:
        """Return the chain's name, height, best block and work."""
        tip = self._chain.tip
        return {
            "chain": "regtest",
            "blocks": tip.height,
            "headers": tip.height,
            "bestblockhash": str(tip.hash),
            "time": tip.time,
            "mediantime": tip.median,
            "initialblockdownload": tip.height == 0,
            "chainwork": answers.work(tip.height),
        }

    def getblockcount(self) -> object:
        """Return the height of the tip."""
        return self._chain.tip.height

    def getbestblockhash(self) -> object:
        """Return the hash of the tip."""
        return str(self._chain.tip.hash)

    def waitfornewblock(self, _timeout: int = 0, _current_tip: str = "") -> object:
        """Return the current tip at once. The caller, `MemoryNodeTransport`, has already waited."""
        return {"hash": str(self._chain.tip.hash), "height": self._chain.tip.height}

    def getblockhash(self, height: int) -> object:
        """Return the hash of the best chain's block at a height."""
        if not 0 <= height <= self._chain.tip.height:
            raise CallError(-8, "Block height out of range")
        return str(self._chain.blocks[height].hash)

    def getblockheader(self, blockhash: str, verbose: bool = True) -> object:
        """Return a header, decoded or in hexadecimal text."""
        block = self._get_block(blockhash)
        return answers.header(self._chain, block) if verbose else block.header.hex()

    def getblock(self, blockhash: str, verbosity: int = 1) -> object:
        """Return a block: in hexadecimal text (0), with txids (1), or with transactions (2)."""
        block = self._get_block(blockhash)
        if not verbosity:
            return answers.raw_block(block).hex()
        return answers.whole_block(self._chain, block, decoded=verbosity > 1)

    def invalidateblock(self, blockhash: str) -> None:
        """Mark a block as invalid."""
        self._state.invalidate(self._get_block(blockhash).hash)

    def reconsiderblock(self, blockhash: str) -> None:
        """Undo `invalidateblock`."""
        self._state.reconsider(self._get_block(blockhash).hash)

    def _get_block(self, hash_hex: str) -> LocalBlock:
        block = self._chain.known.get(BlockHash(parse_hash(hash_hex)))
        if block is None:
            raise CallError(-5, "Block not found")
        return block

    # ---- mining

    def generatetoaddress(self, nblocks: int, address: str) -> object:
        """Mine blocks. An address gets the rewards."""
        return self._mine_blocks(nblocks, parse_descriptor(address))

    def generatetodescriptor(self, num_blocks: int, descriptor: str) -> object:
        """Mine blocks. The script of a descriptor gets the rewards."""
        return self._mine_blocks(num_blocks, parse_descriptor(descriptor))

    def _mine_blocks(self, count: int, script: bytes) -> list[str]:
        try:
            return [str(self._state.mine(script).hash) for _ in range(count)]
        except Rejected:
            raise CallError(-32603, "ProcessNewBlock, block not accepted") from None

    def generateblock(self, output: str, transactions: Sequence[str]) -> object:
        """Mine a block of exactly these transactions, given in hexadecimal text or by txid."""
        txs = []
        for text in transactions:
            if len(text) != 64:
                txs.append(parse_tx(text))
            elif (entry := self._mempool.entries.get(Txid(parse_hash(text)))) is not None:
                txs.append(entry.tx)
            else:
                raise CallError(-5, f"Transaction {text} not in mempool.")
        try:
            return {"hash": str(self._state.mine_only(parse_descriptor(output), txs).hash)}
        except Rejected as exc:
            raise CallError(-25, f"TestBlockValidity failed: {exc}") from None

    # ---- transactions

    def getrawtransaction(
        self, txid: str, verbosity: int = 0, blockhash: str | None = None
    ) -> object:
        """Return a transaction from the mempool or any block, or only from block `blockhash`."""
        parsed_txid = Txid(parse_hash(txid))
        entry = self._mempool.entries.get(parsed_txid)
        block = (
            self._chain.places.get(parsed_txid) if blockhash is None else self._get_block(blockhash)
        )
        if blockhash is None and entry is not None:
            tx = entry.tx
            block = None
        elif block is not None and parsed_txid in block.txids:
            tx = block.txs[block.txids.index(parsed_txid)]
        else:
            raise CallError(
                -5,
                "No such mempool or blockchain transaction. "
                "Use gettransaction for wallet transactions.",
            )
        if not verbosity:
            return tx.serialize().hex()
        fields = answers.transaction(tx)
        if block is None:
            return fields
        depth = self._chain.tip.height - block.height + 1 if self._chain.holds(block) else 0
        return fields | {"blockhash": str(block.hash), "confirmations": depth}

    def gettxout(self, txid: str, n: int, include_mempool: bool = True) -> object:
        """Return an unspent output, or None.

        With `include_mempool`, the mempool's transactions can also create and spend outputs.
        """
        outpoint = OutPoint(Txid(parse_hash(txid)), n)
        coin = self._chain.coins.get(outpoint)
        output = None if coin is None else coin.output
        depth = 0 if coin is None else self._chain.tip.height - coin.height + 1
        if include_mempool:
            mempool_entry = self._mempool.entries.get(outpoint.txid)
            if outpoint in self._mempool.spenders:
                return None
            if mempool_entry is not None and n < len(mempool_entry.tx.outputs):
                output = mempool_entry.tx.outputs[n]
        if output is None:
            return None
        return {
            "bestblock": str(self._chain.tip.hash),
            "confirmations": depth,
            "value": btc(output.sats),
            "scriptPubKey": answers.script(output.script),
            "coinbase": coin is not None and coin.coinbase,
        }

    def scantxoutset(self, _action: str, scanobjects: Sequence[Mapping[str, str]]) -> object:
        """Return all unspent outputs of these scripts. This reads all coins."""
        scripts = {parse_descriptor(scan_object["desc"]) for scan_object in scanobjects}
        return {
            "success": True,
            "height": self._chain.tip.height,
            "unspents": [
                {
                    "txid": str(outpoint.txid),
                    "vout": outpoint.vout,
                    "amount": btc(coin.output.sats),
                    "coinbase": coin.coinbase,
                    "height": coin.height,
                }
                for outpoint, coin in self._chain.coins.items()
                if coin.output.script in scripts
            ],
        }

    # ---- the mempool

    def sendrawtransaction(self, hexstring: str) -> object:
        """Add a transaction to the mempool."""
        tx = parse_tx(hexstring)
        if any(tx.outpoint(n) in self._chain.coins for n in range(len(tx.outputs))):
            raise CallError(-27, "Transaction outputs already in utxo set")
        if tx.txid not in self._mempool.entries:
            try:
                self._state.send(tx)
            except Rejected as exc:
                raise CallError(-25 if isinstance(exc, MissingInputs) else -26, str(exc)) from None
        return str(tx.txid)

    def testmempoolaccept(self, rawtxs: Sequence[str]) -> object:
        """Return whether the mempool would accept each of these transactions by itself."""
        return [self._test_mempool_accept(parse_tx(raw)) for raw in rawtxs]

    def _test_mempool_accept(self, tx: Tx) -> dict[str, object]:
        ids = {"txid": str(tx.txid), "wtxid": str(wtxid(tx))}
        try:
            accepted = self._state.relay.judge(tx)
        except Rejected as exc:
            return ids | {"allowed": False, "reject-reason": str(exc)}
        return ids | {"allowed": True, "vsize": tx.vsize, "fees": {"base": btc(accepted.fee)}}

    def submitpackage(
        self, package: Sequence[str], maxfeerate: str = "0.10", maxburnamount: str = "0"
    ) -> object:
        """Add parents and their child to the mempool. The child may pay for its parents."""
        txs = list(map(parse_tx, package))
        max_burn = parse_amount(maxburnamount)
        if any(
            output.sats > max_burn and classify(output.script) is ScriptType.OP_RETURN
            for tx in txs
            for output in tx.outputs
        ):
            raise CallError(
                -25, "Unspendable output exceeds maximum configured by user (maxburnamount)"
            )
        parent_txids = {txin.outpoint.txid for txin in txs[-1].inputs}
        if any(tx.txid not in parent_txids for tx in txs[:-1]):
            raise CallError(-25, "package topology disallowed. not child-with-parents")
        if len({tx.txid for tx in txs}) < len(txs):
            verdict = {"error": "package-not-validated"}
            unchecked = {str(wtxid(tx)): {"txid": str(tx.txid)} | verdict for tx in txs}
            return {
                "package_msg": "package-contains-duplicates",
                "tx-results": unchecked,
                "replaced-transactions": [],
            }
        mempool = self._mempool
        spenders = {mempool.spenders.get(txin.outpoint) for tx in txs for txin in tx.inputs}
        conflicts = set(filter(None, spenders)) - {tx.txid for tx in txs}
        replaceable = mempool.find_descendants(conflicts)
        rejections = self._state.send_together(txs, parse_amount(maxfeerate))
        results = {}
        for tx in txs:
            result: dict[str, object] = {"txid": str(tx.txid)}
            if tx.txid in rejections:
                result["error"] = str(rejections[tx.txid])
            else:
                result |= {"vsize": tx.vsize, "fees": {"base": btc(mempool.entries[tx.txid].fee)}}
            results[str(wtxid(tx))] = result
        return {
            "package_msg": "transaction failed" if rejections else "success",
            "tx-results": results,
            "replaced-transactions": sorted(map(str, replaceable - mempool.entries.keys())),
        }

    def getrawmempool(self, verbose: bool = False) -> object:
        """Return the txids of all transactions in the mempool, with their entries if `verbose`."""
        if verbose:
            return {str(txid): answers.entry(self._mempool, txid) for txid in self._mempool.entries}
        return [str(txid) for txid in self._mempool.entries]

    def getmempoolentry(self, txid: str) -> object:
        """Return the size, fee, ancestors and descendants of a transaction in the mempool."""
        return answers.entry(self._mempool, self._parse_mempool_txid(txid))

    def _parse_mempool_txid(self, txid: str) -> Txid:
        parsed_txid = Txid(parse_hash(txid))
        if parsed_txid not in self._mempool.entries:
            raise CallError(-5, "Transaction not in mempool")
        return parsed_txid

    def gettxspendingprevout(self, outputs: Sequence[Mapping[str, Any]]) -> object:
        """Return the transactions in the mempool that spend these outputs."""
        results = []
        for output in outputs:
            outpoint = OutPoint(Txid(parse_hash(output["txid"])), output["vout"])
            spender = self._mempool.spenders.get(outpoint)
            results.append(dict(output) | ({"spendingtxid": str(spender)} if spender else {}))
        return results

    def getmempoolinfo(self) -> object:
        """Return the size of the mempool, and its minimum fee rate."""
        mempool = self._mempool
        return {
            "size": len(mempool.entries),
            "usage": mempool.usage,
            "maxmempool": mempool.limit,
            "mempoolminfee": btc(max(mempool.least_rate(self._state.now), MIN_RATE)),
            "limitclustercount": MAX_CLUSTER_COUNT,
        }

    # ---- the node itself

    def setmocktime(self, timestamp: int) -> None:
        """Stop the node's clock at this time. With 0, the clock runs again."""
        self._state.stopped_at = timestamp

    def stop(self) -> object:
        """Return bitcoind's answer. `MemoryNodeTransport` switches the node off."""
        return "Bitcoin Core stopping"

    def uptime(self) -> object:
        """Return the seconds since the node's start."""
        return self._state.now - self._start_time

    def getnetworkinfo(self) -> object:
        """Return the node's version."""
        return {"version": VERSION, "subversion": f"/memory:{VERSION // 10_000}.0.0/"}
