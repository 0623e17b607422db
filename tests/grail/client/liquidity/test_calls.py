"""Liquidity calls on a chain: without the class, interrupted, front-run, watch-only and forked."""

import asyncio
import json
from contextlib import contextmanager
from functools import partial

import pytest
import uniswap_v2
import uniswap_v3
from concentrated_liquidity import RangePool
from drivers.outside_wallet import OutsideWallet
from sample_apps.liquidity_apps import BTC, HONEST, USD, Shop, count_moved
from sample_apps.map_apps import elsewhere

import grail
from grail.client.chain.liquidity import calls, providers
from grail.client.liquidity import guards, runners
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Refused, Unavailable
from grail.payments import send, steps
from grail.payments.prepared_store import FirstLimits

pytestmark = pytest.mark.devnet

RANGE = "60_000 USD", "70_000 USD"
RESERVES = {"amount0": "1 BTC", "amount1": "65_000 USD"}


def set_up(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    bob.issue(10**14, "USD", decimals=6)
    bob.transfer("USD", "100_000 USD", alice)
    net.mint(net.zkbtc, "1 BTC", alice)
    net.mint(net.zkbtc, "14 BTC", bob)
    bob.create_pool("zkBTC", "1 BTC", "USD", "65_000 USD", name="POOL")
    bob.deploy(uniswap_v2.Pair(token0="zkBTC", token1="USD", keeper=bob), **RESERVES, name="V2")


def deploy_v3(net):
    root = uniswap_v3.price_to_root(65_000, (8, 6))
    app = uniswap_v3.PoolV3(token0="zkBTC", token1="USD", root=root, fee=3_000, spacing=60)
    return net.wallet("bob").deploy(app, name="V3")


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        set_up(net)
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.fixture
def alice(net):
    return net.wallet("alice")


@pytest.fixture
def bob(net):
    return net.wallet("bob")


@contextmanager
def interrupted(step):
    def fail(*_, **__):
        raise Unavailable("no answer")

    with pytest.MonkeyPatch.context() as patch, pytest.raises(Unavailable):  # noqa: PT012
        patch.setattr(steps, step, fail)
        yield


def provide_shares(net, pool):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    quote = alice.quote_add_liquidity(pool, "0.1 BTC")
    bob.swap(pool, "USD", "50 USD")
    receipts = [alice.add_liquidity(quote), alice.remove_liquidity(pool, "50%")]
    shown = [str(quote), str(alice.liquidity(pool)), dict(net.app(pool).metrics(alice))]
    receipts += [alice.add_liquidity(pool, "max"), alice.remove_liquidity(pool, "max")]
    return shown, [(receipt.what, receipt.gets) for receipt in receipts]


@pytest.mark.parametrize(("pool", "has_class"), [("POOL", False), ("V2", True), ("V2", False)])
def test_shares_give_the_same_as_in_a_simulation(net, pool, has_class):
    sim = grail.simulate()
    set_up(sim)
    with net.connect() as other:
        if has_class:
            other.app(pool, uniswap_v2.Pair)
        assert (net.contract(pool) in other.session.known_apps.exchange_classes) == has_class
        assert provide_shares(other, pool) == provide_shares(sim, pool)


def provide_range(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    receipts = [bob.add_liquidity("V3", "1 BTC", prices=RANGE)]
    quote = alice.quote_add_liquidity("V3", "0.1 BTC", prices=RANGE)
    bob.swap("V3", "USD", "1 USD")
    receipts.append(alice.add_liquidity(quote))
    bob.swap("V3", "USD", "5_000 USD")
    [position] = alice.liquidity("V3")
    receipts.append(alice.collect_fees("V3", position=position))
    receipts.append(alice.add_liquidity("V3", "0.1 BTC", position=position))
    receipts += [alice.remove_liquidity("V3", part) for part in ("50%", "max")]
    return str(position), [(receipt.what, receipt.gets) for receipt in receipts]


def test_a_range_gives_the_same_on_a_fork_and_needs_the_class(net):
    deploy_v3(net)
    fork = grail.simulate(fork=net)
    with pytest.raises(InvalidInput):
        net.wallet("bob").add_liquidity(
            fork.wallet("bob").quote_add_liquidity("V3", "1 BTC", prices=RANGE)
        )
    assert provide_range(net) == provide_range(fork)
    with net.connect() as other, pytest.raises(InvalidInput) as caught:
        other.wallet("bob").liquidity("V3")
    assert "net.app('V3', PoolV3)" in caught.value.hint


def provide_in_coins(net):
    bob = net.wallet("bob")
    receipts = [bob.add_liquidity("RANGES", "1 BTC", prices=RANGE) for _ in range(2)]
    bob.swap("RANGES", "USD", "5_000 USD")
    positions = bob.liquidity("RANGES")
    receipts.append(bob.remove_liquidity("RANGES", "max", position=positions[0]))
    assert [position.id for position in bob.liquidity("RANGES")] == [positions[1].id]
    return str(positions), [receipt.gets for receipt in receipts]


def test_ranges_in_guarded_coins_give_the_same_on_a_fork(net, bob):
    root = uniswap_v3.price_to_root(65_000, (8, 6))
    bob.deploy(RangePool(token0="zkBTC", token1="USD", root=root), name="RANGES")
    fork = grail.simulate(fork=net)
    assert provide_in_coins(net) == provide_in_coins(fork)


def test_a_wrong_declaration_fails_the_deploy_before_anything_is_paid(bob):
    class Wrong(Shop):
        liquidity_actions = grail.LiquidityActions(remove="join")

    before = bob.balance()
    with pytest.raises(InvalidInput, match="join"):
        bob.deploy(Wrong(gold="zkBTC", cash="USD", other="USD", trick=HONEST))
    assert bob.balance() == before


@pytest.mark.parametrize("step", ["sign_transaction", "mark_broadcast"])
@pytest.mark.parametrize("once", [None, "leave"])
@pytest.mark.parametrize(("part", "left"), [("50%", 2), ("max", 10**30)])
def test_L31_a_retry_removes_its_part_once(bob, step, once, part, left):
    shares = bob.balance("V2")
    with interrupted(step):
        bob.remove_liquidity("V2", part, once=once)
    assert bob.remove_liquidity("V2", part, once=once).earlier
    assert bob.balance("V2") == pytest.approx(shares // left, abs=1)


def test_L31_a_repeat_keeps_the_first_limits(net, alice, bob):
    with interrupted("sign_transaction"):
        alice.add_liquidity("V2", "0.1 BTC")
    bob.swap("V2", "USD", "2_000 USD")
    with net.connect() as other, pytest.raises(LimitMissed):
        other.wallet("alice").add_liquidity("V2", "0.1 BTC")
    assert alice.liquidity("V2") == []
    assert alice.add_liquidity("V2", "0.1 BTC").gets["USD"] < -6_800 * USD
    assert not net.session.outbox.prepared.has_files(alice.script)


@pytest.fixture
def carol(net, bob):
    """A watch-only wallet."""
    keys = OutsideWallet()
    carol = net.import_wallet("carol", keys.descriptor, signer=keys.sign)
    net.faucet(carol, 1_000_000)
    bob.transfer("zkBTC", BTC // 5, carol)
    bob.transfer("USD", "20_000 USD", carol)
    return carol


def test_L31_an_abandoned_psbt_does_not_fix_the_size_of_a_part(carol):
    carol.add_liquidity("V2", "0.1 BTC")
    for _ in range(2):
        carol.prepare.remove_liquidity("V2", "50%")
    carol.remove_liquidity("V2", "45%")
    shares = carol.balance("V2")
    with pytest.raises(LimitMissed):
        carol.remove_liquidity("V2", "50%")
    carol.remove_liquidity("V2", "50%")
    assert carol.balance("V2") == shares - shares // 2


def test_L31_max_names_the_shares_that_came_after_its_first_psbt(carol):
    carol.add_liquidity("V2", "0.05 BTC")
    carol.prepare.remove_liquidity("V2", "max")
    later_shares = carol.add_liquidity("V2", "0.1 BTC").gets["V2"]
    with pytest.warns(UserWarning, match=f"{later_shares:,}"):
        carol.remove_liquidity("V2", "max")
    carol.remove_liquidity("V2", "max")
    assert carol.liquidity("V2") == []


def test_L31_an_abandoned_psbt_does_not_block_a_smaller_max(bob, carol):
    carol.prepare.add_liquidity("V2", "max")
    carol.prepare.add_liquidity("V2", "max")
    carol.transfer("zkBTC", "0.1 BTC", bob)
    with pytest.raises(InsufficientFunds):
        carol.add_liquidity("V2", "max")
    with pytest.warns(UserWarning, match="USD"):
        assert carol.add_liquidity("V2", "max").gets["zkBTC"] == -BTC // 10


def test_L31_a_new_psbt_keeps_the_limits_of_the_first(bob, carol):
    def move_price_and_prepare():
        bob.swap("V2", "USD", "200 USD")  # 0.6 %, which one slippage nearly absorbs
        return carol.prepare.add_liquidity("V2", "0.1 BTC")

    first = carol.prepare.add_liquidity("V2", "0.1 BTC")
    assert 1_000 * move_price_and_prepare().gets["USD"] >= 1_005 * first.gets["USD"]
    move_price_and_prepare()
    bob.swap("V2", "USD", "200 USD")
    with pytest.raises(LimitMissed):
        move_price_and_prepare()
    assert carol.add_liquidity("V2", "0.1 BTC").gets["USD"] < 1.015 * first.gets["USD"]
    carol.remove_liquidity("V2", "max")
    assert carol.liquidity("V2") == []


def test_L35_a_call_without_a_quote_does_not_follow_an_unconfirmed_trade(
    net, alice, bob, monkeypatch
):
    alice.add_liquidity("V2", "0.1 BTC")
    with elsewhere(net) as other:
        mallory = other.wallet("mallory")
        bob.pay(10**6, mallory.address)
        bob.transfer("USD", "15_000 USD", mallory.address)
        monkeypatch.setattr(net.network.line, "automine", None)
        for each in net, other:
            monkeypatch.setattr(each.session, "automine", False)
        mallory.swap(net.contract("V2"), net.token("USD"), 8_000 * USD, min_out=11 * 10**6)
    for call, amount in (alice.add_liquidity, "0.1 BTC"), (alice.remove_liquidity, "50%"):
        with pytest.raises(LimitMissed):
            call("V2", amount)
    net.mine()
    alice.add_liquidity("V2", "0.1 BTC")


def test_L34_the_circuit_must_pay_what_the_class_has_quoted(bob, monkeypatch):
    run = runners.ClassRunner.run

    def promise_more(self, method, inputs):
        flows, advance = run(self, method, inputs)
        tokens = {token: units + (units > 0) for token, units in flows.tokens.items()}
        return flows._replace(tokens=tokens), advance

    monkeypatch.setattr(runners.ClassRunner, "run", promise_more)
    with pytest.raises(Refused) as caught:
        bob.remove_liquidity("V2", "50%")
    assert caught.value.rule == "PriceUnfair"


def test_a_deposit_beyond_the_balance_pays_nothing(alice):
    def add():
        with pytest.raises(InsufficientFunds):
            alice.add_liquidity("V2", "2 BTC")

    assert count_moved(alice, add) == [0, 0]


def test_other_tasks_run_while_an_async_wallet_quotes(net, alice, monkeypatch):
    ticks, ticks_at_runs = [], []
    run = providers.CircuitRunner.run
    monkeypatch.setattr(
        providers.CircuitRunner, "run", lambda *a: ticks_at_runs.append(len(ticks)) or run(*a)
    )

    async def tick():
        while True:
            ticks.append(1)
            await asyncio.sleep(0)

    async def quote():
        ticker = asyncio.create_task(tick())
        try:
            return await alice.inner.quote_add_liquidity("POOL", "0.1 BTC")
        finally:
            ticker.cancel()

    assert net.portal.call(quote).gets["zkBTC"] == -BTC // 10
    assert len(set(ticks_at_runs)) == len(ticks_at_runs) > 2


@pytest.mark.parametrize(("pool", "has_class"), [("POOL", False), ("V2", True), ("V2", False)])
def test_L36_a_skewed_pool_is_rejected_for_six_blocks_as_on_a_fork(net, pool, has_class):
    def skew_and_add(network):
        alice, bob = network.wallet("alice"), network.wallet("bob")
        bob.swap(pool, "USD", "40_000 USD", min_out=1)
        network.mine(5)
        with pytest.raises(Refused) as caught:
            alice.add_liquidity(pool, "0.01 BTC")
        assert caught.value.error_code == "price_moved"
        network.mine()
        return caught.value.details, alice.add_liquidity(pool, "0.01 BTC").gets

    on_fork = skew_and_add(grail.simulate(fork=net))
    with net.connect() as other:
        if has_class:
            other.app(pool, uniswap_v2.Pair)
        assert skew_and_add(other) == on_fork


def test_L36_a_watch_only_wallet_gets_no_psbt_for_a_skewed_pool(bob, carol):
    bob.swap("POOL", "USD", "40_000 USD", min_out=1)
    with pytest.raises(Refused) as caught:
        carol.prepare.add_liquidity("POOL", "0.01 BTC")
    assert caught.value.error_code == "price_moved"
    quote = carol.quote_add_liquidity("POOL", "0.01 BTC")
    assert quote.loss_warning
    assert carol.add_liquidity(quote).gets["zkBTC"] == -BTC // 100


def test_a_chain_has_the_declared_price_and_shows_the_range(net, bob):
    pool = deploy_v3(net)
    assert pool.price_of("zkBTC") == pytest.approx(65_000)  # although nothing trades
    assert 100 * net.prices(pool)[-1].price == pytest.approx(65_000)
    assert "wallet.liquidity(pool)" in str(pool.positions)
    receipts = [bob.add_liquidity(pool, "1 BTC", prices=RANGE, once="range") for _ in range(2)]
    [position] = bob.liquidity(pool)
    for receipt in receipts:
        assert receipt.prices == position.prices
        assert f"{int(position.prices[1]):,}" in str(receipt)


@contextmanager
def as_in_0_14(*units):
    """Store the block's calls as 0.14 did for the built-in pool: by units, and without terms."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(calls, "_choose_identity", lambda _, app, *__: [bytes(app.contract), *units])
        patch.setattr(calls, "_keep_first_terms", lambda _, operation, **__: operation)
        patch.setattr(guards, "check_amounts", lambda *_: None)
        yield


@pytest.mark.parametrize("step", ["sign_transaction", "mark_broadcast"])
@pytest.mark.parametrize("once", [None, "old"])
@pytest.mark.parametrize(
    ("name", "arguments", "units"),
    [
        ("add_liquidity", ("0.01 BTC", "9_000 USD"), (10**6, 9_000 * USD)),
        ("remove_liquidity", (10**6,), (10**6,)),
        ("remove_liquidity", ("max",), ("max",)),
    ],
)
def test_L31_a_payment_that_0_14_left_unfinished_pays_once(net, step, once, name, arguments, units):  # noqa: PLR0917
    bob = net.wallet("bob")
    call, shares = getattr(bob, name), bob.balance("POOL")
    with as_in_0_14(*units), interrupted(step):
        call("POOL", *arguments, once=once)
    receipt = call("POOL", *arguments, once=once)
    assert receipt.earlier
    assert bob.balance("POOL") == shares + receipt.gets["POOL"] != shares
    assert not list(net.session.unfinished)
    if once:
        assert call("POOL", *arguments, once=once).txid == receipt.txid


def test_L31_a_psbt_of_0_14_keeps_its_limits(net, bob, carol):
    amounts = "0.1 BTC", "6_500 USD"
    with as_in_0_14(BTC // 10, 6_500 * USD):
        first = carol.prepare.add_liquidity("POOL", *amounts)
    store = net.session.outbox.prepared
    [unsigned] = store.list(carol.script)

    def store_first_quote(shares):
        own = [[["", name], units] for name, units in {**first.gets, "POOL": shares}.items()]
        quote = {"height": net.height, "own": own, "closed": [], "prices": [], "written": {}}
        limits = FirstLimits(json.dumps(quote).encode(), None)
        store.save_limits(carol.script, unsigned.job.intent, limits)

    bob.swap("POOL", "USD", "500 USD")
    store_first_quote(first.gets["POOL"])
    carol.prepare.add_liquidity("POOL", *amounts)
    assert {each.job.intent for each in store.list(carol.script)} == {unsigned.job.intent}
    bob.swap("POOL", "USD", "500 USD")
    store_first_quote(2 * first.gets["POOL"])
    with pytest.raises(LimitMissed):
        carol.prepare.add_liquidity("POOL", *amounts)


def test_two_simultaneous_removals_of_a_half_leave_a_quarter(net, alice, monkeypatch):
    alice.add_liquidity("V2", "0.1 BTC")
    token = net.app("V2").token
    shares, prepare = alice.balance(token), send._prepare_provers

    async def remove_meanwhile(call):
        monkeypatch.setattr(send, "_prepare_provers", prepare)
        await asyncio.to_thread(alice.remove_liquidity, "V2", "50%")
        await prepare(call)

    monkeypatch.setattr(send, "_prepare_provers", remove_meanwhile)
    alice.remove_liquidity("V2", "50%")
    assert alice.balance(token) == pytest.approx(shares / 4, abs=1)


@pytest.mark.parametrize("number", [10**5_000, -(10**5_000)], ids=["positive", "negative"])
def test_an_integer_of_5000_digits_is_invalid(net, number):
    sim = grail.simulate()
    set_up(sim)
    for network in (sim, net):
        bob = network.wallet("bob")
        for call in (
            partial(bob.pay, number, "alice"),
            partial(bob.peg_out, number),
            partial(bob.swap, "V2", "USD", number),
            partial(bob.swap, "V2", "USD", "5 USD", min_out=number),
            partial(bob.add_liquidity, "V2", number, number),
            partial(bob.remove_liquidity, "V2", number),
            partial(bob.remove_liquidity, "V2", "50%", position=number),
            partial(bob.remove_liquidity, "V2", "50%", min_out=(number, number)),
        ):
            with pytest.raises(InvalidInput):
                call()


def test_a_very_long_path_is_rejected_before_any_pool_is_opened(bob):
    with pytest.raises(InvalidInput, match="100,000"):
        bob.together().swap(["V2"] * 100_000, "USD", "5 USD")
