"""Blocks with several actions of one app, in a simulation and on a chain."""

import pytest
from drivers.outside_wallet import OutsideWallet
from scenarios.page_world import Served
from scenarios.trading_town import Town, sum_results

import grail
from grail import SATS, U64, Hash, Note, Owner, Token, action
from grail.client.together.step_order import NO_CREDIT_HINT
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Refused
from grail.payments import steps
from grail.payments.prepared_call import SignatureNeeded

GOLD, USD = 10**9, 4 * 10**9
NOTES = Note(3**150), Note(5**100)


class Boxes(grail.PooledApp):
    """Anybody can fill any box, so a wrong serial number would be a gift."""

    usd: Token
    calls: U64 = 0

    class Box(grail.Guarded):
        owner: Owner

    @action
    def make(self, tx):
        self.calls += 1
        tx.open(self.Box(owner=tx.sender))

    @action
    def fill(self, tx, box: Box, dollars: U64):
        self.calls += 1
        tx.pay_in(self.usd, dollars, to=box)


class Poll(grail.PooledApp):
    first: Hash
    second: Hash
    voted: grail.Set[Hash] = grail.Set(capacity=3)

    @action
    def vote(self, _tx, note: Note):
        assert (grail.hash(note) == self.first) | (grail.hash(note) == self.second)
        self.voted.add(grail.hash(note, "voted"))


class Buyer(grail.PooledApp):
    usd: Token
    gold: Token
    exchange: grail.Exchange

    @action
    def buy(self, tx, dollars: U64) -> U64:
        tx.pay_in(self.usd, dollars)
        return tx.swap(self.exchange, self.usd, dollars, get=self.gold, min_out=1)


def furnish(net):
    """Bob has only USD. Carol is the other user."""
    alice, bob, carol = map(net.wallet, ("alice", "bob", "carol"))
    for token, units in ("GOLD", GOLD), ("USD", USD):
        alice.issue(100 * units, token)
        alice.transfer(token, 2 * units, carol)
    alice.transfer("USD", USD, bob)
    alice.create_pool("GOLD", GOLD, "USD", USD, name="POOL")
    alice.deploy(Boxes(usd="USD"), name="BOXES")
    net.mine(7)
    return net


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield furnish(net)


@pytest.fixture(scope="module")
def simulation():
    return furnish(grail.simulate())


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    network = request.getfixturevalue(request.param)
    with network.undo():
        yield network


on_chain = pytest.mark.parametrize("net", ["chain"], indirect=True)


def add_zap(t, dollars=10**7):
    bought = t.swap("POOL", "USD", dollars)
    return t.add_liquidity("POOL", bought.amount_out)


def add_box(t, net, name_box=lambda box: box):
    boxes = net.app("BOXES")
    [box] = t.use(boxes.make()).opened
    t.use(boxes.fill(name_box(box), 700))


def list_boxes(net):
    return [(str(box.owner), box.holds.get("USD", 0)) for box in net.app("BOXES").positions]


def test_a_zap_does_what_separate_transactions_do(net):
    bob = net.wallet("bob")
    with net.undo():
        bob.add_liquidity("POOL", f"{bob.swap('POOL', 'USD', 10**7).amount_out} GOLD")
        expected = [bob.balance(token) for token in ("USD", "GOLD", "POOL")]
    with bob.together() as t:
        add_zap(t)
    assert [bob.balance(token) for token in ("USD", "GOLD", "POOL")] == expected
    assert t.receipt.gets["POOL"] == expected[-1] > 0


def test_G27_a_step_cannot_spend_what_a_later_stage_gives(net):
    bob, pool = net.wallet("bob"), net.app("POOL")
    t = bob.together()
    t.use(pool.swap(1_000, a_to_b=True))
    t.swap(pool, "USD", 8_000)
    with pytest.raises(InsufficientFunds) as error:
        t.send()
    assert (error.value.token, error.value.hint) == ("GOLD", NO_CREDIT_HINT)


def test_a_flash_loan_within_the_first_stage_still_works(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.create_pool("GOLD", GOLD, "USD", 2 * USD, name="DEAR")
    with bob.together() as t:
        t.swap("DEAR", "GOLD", 1_000)
        t.swap("POOL", "USD", buy=1_000)
        t.swap("POOL", "USD", 4_000)
    assert t.receipt.gets["GOLD"] > 900


def test_small_sales_in_one_pool_share_one_bound(net):
    bob = net.wallet("bob")

    def sell(part, count, **limits):
        with bob.together(**limits) as t:
            for _ in range(count):
                t.swap("POOL", "USD", USD // part)
        return t.receipt

    with pytest.raises(Refused) as error:
        sell(20, 3)
    assert error.value.error_code == "unfair_price"
    assert int(error.value.details["loss_bps"]) == pytest.approx(1_304, abs=10)
    with net.undo():
        assert sell(20, 3, at_least={"GOLD": GOLD // 8}).gets["GOLD"] > GOLD // 8
    assert len(sell(20, 2).steps) == 2  # they lose 9 %, although the second alone loses 13 %


@on_chain
def test_a_pools_own_action_shares_that_bound(net):
    pool = net.app("POOL")
    t = net.wallet("bob").together()
    for _ in range(3):
        t.use(pool.swap(USD // 20, a_to_b=False))
    with pytest.raises(Refused) as error:
        t.send()
    assert error.value.error_code == "unfair_price"


@pytest.mark.parametrize("others_pay", [1_000, USD // 2])
def test_L36_a_deposit_ignores_its_blocks_own_move_but_not_that_of_others(net, others_pay):
    net.wallet("carol").swap("POOL", "USD", others_pay, min_out=1)
    t = net.wallet("bob").together(slippage=1_500)
    if others_pay > 1_000:
        with pytest.raises(Refused) as error:
            add_zap(t, USD // 6)
        assert error.value.error_code == "price_moved"
    else:
        add_zap(t, USD // 6)
        assert t.send().gets["POOL"] > 0


def test_a_zap_follows_a_small_move_and_rejects_a_large_one(net):
    bob, carol = net.wallet("bob"), net.wallet("carol")
    t = bob.together()
    deposit = add_zap(t)
    t.remove_liquidity("POOL", deposit.gets["POOL"] // 2)
    bought = carol.swap("POOL", "USD", USD // 10, min_out=1).amount_out
    with pytest.raises(LimitMissed):
        t.send()
    carol.swap("POOL", "GOLD", bought - bought // 100, min_out=1)
    shares = [step.gets.get("POOL") for step in t.send().steps]
    assert shares[1] != deposit.gets["POOL"]
    assert shares[2] == -(shares[1] // 2)


@pytest.mark.parametrize(
    "name_box", [lambda box: box, lambda box: int(box.serial)], ids=["view", "number"]
)
def test_a_new_coin_stays_the_blocks_own_after_a_lost_race(net, name_box):
    t = net.wallet("bob").together()
    add_box(t, net, name_box)
    t.preview()
    net.wallet("carol").use(net.app("BOXES").make())
    t.send()
    assert list_boxes(net) == [("carol", 0), ("bob", 700)]


@pytest.mark.parametrize(
    "name_box", [lambda box: box, lambda box: box.serial], ids=["view", "serial"]
)
def test_a_new_coin_of_the_blocks_preview_follows_its_step_too(net, name_box):
    boxes, carol = net.app("BOXES"), net.wallet("carol")
    t = net.wallet("bob").together()
    t.use(boxes.make())
    carol.use(boxes.make())
    [box] = t.preview().steps[0].opened
    carol.use(boxes.make())
    t.use(boxes.fill(name_box(box), 700))
    t.send()
    assert list_boxes(net) == [("carol", 0), ("carol", 0), ("bob", 700)]


def test_a_number_of_a_new_coin_and_of_another_persons_coin_is_rejected(net):
    boxes = net.app("BOXES")
    t = net.wallet("bob").together()
    [own] = t.use(boxes.make()).opened
    [carols] = net.wallet("carol").use(boxes.make()).opened
    for box in carols, int(own.serial):
        with pytest.raises(InvalidInput):
            t.use(boxes.fill(box, 700))
    with pytest.raises(InvalidInput):  # the serial in another argument says nothing of this coin
        t.use(boxes.fill(carols, own.serial))
    t.use(boxes.fill(own, 700))
    t.send()
    assert list_boxes(net) == [("carol", 0), ("bob", 700)]


def test_a_coin_may_change_in_the_block_but_not_before_it(net):
    bob, boxes = net.wallet("bob"), net.app("BOXES")
    bob.use(boxes.make())
    [box] = boxes.positions
    with bob.together() as t:
        t.use(boxes.fill(box, 1))
        t.use(boxes.fill(box, 2))
    assert list_boxes(net) == [("bob", 3)]
    t = bob.together()
    t.use(boxes.make())
    with pytest.raises(InvalidInput):
        t.use(boxes.fill(box, 4))


def test_a_repeat_under_a_key_pays_once(net):
    receipts = []
    for _ in range(2):
        with net.wallet("bob").together(once="both") as t:
            add_box(t, net)
            add_zap(t)
        receipts.append(t.receipt)
    assert [receipt.earlier for receipt in receipts] == [False, True]
    assert list_boxes(net) == [("bob", 700)]


@on_chain
@pytest.mark.parametrize("is_published", [False, True])
def test_a_killed_block_pays_once_although_its_coin_has_another_number(
    net, monkeypatch, is_published
):
    bob, broadcast = net.wallet("bob"), steps.broadcast_transaction

    async def stop(*args, **kwargs):
        if is_published:
            await broadcast(*args, **kwargs)
        raise MemoryError

    def fill_block():
        t = bob.together()
        add_box(t, net, lambda box: int(box.serial))
        add_zap(t)
        return t

    killed = fill_block()
    net.wallet("carol").use(net.app("BOXES").make())
    with monkeypatch.context() as patch:
        patch.setattr(steps, "broadcast_transaction", stop)
        with pytest.raises(MemoryError):
            killed.send()
    assert fill_block().send().earlier
    assert list_boxes(net) == [("carol", 0), ("bob", 700)]
    assert bob.balance("USD") == pytest.approx(USD - 2 * 10**7, abs=10**5)


def test_a_watch_only_wallet_prepares_a_zap(net):
    keys = OutsideWallet()
    dave = net.import_wallet("dave", keys.descriptor)
    net.faucet(dave, 100_000)
    net.wallet("bob").transfer("USD", 10**8, dave)
    with pytest.raises(SignatureNeeded), dave.together() as t:
        add_zap(t)
    with dave.prepare.together() as t:
        deposit = add_zap(t)
    dave.submit(keys.sign(t.prepared.psbt))
    assert dave.balance("POOL") == deposit.gets["POOL"]


def test_two_private_calls_of_one_app_are_not_linked(net):
    first, second = map(grail.hash, NOTES)
    poll = net.wallet("alice").deploy(Poll(first=first, second=second))
    t = net.wallet("bob").together()
    t.use(poll.vote(NOTES[0]))
    with pytest.raises(InvalidInput) as error:
        t.use(poll.vote(NOTES[1]))
    assert error.value.error_code == "privacy_leak"


@pytest.mark.nightly
def test_an_app_swaps_at_the_price_that_an_earlier_step_leaves(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.adapt("POOL")
    buyer = alice.deploy(Buyer(usd="USD", gold="GOLD", exchange="POOL"))
    with net.undo():
        bob.swap("POOL", "USD", 10**8)
        expected = [bob.use(buyer.buy(10**8)).returned for _ in range(2)]
    with bob.together() as t:
        t.swap("POOL", "USD", 10**8)
        for _ in range(2):
            t.use(buyer.buy(10**8))
    assert [step.returned for step in t.receipt.steps[1:]] == expected


def test_a_simulations_stages_replay_on_a_chain():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.issue(10**6, "USD")
    alice.deploy(Boxes(usd="USD"), name="BOXES")
    for _ in range(2):
        with alice.together() as t:
            add_box(t, sim)
    with grail.local(1, 1, proofs=False) as net:
        sim.replay(net)
        assert list_boxes(net) == [("alice", 700)] * 2


# ---- only in a simulation


class Seesaw(grail.PooledApp):
    height: U64 = 0

    @action
    def set_height(self, _tx, height: U64):
        self.height = height

    @action
    def spawn(self, tx):
        tx.deploy(Jar())

    @grail.invariant
    def stays_low(self, _step):
        return self.height < 10


class Jar(grail.PooledApp):
    @action
    def tip(self, tx):
        tx.pay_in(SATS, 1_000)


def test_an_invariant_must_hold_between_two_stages():
    alice = grail.simulate(invariants=True).wallet("alice")
    seesaw = alice.deploy(Seesaw)
    t = alice.together()
    t.use(seesaw.set_height(11))
    t.use(seesaw.set_height(1))
    with pytest.raises(grail.InvariantBroken):
        t.send()
    assert (seesaw.state.height, len(seesaw.history())) == (0, 1)


def test_only_a_block_with_stages_rejects_a_deploy():
    alice = grail.simulate().wallet("alice")
    seesaw, jar = alice.deploy(Seesaw), alice.deploy(Jar)
    with alice.together() as t:
        t.use(seesaw.spawn())
        t.use(jar.tip())
        with pytest.raises(InvalidInput):
            t.use(jar.tip())
    assert len(t.receipt.steps) == 2


@pytest.mark.nightly
def test_a_range_moves_within_its_pool_and_follows_a_lost_race():
    town = Town()
    pool = town.deploy_v3(("5 BTC", 70_000, 130_000))
    town.lp.add_liquidity(pool, "1 BTC", prices=("100000 USD", "110000 USD"))
    t = town.lp.together()
    removal = t.remove_liquidity(pool, "max")
    amounts = removal.gets[town.btc], removal.gets[town.usd]
    moved = t.add_liquidity(pool, *amounts, prices=("105000 USD", "120000 USD"))
    t.remove_liquidity(pool, "50%", position=moved.returned)
    town.alice.add_liquidity(pool, "1 BTC", prices=("105000 USD", "120000 USD"))
    t.send()
    [position] = town.lp.liquidity(pool)
    assert position.id == moved.returned + 1
    assert position.amounts["zkBTC"] == pytest.approx(10**8 / 2)


def test_a_market_books_stages_as_it_books_separate_transactions():
    def run(is_together):
        town = Town()
        pool = town.deploy_v2()
        market = grail.Market(pool, [95_000] * 3, traders=None, fee_rate=0)

        @market.on_step
        def zap(_step):
            sender = town.lp.together() if is_together else town.lp
            for _ in range(2):
                sender.swap(pool, town.usd, "500 USD")
            sender.add_liquidity(pool, "0.01 BTC")
            if is_together:
                sender.send()

        market.run()
        return len(market.trades), market.wallets["lp"]["result"], sum_results(market)

    assert run(is_together=True) == pytest.approx(run(is_together=False))


# ---- the JSON API

ZAP = [
    {"do": "swap", "pool": "POOL", "give": "USD", "amount": "10000000"},
    {"do": "add_liquidity", "pool": "POOL", "amounts": {"GOLD": "step1.GOLD"}},
    {"do": "use", "app": "BOXES", "action": "make"},
    {
        "do": "use",
        "app": "BOXES",
        "action": "fill",
        "arguments": {"box": "step3.opened", "dollars": "700"},
    },
]


@pytest.fixture
def api(chain):
    with chain.undo(), Served(chain) as served:
        yield served


def test_the_api_sends_what_its_preview_shows_and_only_once(api):
    limits = {"at_least": {"POOL": "1", "sats": "-5000"}}
    preview = api.post("together/preview", wallet="bob", steps=ZAP, **limits)
    assert [step["action"] for step in preview["steps"]] == ["swap", "add", "make", "fill"]
    request = {"wallet": "bob", "steps": ZAP, "preview": preview["id"], **limits}
    api.post("together", 400, **request | {"steps": ZAP[:1]})
    receipts = [api.post("together", key="zap", **request) for _ in range(2)]
    assert [receipt["earlier"] for receipt in receipts] == [False, True]
    assert receipts[0]["gets"] == preview["gets"]
    assert receipts[0]["steps"][2]["opened"][0]["kind"] == "Box"
    assert list_boxes(api.net) == [("bob", 700)]


def test_a_card_holds_steps_to_its_terms(api):
    card = api.post("card/together", wallet="bob", steps=ZAP)
    assert not card["consent"]
    with api.net.undo():
        api.net.wallet("carol").swap("POOL", "USD", USD // 100)
        api.post("together", 409, **card["terms"], steps=ZAP)
    receipt = api.post("together", **card["terms"], steps=ZAP)
    assert receipt["balance_changes"] == card["balance_changes"]


@pytest.mark.parametrize("reference", ["step2.GOLD", "step1.USD", "step1.returned"])
def test_the_api_rejects_a_wrong_reference(api, reference):
    deposit = ZAP[1] | {"amounts": {"GOLD": reference}}
    error = api.post("together/preview", 400, wallet="bob", steps=[ZAP[0], deposit])
    assert error["error"] == "InvalidInput"


class Opener(grail.PooledApp):
    boxes: Boxes

    @action
    def make(self, tx):
        tx.call(self.boxes.make())


def test_previews_list_the_called_apps(api):
    api.net.wallet("alice").deploy(Opener(boxes="BOXES"), name="OPENER")
    step = {"do": "use", "app": "OPENER", "action": "make"}
    previews = [
        api.post("apps/OPENER/preview/make", wallet="bob"),
        *api.post("together/preview", wallet="bob", steps=[step, step])["steps"],
    ]
    called = [callee for preview in previews for callee in preview["called"]]
    assert [(callee["app"], callee["coins"][0]["id"]) for callee in called] == [
        ("BOXES", "1"),
        ("BOXES", "1"),
        ("BOXES", "2"),
    ]
