"""`Exchange`: the interface through which `tx.swap` trades."""

from grail.contract.app_class.call import Call
from grail.contract.datatypes.declarations.app_values import Interface
from grail.contract.datatypes.values import U64, Token
from grail.contract.pooled_app import action


class Exchange(Interface):
    """Any exchange, as the type of a field or a parameter. Trade on it with `tx.swap`.

    An app that declares `grail.Trades` gets a shared adapter. A class that derives from `Exchange`
    needs none (docs/how-to/cross-app-calls.md).

    Example:
        class Fund(grail.PooledApp):
            exchange: grail.Exchange
    """

    _grail_is_exchange = True

    @action
    def trade(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
        """Take at most this amount of `give`, and pay the sender what that buys of `get`."""
