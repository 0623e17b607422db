"""`use` of a pool's own deposit action is rejected if it loses over a tenth to a false price."""

import re
from functools import partial

import concentrated_liquidity
import pytest
import uniswap_v2
import uniswap_v3
from scenarios.page_world import Served

import grail
from grail.client.liquidity.provider import RECENT_BLOCKS
from grail.errors import Refused

pytestmark = pytest.mark.devnet

RESERVE = 10**9
TICKS = -60_000, 60_000

DEPOSITS = {
    "POOL": lambda pool: pool.add(10**8),
    "V2": lambda pool: pool.add(10**8, 10**8),
    "V2 max": lambda pool: pool.add(10**8, "max"),
    "V3": lambda pool: pool.mint(*TICKS, 10**8),
    "V3 increase": lambda pool: pool.increase(1, 10**8),
    "RANGES": lambda pool: pool.add(*TICKS, 10**8),
}


def open_pools(net, *, has_v3=False):
    """Return each pool's handle. Alice has provided its liquidity at a price of 1."""
    alice = net.wallet("alice")
    for name in "X", "Y":
        alice.issue(10**12, name)
        alice.transfer(name, 10**11, net.wallet("mallory"))
    tokens = {"token0": "X", "token1": "Y"}
    root = uniswap_v3.price_to_root(1, (0, 0))
    alice.create_pool("X", RESERVE, "Y", RESERVE, name="POOL")
    pair = uniswap_v2.Pair(**tokens, keeper=alice)
    pools = {
        "POOL": net.app("POOL"),
        "V2": alice.deploy(pair, amount0=RESERVE, amount1=RESERVE, name="V2"),
        "RANGES": alice.deploy(
            concentrated_liquidity.RangePool(**tokens, root=root), name="RANGES"
        ),
    }
    if has_v3:  # it takes long to compile
        v3 = uniswap_v3.PoolV3(**tokens, root=root, fee=3_000, spacing=60)
        pools["V3"] = alice.deploy(v3, name="V3")
        alice.use(pools["V3"].mint(*TICKS, RESERVE))
    alice.use(pools["RANGES"].add(*TICKS, RESERVE))
    return pools


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net, open_pools(net)


@pytest.fixture
def chain(started):
    with started[0].undo():
        yield started[0]


@pytest.fixture
def pools(started):
    return started[1]


def skew(net, pool, units=RESERVE * 9 // 10):
    net.wallet("mallory").swap(pool, "Y", units, min_out=1)


def reject(wallet, call):
    """Return the slippage that the hint of a rejected deposit names."""
    before = wallet.balance().held()
    with pytest.raises(Refused) as caught:
        call()
    assert caught.value.error_code == "price_moved"
    assert wallet.balance().held() == before
    slippage = int(re.search(r"slippage=(\d+)", caught.value.hint)[1])
    assert slippage == int(caught.value.details["loss_bps"]) > 1_000
    return slippage


@pytest.mark.parametrize("name", ["POOL", "V2", "V2 max", "RANGES"])
def test_L36_a_direct_deposit_does_not_trust_a_price_that_others_have_just_moved(
    chain, pools, name
):
    alice, pool, deposit = chain.wallet("alice"), pools[name.split()[0]], DEPOSITS[name]
    skew(chain, pool)
    slippage = reject(alice, lambda: alice.use(deposit(pool)))
    with chain.undo():
        assert alice.use(deposit(pool), slippage=slippage).gets["Y"] < 0
    with chain.undo():
        preview = pool.preview(alice, deposit(pool))
        assert f"{slippage / 100:.2f} %" in preview.warning
        assert alice.use(preview).gets["Y"] < 0
    chain.mine(RECENT_BLOCKS)
    assert alice.use(deposit(pool)).gets["Y"] < 0


def test_a_small_loss_and_two_amounts_at_the_new_price_pass(chain, pools):
    alice, pair = chain.wallet("alice"), pools["V2"]
    skew(chain, pair, RESERVE // 2)
    assert alice.use(pair.add(10**6, 10**6)).gets["V2"] > 0
    skew(chain, pair)
    x, y = pair.reserves.values()
    assert alice.use(pair.add(x // 100, y // 100)).gets["V2"] > 0


def test_L36_a_lopsided_deposit_is_rejected_at_an_old_false_price(chain, pools):
    alice, pair = chain.wallet("alice"), pools["V2"]
    skew(chain, pair, 4 * RESERVE)
    chain.mine(RECENT_BLOCKS)
    slippage = reject(alice, lambda: alice.use(pair.add(10**8, 10**8)))
    assert slippage == pytest.approx(6_150, abs=50)
    with chain.undo(), pytest.warns(UserWarning, match="far from yours"):
        alice.use(pair.add(10**8, 10**8), slippage=slippage)
    assert alice.use(pair.add(4 * 10**6, 10**8)).gets["V2"] > 0


def test_a_block_rejects_it_unless_its_limits_cap_the_price_of_the_shares(chain, pools):
    alice = chain.wallet("alice")

    def deposit(name, **limits):
        with alice.together(**limits) as t:
            t.use(DEPOSITS[name](pools[name]))

    for name in "POOL", "V2":
        skew(chain, pools[name])
    reject(alice, lambda: deposit("V2"))
    for name in "POOL", "V2":
        reject(alice, partial(deposit, name, at_least={"X": -(10**8)}))
    with chain.undo():
        deposit("POOL", at_least={"X": -(10**8), "Y": -2 * 10**8})
    for silent_limit in {"V2": 1}, {"X": -(10**8), "Y": -(10**8)}:
        reject(alice, partial(deposit, "V2", at_least=silent_limit))
    shares = pools["V2"].preview(alice, DEPOSITS["V2"](pools["V2"])).gets["V2"]
    deposit("V2", at_least={"V2": shares})
    slippage = reject(alice, lambda: deposit("POOL", at_least={"POOL": 1}))
    deposit("POOL", slippage=slippage)


def test_the_json_api_rejects_it_and_its_preview_states_the_loss(chain, pools):
    skew(chain, pools["V2"])
    call = {"wallet": "alice", "arguments": {"amount0": "100000000", "amount1": "100000000"}}
    with Served(chain) as served:
        assert served.post("apps/V2/use/add", 409, **call)["error_code"] == "price_moved"
        preview = served.post("apps/V2/preview/add", **call)
        assert "of the deposit" in preview["loss_warning"]
        served.post("apps/V2/use/add", **call, preview=preview["id"])


@pytest.mark.parametrize("name", DEPOSITS)
def test_a_simulation_only_warns(name):
    sim = grail.simulate()
    pool = open_pools(sim, has_v3="V3" in name)[name.split()[0]]
    skew(sim, pool)
    with pytest.warns(UserWarning, match="of the deposit"):
        assert sim.wallet("alice").use(DEPOSITS[name](pool)).gets["Y"] < 0
