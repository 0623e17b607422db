"""Calls one metric with a user's arguments, as a view method is called."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from numbers import Integral
from typing import Any

from grail.client.metrics.moments import read_signed_value
from grail.client.metrics.results import explain_missing
from grail.client.metrics.source import MetricSource
from grail.client.metrics.specs import MetricSpec, Role, Subject
from grail.client.metrics.values import Value
from grail.client.prices.declarations import Pair
from grail.contract.datatypes.abi.composites import GuardedCoinsType
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.execution.price import SignedPrice
from grail.errors import InvalidInput, WrongArguments
from grail.user_input.amount_text import AmountText
from grail.user_input.short_repr import format_input
from grail.wallet.amount_formatter import SHARES
from grail.wallet.amount_reader import parse_amount


def call_metric(
    name: str, args: Sequence[object], kwargs: Mapping[str, object], source: MetricSource
) -> Value:
    """Return a metric's present value. Raises `InvalidInput`, and whatever the metric raises."""
    evaluator = source.evaluator
    if (spec := evaluator.metrics.get(name)) is None:
        raise InvalidInput(f"{name} needs the app's class", hint=explain_missing(source))
    values = _bind_arguments(spec, args, kwargs)
    moment = source.read_now()
    arguments = {}
    for parameter, role in spec.roles.items():
        with prefix_errors(name, parameter):
            if isinstance(role, Pair) and parameter not in values:
                arguments[parameter] = evaluator.get_price(moment, role)
            else:
                arguments[parameter] = _read_argument(source, role, values[parameter])
    return evaluator.run(spec, moment, arguments)


def _bind_arguments(
    spec: MetricSpec, args: Sequence[object], kwargs: Mapping[str, object]
) -> Mapping[str, object]:
    values = dict(zip(spec.roles, args, strict=False)) | dict(kwargs)
    required = (name for name, role in spec.roles.items() if not isinstance(role, Pair))
    problems = [f"{name} is missing" for name in required if name not in values]
    problems += [f"{name} is unknown" for name in kwargs if name not in spec.roles]
    if len(values) < len(args) + len(kwargs):
        problems.append("got too many arguments")
    if problems:
        hint = f"call {spec.name}({', '.join(spec.roles)}); only a standing price may be omitted"
        raise WrongArguments(f"{spec.name}: {', '.join(problems)}", hint=hint)
    return values


def _read_argument(source: MetricSource, role: Role, value: object) -> Any:
    reader = source.reader
    if isinstance(role, Pair):
        return _read_price(source, role, value)
    if role is Subject.TOKEN:
        return reader.token(value)
    if role is Subject.OWNER:
        return reader.owner(value)
    if role is Subject.SHARES:
        return _read_shares(source, value)
    type_ = GuardedCoinsType((source.evaluator.description.coins[role].name,), (role,))
    [handle] = reader._read_coins(type_, value)  # noqa: SLF001 -- as for a view method
    return source.find_coin(handle)


def _read_price(source: MetricSource, pair: Pair, value: object) -> int:
    feed = source.reader.prices
    if isinstance(value, SignedPrice):
        return read_signed_value(value)
    if isinstance(value, str) and "per" in value.split():
        return source.reader.amounts.read_price(value, None, list(map(feed.get_token, pair)))
    raise InvalidInput(
        f"got {format_input(value)}, expected a price",
        hint=f'write "NUMBER {feed.format_pair(pair)}", or pass the result of oracle.sign',
    )


def _read_shares(source: MetricSource, value: object) -> int:
    """Read a number of shares, or else count those of a wallet."""
    reader = source.reader
    if isinstance(value, Integral):
        if int(value) < 0:
            raise InvalidInput(f"got {value}, expected 0 or more shares")
        return int(value)
    if isinstance(value, str) and (text := AmountText.from_text(value)):
        own_token = reader.prices.get_token(SHARES)
        return parse_amount(reader.amounts.labels, text, [own_token]).units
    return source.count_shares(reader.owner(value))
