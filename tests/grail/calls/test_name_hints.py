"""Standard names work in the same way on each network, and other tools' names get a hint."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext

import pytest
from drivers import shell

import grail
from grail.errors import InvalidInput, LimitMissed, Unavailable, WrongArguments
from grail.verification.program import Counterexample

each_trade = pytest.mark.parametrize(
    ("method", "arguments", "keyword", "met", "missed"),
    [
        ("swap", {"give": "GOLD", "amount": 1_000}, "min_out", 900, 2_000),
        ("swap", {"give": "GOLD", "buy": 1_000}, "max_in", 1_100, 500),
        ("add_liquidity", {"a": 1_000, "b": 1_000}, "min_out", 900, 2_000),
        ("remove_liquidity", {"shares": 1_000}, "min_out", (900, 900), (900, 2_000)),
    ],
)


class Counter(grail.PooledApp):
    timeout: grail.U64
    count: grail.U64 = 0

    @grail.action
    def put(self, tx, min_out: grail.U64):
        tx.require(min_out > 0)
        self.count = min_out

    @grail.invariant
    def stores_its_argument(self, step) -> bool:
        return step.action != "put" or self.count == step.args.min_out

    @grail.invariant
    def argument_is_small(self, step) -> bool:
        return step.action != "put" or step.args.min_out < 5


def create_pool(network):
    alice = network.wallet("alice")
    alice.issue(10**9, "GOLD")
    alice.issue(10**9, "USD")
    alice.create_pool("GOLD", 10**6, "USD", 10**6, name="POOL")
    return network


@pytest.fixture(scope="module")
def shared_chain():
    with grail.local(1, 1, proofs=False, automine=True) as network:
        yield create_pool(network)


@pytest.fixture
def chain(shared_chain, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(shared_chain))
    with shared_chain.undo():
        yield shared_chain


@pytest.fixture(params=["simulation", "chain"])
def network(request):
    if request.param == "chain":
        return request.getfixturevalue("chain")
    return create_pool(grail.simulate())


@each_trade
def test_a_trade_keeps_its_limit(network, *, method, arguments, keyword, met, missed):
    trade = getattr(network.wallet("alice"), method)
    with pytest.raises(LimitMissed):
        trade("POOL", **arguments, **{keyword: missed})
    assert not trade("POOL", **arguments, **{keyword: met}, once="key").earlier
    assert trade("POOL", **arguments, **{keyword: met}, once="key").earlier


def test_a_minimum_of_zero_keeps_the_default_slippage(network):
    alice = network.wallet("alice")
    quote = network.pool("POOL").quote("GOLD", 1_000)
    alice.swap("POOL", "GOLD", 10**6, min_out=0)
    with pytest.raises(grail.errors.LimitMissed):
        alice.swap(quote, min_out=0)


def test_wait_takes_a_timeout(network):
    receipt = network.wallet("alice").pay(5_000, network.wallet("bob"))
    assert network.wait(receipt, timeout=5) == 1
    with pytest.raises(Unavailable):
        network.wait(receipt, 2, timeout=0)


def test_each_receipt_has_a_summary(network):
    alice = network.wallet("alice")
    swap = alice.swap("POOL", "GOLD", 1_000)
    for receipt in (swap, *swap.steps, alice.pay(1_000, network.wallet("bob"))):
        assert receipt.summary


def test_a_mnemonic_restores_a_wallet(chain):
    alice = chain.wallet("alice")
    mnemonic = alice.mnemonic()
    assert chain.restore("again", mnemonic=mnemonic).address == alice.address


def test_asyncio_has_the_standard_names(chain):
    async def trade():
        network = grail.aio(chain)
        alice = await network.wallet("alice")
        assert alice.mnemonic() == chain.wallet("alice").mnemonic()
        receipt = await alice.swap("POOL", "GOLD", 1_000, min_out=900)
        assert (await network.tx_status(receipt)).confirmations == 1

    asyncio.run(trade())


def test_proofs_read_args_and_report_counterexamples():
    report = grail.verify(Counter)
    assert report.invariants["stores_its_argument"].verdict == "proved"
    broken = report.invariants["argument_is_small"]
    assert type(broken.counterexample) is Counterexample


def test_an_app_keeps_its_own_names(network):
    alice = network.wallet("alice")
    app = alice.deploy(Counter, timeout=7)
    alice.use(app.put, min_out=3)
    assert (app.state.timeout, app.state.count) == (7, 3)


@pytest.mark.usefixtures("chain")
@pytest.mark.parametrize(
    ("command", "option", "missed"),
    [
        ("swap POOL GOLD 1000", "--min-out", "2000"),
        ("swap POOL GOLD --buy 1000", "--max-in", "500"),
        ("pool add POOL 1000 1000", "--min-out", "2000"),
        ("pool remove POOL 1000", "--min-out", "900 2000"),
    ],
)
def test_a_command_keeps_its_limit(command, option, missed):
    assert shell.grail(*f"{command} --wallet alice {option} {missed}".split()).returncode == 3


def test_commands_print_a_status_and_a_mnemonic(chain):
    alice = chain.wallet("alice")
    txid = str(alice.pay(5_000, chain.wallet("bob")).txid)
    assert shell.told("tx-status", txid)["txid"] == txid
    assert shell.grail("wallet", "mnemonic", "--wallet", "alice").stdout.strip() == alice.mnemonic()


def test_a_name_with_another_meaning_leads_to_ours(network):
    alice = network.wallet("alice")
    with pytest.raises(WrongArguments, match="patience"):
        alice.swap("POOL", "GOLD", 1_000, timeout=60)
    with pytest.raises(AttributeError, match="raise_fee"):
        alice.bump_fee()


def test_an_async_wallet_gives_the_same_hints(chain):
    alice = chain.wallet("alice").inner
    with pytest.raises(TypeError, match="patience"):
        chain.portal.call(alice.swap, "POOL", "GOLD", 1_000, timeout=60)
    with pytest.raises(AttributeError, match="raise_fee"):
        alice.bump_fee()


@pytest.mark.parametrize("base", [grail.App, grail.Contract])
def test_an_identifier_can_be_subclassed_only_without_actions(base):
    subclass = type("Labelled", (base,), {})
    for parent in (base, subclass):
        with pytest.raises(InvalidInput, match="PooledApp"):
            type("Mistaken", (parent,), {"put": Counter.put})
