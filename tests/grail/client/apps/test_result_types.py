"""A handle without the app's class decodes the owners and tokens that methods return."""

from typing import Annotated, NamedTuple

import pytest

import grail
from grail import U64, Length, Map, Owner, PooledApp, Token, action
from grail.bitcoin.addresses import to_address
from grail.client.async_app import AsyncDeployedApp
from grail.contract.compiled import app_bytes

UNUSED = [to_address(b"\x00\x14" + bytes([n]) * 20, "bcrt") for n in range(5)]
"""Addresses that a wallet cannot recognize from the chain."""


class Lot(NamedTuple):
    price: U64
    seller: Owner


class Registry(PooledApp):
    admin: Owner

    @action
    def claim(self, tx):
        self.admin = tx.sender


class Market(PooledApp):
    registry: Registry
    featured: Lot
    heir: Owner | None
    lots: Map[U64, Lot]
    tokens: Map[U64, Token]
    visits: U64 = 0

    def from_record(self):
        return self.featured.seller

    def from_optional(self):
        return self.heir

    def from_map(self, key: U64):
        return self.lots[key].seller

    def from_argument(self, lot: Lot):
        return lot.seller

    def from_list(self, lots: Annotated[list[Lot], Length(1)]):
        return lots[0].seller

    def from_other_app(self):
        return self.registry.admin

    def currency(self, key: U64):
        return self.tokens[key]

    def large_number(self, n: U64):
        return n << 210

    @action
    def visit(self, _tx):
        self.visits += 1


@pytest.fixture(scope="module")
def deployed():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        gold = alice.issue(1, "GOLD").token
        registry = alice.deploy(Registry(admin=net.wallet("bob")))
        market = Market(
            featured=Lot(5, UNUSED[0]),
            heir=UNUSED[1],
            lots={1: Lot(5, UNUSED[2])},
            tokens={1: gold},
            registry=registry,
        )
        yield net, alice.deploy(market)


def ask_from_another_machine(net, app, method, arguments):
    """Call a view method with nothing but the description that hosts serve."""
    local = app.inner.description
    published = app_bytes.parse(app_bytes.serialize(local), local.compiled.bundle)
    handle = AsyncDeployedApp(net.session, published, app.contract)
    return net.portal.call(handle.ask, method, arguments, {})


@pytest.mark.parametrize(
    ("method", "arguments", "expected"),
    [
        ("from_record", [], UNUSED[0]),
        ("from_optional", [], UNUSED[1]),
        ("from_map", [1], UNUSED[2]),
        ("from_argument", [Lot(5, UNUSED[3])], UNUSED[3]),
        ("from_list", [[Lot(5, UNUSED[4])]], UNUSED[4]),
        ("from_other_app", [], "bob"),
        ("currency", [1], "GOLD"),
        ("large_number", [1], 1 << 210),
    ],
)
def test_another_machine_decodes_a_result_as_the_class_does(deployed, method, arguments, expected):
    net, app = deployed
    result = ask_from_another_machine(net, app, method, arguments)
    assert result == expected
    assert type(result) is type(getattr(app, method)(*arguments))


def test_the_deploying_machine_tells_nobody_from_zero(deployed):
    net, app = deployed
    assert str(net.connect().app(app.contract).from_map(2)) == "nobody"
