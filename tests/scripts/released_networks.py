"""Stores a local network as plain data, and opens it again under a later version.

A record has the network's configuration, its blocks, its mempool and the wallets' files, byte for
byte. The operator's keys come from the seed. The operator starts without its earlier votes, so
tests of those need a devnet: see `open.sh` in the records.
"""

from __future__ import annotations

import json
import lzma
from functools import cache
from pathlib import Path
from unittest.mock import AsyncMock, patch

import grail
from grail.bitcoin.tx import Tx
from grail.protocol.requests.configuration import Configuration
from grail.storage.store import MemoryStore
from grail.wallet.ledger import sort_parents_first
from grail_devnet.bootstrap import genesis
from grail_devnet.local.node.bitcoin import Bitcoin

RECORDS = Path(__file__).resolve().parents[1] / "released" / "records"


def start_network():
    """Start a network whose operator has the same keys in each run."""
    return grail.local(1, 1, proofs=False, seed=1)


def capture_network(net) -> dict:
    """Return the present state of a network of `start_network`, as JSON values."""
    moment = net.snapshot().moment
    files = {
        f"{folder}/{name}".removeprefix("/"): data.hex()
        for folder, contents in moment.store._folders.items()
        for name, data in contents.items()
    }
    mempool = {txid: entry.tx for txid, entry in moment.bitcoin.mempool.entries.items()}
    return {
        "configuration": moment.configuration.to_json(),
        "blocks": [
            {"time": block.time, "txs": [tx.serialize().hex() for tx in block.txs]}
            for block in moment.bitcoin.chain.blocks[1:]
        ],
        "mempool": [tx.serialize().hex() for tx in sort_parents_first(mempool).values()],
        "files": files,
    }


def write_networks(networks: dict[str, dict], file: Path) -> None:
    """Write captured networks. A file that equals the previous network's is stored as null."""
    records = {}
    previous_files = {}
    for name, network in networks.items():
        files = {
            path: None if data == previous_files.get(path) else data
            for path, data in network["files"].items()
        }
        records[name] = network | {"files": files}
        previous_files = network["files"]
    file.write_bytes(lzma.compress(json.dumps(records).encode()))


@cache
def read_networks(release: str) -> dict[str, dict]:
    """Return the networks of a release's record by their names, each with all of its files."""
    networks = json.loads(lzma.decompress((RECORDS / release / "networks.json.xz").read_bytes()))
    previous_files = {}
    for network in networks.values():
        files = network["files"]
        files |= {path: previous_files[path] for path, data in files.items() if data is None}
        previous_files = files
    return networks


def open_network(release: str, name: str):
    """Return a local network in a recorded state. Close it after use."""
    record = read_networks(release)[name]

    async def load_chain(faucet, *_, **__) -> Configuration:
        faucet.node._line.restore(_build_node(record))
        return Configuration.from_json(record["configuration"])

    # The recorded chain has the deploy of zkBTC already, and the host finds it there.
    with patch.multiple(genesis, configure=load_chain, deploy=AsyncMock()):
        net = start_network()
    net.network.store.restore(_build_store(record))
    for bundle in net.session.known_apps.bundles():  # a session reads these only when it starts
        net.session.ledger.add_bundle(bundle)
    net.read_again()
    return net


def _build_node(record: dict) -> Bitcoin:
    node = Bitcoin()
    for block in record["blocks"]:
        txs = tuple(Tx.parse(bytes.fromhex(raw)) for raw in block["txs"])
        node.chain._mine_blocks([tuple(tx.txid for tx in txs)], [txs], [block["time"]])
    for raw in record["mempool"]:
        node.send(Tx.parse(bytes.fromhex(raw)))
    return node


def _build_store(record: dict) -> MemoryStore:
    store = MemoryStore()
    for name, data in record["files"].items():
        store.write(name, bytes.fromhex(data))
    return store
