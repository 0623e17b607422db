"""How users see an adapter: as its exchange."""

from __future__ import annotations

from typing import Any, Self

from grail.client.guards.names import can_pass_names_on
from grail.contract.datatypes.abi.scalars import ADAPTER_NOTES
from grail.errors import InvalidInput
from grail.protocol.charms.app import App, Contract
from grail.runtime.web_wording import add_web_wording
from grail.wallet.named_values import TokenName, extract_token
from grail.wallet.names import NAME, Labels


class AdaptedExchange(TokenName):
    """The value of a `grail.Exchange` that is an adapter, such as "PAIR, through an adapter".

    It equals the exchange, the exchange's name, and the adapter. `token` is the exchange's.
    """

    adapter: App

    def __new__(cls, name: str, token: App, adapter: App) -> Self:
        """`name` is the whole text."""
        instance = str.__new__(cls, name)
        instance.token = token
        instance.adapter = adapter
        return instance

    @classmethod
    def from_exchange(cls, exchange: TokenName, adapter: App, *, is_verified: bool) -> Self:
        """Name an adapter. It `is_verified` if its class has compiled to its id."""
        return cls(exchange + ADAPTER_NOTES[is_verified], exchange.token, adapter)

    @property
    def contract(self) -> Contract:
        """The exchange's id, for `net.app` and `wallet.swap`."""
        return self.token.contract

    def __reduce__(self) -> tuple[Any, ...]:
        return AdaptedExchange, (str(self), self.token, self.adapter)

    def _grail_stored_number(self) -> int:
        return self.adapter.fe

    def _names(self, other: object) -> bool | None:
        if (token := extract_token(other)) is not None:
            return token in (self.token, self.adapter)
        return True if isinstance(other, str) and other == strip_adapter_note(self) else None


def strip_adapter_note(text: str) -> str:
    """Return the name of the exchange in the text of an `AdaptedExchange`. Other texts stay."""
    return text.removesuffix(ADAPTER_NOTES[True]).removesuffix(ADAPTER_NOTES[False])


def choose_adapter_name(labels: Labels, exchange: App) -> str | None:
    """Return `EXCHANGE.adapter`, unless the exchange has no name, or that cannot be given."""
    name = f"{labels.format_token(exchange)}.adapter"
    is_available = NAME.fullmatch(name) and (
        can_pass_names_on(labels) or not labels.find_name_holder(name)
    )
    return name if is_available else None


def make_unadapted_error(name: str, *, needs_keys: bool = False) -> InvalidInput:
    """Return the error for an exchange whose adapter this machine does not know."""
    call = f"wallet.adapt({name!r}{', keys=FOLDER' * needs_keys})"
    command = f"grail app adapt {name}{' --keys FOLDER' * needs_keys}"
    kind = " with a ceremony's keys" * needs_keys
    return InvalidInput(
        f"{name} needs an adapter{kind}, and this machine knows none",
        hint=add_web_wording(
            f"find or deploy it with {call}, or `{command}`; then repeat this call",
            web=f"find or deploy it with `{command}` on the server; then try again",
        ),
    )
