"""The part of the chain that a quorum of operators has reported (threat G10).

Once a quorum has voted for a transaction, enclaves lock its outpoints against other spends. A
conflicting transaction in a block releases the locks. But an operator's host can show its enclave a
block that it hides from all others. Suppose that each enclave trusted its own chain alone, and that
12 of 16 operators have locked a transaction. Eight such hosts could then make their enclaves
release the locks. Together with the four operators that have no lock, the eight would be a quorum,
and could sign a conflicting transaction. So a block frees outpoints only once a quorum of the
operators in charge has it (docs/protocol.md, section 10, rule 6).
"""

from __future__ import annotations

from collections.abc import Iterable

from grail.bitcoin.spv import HeaderChain
from grail.types import BlockHash


class SharedChain:
    """The part of the heaviest chain that a quorum of operators has."""

    def __init__(self, headers: HeaderChain) -> None:
        self._headers = headers
        self._end: BlockHash | None = None

    def follow(self, tips: Iterable[BlockHash], quorum: int) -> bool:
        """Update the shared part from each member's best block. Returns whether it has changed.

        A member does not count while its best block is on another branch, or unknown to this
        enclave. During that time, a transaction that can no longer confirm may keep its locks.
        """
        on_it = sorted(filter(None, map(self._headers.depth, tips)))
        end = None
        if len(on_it) >= quorum:
            height = self._headers.tip.height + 1 - on_it[quorum - 1]
            end = self._headers.header_at(height).hash
        moved, self._end = end != self._end, end
        return moved

    def depth(self, block: BlockHash) -> int:
        """Return the depth of a block in the shared part. The newest shared block has depth 1.

        Returns 0 if fewer members than a quorum have the block.
        """
        end = 0 if self._end is None else self._headers.depth(self._end)
        return max(0, self._headers.depth(block) - end + 1) if end else 0
