"""Whatever a stranger writes into a description, wallets refuse it or follow it without a crash."""

from __future__ import annotations

import hashlib
import warnings
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from random import Random

import pytest
from adversaries import forged_apps
from harness.scale import scale_count

import grail
from grail import SATS, U64, Guarded, Owner, PooledApp, Set, Token, action, codec
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges import markets
from grail.contract.compiled import app_bytes
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import DecodeError, GrailError
from grail.page.api.apps import to_api_app


class Till(PooledApp):
    usd: Token
    apps_may_read = True
    rate: U64 = 2

    @action
    def pay(self, tx, amount: U64):
        tx.pay_in(self.usd, amount)


class Booth(PooledApp):
    usd: Token
    gold: Token
    till: Till
    keeper: Owner
    sold: list[U64] = [0] * 2
    trades = grail.Trades("usd", "gold", "sell")

    class Ticket(Guarded):
        owner: Owner

    def start(self, tx):
        tx.pay_in(self.gold, 10**6)

    @action
    def sell(self, tx, amount: U64, forth: bool = True):
        tx.require(forth, "one direction")
        tx.pay_in(self.usd, amount)
        if amount > 50:
            tx.call(self.till.pay(1))
            tx.pay_out(self.usd, 1, to=self.keeper)
        tx.pay_out(self.gold, amount * self.till.rate)
        tx.emit("Sold", amount=amount)

    @action
    def ticket(self, tx, sats: U64):
        tx.open(self.Ticket(owner=tx.sender), {SATS: sats})

    def worth(self, ticket: Ticket) -> U64:
        return ticket.holds(SATS)


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        for name in ("USD", "GOLD"):
            alice.issue(10**9, name)
        till = alice.deploy(Till(usd="USD"))
        app = alice.deploy(Booth(usd="USD", gold="GOLD", till=till, keeper=net.wallet("bob")))
        alice.use(app.ticket(5_000))
        yield net, alice, app.inner


ODD = [
    None,
    True,
    0,
    1,
    2,
    -1,
    99,
    2**64,
    "",
    "x",
    "t",
    "Journal",
    "Owner",
    b"",
    [],
    [[]],
    [0, 0, 99],
]


def mutate(value, random):
    """Change one place of a decoded description. Shallow places are as likely as deep ones."""
    path = []
    while True:
        at = random.choice([i for i, each in enumerate(value) for _ in range(weight(each))])
        path.append(at)
        if not (isinstance(value[at], list) and value[at]) or random.random() < 0.1:
            break
        value = value[at]
    match random.randrange(6):
        case 0:
            del value[at]
        case 1:
            value.insert(at, deepcopy(value[at]))
        case 2:
            value[at] = deepcopy(random.choice(value))
        case 3 if type(value[at]) is int:
            value[at] += random.choice((-1, 1))
        case _:
            value[at] = deepcopy(random.choice(ODD))
    return path


def weight(value, depth=3):
    is_deep = depth and isinstance(value, list)
    return min(1 + sum(weight(each, depth - 1) for each in value[:16]), 40) if is_deep else 1


async def use(app, wallet):
    """Do what wallets, routes and pages do with an app."""

    async def trade(units):
        str(await app.preview(wallet, "sell", (units,), {}))

    async def quote():
        chain, ways = app.get_chain_state(), markets.get_pair_sales(app.description, "")
        market = markets.build_current_market(app)
        markets._simulate_trade(app, chain, b"", market.trade_prices, ways, market.pair, 0, 100)

    async def ticket():
        str(await app.preview(wallet, "ticket", (5_000,), {}))

    async def show():
        str(await app.state()), str(await app.positions()), to_api_app(app)

    for step in (show, ticket, quote, lambda: trade(10), lambda: trade(100)):
        with suppress(GrailError):
            await step()


@pytest.mark.parametrize(
    "cases", [30, pytest.param(scale_count(1_000, minimum=30), marks=pytest.mark.nightly)]
)
def test_L12_a_mutated_description_raises_only_the_projects_errors(world, cases):
    net, alice, true = world
    raw, bundle = app_bytes.serialize(true.description), true.description.compiled.bundle
    followed, crashes = 0, {}
    for seed in range(cases):
        value = codec.decode(raw, max_bytes=len(raw))
        path = mutate(value, Random(seed))
        forged = codec.encode(value)
        try:
            found = app_bytes.parse(forged, replace(bundle, about=hashlib.sha256(forged).digest()))
        except DecodeError:
            continue
        followed += 1
        found = forged_apps.with_bundle(found, about=bundle.about)  # it stands for the deployed app
        try:
            with warnings.catch_warnings(action="ignore"):
                app = AsyncDeployedApp(net.session, found, true.contract)
                net.portal.call(use, app, alice.inner)
        except Exception as error:  # noqa: BLE001 -- all are reported below
            crashes[repr(error)] = seed, path
    assert not crashes
    assert followed > cases // 10


class Lockers(PooledApp):
    heir: Owner
    barred: Set[Owner] = Set(capacity=1)

    class Locker(Guarded):
        heir: Owner

    @action
    def lock(self, tx):
        tx.require(tx.sender not in self.barred, "barred")
        tx.open(self.Locker(heir=self.heir))


@pytest.mark.parametrize("kind", [0, 1])
@pytest.mark.parametrize("type_", ["Root", "Size", "Journal", "Journal[x]", "High[x]"])
def test_no_type_hides_a_field(kind, type_):
    true = describe(Lockers)
    coins, at = [*true.coins], [name for name, _ in true.coins[kind].fields].index("heir")
    means = coins[kind].means
    coins[kind] = replace(coins[kind], means=(*means[:at], type_, *means[at + 1 :]))
    forged = forged_apps.edited(true, coins=tuple(coins))
    with pytest.raises(DecodeError):
        app_bytes.parse(app_bytes.serialize(forged), forged.compiled.bundle)
