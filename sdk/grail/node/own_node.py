"""Examines a Bitcoin node that this project did not start, and finds a network's first header.

Nothing here changes the node, and nothing needs a coin. docs/how-to/bitcoin-node.md lists the
options.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from pathlib import Path

from grail.bitcoin.network import REGTEST, SIGNET, Chain
from grail.bitcoin.script import dust_limit, op_return
from grail.bitcoin.spv import Header, PinnedHeader
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import DecodeError, InvalidInput, NodeError, NodeUnfit, Refused, Unavailable
from grail.node.cluster_limits import DEFAULT_UNCONFIRMED, uses_clusters
from grail.node.node import NOT_FOUND, WARMING_UP, Node
from grail.node.rpc_answer import RpcFields
from grail.storage.private_files import write_private
from grail.types import OutPoint, Txid, TxOut

CHAINS = {chain.name: chain for chain in (REGTEST, SIGNET)}
"""The chains on which a network can run, by the names that nodes give them."""

MARKER = "own-node"
"""An empty file in a network's folder. It says that the node is the user's, and no devnet's."""

LOGIN = "node.login"
"""A file in the folder of a network or an operator, for the login that a node's URL had."""

NO_MINING = "no-mining"
"""An empty file in a devnet's folder. It says that a wallet pays, and that others mine."""

MINE_YOURSELF = "mine on your node: bitcoin-cli -regtest generatetoaddress 1 ADDRESS"

MIN_CORE_VERSION = 30
"""Oldest suitable version of Bitcoin Core. Older ones relay no OP_RETURN above 83 bytes."""

SPELL_BYTES = 65_536
"""Size of the OP_RETURN that a node must relay: the largest spell. Most have below 1,000 bytes."""

MIN_CLUSTER_LIMITS = {"limitclustercount": 25, "limitclustersize": 101_000}
"""Minimum limits of a cluster: a transaction with 24 unconfirmed ancestors, and its size in vB."""

BLOCKS_BEHIND = 2
"""A node counts as synced if it lacks at most this many blocks of the headers that it knows."""

WALLET_CALLS = (
    *("getbestblockhash", "getblock", "getblockchaininfo", "getblockcount", "getblockhash"),
    *("getblockheader", "getmempoolentry", "getmempoolinfo", "getnetworkinfo", "getrawmempool"),
    *("getrawtransaction", "gettxout", "sendrawtransaction", "submitpackage", "testmempoolaccept"),
    "getindexinfo",
)
OPERATOR_CALLS = (*WALLET_CALLS, "gettxspendingprevout")
"""The RPC calls that `-rpcwhitelist` must allow."""

FEE_ESTIMATE_CALL = "estimatesmartfee"
"""The call that `-rpcwhitelist` should allow too. Without it, wallets pay a fixed fee rate."""


@dataclass(frozen=True, slots=True)
class NodeChain:
    """A node's chain, and the script that signs its blocks. Only a signet has that `challenge`."""

    chain: Chain
    challenge: bytes = b""

    def __str__(self) -> str:
        script = self.challenge.hex()
        return f"the signet with the challenge {script}" if script else self.chain.name


@dataclass(frozen=True, slots=True)
class _NodeProblem:
    """Why a node is unfit, and the remedy."""

    description: str
    remedy: str


async def check_node_requirements(
    node: Node,
    expected: NodeChain | None = None,
    *,
    operator: bool = True,
    calls: tuple[str, ...] = (),
) -> NodeChain:
    """Return the node's chain, if an operator can use the node. With `operator=False`: a wallet.

    `expected` is the chain of a network that exists. `calls` are further RPC calls that the caller
    needs. Raises `NodeUnfit`, which names all options that the node lacks, and `Unavailable` if
    the node cannot be reached or refuses the login.
    """
    chain_info = await _fetch_chain_info(node)
    try:
        node_chain = _identify_chain(chain_info, expected)
    except NodeUnfit as exc:
        raise NodeUnfit(f"node {node.url}: {exc}", hint=exc.hint) from None
    problems = await _find_whitelist_problems(
        node, (*(OPERATOR_CALLS if operator else WALLET_CALLS), *calls)
    )
    if not problems:
        network = RpcFields("getnetworkinfo", await node.call("getnetworkinfo"))
        problems = _find_version_problems(network) or [
            *_find_sync_problems(chain_info, node_chain.chain),
            *await _find_txindex_problems(node, chain_info),
            *await _find_mempool_problems(node, network),
        ]
    _reject_if_problems(node, problems)
    return node_chain


async def check_cluster_support(node: Node, max_unconfirmed: int) -> None:
    """Raise `NodeUnfit` if a network allows longer unconfirmed chains than the node relays.

    Up to the default of 24, `check_node_requirements` suffices, and the node is not asked.
    """
    if not uses_clusters(max_unconfirmed):
        return
    mempool = RpcFields("getmempoolinfo", await node.call("getmempoolinfo"))
    need = (
        f"a network with max_unconfirmed={max_unconfirmed} needs clusters of "
        f"{max_unconfirmed + 1} transactions"
    )
    problems = []
    if not mempool.has("limitclustercount"):
        remedy = (
            "use Bitcoin Core 31 or newer (a devnet without --node takes it from BITCOIND or "
            f"PATH, or downloads it), or a network with max_unconfirmed={DEFAULT_UNCONFIRMED}"
        )
        problems.append(_NodeProblem(f"it has no cluster mempool, and {need}", remedy))
    elif (count := mempool.uint("limitclustercount")) <= max_unconfirmed:
        problem = f"its limitclustercount is {count}, and {need}"
        problems.append(_NodeProblem(problem, "start it without -limitclustercount"))
    _reject_if_problems(node, problems)


def _reject_if_problems(node: Node, problems: list[_NodeProblem]) -> None:
    if problems:
        raise NodeUnfit(
            f"node {node.url}: {'; '.join(problem.description for problem in problems)}",
            hint="; ".join(problem.remedy for problem in problems),
        )


async def _fetch_chain_info(node: Node) -> RpcFields:
    """Return the answer to `getblockchaininfo`. Errors get a hint for a node that is new to us."""
    port_hint = "use the node's RPC port (-rpcport): 18443 on regtest, 38332 on a signet"
    try:
        return RpcFields("getblockchaininfo", await node.call("getblockchaininfo"))
    except NodeError as exc:
        if exc.code != WARMING_UP:
            raise
        raise NodeUnfit(f"node {node.url}: it is still starting", hint="try again soon") from exc
    except DecodeError as exc:
        raise NodeUnfit(
            f"node {node.url}: this server is not a Bitcoin node", hint=port_hint
        ) from exc
    except Unavailable as exc:
        if exc.__cause__ is not None:  # the connection has failed
            exc.hint = f"is the node up, with -server? Then {port_hint}"
        raise


def _identify_chain(chain_info: RpcFields, expected: NodeChain | None) -> NodeChain:
    name = chain_info.text("chain")
    if name not in CHAINS:
        raise NodeUnfit(
            f"it is on the chain {name[:20]!r}, expected {expected or 'regtest or a signet'}",
            hint="start a node with -regtest or -signet: networks run on no other chain",
        )
    actual = NodeChain(
        CHAINS[name], chain_info.bytes("signet_challenge") if name == "signet" else b""
    )
    if expected is None or expected in (actual, NodeChain(actual.chain)):
        return actual
    challenge = f" -signetchallenge={expected.challenge.hex()}" if expected.challenge else ""
    raise NodeUnfit(
        f"it is on {actual}, expected {expected}",
        hint=f"start a node with -{expected.chain.name}{challenge}, in a separate data directory",
    )


async def _find_whitelist_problems(node: Node, calls: tuple[str, ...]) -> list[_NodeProblem]:
    """Try each call with more arguments than it takes, so that the node executes none of them."""
    forbidden_calls = []
    for method in (*calls, FEE_ESTIMATE_CALL):
        try:
            with contextlib.suppress(NodeError):
                await node.call(method, *[None] * 9)
        except NodeUnfit:
            forbidden_calls.append(method)
    if forbidden_calls in ([], [FEE_ESTIMATE_CALL]):
        return []
    return [
        _NodeProblem(
            "this RPC user is not allowed to make some required calls",
            f"add {','.join(forbidden_calls)} to -rpcwhitelist",
        )
    ]


def _find_version_problems(network: RpcFields) -> list[_NodeProblem]:
    version = network.uint("version") // 10_000
    if version >= MIN_CORE_VERSION:
        return []
    return [
        _NodeProblem(f"it has version {version}", f"use Bitcoin Core {MIN_CORE_VERSION} or newer")
    ]


def _find_sync_problems(chain_info: RpcFields, chain: Chain) -> list[_NodeProblem]:
    problems = []
    if chain_info.has("pruned") and chain_info.flag("pruned"):
        problems.append(
            _NodeProblem("it deletes old blocks (pruning)", "start it once with -prune=0 -reindex")
        )
    height = chain_info.uint("blocks")
    headers = chain_info.uint("headers")
    if headers - height > BLOCKS_BEHIND:
        problems.append(
            _NodeProblem(
                f"it is still syncing, at block {height:,} of {headers:,}",
                "wait until it has synced",
            )
        )
    elif chain != REGTEST and chain_info.flag("initialblockdownload"):
        # Such a node ignores the transactions of its peers. On regtest, the next block ends this.
        problems.append(
            _NodeProblem(
                f"it is still syncing: its last block, {height:,}, is more than a day old",
                "add a peer with -addnode, or have the signet's miner mine a block",
            )
        )
    return problems


async def _find_txindex_problems(node: Node, chain_info: RpcFields) -> list[_NodeProblem]:
    indexes = RpcFields("getindexinfo", await node.call("getindexinfo"))
    if not indexes.has("txindex"):
        return [_NodeProblem("it has no transaction index", "start it with -txindex=1")]
    index = RpcFields("getindexinfo", indexes.get("txindex"))
    index_height = index.uint("best_block_height")
    tip = chain_info.uint("blocks")
    if index.flag("synced") or index_height >= tip:
        return []
    return [
        _NodeProblem(
            f"its index is at block {index_height:,} of {tip:,}", "wait until -txindex is built"
        )
    ]


async def _find_mempool_problems(node: Node, network: RpcFields) -> list[_NodeProblem]:
    problems = []
    if not network.flag("localrelay"):
        problems.append(
            _NodeProblem("it accepts no transactions from peers", "start it with -blocksonly=0")
        )
    mempool = RpcFields("getmempoolinfo", await node.call("getmempoolinfo"))
    for limit, minimum in MIN_CLUSTER_LIMITS.items():
        if mempool.has(limit) and mempool.uint(limit) < minimum:
            problem = f"its {limit} is {mempool.uint(limit):,}, expected at least {minimum:,}"
            problems.append(_NodeProblem(problem, f"start it without -{limit}"))
    script = b"\x51\x20" + bytes(range(32))
    if await _is_rejected_by_policy(
        node, TxOut(0, op_return(bytes(SPELL_BYTES))), TxOut(100_000, script)
    ):
        problems.append(
            _NodeProblem(
                f"it relays no OP_RETURN of {SPELL_BYTES:,} bytes",
                "use Bitcoin Core with -datacarrier=1 -datacarriersize=100000",
            )
        )
    # Two such outputs, because a node accepts one below its dust limit at this step.
    if await _is_rejected_by_policy(node, *[TxOut(dust_limit(script), script)] * 2):
        problem = f"it relays no output of {dust_limit(script)} sats"
        problems.append(_NodeProblem(problem, "start it without -dustrelayfee"))
    return problems


async def _is_rejected_by_policy(node: Node, *outputs: TxOut) -> bool:
    """Whether the node's policy rejects these outputs. It checks them before the inputs."""
    probe = Tx(2, (TxIn(OutPoint(Txid(bytes(range(32))), 0)),), outputs)
    (acceptance,) = await node.testmempoolaccept([probe.serialize()])
    return acceptance.reason != "missing-inputs"


def is_on_own_node(folder: Path) -> bool:
    """Whether the network of this folder uses a node that must not be stopped or rewound."""
    return (folder / MARKER).exists()


def check_may_mine(folder: Path) -> None:
    """Raise `Refused` MiningOff if the devnet of this folder leaves the blocks to others."""
    if (folder / NO_MINING).exists():
        raise Refused(
            "MiningOff",
            "this devnet was started with --wallet, so it mines no blocks",
            hint=f"wait for the next block; on regtest, {MINE_YOURSELF}",
        )


def move_login_to_file(url: str, cookie: Path | str | None, file: Path) -> tuple[str, Path]:
    """Return a node's URL without a password, and the absolute path of a file with its login.

    If the URL has a name and a password, they are written to `file` (mode 0600). So settings and
    command lines can name the node without a secret. Raises `InvalidInput`.
    """
    from grail.node.http_line import LOGIN_FILE_HINT, split_login  # only here: it imports httpx

    address, login = split_login(url)
    if login:
        write_private(file, login.encode())
        return address, file.absolute()
    if not cookie:
        raise InvalidInput(
            f"node {address}: got no cookie",
            hint=f"pass DATADIR/regtest/.cookie or DATADIR/signet/.cookie, or {LOGIN_FILE_HINT}",
        )
    return address, Path(cookie).expanduser().absolute()


async def find_pinned_header(node: Node, chain: Chain, coin: OutPoint) -> PinnedHeader:
    """Return the header from which the enclaves of a network with this grail coin start.

    Enclaves must check the coin's transaction, so the header is below its block. On a chain that
    retargets, it is the last one that begins a period. The coin may still be in the mempool.
    Raises `InvalidInput` if the node does not know the coin's transaction.
    """
    height = await node.getblockcount()  # asked first: an unconfirmed coin gets a later block
    try:
        block = (await node.transaction_status(coin.txid)).block
    except NodeError as exc:
        if exc.code != NOT_FOUND:
            raise
        raise InvalidInput(
            f"node {node.url}: it does not know the transaction of the coin {coin}",
            hint="broadcast the transaction first",
        ) from exc
    if block is not None:
        height = min(height, (await node.getblockheader_info(block)).height - 1)
    if not chain.no_retarget:
        height -= height % chain.retarget_interval
    (header,) = await node.headers(height, height)
    return PinnedHeader(height, Header.parse(header))
