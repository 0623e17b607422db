"""The rules of an adapter, which offers `Exchange` for an app that declares `Trades`.

An adapter has no owner and keeps nothing, so all apps share it. Wallets find it by the id that its
class compiles to. So never edit the rules, not even a docstring or a message: a wallet would no
longer recognise the adapters that exist. Pickles name `make_adapter_class`.
"""

import copyreg
from functools import cache
from typing import TYPE_CHECKING, Any

from grail.apps.exchange.interface import Exchange
from grail.contract.app_class.call import Call
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.swaps import EXTRA_PAYMENT, OTHER_TOKENS
from grail.contract.compiled.description_checks.sales import OWN_TOKEN, list_swap_sales
from grail.contract.datatypes.abi.scalars import TOKEN
from grail.contract.datatypes.values import U64, Token
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.pooled_app import SATS, PooledApp, action

IS_HIDDEN_IN_TRACES = True
"""A trace omits the lines of this module, so that it speaks of the exchange."""


class AdapterRules(PooledApp, Exchange, any_token=True):
    """What all adapters share. `make_adapter_class` adds the field and the exchange's call."""

    if TYPE_CHECKING:
        exchange: Any

        def _list_tokens(self) -> list[Token]: ...

        def _sell(self, tx: Call, give: Token, amount: U64, get: Token) -> None: ...

    @action
    def trade(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
        """Sell at most this amount at the exchange, and pass on all that it pays or leaves."""
        matches = sum((token == give) | (token == get) for token in self._list_tokens())
        tx.require(matches == 2, OTHER_TOKENS)
        tx.pay_in(give, amount)
        self._sell(tx, give, amount, get)
        tx.pay_out(get, self.holds(get))
        tx.pay_out(give, self.holds(give), allow_zero=True)
        # The main UTXO can hold no other token: a field would have to name it.
        tx.require(self.holds(SATS) + self.holds(self.exchange.own_token) == 0, EXTRA_PAYMENT)


class AdapterClass(type(Exchange)):  # type: ignore[misc]
    """The type of the adapters' classes. It lets pickle store them, although no module has them."""

    @property
    def exchange_class(cls) -> Any:
        """The class of the exchanges that these adapters serve."""
        return cls.__annotations__["exchange"]


def make_adapter_class(exchange_class: Any) -> type[PooledApp]:
    """Return the class of the adapters for a class of exchanges. Raises `InvalidInput`."""
    outline = describe_without_circuits(Layout(exchange_class))
    sales = list_swap_sales(outline, outline.name)
    first, second = sales[:2]
    names = dict(enumerate(name for name, _ in outline.main_utxo.fields))
    # The cache also depends on the declaration, since a notebook's reload edits a class in place.
    return _define_adapter_class(
        exchange_class,
        token_fields=tuple(
            None if sale.field == OWN_TOKEN else names[sale.field] for sale in sales
        ),
        actions=(first.method.name, second.method.name),
        amounts=(first.amount, second.amount),
        direction=first.direction,
        is_by_token=first.method.types.get(first.direction or "") is TOKEN,
        wanted=first.wanted,
    )


copyreg.pickle(AdapterClass, lambda adapter: (make_adapter_class, (adapter.exchange_class,)))  # type: ignore[arg-type, return-value]


@cache
def _define_adapter_class(
    exchange_class: Any,
    *,
    token_fields: tuple[str | None, ...],
    actions: tuple[str, str],
    amounts: tuple[str, str],
    direction: str | None,
    is_by_token: bool,
    wanted: str | None,
) -> type[PooledApp]:
    """None among `token_fields` is the exchange's own token. The other names are as in `Sale`."""

    class Adapter(AdapterRules, metaclass=AdapterClass):
        """Lets any app trade on an exchange. It has no owner, and keeps nothing."""

        exchange: exchange_class
        _grail_is_adapter = True

        def _list_tokens(self) -> list[Token]:
            exchange = self.exchange
            return [
                exchange.own_token if name is None else getattr(exchange.state, name)
                for name in token_fields
            ]

        def _sell(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
            first_token = self._list_tokens()[0]
            side = 0 if direction is not None or give == first_token else 1
            arguments: Any = {amounts[side]: amount}
            if direction is not None:
                arguments[direction] = give if is_by_token else give == first_token
            if wanted is not None:
                arguments[wanted] = get
            tx.call(getattr(self.exchange, actions[side])(**arguments))

    Adapter.__name__ = Adapter.__qualname__ = f"{exchange_class.__name__}Adapter"
    return Adapter
