"""An order has a swap's guard and its "max", says why it waits, and stays in sight."""

import asyncio
import re

import pytest
from drivers.programs import keeping_in
from scenarios.desk_world import RESERVE
from scenarios.keeper_world import killed_at

import grail
from grail.calls.user_warnings import MaxWarning
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Refused, Unavailable
from grail.payments.desk_choice import make_choice_path


@pytest.mark.parametrize("size", [10 * RESERVE, "max"])
def test_a_market_order_at_an_unfair_price_is_rejected(scene, size):
    with pytest.raises(Refused) as caught:
        scene.alice.place(scene.desk.sell(scene.x, size))
    assert caught.value.rule == "PriceUnfair"
    assert not scene.desk.orders()
    least = int(caught.value.hint.partition("min_out=")[2].partition(",")[0])
    scene.alice.place(scene.desk.sell(scene.x, size, min_out=least))
    scene.net.mine()
    assert not scene.serve()
    assert [order.state for order in scene.desk.history()] == ["filled"]


@pytest.mark.parametrize("limit", [{"slippage": "25%"}, {"min_out": 0}], ids=str)
def test_a_market_order_that_loses_a_fifth_needs_a_stated_limit(scene, limit):
    with pytest.raises(Refused) as caught:
        scene.place(RESERVE // 4, slippage="15%")
    assert int(caught.value.details["loss_bps"]) == pytest.approx(2_000, abs=10)
    order = scene.place(RESERVE // 4, **limit)
    assert not scene.serve()
    assert scene.states(order) == ["filled"]


@pytest.mark.parametrize(
    ("units", "limit"),
    [
        (100_000, {"price": "0.75 Y"}),
        (100_000, {"price": "0.01 Y"}),
        (100_000, {"min_out": 75_000}),
        (RESERVE, {"price": "0.45 Y"}),  # its price impact is above the limit's gap
    ],
    ids=str,
)
@pytest.mark.filterwarnings("ignore:min_out=996 is far below")  # a slippage of 99 %
def test_a_stop_loss_is_rejected_and_its_hint_sells_at_once(scene, units, limit):
    with pytest.raises(Refused) as caught:
        scene.place(units, **limit)
    assert caught.value.error_code == "crossed_limit"
    assert caught.value.details["quote"] == str(scene.quote(units))
    assert not scene.desk.orders()
    slippage = int(re.search(r"slippage=(\d+)", caught.value.hint)[1])
    assert scene.place(units, slippage=slippage).state == "open"


def test_a_repeat_gets_its_receipt_although_the_market_has_crossed_its_limit(scene):
    def place():
        return scene.bob.place(scene.desk.sell(scene.x, 100_000, price="1.05 Y"), once="key")

    place()
    scene.alice.swap(scene.pool, scene.y, RESERVE, min_out=1)
    scene.net.mine()
    assert place().earlier


def test_a_signer_is_not_asked_again_for_a_limit_that_the_market_has_left_behind(scene):
    carol, sign = scene.import_carol()
    carol.prepare.place(scene.desk.sell(scene.x, 100_000))
    scene.alice.swap(scene.pool, scene.y, RESERVE, min_out=1)
    scene.net.mine()
    with pytest.raises(Refused) as caught:
        carol.prepare.place(scene.desk.sell(scene.x, 100_000))
    least = int(re.search(r"min_out=(\d+)", caught.value.hint)[1])
    carol.submit(sign(carol.prepare.place(scene.desk.sell(scene.x, 100_000, min_out=least)).psbt))
    assert [order.least for order in scene.desk.orders()] == [least]


def test_another_machine_follows_a_replaced_order_or_says_that_it_cannot(chain, tmp_path):
    far_desk = grail.OrderDesk(keeping_in(tmp_path, chain.net), str(chain.desk.contract))
    receipt = chain.bob.place(chain.desk.sell(chain.x, 100_000))
    [order] = far_desk.orders()
    chain.bob.raise_fee(receipt, 10, by="replacement")
    chain.net.mine()
    assert far_desk.status(order).order == far_desk.orders()[0] != order
    assert far_desk.status(receipt).state == "unknown"


def test_an_order_given_to_use_leads_to_place(scene):
    order = scene.desk.sell(scene.x, 100_000)
    for use in scene.bob.use, scene.bob.together().use:
        with pytest.raises(InvalidInput) as caught:
            use(order)
        assert "wallet.place" in caught.value.hint


def test_a_second_cancel_leads_to_the_open_orders(scene):
    order = scene.place(price="1.5 Y")
    scene.bob.use(scene.desk.cancel(order))
    scene.net.mine()
    with pytest.raises(InvalidInput) as caught:
        scene.bob.use(scene.desk.cancel(order))
    assert "desk.orders()" in caught.value.hint


def test_a_repeat_gets_its_receipt_although_the_liquidity_has_left(scene):
    def place(key):
        return scene.alice.place(scene.desk.sell(scene.x, RESERVE // 50), once=key)

    place("first")
    scene.net.mine()
    scene.alice.remove_liquidity(scene.pool, scene.alice.balance(scene.pool) * 999 // 1_000)
    scene.net.mine()
    assert place("first").earlier
    with pytest.raises(Refused) as caught:
        place("second")
    assert caught.value.rule == "PriceUnfair"
    assert len(scene.desk.history()) == 1
    assert "unfair" in str(scene.desk.sell(scene.x, RESERVE // 50))


@pytest.mark.parametrize("limit", [{}, {"price": "0.99 Y"}, {"min_out": 99_000}], ids=str)
def test_L16_an_order_for_max_sells_all_once(scene, limit):
    desk, dora = scene.desk, scene.dora
    scene.alice.transfer(scene.x, 100_000, dora)
    scene.net.mine()
    least = desk.sell(scene.x, 100_000, **limit).least
    order = desk.status(dora.place(desk.sell(scene.x, "max", **limit), once="all")).order
    assert (order.amount_in, order.least, dora.balance(scene.x)) == (100_000, least, 0)
    scene.net.mine()
    assert dora.place(desk.sell(scene.x, "max", **limit), once="all").earlier
    with pytest.raises(InsufficientFunds):
        dora.place(desk.sell(scene.x, "max", **limit))

    scene.alice.transfer(scene.x, 10 * RESERVE, dora)  # a new order would be rejected
    scene.net.mine()
    assert dora.place(desk.sell(scene.x, "max", **limit), once="all").earlier
    assert len(desk.history()) == 1
    with pytest.raises(InvalidInput):
        dora.place(desk.sell(scene.x, "max", price="2 Y"), once="all")


def test_L16_an_interrupted_order_for_max_keeps_its_amount(chain):
    chain.alice.transfer(chain.x, 100_000, chain.dora)
    chain.net.mine()
    with killed_at("publish"), pytest.raises(Unavailable):
        chain.dora.place(chain.desk.sell(chain.x, "max"))
    chain.alice.transfer(chain.x, 50_000, chain.dora)
    chain.net.mine()
    chain.dora.place(chain.desk.sell(chain.x, "max"))
    assert [order.amount_in for order in chain.desk.orders()] == [100_000]


def test_L16_a_signer_gets_the_amount_and_the_limit_that_max_first_had(scene):
    desk = scene.desk
    carol, sign = scene.import_carol()
    least = desk.sell(scene.x, 10**6).least
    first = carol.prepare.place(desk.sell(scene.x, "max"))
    scene.alice.swap(scene.pool, scene.x, 10**8)
    scene.net.mine(2)
    second = carol.prepare.place(desk.sell(scene.x, "max"))
    assert f"{least:,}" in second.summary
    carol.submit(sign(second.psbt))
    assert carol.submit(sign(first.psbt)).earlier
    assert [(order.amount_in, order.least) for order in desk.orders()] == [(10**6, least)]


def test_L16_the_first_limit_of_max_is_never_used_for_more_units(chain):
    desk = chain.desk
    carol, sign = chain.import_carol()
    carol.prepare.place(desk.sell(chain.x, "max"))
    carol.submit(sign(carol.prepare.transfer(chain.x, 10, chain.bob).psbt))
    chain.alice.transfer(chain.x, 10**7, carol)
    chain.net.mine()
    with pytest.raises(LimitMissed):
        carol.prepare.place(desk.sell(chain.x, "max"))
    order = desk.status(
        carol.submit(sign(carol.prepare.place(desk.sell(chain.x, "max")).psbt))
    ).order
    assert order.least == desk.sell(chain.x, order.amount_in).least > 10**7


def test_max_names_the_units_that_it_cannot_spend_yet(chain, tmp_path):
    stranger = keeping_in(tmp_path, chain.net).wallet("stranger")
    chain.net.faucet(stranger.address, 100_000)
    chain.alice.transfer(chain.x, 777, stranger.address)
    chain.alice.transfer(chain.x, 100_000, chain.dora)
    chain.net.mine()
    stranger.transfer(chain.x, 777, chain.dora.address)
    with pytest.warns(MaxWarning, match="777"):
        chain.dora.place(chain.desk.sell(chain.x, "max"))


def test_an_async_wallet_sells_max(chain):
    chain.alice.transfer(chain.x, 100_000, chain.dora)
    chain.net.mine()

    async def place():
        desk = await grail.OrderDesk(grail.aio(chain.net), chain.desk.contract)
        return await grail.aio(chain.dora).place(await desk.sell(chain.x, "max"))

    assert chain.desk.status(asyncio.run(place())).order.amount_in == 100_000


def test_a_failed_order_blames_no_missing_argument(scene):
    order = scene.desk.sell(scene.x, 100_000)
    for wallet, options in (scene.dora, {}), (scene.bob, {"least": 5}), (scene.bob, {"delay": 0}):
        with pytest.raises(InvalidInput) as caught:
            wallet.place(order, **options)
        assert "missing" not in caught.value.hint


def test_each_cause_of_a_wait_has_its_own_reason(scene):
    expired = scene.place(blocks=1)
    good, dear = scene.place(), scene.place(price="1.5 Y")
    with pytest.warns(UserWarning, match="tip"):
        cheap = scene.place(tip=400)
    orders = [scene.desk.status(order).order for order in (expired, good, dear, cheap)]
    assert {order.quote for order in orders} == {scene.quote()}
    for order, word in zip(orders, ["refund", "no keeper", "better price", "tip"], strict=True):
        assert word in order.reason
        assert order.reason in str(order.status)
        assert order.reason in str(scene.desk.orders())
    scene.serve()
    assert scene.desk.status(good).order.reason == ""


@pytest.mark.parametrize("size", [100_000, "max"])
@pytest.mark.parametrize(("price", "unit"), [("1.25 Y", "Y per X"), ("0.8 X", "X per Y")])
def test_prices_are_shown_as_they_were_typed(scene, size, price, unit):
    scene.alice.transfer(scene.x, 100_000, scene.dora)
    scene.net.mine()
    terms = scene.desk.sell(scene.x, size, price=price)
    status = scene.desk.status(scene.dora.place(terms))
    assert str(terms).count(unit) == 1
    for result in status, scene.desk.orders(), scene.desk.history():
        assert str(result).count(unit) == 2  # the limit, and the current price


def test_orders_at_earlier_desks_stay_listed_and_can_be_canceled(scene):
    net, bob = scene.net, scene.bob
    first, late = scene.place(123_456), scene.place(delay=144)
    with pytest.warns(UserWarning, match="bob sells 123,456 X"):
        grail.OrderDesk.deploy(net, scene.dora, scene.pool)
    net.mine()
    with pytest.warns(UserWarning, match="bob sells 123,456 X") as caught:
        grail.OrderDesk.deploy(net, scene.dora, scene.pool)
    net.mine()
    advised = str(caught[0].message).split('"')[-2]
    assert grail.OrderDesk(net, advised).contract == scene.desk.contract

    desk = grail.OrderDesk(net, scene.pool)
    new = desk.status(bob.place(desk.sell(scene.x, 5_000))).order
    net.mine()
    assert [order.handle for order in desk.orders(bob)] == [first.handle, late.handle, new.handle]
    assert [order.is_at_earlier_desk for order in desk.history()] == [True, True, False]
    assert not any(order.handle == new.handle for order in scene.desk.orders())
    bob.use(desk.cancel(str(first.handle)))
    net.travel(144)
    bob.use(desk.cancel(late))
    assert [desk.status(order).state for order in (first, late)] == ["cancelled", "taken back"]
    assert bob.balance(scene.x) == RESERVE - 5_000


def test_an_order_that_the_new_desk_lists_is_taken_back_at_its_own_desk(scene):
    scene.place(delay=144)
    with pytest.warns(UserWarning, match="open orders"):
        desk = grail.OrderDesk.deploy(scene.net, scene.dora, scene.pool)
    scene.net.travel(144)
    [order] = desk.orders(scene.bob)
    scene.bob.take_back(desk.app, order)
    assert scene.bob.balance(scene.x) == RESERVE


def test_a_desk_in_a_fork_tells_its_orders_from_those_of_the_forked_desk(chain):
    app = grail.Pool(asset_a=chain.x, asset_b=chain.y, fee=30)
    pool = chain.alice.deploy(app, a=RESERVE, b=RESERVE, name="EX")
    chain.net.mine()
    desk = grail.OrderDesk.deploy(chain.net, chain.alice, pool)
    chain.net.mine()
    old = desk.status(chain.bob.place(desk.sell(chain.x, 100_000))).order
    chain.net.mine()
    fork = grail.simulate(fork=chain.net)
    bob = fork.wallet("bob")
    with pytest.warns(UserWarning, match="open orders"):
        desk = grail.OrderDesk.deploy(fork, bob, "EX")
    new = desk.status(bob.place(desk.sell(chain.x, 5_000))).order
    assert [desk.status(order).state for order in (old, new)] == ["open", "open"]
    assert len(desk.orders()) == 2


def test_the_choice_that_0_13_0_stored_becomes_an_earlier_desk(chain):
    choice = str(chain.desk.contract.token).encode()
    chain.net.session.store.write(make_choice_path(chain.pool.contract), choice)
    order = chain.place()
    with pytest.warns(UserWarning, match="open orders"):
        assert grail.OrderDesk.deploy(chain.net, chain.dora, chain.pool).orders() == [order]


def test_an_order_its_id_and_its_receipt_follow_a_fee_replacement(chain):
    desk, bob = chain.desk, chain.bob
    receipt = bob.place(desk.sell(chain.x, 100_000, price="0.8 X", delay=144))
    [order] = desk.orders()
    bob.raise_fee(bob.raise_fee(receipt, 10, by="replacement"), 20, by="replacement")
    chain.net.mine()
    [live] = desk.orders()
    assert live.handle != order.handle
    assert live.is_price_inverted
    for form in order, str(order.handle), receipt:
        assert desk.status(form).order == live
    with chain.net.undo():
        assert bob.use(desk.cancel(str(order.handle))).gets["X"] == 100_000
    chain.net.travel(144)
    bob.take_back(desk.app, order)
    assert bob.balance(chain.x) == RESERVE


def test_the_orders_of_one_block_keep_their_sequence(scene):
    sizes = [*range(100_000, 100_008)]
    for units in sizes:
        scene.bob.place(scene.desk.sell(scene.x, units))
    for _ in "in the mempool", "in a block":
        assert [order.amount_in for order in scene.desk.orders()] == sizes
        scene.net.mine()
