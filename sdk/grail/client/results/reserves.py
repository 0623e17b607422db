"""The result that compares the BTC in the vault with the zkBTC that it backs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from grail.display import Cell, Table, format_amount
from grail.wallet.coins import Coin


@dataclass(frozen=True, repr=False)
class Reserves(Table):
    """What the operators guard: the vault's sats, which back zkBTC, and the coins of apps."""

    supply: int
    vault_coins: tuple[Coin, ...]
    ports: tuple[Coin, ...]
    epoch: int
    start: int

    @property
    def vault(self) -> int:
        """Number of sats in the vault."""
        return sum(coin.sats for coin in self.vault_coins)

    @property
    def port_sats(self) -> int:
        """Number of sats on the guarded coins of apps."""
        return sum(coin.sats for coin in self.ports)

    def as_dict(self) -> Mapping[str, Any]:
        """Plain values, ready for JSON."""
        return {
            "supply": self.supply,
            "vault": self.vault,
            "vault outputs": len(self.vault_coins),
            "ports": len(self.ports),
            "port sats": self.port_sats,
            "epoch": self.epoch,
        }

    def _title(self) -> str:
        shortfall = self.supply - self.vault
        missing = f": {format_amount(shortfall)} are missing" if shortfall > 0 else ""
        return (
            f"{format_amount(self.supply, 'zkBTC')} in circulation, "
            f"backed by {format_amount(self.vault)} "
            f"in the vault{missing}"
        )

    def _head(self) -> Sequence[str]:
        return ("guarded", "outputs", "sats")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            ("vault", len(self.vault_coins), self.vault),
            ("apps", len(self.ports), self.port_sats),
        ]
