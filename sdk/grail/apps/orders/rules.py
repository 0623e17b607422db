"""The rules of an order desk, which fills up to 32 orders by one trade at an exchange.

The desk sells the sum of orders of one direction, and shares the output in proportion. The keeper
supplies no amount and no price, and gets only the orders' sats. Rounding remainders stay in the
desk. The desk measures what the exchange has paid, so the limits hold whatever the exchange does.

Anybody can trade before and after a fill, so only its limit protects an order.

The ids of deployed desks cover these actions, with their docstrings and messages. Pickles name
`make_desk_class`.
"""

import copyreg
from functools import cache
from typing import TYPE_CHECKING, Any

from grail.contract.app_class.call import Call
from grail.contract.app_class.escrow import Escrow
from grail.contract.app_class.layout import Layout
from grail.contract.audit.invariant import Step
from grail.contract.compiled.description_checks.sales import OWN_TOKEN, resolve_first_pair
from grail.contract.datatypes.abi.scalars import TOKEN
from grail.contract.datatypes.values import U64, Token, mul_div, where
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.language.trades import EXAMPLE
from grail.contract.pooled_app import SATS, PooledApp, action, invariant
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input


class DeskRules(PooledApp):
    """What all desks share. `make_desk_class` adds the fields, and the call of the exchange."""

    if TYPE_CHECKING:

        def _get_pair(self) -> tuple[Token, Token]: ...

        def _sell(self, tx: Call, token: Token, amount: U64, is_first: bool) -> None: ...

    class Order(Escrow):
        """Sells one token for at least `least` of the other, until the block `expires` is mined."""

        least: U64
        expires: U64

    @action
    def fill(self, tx: Call, orders: list[Order], token: Token) -> None:
        """Sell the sum of these orders of one token, and share what it buys."""
        token0, token1 = self._get_pair()
        sum0 = sum(order.holds(token0) for order in orders)
        sum1 = sum(order.holds(token1) for order in orders)
        is_first = token == token0
        tx.require(is_first | (token == token1), "the desk does not trade this token")
        tx.require(where(is_first, sum1, sum0) == 0, "an order sells the other token")
        amount_in = U64(sum0 + sum1)

        # Earlier remainders are set aside, so the exchange can take only the orders' tokens.
        dust0 = self.holds(token0)
        dust1 = self.holds(token1)
        tx.leave(token0, sum0)
        tx.leave(token1, sum1)
        self._sell(tx, token, amount_in, is_first)
        gain0 = self.holds(token0)
        gain1 = self.holds(token1)
        tx.require(where(is_first, gain0, gain1) == 0, "the exchange takes only a part")
        amount_out = U64(gain0 + gain1)

        # A keeper may choose a `tx.height` one below the tip, so assume that it has.
        next_block = tx.height + 2
        paid = 0
        for order in orders:  # an unused slot is all zeros, and must pass, or only 8 orders fit
            units = order.holds(token0) + order.holds(token1)
            tx.require(where(units == 0, 0, next_block) <= order.expires, "an order has expired")
            share = mul_div(units, amount_out, amount_in)
            tx.require(share >= order.least, "an order gets less than its limit")
            tx.leave(token0, where(is_first, 0, share), order)
            tx.leave(token1, where(is_first, share, 0), order)
            tx.leave(SATS, 0, order)
            paid += share
        remainder = amount_out - paid
        tx.leave(token0, dust0 + where(is_first, 0, remainder))
        tx.leave(token1, dust1 + where(is_first, remainder, 0))
        # An event also selects the compact form of circuits, which raises their size limit.
        tx.emit("Filled", token=token, amount_in=amount_in, amount_out=amount_out)

    @action
    def refund(self, tx: Call, orders: list[Order]) -> None:
        """Give expired orders back to their owners. The caller gets their sats."""
        height = tx.height
        for order in orders:
            is_unused = order.expires == 0
            tx.require(order.expires <= where(is_unused, 0, height), "an order has not expired")
            tx.leave(SATS, 0, order)

    @action
    def cancel(self, tx: Call, order: Order) -> None:
        """Give an order back to its owner, who asks for it."""
        tx.require(order.belongs_to(tx.sender), "only its owner cancels an order")

    @invariant
    def orders_get_their_limits(self, step: Step) -> bool:
        """A filled order sells all of one token, and gets at least its limit of the other."""
        if step.action != "fill":
            return True
        sold, bought = _get_direction(self, step)
        return all(
            order.gets(bought) >= order.least and not order.gets(sold) and not order.holds(bought)
            for order in step.args.orders
        )

    @invariant
    def orders_share_the_whole_output(self, step: Step) -> bool:
        """Each order gets its part of the trade, rounded down. The desk keeps the remainder."""
        if step.action != "fill":
            return True
        sold, bought = _get_direction(self, step)
        orders = step.args.orders
        amount_in = sum(order.holds(sold) for order in orders)
        remainder = self.holds(bought) - step.before.holds(bought)
        amount_out = sum(order.gets(bought) for order in orders) + remainder
        [event] = step.events("Filled")
        return (
            self.holds(sold) == step.before.holds(sold)
            and (event.amount_in, event.amount_out) == (amount_in, amount_out)
            and all(o.gets(bought) == o.holds(sold) * amount_out // amount_in for o in orders)
        )

    @invariant
    def expiry_separates_fills_from_refunds(self, step: Step) -> bool:
        """An order is filled only before its expiry, and refunded only from then on."""
        if step.action == "fill":
            selling = (order for order in step.args.orders if order.holds(step.args.token))
            return all(step.height + 1 < order.expires for order in selling)
        return all(order.expires <= step.height for order in getattr(step.args, "orders", ()))

    @invariant
    def unfilled_orders_keep_their_tokens(self, step: Step) -> bool:
        """A refund or a cancel returns all tokens of an order."""
        if step.action not in ("refund", "cancel"):
            return True
        orders = step.args.orders if step.action == "refund" else [step.args.order]
        return all(o.gets(token) == o.holds(token) for o in orders for token in self._get_pair())

    @invariant
    def tips_go_to_the_keeper(self, step: Step) -> bool:
        """The sats of an order go to the user who fills or refunds it."""
        return not any(order.gets(SATS) for order in getattr(step.args, "orders", ()))

    @invariant
    def only_owners_cancel(self, step: Step) -> bool:
        """Only the owner of an order cancels it."""
        return step.action != "cancel" or step.args.order.owner == step.sender


def _get_direction(desk: DeskRules, step: Step) -> tuple[Token, Token]:
    """Return the token that a fill has sold, and the one that it has bought."""
    token0, token1 = desk._get_pair()  # noqa: SLF001 -- a public method would be a view method
    return step.args.token, token1 if step.args.token == token0 else token0


class DeskClass(type):
    """The type of the desks' classes. It lets pickle store them, although no module names them."""

    @property
    def exchange_class(cls) -> Any:
        """The class of the exchanges that these desks serve."""
        return cls.__annotations__["exchange"]


def make_desk_class(exchange_class: Any) -> type[PooledApp]:
    """Return the class of the desks for a class of exchanges. Raises `InvalidInput`."""
    is_app = isinstance(exchange_class, type) and issubclass(exchange_class, PooledApp)
    outline = describe_without_circuits(Layout(exchange_class)) if is_app else None
    if outline is None or outline.trades is None:
        raise InvalidInput(
            f"got {format_input(exchange_class, 60)}, expected the class of an exchange",
            hint=f"pass a class that has a line such as {EXAMPLE}",
        )
    first, second = resolve_first_pair(outline, outline.trades)
    if first.prices or second.prices:
        raise InvalidInput(
            f"{outline.name} trades with a signed price, which an order desk cannot pass",
            hint="swap on it directly, or let the exchange read its price from another app",
        )
    # The cache also depends on the declaration, since a notebook's reload edits a class in place.
    return _define_desk_class(
        exchange_class,
        is_own=(first.field == OWN_TOKEN, second.field == OWN_TOKEN),
        actions=(first.method.name, second.method.name),
        amounts=(first.amount, second.amount),
        direction=first.direction,
        is_by_token=first.method.types.get(first.direction or "") is TOKEN,
        wanted=first.wanted,
    )


copyreg.pickle(DeskClass, lambda desk: (make_desk_class, (desk.exchange_class,)))  # type: ignore[arg-type, return-value]


@cache
def _define_desk_class(
    exchange_class: Any,
    *,
    is_own: tuple[bool, bool],
    actions: tuple[str, str],
    amounts: tuple[str, str],
    direction: str | None,
    is_by_token: bool,
    wanted: str | None,
) -> type[PooledApp]:
    """The strings name the exchange's actions and their parameters, as in `Sale`."""

    class OrderDesk(DeskRules, metaclass=DeskClass):
        """Fills market and limit orders at the price of an exchange."""

        if not is_own[0]:  # the field `exchange` names the exchange's own token already
            token0: Token
        if not is_own[1]:
            token1: Token
        exchange: exchange_class

        def _get_pair(self) -> tuple[Token, Token]:
            token0 = self.exchange.own_token if is_own[0] else self.token0
            token1 = self.exchange.own_token if is_own[1] else self.token1
            return token0, token1

        # Each form of `Trades` has its own method, or an audit would report the others' dead rules.
        if direction is None:

            def _sell(self, tx: Call, token: Token, amount: U64, is_first: bool) -> None:  # noqa: ARG002
                if is_first:
                    tx.call(getattr(self.exchange, actions[0])(**{amounts[0]: amount}))
                else:
                    tx.call(getattr(self.exchange, actions[1])(**{amounts[1]: amount}))

        elif wanted is None:

            def _sell(self, tx: Call, token: Token, amount: U64, is_first: bool) -> None:
                arguments: Any = {amounts[0]: amount, direction: token if is_by_token else is_first}
                tx.call(getattr(self.exchange, actions[0])(**arguments))

        else:

            def _sell(self, tx: Call, token: Token, amount: U64, is_first: bool) -> None:
                token0, token1 = self._get_pair()
                other = token1 if is_first else token0
                arguments: Any = {amounts[0]: amount, direction: token, wanted: other}
                tx.call(getattr(self.exchange, actions[0])(**arguments))

    return OrderDesk
