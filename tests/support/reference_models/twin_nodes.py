"""A real node and one in memory that are asked the same: what the latter tells has to be equal.

Both have the same clock, so their blocks have the same hashes.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from generators.payer import PAYER, Owned

from grail.bitcoin.tx import Tx
from grail.errors import NodeError
from grail.node.node import Node, NodeSync
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.local.node.bitcoin import Bitcoin
from grail_devnet.local.node.blocks import subsidy
from grail_devnet.local.node.transport import MemoryNodeTransport

START = 1_800_000_000
OWN = {"usage", "chunk", "chunkweight", "error"}
"""What each node says in its own way."""
NO_VOTES = "-vbparams=testdummy:-2:0"
"""Blocks vote for nothing: else their version would change with their height."""


class Twins:
    """Two nodes whose mempools hold 5 MB."""

    def __init__(self, folder: Path, binary: Path) -> None:
        self._backend = ProcessBackend(folder)
        with bitcoind_process.reserve_free_ports(1) as (port,):
            self._start(folder, binary, port)

    def _start(self, folder: Path, binary: Path, port: int) -> None:
        command = bitcoind_process.build_command(binary, folder / "node", port)
        command += ["-maxmempool=5", NO_VOTES, f"-mocktime={START}"]
        self.real = NodeSync(
            Node(f"http://127.0.0.1:{port}", bitcoind_process.cookie(folder / "node"))
        )
        self.bitcoin = Bitcoin(max_mempool=5_000_000)
        self.memory = NodeSync(Node.over(MemoryNodeTransport(self.bitcoin)))
        self._backend.start(bitcoind_process.NAME, {"bitcoind": command})
        self.real.portal.call(
            bitcoind_process.wait_until_up,
            self.real.inner,
            self._backend,
        )
        self.now = START
        self.ask("setmocktime", START)

    def close(self) -> None:
        self.real.close()
        self.memory.close()
        self._backend.stop()
        self._backend.close()

    def ask(self, method: str, *params: Any) -> Any:
        """The answer of both; a refusal is its text."""
        ours, theirs = _answer(self.memory, method, params), _answer(self.real, method, params)
        if method == "getrawmempool":
            ours, theirs = sorted(ours), sorted(theirs)
        assert not (found := _difference(ours, theirs)), f"{method}{params!r:.300}: {found}"
        if method == "getmempoolinfo":
            assert abs(ours["usage"] - theirs["usage"]) <= 1_000 + theirs["usage"] * 0.05
        return ours

    def send(self, tx: Tx) -> Any:
        """Its txid, or why it is refused."""
        return self.ask("sendrawtransaction", tx.serialize().hex())

    def package(self, *txs: Tx) -> Any:
        """How a package fares: "success", or what is wrong with it."""
        return self.ask("submitpackage", [tx.serialize().hex() for tx in txs])["package_msg"]

    def tick(self, seconds: int = 1) -> None:
        """Let the clock be later than any block: so none is mined twice."""
        self.now = max(self.now, self.bitcoin.chain.tip.time) + seconds
        self.ask("setmocktime", self.now)

    def mine(self, blocks: int = 1) -> list[str]:
        """The hashes of new blocks, which hold what both would take, in the real node's order."""
        return [self._mined() for _ in range(blocks)]

    def _mined(self) -> str:
        self.tick()
        wanted = {tx.txid for tx in self.bitcoin.copy().mine(PAYER.script).txs[1:]}
        (mined,) = self.real.generatetodescriptor(1, PAYER.script)
        txs = [Tx.parse(raw) for raw in self.real.getblock_transactions(mined)]
        assert {tx.txid for tx in txs[1:]} == wanted
        fees = txs[0].outputs[0].sats - subsidy(self.bitcoin.chain.tip.height + 1)
        block = self.bitcoin.chain.extend(PAYER.script, txs[1:], fees, self.now)
        assert block.hash == mined
        self.bitcoin.mempool.mined(txs[1:], self.now)
        return str(mined)

    def mine_only(self, *txs: Tx) -> Any:
        """A block of these alone."""
        raws = [tx.serialize().hex() for tx in txs]
        return self.ask("generateblock", f"raw({PAYER.script.hex()})", raws)

    def compare(self) -> list[str]:
        """All that the two know of the tip and of the mempool; gives the txids that wait."""
        tip = self.ask("getbestblockhash")
        self.ask("getblockheader", tip)
        self.ask("getmempoolinfo")
        waiting: list[str] = self.ask("getrawmempool")
        return waiting

    def coins(self) -> list[Owned]:
        """The payer's coins in blocks, old ones first."""
        coins = self.bitcoin.chain.coins.items()
        found = sorted(coins, key=lambda pair: (pair[1].height, str(pair[0])))
        return [
            Owned(outpoint, coin.output)
            for outpoint, coin in found
            if coin.output.script == PAYER.script
        ]


def _answer(node: NodeSync, method: str, params: tuple[Any, ...]) -> Any:
    """What a node answers; of a refusal its code and its reason, without the details."""
    try:
        return node.call(method, *params)
    except NodeError as exc:
        return f"{exc.code} {re.split('[,.(]', str(exc))[0].strip()}"


def _difference(ours: Any, theirs: Any) -> str:
    """Where two answers differ first, in what ours has to tell; empty when nowhere."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        if others := ours.keys() - theirs.keys():
            return f"only ours has {sorted(others)}"
        pairs = ((key, ours[key], theirs[key]) for key in ours if key not in OWN)
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        pairs = zip(range(len(ours)), ours, theirs, strict=True)
    else:
        return "" if ours == theirs else f"{ours!r:.300} is not {theirs!r:.300}"
    found = ((key, _difference(one, other)) for key, one, other in pairs)
    return next((f"{key}: {text}" for key, text in found if text), "")
