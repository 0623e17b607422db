"""The handle of an exchange, and the fields that a handle's members hide."""

import asyncio
import inspect
import warnings
from functools import partial

import pytest
from scenarios.page_world import Amm

import grail
from grail import U64, Map, Owner, action
from grail.client.guards.name_clashes import AppWarning
from grail.errors import InvalidInput


class OwnMembers(Amm):
    quote: U64 = 7

    def reserves(self) -> U64:
        return self.quote + 1


class Hidden(grail.PooledApp):
    positions: Map[Owner, U64] = Map(capacity=2)
    waiting: U64 = 1
    height: U64 = 2
    network: U64 = 3
    actions: U64 = 4
    name: U64 = 5

    @action
    def enter(self, tx):
        self.positions[tx.sender] = 1


class Counted(grail.PooledApp):
    name: U64 = 1
    height: U64 = 2
    positions: U64 = 0

    class Seat(grail.Guarded):
        owner: Owner

    @action
    def enter(self, tx):
        tx.open(self.Seat(owner=tx.sender))
        self.positions += 1


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        alice.issue(10**9, "GOLD")
        alice.issue(10**9, "USD", decimals=2)
        alice.create_pool("GOLD", 10**6, "USD", 4 * 10**6, name="POOL")
        yield net


def deploy_exchange(net, cls):
    exchange = cls(token0="GOLD", token1="USD")
    return net.wallet("alice").deploy(exchange, amount0=10**6, amount1=4 * 10**6)


@pytest.mark.parametrize("is_built_in", [True, False])
def test_a_handle_follows_the_trades_that_a_snapshot_misses(net, is_built_in):
    alice = net.wallet("alice")
    pool = net.app("POOL") if is_built_in else deploy_exchange(net, Amm)
    snapshot = net.pool(pool)
    kept_quote = pool.quote
    assert pool.reserves == snapshot.reserves
    usd = 4 * 10**6 - alice.swap(pool, "GOLD", 50_000).amount_out
    assert pool.reserves == {"GOLD": 1_050_000, "USD": usd}
    assert pool.reserves[net.token("USD")] == usd
    assert pool.price_of("GOLD") == pytest.approx(usd / 100 / 1_050_000)
    quote = kept_quote("GOLD", 1_000)
    assert quote.amount_out < snapshot.quote("GOLD", 1_000).amount_out
    assert alice.swap(quote).amount_out == quote.amount_out
    assert pool.quote("USD", buy=500).amount_out == 500
    assert type(snapshot.reserves) is dict
    assert "snapshot" in str(snapshot)
    assert "snapshot" in snapshot._repr_html_()


def test_the_members_have_signatures_and_completions(net):
    pool = net.app("POOL")
    for name in ("quote", "price_of"):
        expected = inspect.signature(getattr(net.pool(pool), name))
        assert inspect.signature(getattr(pool, name)) == expected
    assert {"quote", "price_of", "reserves"} <= {*dir(pool), *pool._list_completions(".")}
    with pytest.raises(AttributeError, match="price_of"):
        _ = pool.price


@pytest.mark.parametrize("net", ["chain"], indirect=True)
def test_reserves_are_awaited_in_asynchronous_programs(net):
    async def read_reserves():
        return await grail.aio(net.app("POOL")).reserves

    assert asyncio.run(read_reserves()) == net.pool("POOL").reserves


def test_the_own_members_of_a_class_win(net):
    app = deploy_exchange(net, OwnMembers)
    assert app.reserves() == 8
    assert app.price_of("GOLD") == pytest.approx(0.04)
    with pytest.raises(AttributeError, match=r"(?s)app.state.quote.*net.pool\(app\).quote"):
        _ = app.quote


def test_a_member_that_hides_a_field_is_reported(net):
    app = net.wallet("alice").deploy(Hidden())
    assert not hasattr(app, "quote")
    names = "positions", "waiting", "height", "network", "actions", "name"
    for name in names:
        is_meaningless = name in ("positions", "waiting")
        expect = (
            partial(pytest.raises, InvalidInput)
            if is_meaningless
            else partial(pytest.warns, AppWarning)
        )
        with expect(match=f"app.state.{name}"):
            getattr(app, name)
    with warnings.catch_warnings(action="error"):
        net.wallet("alice").use(app.enter())
        assert "Hidden" in app._repr_html_()
        assert net.wallet("alice").deploy(Hidden(), name="NAMED").name == "NAMED"
        for name in names:
            getattr(net.app("POOL"), name)


def test_a_correct_read_of_a_member_that_hides_a_field_is_silent(net):
    with warnings.catch_warnings(action="error", category=AppWarning):
        app = net.wallet("alice").deploy(Counted(), name="Counted")
        assert app.name == "Counted"
        assert len(app.positions) == app.state.positions == 0
        assert "height" in dict(inspect.getmembers(app))
