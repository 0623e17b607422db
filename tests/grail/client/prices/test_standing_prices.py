"""A wallet as an oracle. Most tests run in a simulation and on a chain."""

import asyncio
import copy
import gc
import json
import pickle
import weakref
from dataclasses import replace

import pytest
from drivers.programs import another, keeping_in
from sample_apps.pawnshop import Pawnshop, open_pawnshop

import grail
from grail.bitcoin.network import SIGNET
from grail.client.guards.trade_limits import CAUSE_PRICE_MOVED
from grail.client.prices import records
from grail.client.prices.declarations import Pair
from grail.errors import DecodeError, InvalidInput, NotOnThisNetwork, TooNew, Unsatisfied
from grail.simulation.engine.arguments import SimulatedReader

PAIR = Pair("gold", "usd")

on_chain = pytest.mark.parametrize("net", ["chain"], indirect=True)
in_simulation = pytest.mark.parametrize("net", ["simulation"], indirect=True)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        open_pawnshop(net)
        yield net


@pytest.fixture(scope="module")
def simulation():
    sim = grail.simulate()
    open_pawnshop(sim)
    return sim


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    network = request.getfixturevalue(request.param)
    with network.undo():
        yield network


@pytest.fixture
def shop(net):
    return net.app("SHOP")  # on a chain, without its class


@pytest.fixture
def alice(net):
    return net.wallet("alice")


@pytest.fixture
def olga(net):
    return net.wallet("olga")


def get_feed(net, app):
    if net.name == "simulation":
        return SimulatedReader(net.world, app._deployed).prices
    return app.inner.reader.prices


def list_past_cents(net, app):
    feed = get_feed(net, app)
    states = range(1, len(app.history()) + 1)
    return [feed.read_prices_at(number).get(PAIR, 0) // 10**8 for number in states]


def test_calls_and_views_get_a_fresh_signature_at_each_block(net, shop, alice, olga):
    net.mine(3)
    assert shop.value(2) == 4_000
    height = net.height
    olga.set_price(shop, " 12.5  USD\tper GOLD\n")
    assert net.height == height
    alice.use(shop.borrow("10 USD", 1))
    assert shop.state.last == 1_250


def test_a_preview_keeps_no_old_price(net, shop, alice, olga):
    preview = shop.preview(alice, shop.borrow("15 USD", 1))
    olga.set_price(shop, "10 USD per GOLD")
    with pytest.raises(Unsatisfied, match="too little gold"):
        alice.use(preview)
    olga.set_price(shop, "20 USD per GOLD")
    net.mine(2)
    assert alice.use(preview).gets["USD"] == 1_500


def test_together_keeps_no_old_price(net, shop, alice, olga):
    block = alice.together()
    block.use(shop.borrow("15 USD", 1))
    olga.set_price(shop, "10 USD per GOLD")
    with pytest.raises(Unsatisfied, match="too little gold"):
        block.send()
    with alice.together() as block:
        block.use(shop.borrow("5 USD", 1))
        net.mine(2)
    assert shop.state.last == 1_000


def test_slippage_limits_a_moved_price_and_names_it_as_the_cause(shop, alice, olga):
    preview = shop.preview(alice, shop.sell(1))
    block = alice.together()
    block.use(shop.sell(1))
    olga.set_price(shop, "19 USD per GOLD")
    for send in (lambda: alice.use(preview), block.send):
        with pytest.raises(grail.Refused, match=CAUSE_PRICE_MOVED):
            send()
    assert alice.use(preview, slippage="6%").gets["USD"] == 1_900


def test_an_explicit_price_wins(shop, alice):
    with pytest.raises(Unsatisfied, match="another oracle"):
        alice.use(shop.borrow(1, 1, grail.Oracle().sign(shop, "20 USD per GOLD")))


def test_once_pays_once_at_any_price(shop, alice, olga):
    alice.use(shop.borrow("15 USD", 1), once="loan")
    olga.set_price(shop, "1 USD per GOLD")
    assert alice.use(shop.borrow("15 USD", 1), once="loan").earlier


def test_a_repeated_together_pays_once_at_any_price(shop, alice, olga):
    for price in ("20 USD per GOLD", "30 USD per GOLD"):
        olga.set_price(shop, price)
        with alice.together(once="loan") as block:
            block.use(shop.borrow("15 USD", 1))
    assert block.receipt.earlier
    assert shop.state.holds["GOLD"] == 1


def test_a_wrong_price_sets_nothing(shop, olga):
    wrong_prices = [
        *(20, 20.0, None, "", "20", "20 USD", "20 per GOLD", "20 units per GOLD", "20 USD per"),
        *("0 USD per GOLD", "-1 USD per GOLD", "nan USD per GOLD", f"{10**12} USD per GOLD"),
        *("1 GOLD per USD", "1 USD per BTC", "1 USD per USD", "1 EUR per GOLD"),
    ]
    calls = [[], ["5 USD per GOLD", "6 USD per GOLD"], ["5 USD per GOLD", 6]]
    for prices in calls + [[price] for price in wrong_prices]:
        with pytest.raises(InvalidInput):
            olga.set_price(shop, *prices)
    assert shop.value(1) == 2_000


def test_only_the_oracle_sets_a_price(shop, alice):
    for wallet in (alice, grail.simulate().wallet("olga")):
        with pytest.raises(InvalidInput):
            wallet.set_price(shop, "99 USD per GOLD")
    assert shop.value(1) == 2_000


def test_a_new_deploy_has_no_price_and_its_error_names_the_pair(shop, alice, olga):
    second = alice.deploy(Pawnshop(gold="GOLD", usd="USD", oracle="olga"))
    with pytest.raises(InvalidInput, match="price is missing") as caught:
        second.value(1)
    assert "USD per GOLD" in caught.value.hint
    olga.set_price(second, "1 USD per GOLD")
    assert (shop.value(1), second.value(1)) == (2_000, 100)


def test_a_deploy_rejects_an_oracle_that_is_no_wallet_here(alice):
    address = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
    for oracle in ("olgo", "SHOP", address, grail.simulate().wallet("olga")):
        with pytest.raises(InvalidInput, match="oracle"):
            alice.deploy(Pawnshop(gold="GOLD", usd="USD", oracle=oracle))


@in_simulation
def test_a_price_ends_with_its_oracle(net, shop, alice):
    preview = shop.preview(alice, shop.borrow(1, 1))
    net.set(shop, oracle=alice)
    with pytest.raises(InvalidInput, match="price is missing"):
        alice.use(preview)
    alice.set_price(shop, "3 USD per GOLD")
    assert shop.value(1) == 300


def test_an_undo_restores_the_price(net, shop, olga):
    with net.undo():
        olga.set_price(shop, "1 USD per GOLD")
        assert shop.value(1) == 100
    assert shop.value(1) == 2_000


def test_a_keeper_sees_a_price_at_the_next_block(net, shop, alice, olga):
    keeper = alice.keep()

    @keeper.on_block
    def borrow_when_cheap():
        if shop.value(1) < 1_000 and not shop.state.last:
            alice.use(shop.borrow(1, 1))

    olga.set_price(shop, "5 USD per GOLD")
    assert shop.state.last == 0
    net.mine()
    keeper.stop()
    assert (shop.state.last, list(keeper.errors)) == (500, [])


@on_chain
def test_an_async_wallet_is_an_oracle(net):
    async def run():
        async_net = grail.aio(net)
        alice, olga = await async_net.wallet("alice"), await async_net.wallet("olga")
        shop = await alice.deploy(Pawnshop(gold="GOLD", usd="USD", oracle=olga))
        await olga.set_price(shop, "7 USD per GOLD")
        await alice.use(shop.borrow(1, 1))
        return (await shop.state).last

    assert asyncio.run(run()) == 700


def borrow_at_falling_prices(shop, alice, olga):
    alice.use(shop.borrow(1, 1))
    olga.set_price(shop, "15 USD per GOLD")
    olga.set_price(shop, "10 USD per GOLD")
    alice.use(shop.borrow(1, 1))
    olga.set_price(shop, "5 USD per GOLD")


def test_each_past_state_has_the_price_that_its_action_used(net, shop, alice, olga):
    borrow_at_falling_prices(shop, alice, olga)
    assert list_past_cents(net, shop) == [action.state.last for action in shop.history()]


@in_simulation
def test_copies_and_pickles_have_their_own_prices(net, shop):
    for other in (net.copy(), copy.deepcopy(net), pickle.loads(pickle.dumps(net))):
        twin = other.app("SHOP")
        assert twin.value(1) == 2_000
        other.wallet("olga").set_price(twin, "1 USD per GOLD")
        assert (twin.value(1), shop.value(1)) == (100, 2_000)


@in_simulation
def test_a_backtest_rejects_a_hook_that_sets_the_originals_price(net, shop, alice, olga):
    alice.create_pool("GOLD", 900, "USD", 10**7, name="POOL")
    with pytest.raises(InvalidInput, match="own simulation"):
        grail.compare(
            [net.app("POOL")],
            grail.random_walk(2, volatility=0.02, seed=1),
            on_step=lambda *_: olga.set_price(shop, "1 USD per GOLD"),
        )


@in_simulation
@pytest.mark.parametrize(
    ("first", "past", "now"), [(None, [0, 2_000, 1_000], 500), (1, [0, 2_000], 2_000)]
)
def test_a_replay_gives_the_prices_to_the_namesake(net, shop, first, past, now):
    borrow_at_falling_prices(shop, net.wallet("alice"), net.wallet("olga"))
    with grail.local(1, 1, automine=True, proofs=False) as real:
        assert not pickle.loads(pickle.dumps(net)).replay(real, first).apps_with_new_oracles
        twin = real.app("SHOP")
        assert (list_past_cents(real, twin), twin.value(1)) == (past, now)
        before_loan = grail.simulate(fork=real, height=twin.history()[1].height - 1)
        assert before_loan.app("SHOP").value(1) == 2_000
        real.wallet("olga").set_price(twin, "2 USD per GOLD")
        assert (twin.value(1), shop.value(1)) == (200, 500)


@on_chain
def test_a_fork_has_its_own_prices_of_its_own_time(net, shop, alice, olga):
    height = net.height
    net.mine()
    olga.set_price(shop, "10 USD per GOLD")
    assert grail.simulate(fork=net, height=height).app("SHOP").value(1) == 2_000
    fork = grail.simulate(fork=net)
    twin = fork.app("SHOP")
    assert twin.value(1) == 1_000
    fork.wallet("olga").set_price(twin, "99 USD per GOLD")
    assert (twin.value(1), shop.value(1)) == (9_900, 1_000)
    signed = get_feed(fork, twin).sign(twin.borrow.method, ["price"])
    with pytest.raises(Unsatisfied, match="another app"):
        alice.use(shop.borrow(1, 1, **signed))


@on_chain
def test_a_pickled_fork_lacks_the_key_and_takes_a_new_oracle(net):
    fork = pickle.loads(pickle.dumps(grail.simulate(fork=net)))
    twin = fork.app("SHOP")
    with pytest.raises(InvalidInput, match="key of olga"):
        twin.value(1)
    fork.set(twin, oracle=fork.wallet("mine"))
    fork.wallet("mine").set_price(twin, "3 USD per GOLD")
    assert twin.value(1) == 300


@on_chain
def test_a_reorganisation_brings_no_old_price_back(net, shop, alice, olga):
    receipt = alice.use(shop.borrow(1, 1))
    olga.set_price(shop, "10 USD per GOLD")
    net.reorg(1, drop=[receipt])
    assert shop.value(1) == 1_000
    net.mine()
    alice.use(shop.borrow(1, 1))
    assert list_past_cents(net, shop) == [0, 2_000, 1_000]


@on_chain
def test_a_signed_price_stays_valid_for_its_blocks(net, shop, olga):
    signed = get_feed(net, shop).sign(shop.borrow.method, ["price"])
    olga.set_price(shop, "10 USD per GOLD")
    assert shop.value(1, **signed) == 2_000
    net.mine()
    with pytest.raises(Unsatisfied, match="an old price") as rejected:
        shop.value(1, **signed)
    assert "height" in rejected.value.hint


@on_chain
def test_another_program_moves_the_price_and_another_machine_cannot(net, shop, alice, tmp_path):
    assert shop.value(1) == 2_000
    program = another(net)
    program.wallet("olga").set_price(program.app("SHOP"), "10 USD per GOLD")
    machine = keeping_in(tmp_path, net)
    namesake = machine.wallet("olga")
    with pytest.raises(InvalidInput, match="not the oracle"):
        namesake.set_price(machine.app(shop.contract, Pawnshop), "99 USD per GOLD")
    with pytest.raises(InvalidInput, match="another machine"):
        alice.deploy(Pawnshop(gold="GOLD", usd="USD", oracle=namesake))
    assert shop.value(1) == 1_000


def test_a_network_signs_a_price_once_in_a_block(net, shop):
    [price] = get_feed(net, shop).read_standing().values()

    def sign():
        return get_feed(net, net.app("SHOP"))._backend.sign(price, names_token=False)

    signed = sign()
    assert sign() is signed
    net.mine()
    assert sign().at == signed.at + 1


def test_an_oracles_key_ends_with_its_simulation(simulation):
    sim = pickle.loads(pickle.dumps(simulation))
    signer = weakref.ref(get_feed(sim, sim.app("SHOP")).derive_signer("olga"))
    assert signer() is not None
    del sim
    gc.collect()
    assert signer() is None


@on_chain
def test_only_regtest_has_standing_prices(net, shop, monkeypatch):
    feed = get_feed(net, shop)
    [price] = feed.read_standing().values()
    with monkeypatch.context() as patch:
        patch.setattr(net.session, "network", replace(net.session.network, chain=SIGNET))
        for use_key in (
            lambda: feed.derive_signer("olga"),
            lambda: feed.plan_change("olga", ["1 USD per GOLD"]),
            lambda: feed._backend.sign(price, names_token=False),
        ):
            with pytest.raises(NotOnThisNetwork, match="regtest"):
                use_key()


@on_chain
def test_the_file_has_only_public_values_and_the_newest_changes(net, shop, olga, monkeypatch):
    monkeypatch.setattr(records, "MAX_STORED_CHANGES", 1)
    olga.set_price(shop, "1 USD per GOLD")
    stored = json.loads(net.session.store.read(records.make_file_name(shop.contract)))
    key = get_feed(net, shop).derive_signer("olga").key
    price = ["gold", "usd", 10**10, net.token("GOLD").fe, "olga", key]
    assert stored == {"format": 1, "changes": [[1, net.height, [price]]]}


@on_chain
@pytest.mark.parametrize(
    ("raw", "error"),
    [(b"", DecodeError), (b'{"format":1}', DecodeError), (b'{"format":2}', TooNew)],
)
def test_an_unreadable_file_gives_no_price_and_is_kept(net, shop, olga, raw, error):
    name = records.make_file_name(shop.contract)
    net.session.store.write(name, raw)
    with pytest.raises(error):
        shop.value(1)
    with pytest.raises(error):
        olga.set_price(shop, "1 USD per GOLD")
    assert net.session.store.read(name) == raw
