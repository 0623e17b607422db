"""Chooses the unit in which a view counts each token."""

from __future__ import annotations

from collections.abc import Sequence

from grail.display.amounts import Denominations
from grail.display.key_figures import (
    Unit,
    abbreviate_id,
)
from grail.wallet.names import Labels


class ViewUnits:
    """The units of a view about some tokens. zkBTC counts in BTC if one of them has decimals."""

    def __init__(
        self, labels: Labels, names: Sequence[str] = (), known: Denominations | None = None
    ) -> None:
        """`known` replaces the decimals that `labels` has now."""
        self.denominations: Denominations = (known or labels.denominations).select_for_display(
            names
        )
        self.names = names
        self._labels = labels

    @classmethod
    def for_network(cls, labels: Labels) -> ViewUnits:
        """Return the units of a view that may show any token."""
        return cls(labels, [*labels.denominations.decimals])

    @property
    def in_btc(self) -> bool:
        """Whether zkBTC counts in BTC."""
        return bool(self.denominations.get_denomination("zkBTC").decimals)

    def get_unit(self, name: str) -> Unit:
        """Return the unit of the token with this name, or of plain `sats`."""
        token = self.denominations.get_denomination(name)
        token_id = str(self._labels.get_known_app(name) or name)
        if name != "zkBTC":
            suffix = name if token.decimals else ""
            return Unit(name, token.decimals, abbreviate_id(name), suffix, token_id)
        label = "BTC" if token.decimals and not self._labels.get_known_app("BTC") else token.symbol
        return Unit(name, token.decimals, label, token.symbol, token_id)
