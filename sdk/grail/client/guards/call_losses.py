"""What a call of an app's action loses to its price, and whether that rejects it or only warns."""

from __future__ import annotations

from dataclasses import dataclass, replace

from grail.apps.pool.price_impact import TradeLoss, is_loss_too_high
from grail.calls.user_warnings import warn
from grail.client.liquidity.guards import DepositLoss


@dataclass(frozen=True)
class CallLoss:
    """The measured loss of a call.

    - `loss`: that of a trade, however small; or that of a deposit, if it is over a tenth.
    - `lopsided_warning`: the result of `format_lopsided_deposit_warning`.
    - `is_exchange`: whether the loss arises at an exchange. Another app may intend a worse price
      for more, so its calls only warn.
    - `is_simulated`: a simulated call only warns too, so that a test can crash a pool.
    - `is_purchase`: whether the call fixes its output, so that a limit belongs on its payment.
    """

    loss: TradeLoss | DepositLoss | None = None
    lopsided_warning: str = ""
    is_exchange: bool = False
    is_simulated: bool = False
    is_purchase: bool = False

    @property
    def can_reject(self) -> bool:
        """Whether a high loss rejects the call."""
        return self.is_exchange and not self.is_simulated

    def add_callee_loss(self, callee_loss: TradeLoss | None) -> CallLoss:
        """Return the loss that counts if the app trades at exchanges, and loses so much there."""
        if callee_loss is None or isinstance(self.loss, DepositLoss):
            return self

        own_loss = self.loss.basis_points if self.loss else 0
        if self.is_exchange:
            keeps_own_loss = own_loss >= callee_loss.basis_points
        else:  # its own loss only warns, and must not hide one that rejects
            is_callee_loss_high = is_loss_too_high(callee_loss.basis_points)
            keeps_own_loss = is_loss_too_high(own_loss) and not is_callee_loss_high
        return self if keeps_own_loss else replace(self, loss=callee_loss, is_exchange=True)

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
