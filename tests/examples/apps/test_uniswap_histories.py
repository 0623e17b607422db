"""The pools repeat histories that Uniswap's own contracts ran: see tests/vectors/README.md.

Each call has Uniswap's verdict, and its payments to within ten units of the dearer token.
"""

import json

import pytest
from harness.vectors import OWN_VECTORS
from uniswap_v2 import Pair
from uniswap_v3 import Q96, PoolV3

import grail

# The histories have large trades, and deposits that are lopsided or follow such a trade.
pytestmark = pytest.mark.filterwarnings("ignore:.*(trade is large|far from yours|of the deposit)")

HISTORIES = json.loads((OWN_VECTORS / "uniswap_histories.json").read_text())
TOKENS = "AAA", "BBB"


class LateSwitch(Pair):
    """As at Uniswap, the protocol fee starts and stops with the next change of liquidity."""

    is_wanted: bool = False

    @grail.action
    def set_fee(self, _tx, on: bool):
        self.is_wanted = on

    def _pay_fee(self, tx):
        self.fee_on &= self.is_wanted
        total = super()._pay_fee(tx)
        self.fee_on = self.is_wanted
        return total


def select(version):
    return [history for history in HISTORIES if history["kind"].startswith(version)]


def fund_wallets(history, **options):
    sim = grail.simulate(automine=False, **options)
    alice = sim.wallet("alice")
    for name, decimals in zip(TOKENS, history["decimals"], strict=True):
        alice.issue(10**18, name, decimals=decimals)
        alice.transfer(name, 10**17, sim.wallet("bob"))
    return sim, alice


def check_call(sim, call, step, price):
    wallet = sim.wallet(step.get("wallet", "bob"))
    if step["gets"] is None:
        with pytest.raises(grail.Unsatisfied):
            wallet.use(call)
        return
    gets = wallet.use(call).gets
    units = max(1, 1 / price), max(1, price), max(price, 1 / price) ** 0.5
    for name, expected, unit in zip((*TOKENS, "POOL"), step["gets"], units, strict=False):
        assert abs(gets.get(name, 0) - expected) <= 10 * unit, step


@pytest.mark.parametrize("history", select("v2"))
def test_the_pair_repeats_a_history_of_v2(history):
    sim, alice = fund_wallets(history)
    pair_class = Pair if history["kind"] == "v2" else LateSwitch
    app = pair_class(token0="AAA", token1="BBB", keeper=sim.wallet("keeper"))
    pair = alice.deploy(app, amount0=history["first"][0], amount1=history["first"][1], name="POOL")
    for step in history["steps"]:
        match step["do"]:
            case "wait":
                sim.mine(step["blocks"])
            case "average":
                assert pair.average_price(0, step["blocks"]) == pytest.approx(step["price"], 1e-8)
            case "set_fee":
                sim.wallet("keeper").use(pair.set_fee(step["on"]))
            case name:
                if "token" in step:
                    arguments = TOKENS[step["token"]], step["amount"]
                else:
                    arguments = step.get("amounts") or [step["shares"]]
                price = pair.state.holds("BBB") / pair.state.holds("AAA")
                check_call(sim, pair.action(name)(*arguments), step, price)


def make_v3_call(pool, step):
    match name := step["do"]:
        case "mint":
            return pool.mint(step["lower"], step["upper"], step["liquidity"])
        case "increase":
            return pool.increase(step["position"], step["liquidity"])
        case "sell" | "buy":
            return pool.action(name)(TOKENS[step["token"]], step["amount"], step.get("limit", 0))
    return pool.decrease(step["position"], step.get("liquidity", 0))


@pytest.mark.parametrize("invariants", [False, pytest.param(True, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("history", select("v3"))
def test_the_pool_repeats_a_history_of_v3(history, invariants):
    sim, alice = fund_wallets(history, invariants=invariants)
    fields = {name: history[name] for name in ("root", "fee", "spacing")}
    pool = alice.deploy(PoolV3(token0="AAA", token1="BBB", **fields))
    tick_sums = [0]
    for step in history["steps"]:
        if step["do"] == "wait":
            for _ in range(step["blocks"]):
                sim.mine()
                tick_sums.append(pool.state.tick_sum)
        elif step["do"] == "average":
            assert pool.average_tick(tick_sums[-1 - step["blocks"]], step["blocks"]) == step["tick"]
        else:
            check_call(sim, make_v3_call(pool, step), step, (step["root"] / Q96) ** 2)
            assert pool.state.liquidity == step["active"]
