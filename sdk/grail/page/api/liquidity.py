"""The API's endpoints that read a pool for its providers: positions, and liquidity by price."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges.markets import find_exchange
from grail.client.chain.liquidity.providers import read_provider
from grail.client.liquidity import results
from grail.client.liquidity.chart import build_liquidity_chart
from grail.client.liquidity.prices import (
    FULL_RANGE,
    PriceDirection,
    format_significant,
    format_typable,
)
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.steps import run_yielding
from grail.errors import InvalidInput
from grail.page.api.balance_rows import make_reader
from grail.page.api.values import (
    PAIR,
    Amount,
    AmountInput,
    Decimals,
    InBtc,
    Input,
    Rows,
    WalletName,
    open_local_wallet,
    parse_decimal,
    resolve_contract,
    to_json_value,
)
from grail.user_input.number_formats import read_typed_number
from grail.user_input.short_repr import format_input
from grail.web.api import ApiCall
from grail.web.error_texts import ErrorReader

OPEN_ENDS = {0: "0", math.inf: "∞"}
"""The ends of a range, as its fields show them."""

PriceUnit = Annotated[
    str, Meta(description='The unit of the prices in the response, such as "USD per BTC".')
]
PositionId = Annotated[AmountInput | None, Meta(description="The `id` of one of the positions.")]
PriceText = Annotated[str, Meta(max_length=400)]
RangeInput = Annotated[
    Literal["full"] | tuple[PriceText | None, PriceText | None] | None,
    Meta(description='Two prices such as "60000 USD", where null is an open end; or "full".'),
]
PriceRange = Annotated[
    Annotated[tuple[float | None, ...], PAIR] | None,
    Meta(description="The lowest and the highest price. An open end is null."),
]


class LiquidityQuery(Input):
    """The wallet whose positions are listed, if any."""

    wallet: WalletName = ""
    price_unit: PriceUnit = ""
    in_btc: InBtc = False


class LiquidityPosition(Struct):
    """A wallet's shares, or one of its ranges. Shares have no `id`, `prices` and `in_range`.

    `amounts` is what leaving would pay now; if it is null, `problem` says why. `fees` comes on top,
    and is null if the pool does not pay them apart. `share` is a part of all shares, from 0 to 1.
    `rows` describes the position for people.
    """

    id: Amount | None
    size: Amount
    amounts: dict[str, Amount] | None
    fees: dict[str, Amount] | None
    share: float | None
    prices: PriceRange
    in_range: bool | None
    problem: str
    rows: Rows = []
    has_fees: bool = False


class Liquidity(Struct):
    """A pool's `price` in whole tokens, what its providers can do, and a wallet's `positions`.

    The price is null while a pool with shares is empty. Anybody can move the price of a shallow
    pool, so show it to users. `flipped_unit` is the other direction of `price_unit`.
    """

    price: float | None
    price_unit: str
    flipped_unit: str
    has_ranges: bool
    can_add: bool
    can_increase: bool
    removes_parts: bool
    positions: list[LiquidityPosition]
    decimals: Decimals
    price_text: str


class Prices(Input):
    """Prices as numbers without a unit."""

    prices: Annotated[list[PriceText], Meta(max_length=2)]


class InvertedPrices(Struct):
    """The reciprocals, rounded. A text that is not a positive number stays as it is."""

    prices: list[str]


class ChartRequest(Input):
    """A range to mark: its `prices`, or a `position`."""

    prices: RangeInput = None
    position: PositionId = None
    price_unit: PriceUnit = ""


class LiquidityBand(Struct):
    """The `liquidity` between two `prices`, in the pool's own measure."""

    prices: PriceRange
    liquidity: Amount


class LiquidityByPrice(Struct):
    """The `bands` that have liquidity, and the web UI's chart of them as an `svg` element."""

    price: float
    price_unit: str
    bands: list[LiquidityBand]
    svg: str


async def open_requested_pool(call: ApiCall) -> AsyncDeployedApp:
    """Return the exchange that the path names. Raises `InvalidInput`."""
    await call.session.refresh()
    app = await find_exchange(call.session, resolve_contract(call.session, call.path_params["app"]))
    await app.open_others()
    return app


def read_position_id(position: str | int | None) -> int | None:
    """Read a `PositionId`. Raises `InvalidInput`."""
    return None if position is None else parse_decimal(position, "position")


def choose_direction(provider: Provider, price_unit: str) -> PriceDirection:
    """Return the direction that has this unit, or else the usual one. Raises `InvalidInput`."""
    directions = provider.direction, provider.direction.flip()
    for direction in directions:
        if price_unit in ("", direction.unit):
            return direction
    units = " or ".join(format_input(direction.unit) for direction in directions)
    raise InvalidInput(
        f"price_unit: got {format_input(price_unit)}, expected {units}", hint="omit it"
    )


def to_api_fields(fields: dict[str, Any], *names: str) -> dict[str, Any]:
    """Return these fields of `as_dict()`, with strings for the integers."""
    has_floats = "share", "prices", "price", "price_impact"
    return {
        name: fields[name] if name in has_floats else to_json_value(fields[name]) for name in names
    }


async def get_liquidity(call: ApiCall, query: LiquidityQuery) -> Liquidity:
    """A pool's price, and a wallet's positions in it."""
    app = await open_requested_pool(call)
    provider = read_provider(app)
    direction = choose_direction(provider, query.price_unit)
    rate = provider.price
    reader = make_reader(call, in_btc=query.in_btc)
    price_text = "None yet: your two amounts set it"
    if rate is not None:
        price_text = f"{format_typable(direction.convert(rate))} {direction.unit}"
    positions = []
    if query.wallet:
        for position in await open_local_wallet(call.session, query.wallet).liquidity(app):
            shown = position if position.price_unit == direction.unit else position.flip()
            fields = to_api_fields(shown.as_dict(), *LiquidityPosition.__struct_fields__[:-2])
            rows = [*_iter_position_rows(shown, reader)]
            has_fees = any((shown.fees or {}).values())
            positions.append(LiquidityPosition(**fields, rows=rows, has_fees=has_fees))
    return Liquidity(
        price=None if rate is None else direction.convert(rate),
        price_unit=direction.unit,
        flipped_unit=direction.flip().unit,
        has_ranges=provider.has_ranges,
        can_add=provider.declared.add is not None,
        can_increase=provider.declared.increase is not None,
        removes_parts=provider.removes_parts,
        positions=positions,
        decimals=dict(app.labels.denominations.select(provider.market.names).decimals),
        price_text=price_text,
    )


def _iter_position_rows(
    position: results.LiquidityPosition, reader: ErrorReader
) -> Iterator[tuple[str, str]]:
    def format_pair(amounts: dict[str, int]) -> str:
        return "\n".join(reader.format_amount(n, name) for name, n in amounts.items())

    if position.prices == FULL_RANGE:
        yield "Range", "Full range"
    elif position.prices is not None:
        low, high = (OPEN_ENDS.get(end) or format_typable(end) for end in position.prices)
        yield "Range", f"{low} to {high} {position.price_unit}"
    if position.share:
        yield "Share of the pool", f"{format_significant(100 * position.share, 4)} %"
    label = "Amounts, with fees" if position.fees is None else "Amounts"
    yield label, position.problem if position.amounts is None else format_pair(position.amounts)
    if position.fees is not None:
        yield "Unpaid fees", format_pair(position.fees)


async def invert_prices(_: ApiCall, body: Prices) -> InvertedPrices:
    """The same prices in the other direction. 0 and ∞ are each other's."""
    return InvertedPrices([*map(_invert_price, body.prices)])


def _invert_price(text: str) -> str:
    if text in OPEN_ENDS.values():
        return next(end for end in OPEN_ENDS.values() if end != text)
    number = read_typed_number(text)
    price = float(number.digits) if number else -1
    if price == 0:
        return OPEN_ENDS[math.inf]
    return format_typable(1 / price) if price > 0 else text


async def get_liquidity_chart(call: ApiCall, body: ChartRequest) -> LiquidityByPrice:
    """All providers' liquidity by price, in a pool with ranges. Nothing is sent."""
    provider = read_provider(await open_requested_pool(call))
    position = read_position_id(body.position)
    chart = await run_yielding(build_liquidity_chart(provider, body.prices, position))
    if body.price_unit and chart.unit != choose_direction(provider, body.price_unit).unit:
        chart = chart.flip()
    bands = [
        LiquidityBand((low or None, None if high == float("inf") else high), str(liquidity))
        for low, high, liquidity in chart.bands
    ]
    return LiquidityByPrice(chart.price, chart.unit, bands, chart.render_svg())
