"""`t.swap`: turns a swap into one step for each of its exchanges, on every network."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from grail.apps.pool.price_impact import ANY_LOSS, MAX_QUOTED_IMPACT, TradeLoss
from grail.client.async_app import Preview
from grail.client.exchanges.market import Quotes, get_pair_sales
from grail.client.exchanges.paths import Hop, build_hops, quote_path
from grail.client.exchanges.swap_order import Order
from grail.client.guards.chained_trades import BlockTrade
from grail.client.guards.price_limits import is_close_minimum
from grail.client.guards.total_limits import MinimumOutput, TotalLimits
from grail.client.together.checks import check_path_fits_one_swap, reject_options_of_the_whole
from grail.client.together.linked import Linked, Scope, Source, get_formula
from grail.client.together.receipts import BY_APP, format_flow
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.scalars import TOKEN
from grail.display import Cell, Renderable
from grail.display.amounts import replace_hint
from grail.errors import GrailError, InvalidInput, Refused, WrongArguments
from grail.wallet.named_values import Gets
from grail.wallet.names import Labels

_WHOLE_BLOCK_HINT = "or, if other steps make up for it, pass the block's profit as at_least="


@dataclass(frozen=True, repr=False)
class SwapPreview(Renderable):
    """What a swap would do as a part of a transaction. A later step can take its amounts.

    - `amount_in`, `amount_out`: the units that it pays and gets.
    - `gets`: what the sender receives, by token; negative for what the sender pays.
    - `steps`: the preview of each exchange's step.
    """

    amount_in: int
    amount_out: int
    gets: Gets
    steps: tuple[Preview, ...]

    def _title(self) -> str:
        return "Preview: swap, as a part of a transaction"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [(step.app, format_flow(step.gets, BY_APP)) for step in self.steps]


class _QuotedPayment(int):
    """The payment for an exact output. A repeat has another quote, but must be the same call."""

    output: int

    def __str__(self) -> str:
        return f"the payment for {self.output}"


def reject_swap_options(options: Mapping[str, object]) -> None:
    """Raise for any keyword that `t.swap` lacks."""
    reject_options_of_the_whole(options)
    for name in options:
        message = f"swap: got an unexpected keyword argument {name!r}"
        raise WrongArguments(message, hint="use only get=, min_out=, buy= and max_in= in a step")


class SwapCall(NamedTuple):
    """An exchange's action, and its arguments by name."""

    action: str
    arguments: dict[str, object]


def _make_call(hop: Hop, description: Description, units: int) -> SwapCall:
    sale = get_pair_sales(description, hop.market.name)[hop.side]
    arguments: dict[str, object] = {sale.amount: units}
    if sale.direction is not None:
        by_token = sale.method.types[sale.direction] is TOKEN
        arguments[sale.direction] = hop.give if by_token else sale.is_first
    if sale.wanted is not None:
        arguments[sale.wanted] = hop.take
    return SwapCall(sale.method.name, arguments)


class SwapSteps:
    """A swap that is being added to a block. Each of its calls needs the preview before it."""

    def __init__(self, block: Scope, labels: Labels, order: Order, amount: Any) -> None:
        """`amount` is the payment as the user gave it, which may follow an earlier step."""
        self._block = block
        self._labels = labels
        self._order = order
        self._written_amount = amount
        self.previews: list[Preview] = []
        self._names: list[str] = []
        if self._order.is_max:
            raise InvalidInput(
                'got "max" for a step, but other steps change what the wallet can pay',
                hint="pass wallet.balance(token), or the amount_out of an earlier step",
            )
        source = get_formula(amount, block)
        token = labels.get_known_app(source.token) if isinstance(source, Source) else None
        if token is not None and token != order.give:
            raise InvalidInput(
                f"got an earlier step's amount of {labels.format_token(token)}, "
                "expected an amount of "
                f"{labels.format_token(order.give)}, which this swap pays",
                hint="pass the token that the earlier step gives",
            )

    def iter_calls(
        self,
        markets: Sequence[Quotes],
        descriptions: Sequence[Description],
        is_paid: Callable[[SwapCall], bool],
    ) -> Iterator[SwapCall]:
        """Yield each exchange's call. Add each call's preview to `previews`.

        `is_paid` says whether an earlier run of the block has paid the swap's first call.
        """
        order = self._order
        check_path_fits_one_swap(markets)
        hops = build_hops(markets, order.give, order.gets)
        self._names = [
            self._labels.format_token(token) for token in (order.give, *(h.take for h in hops))
        ]

        units = order.size
        if order.buying:
            # The payment is no part of the step's identity, so a repeat needs no quote.
            units = self._link_payment(1)
            if not is_paid(_make_call(hops[0], descriptions[0], units)):
                quote = quote_path(hops, order.size, buying=True)
                units = self._link_payment(quote.fills[0].offered)
        elif get_formula(self._written_amount, self._block) is not None:
            units = self._written_amount

        for hop, description, output in zip(hops, descriptions, self._names[1:], strict=True):
            yield _make_call(hop, description, units)
            units = self.previews[-1].gets.get(output, 0)

    def _link_payment(self, units: int) -> Linked:
        payment = _QuotedPayment(units)
        payment.output = self._order.size
        return Linked(payment, payment, self._block)

    def check_quote(
        self,
        markets: Sequence[Quotes],
        height: int,
        limits: TotalLimits,
        last_step: int,
        markets_at_start: Sequence[Quotes] | None = None,
    ) -> TotalLimits:
        """Raise and warn as `wallet.swap` does, unless later steps may lead to a minimum.

        Returns the block's limits, which then check this swap with all other steps. If the swap
        sees earlier steps, `markets_at_start` has its exchanges as they were before the block.
        """
        order = self._order
        quote = replace(order, accepted_loss=ANY_LOSS).quote(markets, height)
        steps = range(last_step + 1 - len(order.pools), last_step + 1)
        if order.accepted_loss >= ANY_LOSS:
            return limits.add_trade(BlockTrade(steps, has_minimum=not order.buying))
        if quote.is_cycle and (limit := limits.at_least.get(self._names[0])) is not None:
            # A cycle pays and gets one token, so the limit on their sum is a minimum of its output.
            if is_close_minimum(quote.paid + limit, quote.taken):
                return limits.add_trade(BlockTrade(steps))
        try:
            accepted_loss = max(order.accepted_loss, limits.slippage or 0)
            replace(order, accepted_loss=accepted_loss).check_price(quote)
        except Refused as error:
            if quote.is_cycle or not limits.may_cover_trade(is_purchase=order.buying):
                replace_hint(error, f"{error.hint}; {_WHOLE_BLOCK_HINT}")
                raise
        else:
            # A quote accepts a loss above the bound. A smaller one counts in the block's sum.
            is_quoted = order.accepted_loss >= MAX_QUOTED_IMPACT
            if quote.is_cycle or (is_quoted and quote.find_high_loss() is not None):
                return limits.add_trade(BlockTrade(steps))
        loss = quote.measure_loss()
        if markets_at_start is not None:
            loss = self._measure_from_start(markets_at_start, height) or loss
        trade = BlockTrade(steps, loss, pools=tuple(order.pools), is_purchase=order.buying)
        return limits.add_trade(trade)

    def _measure_from_start(self, markets: Sequence[Quotes], height: int) -> TradeLoss | None:
        """Return what the steps lose against the prices of these markets, if those can quote."""
        order = replace(self._order, accepted_loss=ANY_LOSS, bound=None, shown=None)
        try:
            loss = order.quote(markets, height).measure_loss()
        except GrailError:  # an earlier step may have added the liquidity
            return None
        swap = self.summarize()
        paid = int(swap.amount_in)
        fair = loss.fair * paid // loss.amount_in
        return replace(loss, amount_in=paid, amount_out=int(swap.amount_out), fair=fair)

    def add_limits(self, limits: TotalLimits, last_step: int) -> TotalLimits:
        """Add the swap's limits, for each build. A repeat is held to them too."""
        order = self._order
        if order.buying and order.bound is not None:
            payment = MinimumOutput(last_step + 1 - len(order.pools), self._names[0], -order.bound)
            limits = replace(limits, outputs=(*limits.outputs, payment))
        minimum = order.size if order.buying else order.bound
        if minimum is None and order.shown is not None:
            minimum = order.shown.min_out
        if minimum is None:
            return limits
        output = MinimumOutput(last_step, self._names[-1], minimum)
        return replace(limits, outputs=(*limits.outputs, output))

    def summarize(self) -> SwapPreview:
        """Return the result of all calls. Its amounts stay linked to their steps."""
        gets: dict[str, int] = {}
        for preview in self.previews:
            for token, units in preview.gets.items():
                gets[token] = gets[token] + units if token in gets else units
        return SwapPreview(
            -self.previews[0].gets.get(self._names[0], 0),
            self.previews[-1].gets.get(self._names[-1], 0),
            Gets({token: units for token, units in gets.items() if units}, self._labels),
            tuple(self.previews),
        )
