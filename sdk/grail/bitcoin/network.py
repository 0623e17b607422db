"""The parameters of a Bitcoin chain, and of a Grail network on that chain."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from grail.crypto.schnorr import tagged_hash
from grail.types import BlockHash, OutPoint


@dataclass(frozen=True, slots=True)
class Chain:
    """The consensus parameters of a Bitcoin chain that are needed for headers and addresses.

    - `pow_limit_bits`: the easiest allowed target, in compact form
    - `retarget_interval`: the number of blocks after which the target changes
    - `target_spacing`: the intended number of seconds between two blocks
    - `no_retarget`: whether the target never changes, as on regtest
    """

    name: str
    hrp: str
    genesis_hash: BlockHash
    pow_limit_bits: int
    retarget_interval: int = 2016
    target_spacing: int = 600
    no_retarget: bool = False


MAINNET = Chain(
    "main",
    "bc",
    BlockHash.from_hex("000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f"),
    0x1D00FFFF,
)
REGTEST = Chain(
    "regtest",
    "bcrt",
    BlockHash.from_hex("0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206"),
    0x207FFFFF,
    no_retarget=True,
)
SIGNET = Chain(
    "signet",
    "tb",
    BlockHash.from_hex("00000008819873e925422c1ff0f99f7cc9bbb232af63a077a480a3633bee1ef6"),
    0x1E0377AE,
)
"""Every signet (BIP 325). Signets differ only in their challenge, the script that signs blocks."""


@dataclass(frozen=True)
class Network:
    """A Grail network: its chain, and the outpoint spent by input 0 of zkBTC's deploy.

    - `k`: the number of blocks after which a deposit counts, or a new set of operators takes over
    - `staleness`: how many blocks an operator's view of the chain may be behind when it signs
    """

    chain: Chain
    grail_outpoint: OutPoint
    k: int = 6
    staleness: int = 6

    @cached_property
    def id(self) -> bytes:
        """The id NET: the tagged hash H("grail/net", genesis hash || grail outpoint).

        The genesis hash is in its internal byte order.
        """
        return tagged_hash(
            "grail/net", bytes(self.chain.genesis_hash) + self.grail_outpoint.serialize()
        )

    def tagged(self, tag: str, message: bytes) -> bytes:
        """H(tag, NET || message), a hash that is valid on this network only."""
        return tagged_hash(tag, self.id + message)
