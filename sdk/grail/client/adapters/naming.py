"""How users see an adapter: as its exchange."""

from __future__ import annotations

from typing import Any, Self

from grail.contract.compiled.description import Description, ExecutionPath
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.runtime.web_wording import advice
from grail.wallet.named_values import TokenName, extract_token

EXCHANGE_FIELD = "exchange"

_SUFFIXES = {True: ", through an adapter", False: ", through an unverified adapter"}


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
        return cls(exchange + _SUFFIXES[is_verified], exchange.token, adapter)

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
    return text.removesuffix(_SUFFIXES[True]).removesuffix(_SUFFIXES[False])


def looks_like_adapter(app: Description) -> bool:
    """Whether an app has an adapter's name, field and action, and pays only its sender.

    Anybody can deploy such an app, so this decides only how it is shown.
    """
    actions = [method for method in app.methods.values() if method.is_action]
    paths = [path for method in actions for path in method.paths if isinstance(path, ExecutionPath)]
    return (
        app.apps.keys() == {EXCHANGE_FIELD}
        and app.name == f"{app.apps[EXCHANGE_FIELD]}Adapter"
        and {method.name for method in actions} == {"deploy", "trade"}
        and len(app.coins) == 1
        and not any(path.payments for path in paths)
    )


def get_exchange_index(adapter: Description) -> int:
    """Return the place of the exchange among an adapter's fields."""
    return [name for name, _ in adapter.main_utxo.fields].index(EXCHANGE_FIELD)


def make_unadapted_error(name: str, *, needs_keys: bool = False) -> InvalidInput:
    """Return the error for an exchange whose adapter this machine does not know."""
    call = f"wallet.adapt({name!r}{', keys=FOLDER' * needs_keys})"
    command = f"grail app adapt {name}{' --keys FOLDER' * needs_keys}"
    kind = " with a ceremony's keys" * needs_keys
    return InvalidInput(
        f"{name} needs an adapter{kind}, and this machine knows none",
        hint=advice(
            f"find or deploy it with {call}, or `{command}`; then repeat this call",
            web=f"find or deploy it with `{command}` on the server; then try again",
        ),
    )
