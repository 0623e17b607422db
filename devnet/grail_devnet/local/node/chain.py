"""The best chain of blocks with its unspent outputs, and all other branches that were mined."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count, takewhile
from typing import Self

from grail.bitcoin.script import Op
from grail.bitcoin.spv import is_coinbase
from grail.bitcoin.tx import Tx
from grail.types import BlockHash, OutPoint, Txid
from grail_devnet.local.node.blocks import (
    LocalBlock,
    LocalCoin,
    block_times,
    coinbase,
    genesis,
    idle_txids,
    merkle_root,
    subsidy,
    work,
)
from grail_devnet.local.node.rules import (
    MissingInputs,
    Rejected,
    check_alone,
    check_amounts,
    check_scripts,
    is_aged,
    is_final,
)

MAX_WEIGHT = 4_000_000
"""Maximum weight of a block (BIP 141)."""
REWARD_WEIGHT = 1_000
"""A block's header and coinbase together weigh less than this."""

_OP_RETURN = bytes([Op.RETURN])


class LocalChain:
    """Blocks, coins and branches. Every change adds or removes blocks at the tip."""

    def __init__(self) -> None:
        genesis_block = genesis()
        self.blocks = [genesis_block]
        self.known = {genesis_block.hash: genesis_block}
        self.coins: dict[OutPoint, LocalCoin] = {}  # nobody can spend the reward of the first block
        self.places: dict[Txid, LocalBlock] = {}
        self._branch_tips = {genesis_block.hash: genesis_block}
        self._invalid: dict[BlockHash, LocalBlock] = {}

    def copy(self) -> Self:
        """Return an independent copy, which shares the blocks, transactions and coins."""
        clone = type(self).__new__(type(self))
        clone.__dict__ = {name: value.copy() for name, value in self.__dict__.items()}
        return clone

    @property
    def tip(self) -> LocalBlock:
        """The last block of the best chain."""
        return self.blocks[-1]

    def holds(self, block: LocalBlock) -> bool:
        """Return whether a block is on the best chain."""
        return block.height < len(self.blocks) and self.blocks[block.height] is block

    def median(self, height: int) -> int:
        """Return the median time of the best chain's block at a height."""
        return self.blocks[height].median

    # ---- new blocks

    def extend(self, script: bytes, txs: Sequence[Tx], fees: int, now: int) -> LocalBlock:
        """Mine a block with these valid transactions, parents first. `script` gets the reward.

        Raises `Rejected` if the new block is identical to one that was invalidated before.
        """
        height = len(self.blocks)
        block_txs = (coinbase(height, subsidy(height) + fees, script, txs), *txs)
        self._mine_blocks([tuple([tx.txid for tx in block_txs])], [block_txs], [now])
        return self.tip

    def extend_empty(self, script: bytes, nows: Sequence[int]) -> None:
        """Do the same as `extend()` without transactions, once for each time in `nows`.

        Once the reward is 0 sats, it goes to `NOBODY`, and the blocks are idle (see `LocalBlock`).
        """
        heights = range(len(self.blocks), len(self.blocks) + len(nows))
        coinbases = [
            coinbase(height, subsidy(height), script, ()) for height in takewhile(subsidy, heights)
        ]
        idle_ids = idle_txids(heights[len(coinbases) :])
        txids = [(tx.txid,) for tx in coinbases] + [(txid,) for txid in idle_ids]
        self._mine_blocks(txids, [(tx,) for tx in coinbases] + [()] * len(idle_ids), nows)

    def _mine_blocks(
        self,
        txids: Sequence[tuple[Txid, ...]],
        stored_txs: Sequence[tuple[Tx, ...]],
        clock_times: Sequence[int],
    ) -> None:
        """Add blocks. Each argument has an item per block; see `LocalBlock` for the first two."""
        if not clock_times:
            return
        first_height = len(self.blocks)
        tip = self.tip
        times, medians = block_times(self.blocks, clock_times)
        headers, hashes = work(tip.hash, list(map(merkle_root, txids)), times)
        if hashes[0] in self.known:  # if it is new, its descendants are new too
            raise Rejected("duplicate-invalid")
        spent_coins = [
            self._apply_to_utxo_set(txs, height) if txs else ()
            for height, txs in enumerate(stored_txs, first_height)
        ]
        heights = count(first_height)
        numbers = count(len(self.known))
        new_blocks = list(
            map(
                LocalBlock,
                headers,
                hashes,
                heights,
                times,
                medians,
                numbers,
                txids,
                stored_txs,
                spent_coins,
            )
        )
        self.known.update(zip(hashes, new_blocks, strict=True))
        self._branch_tips.pop(tip.hash, None)
        self._branch_tips[hashes[-1]] = new_blocks[-1]
        self._append_blocks(new_blocks)

    def check(self, txs: Sequence[Tx]) -> None:
        """Raise `Rejected` unless the next block may contain exactly these transactions.

        The order counts, too: parents come before their children.
        """
        height = self.tip.height + 1
        if any(map(is_coinbase, txs)):
            raise Rejected("bad-cb-multiple", "more than one coinbase")
        for tx in txs:
            try:
                check_alone(tx)
            except Rejected as exc:
                detail = f"Transaction check failed (tx hash {tx.txid}) {exc.detail}"
                raise Rejected(exc.reason, detail) from None
        if not all(is_final(tx, self.tip) for tx in txs):
            raise Rejected("bad-txns-nonfinal", "non-final transaction")
        if sum(tx.weight for tx in txs) > MAX_WEIGHT - REWARD_WEIGHT:
            raise Rejected("bad-blk-weight", "ContextualCheckBlock : weight limit failed")
        if any(tx.outpoint(n) in self.coins for tx in txs for n in range(len(tx.outputs))):
            raise Rejected("bad-txns-BIP30", "tried to overwrite transaction")
        new_coins: dict[OutPoint, LocalCoin] = {}
        spent_outpoints: set[OutPoint] = set()
        txs_with_coins: list[tuple[Tx, list[LocalCoin]]] = []
        for tx in txs:
            outpoints = [txin.outpoint for txin in tx.inputs]
            coins = [
                new_coins.get(o) or self.coins.get(o) for o in outpoints if o not in spent_outpoints
            ]
            input_coins = [coin for coin in coins if coin is not None]
            try:
                if len(input_coins) < len(outpoints):
                    raise MissingInputs("CheckTxInputs: inputs missing/spent")
                check_amounts(tx, input_coins, height)
            except Rejected as exc:
                raise Rejected(exc.reason, f"{exc.detail} in transaction {tx.txid}") from None
            if not is_aged(tx, input_coins, self.tip, self.median):
                detail = f"contains a non-BIP68-final transaction {tx.txid}"
                raise Rejected("bad-txns-nonfinal", detail)
            spent_outpoints.update(outpoints)
            new_coins |= {
                tx.outpoint(n): LocalCoin(out, height) for n, out in enumerate(tx.outputs)
            }
            txs_with_coins.append((tx, input_coins))
        for tx, input_coins in txs_with_coins:
            check_scripts(tx, input_coins, "block")

    def _apply_to_utxo_set(
        self, txs: Sequence[Tx], height: int
    ) -> tuple[tuple[LocalCoin, ...], ...]:
        """Remove the coins that these transactions spend, and add the transactions' outputs.

        Returns the spent coins.
        """
        spent_coins = []
        for index, tx in enumerate(txs):
            if index:
                spent_coins.append(tuple(self.coins.pop(txin.outpoint) for txin in tx.inputs))
            for vout, output in enumerate(tx.outputs):
                if output.script[:1] != _OP_RETURN:
                    self.coins[OutPoint(tx.txid, vout)] = LocalCoin(output, height, index == 0)
        return tuple(spent_coins)

    def _append_blocks(self, blocks: Sequence[LocalBlock]) -> None:
        self.blocks += blocks
        for block in blocks:
            for txid in block.txids:
                self.places[txid] = block

    # ---- branches

    def take_off(self) -> LocalBlock:
        """Disconnect the tip. Its transactions stay in `places`, as in bitcoind's txindex."""
        block = self.blocks.pop()
        for tx, spent in reversed(list(zip(block.txs, ((), *block.spent), strict=True))):
            for vout in range(len(tx.outputs)):
                self.coins.pop(OutPoint(tx.txid, vout), None)
            if spent:
                self.coins.update(zip((t.outpoint for t in tx.inputs), spent, strict=True))
        return block

    def put_back(self, block: LocalBlock) -> None:
        """Reconnect a known block on top of the tip, which must be the block's parent."""
        self._apply_to_utxo_set(block.txs, block.height)
        self._append_blocks([block])

    def invalidate(self, block: LocalBlock) -> None:
        """Mark a block as invalid, so that the chain never follows a branch with this block."""
        self._invalid[block.hash] = block

    def reconsider(self, block: LocalBlock) -> None:
        """Remove the invalid marks of this block, and of its ancestors and descendants."""
        for invalid_block in list(self._invalid.values()):
            low, high = sorted((block, invalid_block), key=lambda candidate: candidate.height)
            while high.height > low.height:
                high = self.known[high.previous]
            if high is low:
                del self._invalid[invalid_block.hash]

    def better(self) -> list[LocalBlock]:
        """Return the branch to switch to, lowest block first.

        The result is empty if the current chain is the best. The best chain is the longest valid
        one. Of equally long chains, the best is the one that arrived first.
        """
        best_tip = self.tip
        best_branch = list[LocalBlock]()
        for branch_tip in self._branch_tips.values():
            branch = []
            block = branch_tip
            while not self.holds(block):
                branch.append(block)
                block = self.known[block.previous]
                if branch[-1].hash in self._invalid:
                    branch.clear()
            if branch and (-branch[0].height, branch[0].number) < (
                -best_tip.height,
                best_tip.number,
            ):
                best_tip = branch[0]
                best_branch = branch[::-1]
        return best_branch
