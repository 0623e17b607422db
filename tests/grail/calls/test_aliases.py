"""A standard name does what the earlier name does, and a name with another meaning gets a hint."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext

import pytest
from drivers import shell

import grail
from grail.errors import InvalidInput, LimitMissed, Unavailable, WrongArguments
from grail.verification.program import Counterexample, Story

pytestmark = pytest.mark.filterwarnings("error::DeprecationWarning")

EARLIER_NAMES = {"min_out": "least", "max_in": "most"}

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
        return step.action != "put" or self.count == step.args.min_out == step.given.min_out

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
def test_a_limit_holds_under_either_name(network, *, method, arguments, keyword, met, missed):
    trade = getattr(network.wallet("alice"), method)
    earlier_keyword = EARLIER_NAMES[keyword]
    for name in (keyword, earlier_keyword):
        with pytest.raises(LimitMissed):
            trade("POOL", **arguments, **{name: missed})
    with pytest.raises(WrongArguments):
        trade("POOL", **arguments, **{keyword: met, earlier_keyword: met})
    assert not trade("POOL", **arguments, **{earlier_keyword: met}, once="key").earlier
    assert trade("POOL", **arguments, **{keyword: met}, once="key").earlier


def test_a_minimum_of_zero_keeps_the_default_protection(network):
    alice = network.wallet("alice")
    with pytest.raises(grail.Refused) as caught:
        alice.swap("POOL", "GOLD", 10**8, min_out=0)
    assert caught.value.rule == "PriceUnfair"
    with pytest.raises(WrongArguments):
        alice.swap("POOL", "GOLD", 1_000, min_out=0, least=0)


def test_wait_takes_a_timeout(network):
    receipt = network.wallet("alice").pay(5_000, network.wallet("bob"))
    assert network.wait(receipt, timeout=5) == network.wait(receipt, seconds=5) == 1
    with pytest.raises(Unavailable) as by_timeout:
        network.wait(receipt, 2, timeout=0)
    with pytest.raises(Unavailable) as by_seconds:
        network.wait(receipt, 2, seconds=0)
    assert str(by_timeout.value) == str(by_seconds.value)
    with pytest.raises(WrongArguments):
        network.wait(receipt, 1, 5, timeout=5)


def test_each_receipt_has_a_summary(network):
    alice = network.wallet("alice")
    swap = alice.swap("POOL", "GOLD", 1_000)
    for receipt in (swap, *swap.steps, alice.pay(1_000, network.wallet("bob"))):
        assert receipt.summary == receipt.told != ""


def test_a_mnemonic_restores_a_wallet_and_stays_out_of_errors(chain):
    alice = chain.wallet("alice")
    mnemonic = alice.mnemonic()
    assert mnemonic == alice.words()
    assert chain.restore("again", mnemonic=mnemonic).address == alice.address
    with pytest.raises(WrongArguments) as caught:
        chain.restore("third", mnemonic, mnemonic=mnemonic)
    assert mnemonic[:15] not in f"{caught.value} {caught.value.hint}"


def test_asyncio_has_the_standard_names(chain):
    async def trade():
        network = grail.aio(chain)
        alice = await network.wallet("alice")
        assert alice.mnemonic() == alice.words()
        receipt = await alice.swap("POOL", "GOLD", 1_000, min_out=900)
        assert await network.tx_status(receipt) == await network.fate(receipt)

    asyncio.run(trade())


def test_proofs_read_args_and_report_counterexamples():
    report = grail.verify(Counter)
    assert report.invariants is report.promises
    assert report.invariants["stores_its_argument"].verdict == "proved"
    broken = report.invariants["argument_is_small"]
    assert broken.counterexample is broken.story
    assert type(broken.counterexample) is Counterexample is Story


def test_an_app_keeps_its_own_names(network):
    alice = network.wallet("alice")
    app = alice.deploy(Counter, timeout=7)
    alice.use(app.put, min_out=3)
    assert (app.state.timeout, app.state.count) == (7, 3)


@pytest.mark.usefixtures("chain")
@pytest.mark.parametrize(
    ("command", "option", "earlier_option", "missed"),
    [
        ("swap POOL GOLD 1000", "--min-out", "--least", "2000"),
        ("swap POOL GOLD --buy 1000", "--max-in", "--most", "500"),
        ("pool add POOL 1000 1000", "--min-out", "--least", "2000"),
        ("pool remove POOL 1000", "--min-out", "--least", "900 2000"),
    ],
)
def test_a_command_takes_either_option_but_not_both(command, option, earlier_option, missed):
    def run_with(options):
        return shell.grail(*f"{command} --wallet alice {options}".split())

    standard = run_with(f"{option} {missed}")
    assert standard.returncode == 3
    assert standard.stderr == run_with(f"{earlier_option} {missed}").stderr
    both = run_with(f"{option} {missed} {earlier_option} {missed}")
    assert both.returncode == 2
    assert earlier_option in both.stderr


def test_a_command_prints_the_same_under_either_name(chain):
    alice = chain.wallet("alice")
    txid = str(alice.pay(5_000, chain.wallet("bob")).txid)
    assert shell.told("tx-status", txid) == shell.told("fate", txid)
    for name in ("mnemonic", "words"):
        assert shell.grail("wallet", name, "--wallet", "alice").stdout.strip() == alice.mnemonic()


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
