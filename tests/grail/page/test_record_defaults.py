"""Forms are prefilled with the defaults of a record's class, and show a record by its fields."""

from dataclasses import dataclass, field
from enum import Enum
from typing import Annotated, NamedTuple

import pytest
from scenarios.page_world import Served

import grail
from grail import NOBODY, U64, Length, Map, Owner


class Side(Enum):
    BUY = 0
    SELL = 1


class Fee(NamedTuple):
    rate: U64 = 3579
    to: Owner = NOBODY


LOW_FEE = Fee(7)


@dataclass(frozen=True)
class Order:
    price: U64
    fee: Fee
    rebate: Fee = LOW_FEE
    side: Side = Side.SELL
    computed: Fee = field(default_factory=lambda: Fee(1))


class Entry(NamedTuple):
    side: Side
    price: U64


class Book(grail.PooledApp):
    total: U64 = 0
    entries: Map[U64, Entry] = Map(capacity=3)

    @grail.action
    def put(self, tx, order: Order, override: Fee = LOW_FEE):  # noqa: ARG002
        self.total += order.price + override.rate

    @grail.action
    def charge(self, tx, fees: Annotated[list[Fee], Length(1, 1)], extra: Fee | None = None):  # noqa: ARG002
        self.entries[1] = Entry(Side.SELL, fees[0].rate)
        if extra is not None:
            self.total += extra.rate


@pytest.fixture(scope="module")
def served():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as server:
        net.wallet("alice").deploy(Book(), name="BOOK")
        yield server


def fetch_schemas(served, name):
    [action] = [action for action in served.get("apps/BOOK")["actions"] if action["name"] == name]
    return [parameter["schema"] for parameter in action["parameters"]]


def read_defaults(schema):
    return [read_defaults(child) for child in schema["children"]] or schema["default"]


def test_the_outermost_default_applies(served):
    order, override = map(read_defaults, fetch_schemas(served, "put"))
    assert order == [None, ["3579", ""], ["7", ""], "SELL", [None, None]]
    assert override == ["7", ""]


def test_lists_and_optional_records_are_prefilled_but_none_stays_the_default(served):
    fees, extra = fetch_schemas(served, "charge")
    assert read_defaults(fees) == [["3579", ""]]
    assert (read_defaults(extra), read_defaults(extra["when_set"])) == ([None, None], ["3579", ""])
    assert served.http.get(served.url + "apps/BOOK").text.count('value="3579"') == 3


def test_the_defaults_are_valid_arguments_and_a_write_shows_its_fields(served):
    fee = {"rate": "3579", "to": ""}
    arguments = {"fees": [fee], "extra": fee}
    preview = served.post("apps/BOOK/preview/charge", wallet="alice", arguments=arguments)
    assert dict(preview["rows"])["entries[1]"].endswith("side SELL, price 3,579")
