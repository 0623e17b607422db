"""One simulation with the gallery's pools at 65,000 USD per BTC. Each test's calls are undone."""

import concentrated_liquidity
import pytest
import stable_swap
import uniswap_v2
import uniswap_v3
from sample_apps.liquidity_apps import fund

import grail


@pytest.fixture(scope="session")
def _liquidity_world():
    sim = grail.simulate()
    _, mallory = fund(sim)
    pair = {"token0": "zkBTC", "token1": "USD"}
    root = uniswap_v3.price_to_root(65_000, (8, 6))
    mallory.create_pool("zkBTC", "10 BTC", "USD", "650_000 USD", name="POOL")
    reserves = {"amount0": "10 BTC", "amount1": "650_000 USD"}
    mallory.deploy(uniswap_v2.Pair(**pair, keeper=mallory), **reserves, name="V2")
    mallory.deploy(stable_swap.StableSwap(token0="USD", token1="DAI"), amount=10**12, name="STABLE")
    mallory.deploy(uniswap_v3.PoolV3(**pair, root=root, fee=3_000, spacing=60), name="V3")
    mallory.deploy(concentrated_liquidity.RangePool(**pair, root=root), name="RANGES")
    return sim


@pytest.fixture
def sim(_liquidity_world):
    with _liquidity_world.undo():
        yield _liquidity_world


@pytest.fixture
def alice(sim):
    return sim.wallet("alice")


@pytest.fixture
def mallory(sim):
    return sim.wallet("mallory")


@pytest.fixture
def v3(sim, mallory):
    """The v3 pool, with 10 BTC and 650,000 USD of mallory in the full range."""
    mallory.add_liquidity("V3", "10 BTC", "650_000 USD", prices="full")
    return sim.app("V3")
