"""A desk's rules, its orders and its keeper, in a simulation and on a chain."""

import asyncio

import pytest
from drivers.programs import keeping_in
from scenarios.desk_world import RESERVE
from scenarios.keeper_world import example, killed_at

import grail
from grail import SATS
from grail.draft.app_call import AppOnChain
from grail.draft.escrow import Terms
from grail.errors import InvalidInput, LimitMissed, Unavailable, Unsatisfied
from grail.payments.prepared_call import SignatureNeeded
from grail_enclave.rules.final_rules import HEIGHT_WINDOW


def test_L13_an_order_gets_its_limit_to_the_unit(scene):
    quote = scene.quote()
    greedy, exact = scene.place(min_out=quote + 1), scene.place(min_out=quote)
    with pytest.raises(Unsatisfied, match="less than its limit"):
        scene.dora.use(scene.desk.app.fill([greedy], scene.x))
    assert not scene.serve()
    assert [*map(scene.desk.status, (greedy, exact))] == [("open", 0), ("filled", quote)]
    assert scene.bob.balance().units(scene.y) == quote


def test_L13_fills_end_and_refunds_begin_with_the_block_of_the_expiry(scene):
    app, dora = scene.desk.app, scene.dora
    order = scene.place(blocks=1)
    assert order.expires == scene.net.height + 2
    assert app.preview(dora, app.fill([order], scene.x)).gets == {"sats": 1_500}
    scene.net.mine()
    with pytest.raises(Unsatisfied, match="not expired"):
        dora.use(app.refund([order]))
    assert not scene.serve()
    scene.net.mine()
    with pytest.raises(Unsatisfied, match="has expired"):
        dora.use(app.fill([order], scene.x))
    assert not scene.serve()
    assert scene.states(order) == ["refunded"]
    assert scene.bob.balance().units(scene.x) == RESERVE


def test_L13_an_old_height_fills_no_expired_order(chain, monkeypatch):
    expired, current = chain.place(blocks=2), chain.place(blocks=2)
    chain.net.mine_to(expired.expires)
    monkeypatch.setattr(AppOnChain, "height", expired.expires - HEIGHT_WINDOW)
    with pytest.raises(Unsatisfied, match="has expired"):
        chain.dora.use(chain.desk.app.fill([expired], chain.x))
    chain.dora.use(chain.desk.app.fill([current], chain.x))


def test_L13_only_the_owner_cancels_and_gets_the_tip_back(scene):
    order = scene.place()
    with pytest.raises(Unsatisfied, match="only its owner"):
        scene.dora.use(scene.desk.cancel(order))
    receipt = scene.bob.use(scene.desk.cancel(str(order.handle)), once="cancel")
    assert receipt.gets["X"] == 100_000
    assert receipt.gets["sats"] >= 1_500
    assert scene.bob.use(scene.desk.cancel(order), once="cancel").earlier
    assert scene.states(order) == ["cancelled"]


def test_L14_a_keeper_gets_no_token_and_the_remainder_stays(scene):
    sizes = 100_001, 33_333, 7_777
    orders = [scene.place(units) for units in sizes]
    total = scene.quote(sum(sizes))
    due = [units * total // sum(sizes) for units in sizes]
    with scene.dora.keep() as keeper:
        example("orders")(keeper, scene.net, scene.pool.name)
        keeper.step()
    assert [scene.desk.status(order).amount_out for order in orders] == due
    assert scene.desk.app.state.holds["Y"] == total - sum(due) > 0

    scene.alice.place(scene.desk.sell(scene.y, 50_000))
    scene.net.mine()
    assert not scene.serve()
    assert not scene.desk.orders()
    assert scene.desk.app.state.holds["Y"] == total - sum(due)
    assert scene.dora.balance().units(scene.x) == scene.dora.balance().units(scene.y) == 0


def test_L14_a_fill_takes_no_other_token_of_an_order(scene):
    app, x, y, shares = scene.desk.app, scene.x, scene.y, scene.pool.token
    order = scene.place()
    scene.alice.place(scene.desk.sell(y, 5_000))
    scene.net.mine()
    [opposite] = scene.desk.orders(scene.alice)
    for orders, token in ([order, opposite], x), ([order], y), ([opposite], shares):
        with pytest.raises(Unsatisfied):
            scene.dora.use(app.fill(orders, token))


def test_L15_orders_that_cannot_be_filled_block_nobody(scene):
    app, x, y = scene.desk.app, scene.x, scene.y
    scene.alice.place(app, {x: 5, SATS: 1_500}, least=2**64 - 1, expires=2**64 - 1)
    scene.alice.place(app, {x: 5_000, y: 5_000, SATS: 1_500}, least=1, expires=0)
    scene.alice.place(app, {x: 5_000}, least=1, expires=2**64 - 1)  # without a tip
    large = scene.place(RESERVE // 20, min_out=RESERVE // 21)
    order = scene.place()
    assert not scene.serve()
    assert scene.states(large, order) == ["open", "filled"]
    assert sorted(o.state for o in scene.desk.history("alice")) == ["open", "open", "refunded"]


def test_L15_cheap_orders_do_not_drain_the_keeper(chain):
    dora = chain.dora
    dora.pay(dora.balance().sats - 30_000, chain.alice)
    start = dora.balance().sats
    with chain.desk.serve(dora.keep()) as keeper:
        cheap = [chain.place(tip=500) for _ in range(3)]
        assert chain.states(*cheap) == ["filled", "open", "open"]
        assert dora.balance().sats >= start * 0.9
        assert {type(failure.error) for failure in keeper.errors} == {InvalidInput}
        assert chain.states(chain.place(tip=3_000)) == ["filled"]
        chain.desk.serve(keeper, reserve=0)
        assert chain.states(chain.place(tip=500), *cheap) == ["filled"] * 4


def test_serving_a_desk_again_replaces_only_its_own_handlers(sim):
    other = grail.OrderDesk.deploy(sim.net, sim.alice, sim.pool)
    with other.serve(sim.desk.serve(sim.dora.keep())) as keeper:
        sim.desk.serve(keeper, min_tip=5_000)
        receipt = sim.bob.place(other.sell(sim.x, 100_000))
        assert sim.states(sim.place()) == ["open"]
        assert other.status(receipt).state == "filled"


def test_L16_a_repeat_with_a_key_is_the_first_order(scene):
    desk, bob = scene.desk, scene.bob
    first = desk.sell(scene.x, 100_000)
    bob.place(first, once="order")
    scene.alice.swap(scene.pool, scene.x, 10**8)
    scene.net.mine()
    assert bob.place(desk.sell(scene.x, 100_000), once="order").earlier
    assert [(order.least, order.expires) for order in desk.orders()] == [
        (first.least, first.expires)
    ]
    with pytest.raises(InvalidInput):
        bob.place(desk.sell(scene.x, 100_001), once="order")


def test_L16_an_interrupted_order_is_finished_with_its_first_limit(chain):
    first = chain.desk.sell(chain.x, 100_000)
    with killed_at("publish"), pytest.raises(Unavailable):
        chain.bob.place(first)
    chain.alice.swap(chain.pool, chain.x, 10**8)
    chain.place()
    assert [order.least for order in chain.desk.orders()] == [first.least]


def test_L16_an_order_that_is_prepared_again_keeps_its_limit_and_is_placed_once(scene):
    desk = scene.desk
    carol, sign = scene.import_carol()
    terms = desk.sell(scene.x, 100_000)
    first = carol.prepare.place(terms)
    scene.alice.swap(scene.pool, scene.x, 10**8)
    scene.net.mine(3)
    second = carol.prepare.place(desk.sell(scene.x, 100_000))
    carol.submit(sign(second.psbt))
    assert carol.submit(sign(first.psbt)).earlier
    scene.net.mine()
    [order] = desk.orders()
    assert (order.least, order.expires) == (terms.least, terms.expires)
    for fact in (order.least, order.expires, order.tip, order.cancel_until):
        assert f"{fact:,}" in second.summary
        assert f"{fact:,}" in str(second.rows)
    assert "Bitcoin Core" in second.summary

    carol.submit(sign(carol.prepare.place(desk.sell(scene.x, 100_000)).psbt))
    assert desk.orders()[1].least < terms.least


def test_the_web_uis_rows_have_the_terms_too_and_end_with_the_fee(chain):
    carol, _ = chain.import_carol()
    with pytest.raises(SignatureNeeded) as caught:
        carol.place(chain.desk.sell(chain.x, 100_000))
    assert caught.value.btc_rows == caught.value.prepared.rows
    assert caught.value.btc_rows[-1][0] == "miners' fee"


def test_an_order_that_is_signed_too_late_is_not_sent(scene):
    carol, sign = scene.import_carol()
    prepared = carol.prepare.place(scene.desk.sell(scene.x, 100_000, blocks=2))
    scene.net.mine(2)
    with pytest.raises(LimitMissed):
        carol.submit(sign(prepared.psbt))
    again = carol.prepare.place(scene.desk.sell(scene.x, 100_000, blocks=2))
    assert scene.states(carol.submit(sign(again.psbt))) == ["open"]


def test_L17_a_desk_that_the_user_has_not_chosen_is_never_used(chain):
    net = chain.net
    desk_class = grail.OrderDesk.make_class(grail.Pool)
    fields = {"token0": chain.x, "token1": chain.y, "exchange": chain.pool}
    other = chain.dora.deploy(desk_class(**fields), name="GIFT")
    net.mine()
    assert grail.OrderDesk(net, chain.pool).contract == chain.desk.contract
    chain.bob.place(grail.OrderDesk(net, "GIFT").sell(chain.x, 100_000))
    assert not grail.OrderDesk(net, chain.pool).orders()
    grail.OrderDesk(net, "GIFT").remember()
    assert grail.OrderDesk(net, chain.pool.name).contract == other.contract
    with pytest.raises(InvalidInput):
        chain.desk.status(chain.bob.place(grail.OrderDesk(net, chain.pool).sell(chain.x, 100_000)))


def test_L17_a_desk_with_other_tokens_than_its_exchange_is_rejected(sim):
    desk_class = grail.OrderDesk.make_class(grail.Pool)
    app = sim.dora.deploy(desk_class(token0=sim.y, token1=sim.x, exchange=sim.pool))
    with pytest.raises(InvalidInput, match="other tokens"):
        grail.OrderDesk(sim.net, app)


def test_L17_a_desk_with_other_tokens_than_its_exchange_fails_verification(chain):
    desk_class = grail.OrderDesk.make_class(grail.Pool)
    app = chain.dora.deploy(desk_class(token0=chain.y, token1=chain.x, exchange=chain.pool))
    with pytest.raises(InvalidInput, match="other tokens"):
        chain.net.verify_app(app, grail.Pool)


@pytest.mark.parametrize("blocks", [1, 144], ids=["by a call", "by a take-back"])
def test_an_owner_cancels_with_only_seed_words_and_the_desks_id(chain, tmp_path, blocks):
    chain.place(delay=144)
    chain.net.travel(blocks)
    net = keeping_in(tmp_path / "new machine", chain.net)
    bob = net.restore("bob", chain.bob.mnemonic())
    desk = grail.OrderDesk(net, str(chain.desk.contract))
    [order] = desk.orders(bob)
    bob.use(desk.cancel(order))
    assert bob.balance(chain.x) == RESERVE


def test_a_new_machine_opens_a_desk_by_its_class_while_the_operators_are_down(chain, tmp_path):
    order = chain.place()
    chain.net.network.kill("operator-01")
    try:
        net = keeping_in(tmp_path / "new machine", chain.net)
        desk = grail.OrderDesk(net, str(chain.desk.contract), grail.Pool)
        assert [each.handle for each in desk.orders()] == [order.handle]
    finally:
        chain.net.network.restart("operator-01")


def test_an_owner_is_led_to_a_take_back_if_the_deploy_was_undone(chain):
    net, bob, dora = chain.net, chain.bob, chain.dora
    desk = grail.OrderDesk.deploy(net, dora, chain.pool)
    [main_utxo] = net.session.ledger.holders(desk.contract.nft)
    bob.place(desk.sell(chain.x, 100_000, delay=144))
    dora.spend_twice(next(r for r in net.receipts if r.txid == main_utxo.outpoint.txid))
    net.travel(146)
    with pytest.raises(InvalidInput) as caught:
        desk.orders(bob)
    assert f'net.app("{desk.contract}"); wallet.take_back(' in caught.value.hint
    app = net.app(str(desk.contract))
    bob.take_back(app, app.positions[0])
    assert bob.balance(chain.x) == RESERVE


def test_a_cancel_becomes_a_take_back_and_names_the_height_before(scene):
    net, desk, bob = scene.net, scene.desk, scene.bob
    usual = scene.place()
    assert usual.take_back_at == usual.expires + 1_008
    order = scene.place(delay=144)
    net.travel(order.cancel_until - 1 - net.height)
    with net.undo():
        bob.use(desk.cancel(order))
    for blocks in (1, 34):
        net.travel(blocks)
        with pytest.raises(InvalidInput, match=f"{order.take_back_at:,}"):
            bob.use(desk.cancel(order))
    net.mine()
    receipt = bob.use(desk.cancel(order), once="back")
    assert "cannot be shown" not in repr(receipt)
    assert bob.use(desk.cancel(order), once="back").earlier
    assert [each.state for each in desk.history(bob)] == ["open", "taken back"]
    assert [each.handle for each in desk.history(limit=1)] == [order.handle]
    assert bob.balance().units(scene.x) == RESERVE - usual.amount_in


def test_a_forged_order_is_in_nobodys_history(chain, monkeypatch):
    order = chain.place()
    forged = Terms(chain.bob.script, (0, 1, 10**6), 144, chain.alice.inner.account.internal_key)
    monkeypatch.setattr(Terms, "of", lambda *_, **__: forged)
    chain.alice.place(chain.desk.sell(chain.x, 100_000))
    assert chain.desk.history(chain.bob) == [order]


def test_an_undone_order_says_so(scene):
    with scene.net.undo():
        receipt = scene.bob.place(scene.desk.sell(scene.x, 100_000))
    assert scene.desk.status(receipt) == ("undone", 0)
    for no_order in (scene.bob.pay(5_000, scene.dora), f"{'ab' * 32}:0", 7):
        with pytest.raises(InvalidInput):
            scene.desk.status(no_order)


def test_a_front_runner_cannot_set_the_limit_of_a_market_order(chain, monkeypatch):
    chain.alice.swap(chain.pool, chain.x, RESERVE // 12)
    monkeypatch.setattr(chain.net.session.outbox, "get", lambda _: None)  # as on another machine
    with pytest.raises(LimitMissed):
        chain.desk.sell(chain.x, 100_000)


@pytest.mark.parametrize("step", ["sign", "publish"])
def test_after_a_kill_the_next_keeper_fills_the_order(chain, step):
    order, quote = chain.place(), chain.quote()
    with killed_at(step) as steps:
        chain.serve()
    assert step in steps
    with chain.desk.serve(chain.dora.keep()) as keeper:
        chain.net.mine(3)
    assert (chain.desk.status(order), keeper.errors) == (("filled", quote), [])
    assert chain.bob.balance().units(chain.y) == quote


def test_a_keeper_goes_on_after_a_reorg(chain):
    with chain.desk.serve(chain.dora.keep()) as keeper:
        first = chain.place()
        chain.net.mine()
        chain.net.reorg(2, drop=[first.handle.txid])
        second = chain.place(50_000)
        chain.net.mine(2)
    assert (chain.states(first, second), keeper.errors) == (["filled", "filled"], [])
    paid = sum(order.amount_out for order in chain.desk.history())
    assert chain.bob.balance().units(chain.y) == paid


def test_a_keeper_that_loses_a_race_reports_no_error(scene, monkeypatch):
    orders = [scene.place(), scene.place(50_000)]
    use = scene.dora.use

    def lose(call, **options):
        scene.alice.use(scene.desk.app.fill(orders, scene.x))
        return use(call, **options)

    monkeypatch.setattr(scene.dora, "use", lose)
    assert not scene.serve()
    assert scene.states(*orders) == ["filled", "filled"]


def test_a_desk_works_with_async_wallets(chain):
    async def trade():
        net, bob = grail.aio(chain.net), grail.aio(chain.bob)
        deployed = await grail.OrderDesk.deploy(net, bob, chain.pool.name)
        desk = await grail.OrderDesk(net, chain.pool.name)
        assert desk.contract == deployed.contract != chain.desk.contract
        receipt = await bob.place(await desk.sell(chain.x, 100_000))
        await net.mine()
        await bob.use(desk.cancel((await desk.orders(bob))[0]))
        return await desk.status(receipt)

    assert asyncio.run(trade()) == ("cancelled", 0)


def test_a_desk_is_verified_by_its_exchanges_class_and_keeps_its_id(chain):
    members = chain.net.verify_app(chain.desk, grail.Pool).members
    assert [member.written_as for member in members] == ["OrderDesk", "Pool"]
    released = "ac67952ba3347d708c72055fab497e49f20cec410316bfc542a6d9d6e2759025"
    assert chain.desk.contract.vk.hex() == released


@pytest.mark.filterwarnings("ignore:the earlier desk")
def test_a_fork_cancels_the_orders_of_all_desks_of_an_exchange(chain):
    for units in 100_000, 200_000, 300_000:
        desk = grail.OrderDesk.deploy(chain.net, chain.bob, chain.pool.name)
        chain.bob.place(desk.sell(chain.x, units))
        chain.net.mine()
    fork = grail.simulate(fork=chain.net)
    bob, forked_desk = fork.wallet("bob"), grail.OrderDesk(fork, chain.pool.name)
    assert forked_desk.contract == desk.contract
    orders = forked_desk.orders(bob)
    assert [order.amount_in for order in orders] == [100_000, 200_000, 300_000]
    for order in orders:
        assert order.amount_in in bob.use(forked_desk.cancel(order)).gets.values()
        assert forked_desk.status(order).state == "cancelled"


def test_a_fork_fills_the_orders_of_its_network(chain):
    order = chain.place()
    fork = grail.simulate(fork=chain.net)
    desk = grail.OrderDesk(fork, chain.desk.contract)
    assert desk.history() == [order]
    with desk.serve(fork.wallet("dora").keep()):
        fork.mine()
    assert desk.status(order) == ("filled", chain.quote())
