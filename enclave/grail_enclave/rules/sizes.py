"""Checks that nodes relay an output, and computes a transaction's weight with its signatures."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.bitcoin.sizes import KEY_PATH
from grail.bitcoin.tx import Tx
from grail.protocol.charms.rules import QuorumInput


def signed_weight(tx: Tx, spends: Sequence[QuorumInput]) -> int:
    """Return the weight of the transaction once the quorum has signed its inputs."""
    inputs = list(tx.inputs)
    for spend in spends:
        inputs[spend.index] = replace(inputs[spend.index], witness=KEY_PATH)
    return replace(tx, inputs=tuple(inputs)).weight
