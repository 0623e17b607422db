"""What a call of an app's action loses to its price, and whether that rejects it or only warns."""

from __future__ import annotations

from dataclasses import dataclass

from grail.apps.pool.price_impact import TradeLoss, is_loss_too_high
from grail.calls.user_warnings import warn
from grail.client.liquidity.guards import DepositLoss


@dataclass(frozen=True)
class CallLoss:
    """The measured loss of a call.

    - `loss`: that of a trade, however small; or that of a deposit, if it is over a tenth.
    - `lopsided_warning`: the result of `format_lopsided_deposit_warning`.
    - `is_exchange`: another app may intend a worse price for more, so its calls only warn.
    - `is_simulated`: a simulated call only warns too, so that a test can crash a pool.
    """

    loss: TradeLoss | DepositLoss | None = None
    lopsided_warning: str = ""
    is_exchange: bool = False
    is_simulated: bool = False

    @property
    def can_reject(self) -> bool:
        """Whether a high loss rejects the call."""
        return self.is_exchange and not self.is_simulated

    def _find_high_loss(self, slippage: int) -> TradeLoss | DepositLoss | None:
        accepted_loss = slippage if self.is_exchange else 0
        is_high = self.loss and is_loss_too_high(self.loss.basis_points, accepted_loss)
        return self.loss if is_high else None

    def format_warning(self, slippage: int = 0) -> str:
        """Describe a loss that `slippage` does not accept, and a lopsided deposit; else ""."""
        loss = self._find_high_loss(slippage)
        loss_warning = loss.describe() if loss else ""
        return "; ".join(filter(None, (loss_warning, self.lopsided_warning)))

    def check(self, slippage: int, accept_hint: str) -> None:
        """Raise `Refused` (PriceUnfair) or warn, unless `slippage` accepts the loss.

        `accept_hint` says how to accept it, and has the placeholder `{loss}`.
        """
        if self.can_reject and (loss := self._find_high_loss(slippage)):
            remedy = loss.remedy if isinstance(loss, DepositLoss) else "trade less at a time"
            raise loss.make_error(f"{remedy}; or {accept_hint.format(loss=loss.basis_points)}")
        if message := self.format_warning(slippage):
            warn(UserWarning(message))
