"""A swap as its user has asked for it: reads its arguments, and holds a quote to its limits."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from grail.apps.pool.price_impact import (
    ANY_LOSS,
    MAX_QUOTED_IMPACT,
    check_round_trip,
)
from grail.apps.pool.stated_limits import (
    check_minimum_scale,
    warn_of_high_maximum,
    warn_of_low_minimum,
)
from grail.client.arguments.call_options import read_slippage
from grail.client.exchanges.leftovers import describe_leftovers, format_leftovers
from grail.client.exchanges.market import Quotes
from grail.client.exchanges.paths import (
    PathQuote,
    build_hops,
    quote_path,
)
from grail.client.guards.total_limits import TotalLimits
from grail.client.guards.trade_limits import (
    CALL_AGAIN_HINT,
    NEW_QUOTE_HINT,
    Quoted,
    make_stale_error,
)
from grail.client.together.routes import (
    OWN_LIMIT_HINT,
    HasRoute,
    Route,
    check_deadline,
    read_output_tokens,
    read_pools,
    read_size,
)
from grail.display import format_amount
from grail.display.amounts import (
    SATS_DENOMINATION,
    Denomination,
    get_short_unit_label,
)
from grail.draft.fee_limit import FeeLimit
from grail.errors import InvalidInput, WrongArguments
from grail.protocol.charms.app import App, Contract
from grail.user_input.quantities import (
    MAX,
    SLIPPAGE,
    at_least,
    is_max_word,
    read_optional_limit,
    reject_decimal,
    split_amount,
)
from grail.wallet.amount_reader import convert_amount, parse_amount, read_units, reject_missing_unit
from grail.wallet.names import Labels, Pool, Token

SWAP_EXAMPLE = 'swap(pool, "A", 1_000), or buy=1_000 for the amount'


def read_swap_order(  # noqa: PLR0917 -- the parameters of `swap`
    labels: Labels,
    pool: Pool | Sequence[Pool] | Route | HasRoute,
    give: Token | None,
    units: int | str | None,
    buy: int | str | None,
    min_out: int | str | None,
    max_in: int | str | None,
    deadline: int | None,
    get: Token | Sequence[Token] | None = None,
    slippage: int | str | None = None,
) -> Order:
    """Read the arguments of `swap`. Raises `InvalidInput`."""
    quoted_route = None
    is_quote = isinstance(pool, HasRoute)
    if isinstance(pool, HasRoute):
        pool = pool.route
    if isinstance(pool, Route):
        if give is None and units is None and buy is None:
            quoted_route = pool
            give = pool.tokens[0]
            buy = pool.buy
            units = (pool.offered or pool.amount_in) if buy is None else None
        if get is None and give is not None and labels.resolve_token(give) == pool.tokens[0]:
            get = pool.tokens[1:]
        pool = pool.pools
    pools = read_pools(labels, pool)
    if give is None:
        raise WrongArguments("swap: the token to pay is missing", hint="pass it after the pool")
    token = labels.resolve_token(give)
    is_max = type(units) is not int and is_max_word(units)
    if units is not None and type(units) is not int and not is_max:
        units = read_units(labels, units, token)
    gets = read_output_tokens(labels, get)
    raw_output = min_out if buy is None else buy
    if text := split_amount(raw_output):  # the quote checks that the last pool gives `gets`
        output, named_token = parse_amount(labels, text, gets[-1:] or None)
        if named_token == token and len(pools) == 1:
            raise InvalidInput(
                f"got {text}, expected an amount of the swap's output token",
                hint="min_out= and buy= count what you get, and max_in= what you pay",
            )
        gets = gets or read_output_tokens(labels, named_token)
        min_out, buy = (output, None) if buy is None else (min_out, output)
    elif isinstance(min_out, str) or buy is not None:  # a minimum may be a float
        outputs = gets[-1:] or [other for other in labels.decimals if other != token]
        reject_missing_unit(labels, raw_output, outputs)
    reject_missing_unit(labels, max_in, [token])
    has_zero_minimum = buy is None and min_out == 0
    min_out = at_least(min_out, "units")
    raw_max_in = max_in
    max_in = read_optional_limit(convert_amount(labels, max_in, token), "units")
    size, buying = (0, False) if is_max and buy is None else read_size(units, buy, SWAP_EXAMPLE)
    if (min_out if buying else max_in) is not None:
        raise InvalidInput(
            "got min_out= with buy=" if buying else "got max_in= without buy=",
            hint="min_out= limits what an amount buys, and max_in= limits what buy= costs",
        )
    if raw_max_in is not None:
        reject_decimal(raw_max_in, labels.format_unit(token))
    bound = max_in if buying else min_out
    if bound is not None and slippage is not None:
        raise InvalidInput(
            f"got slippage= and {'max_in' if buying else 'min_out'}=, expected one of them",
            hint="remove one: both limit the price",
        )
    last_height = read_optional_limit(deadline, "blocks")
    accepted_loss = max_slippage = read_slippage(slippage)
    if bound is not None or has_zero_minimum:
        accepted_loss = ANY_LOSS
    elif is_quote and quoted_route is not None:
        accepted_loss = max(max_slippage, MAX_QUOTED_IMPACT)
    return Order(
        pools,
        token,
        size,
        buying,
        bound,
        quoted_route,
        last_height,
        gets,
        raw_output,
        max_slippage,
        is_max,
        accepted_loss,
    )


@dataclass(frozen=True)
class Order:
    """A swap that a user asks for.

    - `size`: the payment, or with `buying` the output.
    - `bound`: the smallest output that the user accepts, or with `buying` the largest payment.
    - `shown`: the route that the user was shown, if any.
    - `deadline`: the last height at which the user wants the swap.
    - `gets`: the tokens that the last pools give, as far as the user has named them.
    - `raw_output`: `buy` or `min_out` as the user gave it. Only a quote knows its token.
    - `slippage`: the limit without a `bound`, in basis points.
    - `is_max`: whether the payment is "max". The caller must then replace `size` before a quote.
    - `accepted_loss`: the loss to price impact that the user's limits accept, in basis points.
    """

    pools: Sequence[Contract]
    give: App
    size: int
    buying: bool
    bound: int | None
    shown: Route | None = None
    deadline: int | None = None
    gets: tuple[App, ...] = ()
    raw_output: object = None
    slippage: int = SLIPPAGE
    is_max: bool = False
    accepted_loss: int = 0

    @property
    def written_size(self) -> int | str:
        """The size that identifies the call. For "max", a repeat would find another number."""
        return MAX if self.is_max else self.size

    @property
    def is_direct(self) -> bool:
        """Whether it pays a fixed amount into one pool, without a route.

        Stored keys tell such a swap from all others, even from the same trade by a route.
        """
        return len(self.pools) == 1 and not (self.buying or self.shown or self.is_max)

    def make_limits(self, fee: FeeLimit, expected: Quoted | None) -> TotalLimits:
        """Return the limits against an expected result. A `bound` replaces the slippage."""
        slippage = self.slippage if self.bound is None else None
        advice = CALL_AGAIN_HINT if self.shown is None else NEW_QUOTE_HINT
        return TotalLimits(fee, slippage, expected=expected, hint=OWN_LIMIT_HINT, advice=advice)

    def quote(
        self, markets: Sequence[Quotes], tip_height: int, earlier: Sequence[PathQuote] = ()
    ) -> PathQuote:
        """Quote the swap for the block after `tip_height`. Raises `Refused` beyond the limits.

        It repeats no warning that the last of the call's `earlier` quotes has given.
        """
        check_deadline(tip_height, self.deadline)
        hops = build_hops(markets, self.give, self.gets)
        quote = quote_path(hops, self.size, buying=self.buying)
        if not earlier and self.raw_output is not None:
            if self.buying:
                reject_decimal(self.raw_output, get_short_unit_label(quote.ends[-1]))
            else:
                check_minimum_scale(self.raw_output, quote.taken, quote.ends[-1])
        self.check_quote(quote)
        if not earlier or _list_amounts(earlier[-1]) != _list_amounts(quote):
            self.check_price(quote)
        return quote

    def list_superseded_outputs(self, quotes: Sequence[PathQuote]) -> tuple[int, ...]:
        """The outputs that the route shown and earlier quotes promised, before the last quote."""
        all_quotes: list[Route | PathQuote] = [self.shown, *quotes] if self.shown else [*quotes]
        if self.buying or len(all_quotes) < 2:
            return ()
        return tuple(amounts[-1] for amounts in dict.fromkeys(map(_list_amounts, all_quotes)))[:-1]

    def _check_bound(self, paid: int, taken: int, names: Sequence[Denomination]) -> None:
        """Raise `Refused` (StaleTip) if a result is beyond `bound`."""
        if self.bound is None:
            return
        if self.buying and paid > self.bound:
            maximum = format_amount(self.bound, names[0])
            message = f"pay {format_amount(paid, names[0])}, but you pay no more than {maximum}"
            hint = "pass a larger `max_in`, or wait for a better price"
            raise make_stale_error(
                f"not sent: you would {message}",
                paid,
                self.bound,
                hint,
                has_decimals=names[0].decimals > 0,
            ).with_code("limit_missed", token=names[0].name, current=paid, maximum=self.bound)
        if not self.buying and taken < self.bound:
            minimum = format_amount(self.bound, names[-1])
            message = (
                f"get {format_amount(taken, names[-1])}, but you accept no less than {minimum}"
            )
            hint = "pass a smaller `min_out`, or wait for a better price"
            raise make_stale_error(
                f"not sent: you would {message}",
                taken,
                self.bound,
                hint,
                has_decimals=names[-1].decimals > 0,
            ).with_code("limit_missed", token=names[-1].name, current=taken, minimum=self.bound)

    def check_quote(self, quote: PathQuote) -> None:
        """Raise `Refused` (StaleTip) if the swap is beyond `bound`, or costs more than was shown.

        An app may take only a part of an offer in a quote, and all of it from this sender.
        """
        if self.bound is None and self.shown is None:
            return
        # In the units of the quote's card, beside which a user reads the error.
        tokens = quote.denominations.select_for_display(quote.names)
        names = tokens.get_pair(quote.names[0], quote.names[-1])
        quoted_route = self.shown
        self._check_bound(quote.paid, quote.taken, names)
        if quoted_route is None:
            return
        costs = [(quote.sats, quoted_route.sats, SATS_DENOMINATION)]
        if self.bound is not None and not self.buying:
            costs.append((quote.paid, quoted_route.amount_in, names[0]))
        for cost, quoted_cost, token in costs:
            if cost > quoted_cost + quoted_cost * SLIPPAGE // 10_000:
                message = (
                    f"not sent: you would pay {format_amount(cost, token)}, "
                    f"but the quote was {format_amount(quoted_cost, token)}"
                )
                raise make_stale_error(
                    message,
                    cost,
                    quoted_cost,
                    f"{NEW_QUOTE_HINT}; or swap at other exchanges",
                    has_decimals=token.decimals > 0,
                ).with_code(
                    "limit_missed",
                    token=token.name,
                    direction="pay",
                    current=cost,
                    quoted=quoted_cost,
                )

    def check_price(self, quote: PathQuote) -> None:
        """Raise `Refused` (PriceUnfair) for a loss that no limit accepts. Warn of a loose bound.

        A cycle that gains loses nothing, however far it moves the prices. A bonding curve may start
        at a price near 0, so its quote accepts any impact of a purchase.
        """
        if self.bound is not None and self.buying:
            warn_of_high_maximum(self.bound, quote.paid, quote.ends[0])
        elif self.bound is not None:
            warn_of_low_minimum(self.bound, quote.taken, quote.ends[-1])
        if self.accepted_loss >= ANY_LOSS:
            return
        limit = f"min_out={quote.taken}, or --min-out {quote.taken}"
        if self.buying:
            limit = f"max_in={quote.paid}, or --max-in {quote.paid}"
        if self.slippage != SLIPPAGE:
            limit += ", instead of the slippage"
        if quote.is_cycle:
            check_round_trip(quote.paid, quote.taken, quote.ends[0], limit)
        elif not (self.accepted_loss >= MAX_QUOTED_IMPACT and quote.is_minted_purchase):
            quote.check_price_impact(self.accepted_loss, limit)

    def make_expected_result(
        self, quote: Route | PathQuote, names: Sequence[str], height: int = 0
    ) -> Quoted:
        """A quote in the form that limits on slippage compare."""
        flows = {("", token): units for token, units in quote.gets.items()}
        if self.buying and names[0] != names[-1]:
            flows["", names[-1]] = self.size  # what rounding adds to it is not promised
        if quote.sats:
            flows["", "sats"] = -quote.sats
        return Quoted(height, flows, {}, {}, denominations=quote.denominations)


def describe_last_quote(order: Order, quotes: Sequence[PathQuote]) -> str:
    """Return the sentences about what a swap leaves over by its last quote, or ""."""
    if not quotes:
        return ""
    quote = quotes[-1]
    offers = [0 if order.buying else order.size, *(fill.taken for fill in quote.fills)]
    payments = [fill.paid for fill in quote.fills]
    tokens = list(
        map(quote.denominations.select_for_display(quote.names).get_denomination, quote.names)
    )
    return " ".join(format_leftovers(describe_leftovers(offers, payments, tokens)))


def _list_amounts(quote: Route | PathQuote) -> tuple[int, ...]:
    if isinstance(quote, Route):
        return quote.amounts
    return quote.paid, *(fill.taken for fill in quote.fills)
