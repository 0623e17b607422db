"""The keepers of examples/keepers do their jobs, also if they are killed or lose a race."""

import json

import pytest
from drivers.programs import another
from sample_apps.savings_apps import Rewarding
from scenarios.keeper_world import Scene, example, killed_at

import grail
from grail import SATS
from grail.apps.batch.rules import Exchange
from grail.apps.lending.bank import Bank
from grail.client.chain.apps import broken_apps
from grail.errors import InsufficientFunds
from grail.payments.session import Session
from grail.storage.store import MemoryStore

pytestmark = pytest.mark.filterwarnings("ignore:a call was cut short before")


@pytest.fixture(scope="module")
def _exchange():
    with grail.local(1, 1, proofs=False) as net:
        alice, bob, _ = map(net.wallet, ("alice", "bob", "dora"))
        usd, eur = (alice.issue(10**12, name).token for name in ("USD", "EUR"))
        alice.transfer(usd, 30_000, bob)
        net.mine()
        market = alice.deploy(
            Exchange(asset_a=usd, asset_b=eur, fee=30), a=10**10, b=10**10, name="M"
        )
        for _ in range(3):
            bob.place(market, {usd: 10_000, SATS: 1_500}, least=9_000)
        net.mine()
        yield net


@pytest.fixture
def chain(_exchange):
    with _exchange.undo():
        yield _exchange


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    return (
        request.getfixturevalue("chain")
        if request.param == "chain"
        else grail.simulate(automine=False)
    )


def clearing(net):
    example("clearing")(keeper := net.wallet("dora").keep(), net, "M")
    return keeper


def check_served(net, keeper, clearings=1):
    market = net.app("M")
    assert (len(market.positions), len(market.history()), keeper.errors) == (0, 1 + clearings, [])
    assert net.wallet("bob").balance().units("EUR") == 3 * 9_969


@pytest.mark.parametrize("step", [0, 1, "sign", "publish", 5, 6, "remove"])
def test_after_a_kill_each_order_is_served_once(chain, step):
    with clearing(chain) as keeper, killed_at(step):
        keeper.step()
    with clearing(another(chain)) as keeper:
        chain.mine(2)
    check_served(chain, keeper)
    assert not [*chain.session.unfinished]


def test_after_a_reorganisation_each_order_is_served_once(chain):
    order = chain.receipts[-1]
    with clearing(chain) as keeper:
        chain.mine(2)
        chain.reorg(3, drop=order)
        chain.mine(2)
    check_served(chain, keeper)


@pytest.mark.parametrize("taken", [3, 1])
def test_the_loser_of_a_race_loses_nothing_and_clears_what_is_left(chain, monkeypatch, taken):
    elsewhere = another(chain, MemoryStore())
    rival, market = elsewhere.wallet("rival"), elsewhere.app(chain.contract("M"))
    chain.faucet(rival, 100_000)
    with killed_at("sign"), pytest.raises(grail.GrailError):
        rival.use(market.clear(market.positions[:taken]))
    sign = Session.sign

    async def overtaken(session, *request):
        monkeypatch.undo()
        await rival.inner.retry()
        return await sign(session, *request)

    monkeypatch.setattr(Session, "sign", overtaken)
    with clearing(chain) as keeper:
        chain.mine(8)
    check_served(chain, keeper, 1 + (taken < 3))
    gain = 0 if taken == 3 else 3_000 - chain.receipts[-1].fee
    assert keeper.wallet.balance().sats == chain.funds + gain
    assert not [*chain.session.unfinished]


def test_orders_that_do_not_pay_their_fee_cost_the_keeper_nothing(chain):
    alice, market = chain.wallet("alice"), chain.app("M")
    alice.place(market, {"USD": 1_000}, least=990)
    with clearing(chain) as keeper:
        chain.mine()
        before = keeper.wallet.balance().sats
        alice.place(market, {"USD": 1_000, SATS: 600}, least=990)
        chain.mine()
    assert len(market.positions) == 2
    assert keeper.wallet.balance().sats == before > chain.funds


def test_large_orders_that_do_not_pay_their_fee_hold_up_no_others(chain):
    alice, market = chain.wallet("alice"), chain.app("M")
    with clearing(chain):
        chain.mine()
    for _ in range(2):
        alice.place(market, {"USD": 10_000, SATS: 3_000}, least=9_950)
        alice.place(market, {"USD": 10**8, SATS: 600}, least=97 * 10**6)
    with clearing(chain):
        chain.mine()
    assert [order.holds["sats"] for order in market.positions] == [600, 600]


def test_a_deposit_that_cannot_be_pegged_in_holds_up_no_other(net):
    erin = net.wallet("erin")
    erin.deposit(50_000, delay=144)
    net.travel(144)
    erin.deposit(1_000_000)
    example("peg_in")(keeper := erin.keep(), net)
    net.mine(6)
    assert 990_000 < erin.balance().units("zkBTC") < 1_000_000
    assert {each.handler for each in keeper.errors} == {"peg_in"}


@pytest.mark.filterwarnings("ignore:BANK claims keys from a ceremony")
def test_the_liquidator_takes_each_bad_loan_that_he_can_pay(net, tmp_path, monkeypatch):
    alice, zoe, oracles = net.wallet("alice"), net.wallet("zoe"), grail.OracleGroup()
    cash, gold = (alice.issue(10**9, name).token for name in ("CASH", "GOLD"))
    alice.transfer(cash, 100_000, zoe)
    net.mine()
    bank = alice.deploy(
        Bank(asset=cash, collateral=gold, oracle=oracles, least=1), price=10**7, name="BANK"
    )
    net.mine()
    price, file = oracles.sign(bank, 10**7), tmp_path / "price.json"
    alice.use(bank.supply(10**7, price))
    for amount, collateral in ((75_000, 10**6), (700_000, 10**7), (70_000, 10**6), (20_000, 10**6)):
        alice.use(bank.borrow(amount, collateral, price))
    alice.use(bank.liquidate_part(1, 66_500, oracles.sign(bank, 7 * 10**6)))
    assert bank.positions[0].liquidated_at is None  # all its collateral is sold
    file.write_text(json.dumps(dict(oracles.sign(bank, 8 * 10**6))))
    # Not even a known defect of the bank stops a liquidation.
    monkeypatch.setattr(broken_apps, "hides_public_seed", lambda _: True)
    example("liquidating")(keeper := zoe.keep(), net, "BANK", str(file))
    net.mine()
    assert [type(each.error) for each in keeper.errors] == [InsufficientFunds]
    assert [loan.owed // 1_000 for loan in bank.positions] == [700, 20]


def test_a_handlers_key_also_covers_the_minters_of_its_deploy(net):
    scene = Scene.on(net)
    keeper = scene.erin.keep()

    @keeper.on_event(scene.bell, "Rang", confirmations=1)
    def deploy(_event, once):
        scene.erin.deploy(Rewarding, name="SAFE", once=once)

    scene.ring(1)
    net.mine(2)
    assert (keeper.errors, len(net.app("SAFE").history())) == ([], 1)
