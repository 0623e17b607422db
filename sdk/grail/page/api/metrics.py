"""The API's endpoints for an app's metrics and standing prices."""

from __future__ import annotations

import math
import re

from msgspec import Struct

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.metrics.chain_source import ChainSource
from grail.client.metrics.values import MetricValue
from grail.contract.datatypes.abi.types import prefix_errors
from grail.page.api.apps import open_requested_app
from grail.page.api.values import Input, WalletName, open_local_wallet
from grail.web.api import ApiCall


class MetricsQuery(Input):
    """Optionally a wallet's name or an address, whose position is added."""

    wallet: str = ""


class Metric(Struct):
    """A value of the app, or of the `token` or the `coin` that it names.

    `value` is what the metric returns, so an amount is in the smallest units. `number` counts
    `unit`, and is null unless the value is a finite number. `text` is rounded for people.
    An unknown `value` is null, and `problem` says why. `is_low` means below its declared minimum,
    `is_high` above its maximum, and `is_near_limit` still safe but within a tenth of either.
    """

    name: str
    token: str
    coin: str
    value: str | bool | None
    number: float | None
    unit: str
    text: str
    problem: str
    about: str
    is_low: bool
    is_personal: bool
    is_price: bool
    is_high: bool
    is_near_limit: bool


class Metrics(Struct):
    """An app's metrics and prices. Those in `missing` need the app's class on this server."""

    metrics: list[Metric]
    missing: list[str]


class NewPrice(Input):
    """A price such as `1800 USD per ETH`, or a number and its `unit`. `wallet` is the oracle."""

    wallet: WalletName
    price: str
    unit: str = ""


class StandingPrices(Struct):
    """All of an app's prices after a change. Show users the `warnings`."""

    prices: list[Metric]
    warnings: list[str]


def _to_api_metric(metric: MetricValue) -> Metric:
    value = metric.value
    number = metric.number
    return Metric(
        name=metric.name,
        token=metric.token,
        coin=metric.coin,
        value=value if value is None or isinstance(value, bool) else str(value),
        number=number if number is not None and math.isfinite(number) else None,
        unit=metric.unit,
        text=metric.text,
        problem=metric.problem,
        about=metric.about,
        is_low=metric.is_low,
        is_personal=metric.is_personal,
        is_price=metric.is_price,
        is_high=metric.is_high,
        is_near_limit=metric.is_near_limit,
    )


def list_price_values(app: AsyncDeployedApp) -> list[MetricValue]:
    """Return the price of each of `list_pairs`, even if the author has a metric called `price`."""
    source = ChainSource(app)
    return list(source.evaluator.iter_prices(source.read_now()))


async def get_metrics(call: ApiCall, query: MetricsQuery) -> Metrics:
    """An app's metrics and standing prices, and optionally a wallet's position."""
    app = await open_requested_app(call)
    with prefix_errors("wallet"):
        owner = app.reader.owner(query.wallet) if query.wallet else 0
    source = ChainSource(app, cached=True)
    return Metrics([*map(_to_api_metric, source.list_values(owner))], source.missing)


async def set_price(call: ApiCall, body: NewPrice) -> StandingPrices:
    """Set a standing price, on regtest only. This sends no transaction, and mines no block."""
    wallet = open_local_wallet(call.session, body.wallet)
    app = await open_requested_app(call)
    await wallet.set_price(app, _add_unit(body.price, body.unit))
    return StandingPrices([*map(_to_api_metric, list_price_values(app))], warnings=[])


def _add_unit(price: str, unit: str) -> str:
    """Complete `1800` or `1800 USD` to `1800 USD per ETH`. A typed unit wins."""
    if not unit or "per" in price.split():
        return price
    quote = unit.partition(" per ")[0]
    number = re.sub(rf"{re.escape(quote)}$", "", price.strip(), flags=re.IGNORECASE)
    return f"{number.rstrip()} {unit}"
