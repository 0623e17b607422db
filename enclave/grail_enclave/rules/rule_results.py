"""The results of the signing rules. A result is created only after its check has passed.

The step numbers are those of docs/internals/protocol.md, section 9.
"""

from __future__ import annotations

from dataclasses import dataclass

from grail.bitcoin.tx import Tx
from grail.protocol.charms.guarded_coins import Prevout
from grail.types import Txid, TxOut
from grail_enclave.rules.history import History
from grail_enclave.state.caches import RequestBundles


@dataclass(frozen=True, slots=True)
class Extracted:
    """Step 2: the transaction with its witnesses, which have not been verified yet."""

    tx: Tx


@dataclass(frozen=True, slots=True)
class Spent:
    """Step 3: the output that each input spends, from the full previous transaction."""

    prevouts: tuple[TxOut, ...]
    parents: tuple[Txid, ...]
    history: History
    bundles: RequestBundles


@dataclass(frozen=True, slots=True)
class Witnessed:
    """Step 3: the transaction, after all its witnesses have been verified."""

    tx: Tx


@dataclass(frozen=True, slots=True)
class ParentHeights:
    """Step 4: the height of each input's parent, or None if the parent is unconfirmed."""

    heights: tuple[int | None, ...]


@dataclass(frozen=True, slots=True)
class Charmed:
    """Step 7: every input with its tokens and states (its charms)."""

    prevouts: tuple[Prevout, ...]


@dataclass(frozen=True, slots=True)
class EscrowHeights:
    """The end of step 4: the index of each input that spends an escrow, and the escrow's height."""

    rows: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class Passed:
    """The result of a rule that passed, and has no data for later rules."""
