"""The stored part of a wallet's position: its coins, map entries and shares of a pool."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from grail.client.app_coins import CoinView, format_field_value, get_displayed_fields
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.steps import run_now
from grail.client.maps.views import Show, format_subscripts, shown_value
from grail.client.metrics.units import NO_UNIT, PERCENT, MetricUnit, TokenUnits
from grail.client.metrics.values import MetricValue
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.scalars import OWNER
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.execution.plain.stored import Content
from grail.errors import GrailError, InvalidInput
from grail.wallet.amount_formatter import AmountFormatter, FormattedAmount, FormattedPrice


def iter_coin_holdings(
    coin: CoinView, units: TokenUnits, *, with_fields: bool
) -> Iterator[MetricValue]:
    """Yield the tokens that a coin holds, and its fields if no metric describes it."""
    label = f"{coin.what} {coin.serial}"
    for name, count in coin.holds.items():
        amount = FormattedAmount(count, units.denominations.get_denomination(name))
        yield _make_value(f"holds {name}", amount, units, label)
    for name, value in get_displayed_fields(coin).items() if with_fields else ():
        if name not in ("serial", "owner"):
            yield _make_value(name, value, units, label)


def iter_own_entries(
    shape: MapShape,
    entries: Content,
    owner: int,
    *,
    show: Show,
    formatter: AmountFormatter,
    units: TokenUnits,
) -> Iterator[MetricValue]:
    """Yield the entries of a map whose keys begin with an owner."""
    if shape.keys[0].abi is not OWNER:
        return
    for key in sorted(key for key in entries if key[0] == owner):
        name = shape.name
        if len(key) > 1:
            name += format_subscripts(shape, list(map(show, shape.keys, key)))
        if shape.is_set:
            if any(entries[key]):
                yield _make_value(name, True, units)
            continue
        value = formatter.format_entry(shape.name, shown_value(shape, entries[key], show))
        parts: Mapping[str, Any] = vars(value) if isinstance(value, Record) else {"": value}
        for part, cell in parts.items():
            yield _make_value(f"{name}.{part}" if part else name, cell, units)


def list_share_values(provider: Provider, units: TokenUnits) -> list[MetricValue]:
    """Return what a provider's shares are worth, and their part of the pool. Ranges have none."""
    if provider.has_ranges:
        return []
    [stake] = provider.list_stakes()
    try:
        worth = run_now(provider.remove(stake, stake.size)).gets
    except GrailError as error:
        problem = f"the app would reject a withdrawal now: {error.args[0]}"
        getters = [partial(_raise_unknown, problem)] * 2
    else:
        getters = [partial(int, amount) for amount in worth]
    values = []
    for token, get_value in zip(provider.market.pair, getters, strict=True):
        denomination = units.get_denomination(token.fe)
        scale = units.make_amount_unit(denomination)
        values.append(
            MetricValue("worth_of_shares", get_value, scale, denomination.name, is_personal=True)
        )
    share = provider.shares / max(provider.all_shares, provider.shares)
    return [*values, MetricValue("share_of_pool", lambda: share, PERCENT, is_personal=True)]


def _raise_unknown(problem: str) -> int:
    raise InvalidInput(problem)


def _make_value(name: str, value: Any, units: TokenUnits, coin: str = "") -> MetricValue:
    scale = NO_UNIT
    if isinstance(value, FormattedAmount):
        scale = units.make_amount_unit(value.token)
        value = value.units
    elif isinstance(value, FormattedPrice):
        scale = MetricUnit.from_price_scale(value.scale)
        value = value.value
    elif type(value) not in (int, bool):
        value = format_field_value(value)
    return MetricValue(name, lambda: value, scale, coin=coin, is_personal=True, is_stored=True)
