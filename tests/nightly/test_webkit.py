"""A play wallet swaps, provides and leaves in WebKit, the engine of every browser on an iPhone.

Debian's WebKit is newer than that of iOS 16. `tests/eslint` checks for the features between them.
"""

import play_provider
import pytest
from browsers.webkit import open_webkit
from scenarios.public_world import FAUCET_SATS

import grail

pytestmark = pytest.mark.nightly

FAUCET = {
    "faucet": FAUCET_SATS,
    "faucet_tokens": play_provider.FAUCET_TOKENS,
    "faucet_wallet": "alice",
}


@pytest.fixture
def tab(tmp_path):
    with open_webkit(tmp_path, width=450, height=844) as tab:  # no narrower window opens
        yield tab


def read_units(net, address, token):
    coins = net.session.ledger.list_coins(net.session.resolve_payee(address))
    return sum(coin.units(net.token(token)) for coin in coins)


def check_balances(tab, net, address):
    """Check that the page shows the chain's balance, and fits its window. Returns BTC and USD."""
    net.mine()
    sats, cents = (read_units(net, address, token) for token in ("zkBTC", "USD"))
    tab.wait_for_text(f"{cents // 100:,}.{cents % 100:02}", "#holds")
    assert tab.run("return document.documentElement.scrollWidth <= innerWidth")
    return sats, cents


@pytest.mark.parametrize("version", ["v2", "v3"])
def test_a_play_wallet_swaps_provides_and_leaves(tab, version):
    with grail.local(1, 1, proofs=False, automine=True) as net:
        play_provider.deploy_pool(net, version)
        tab.open(f"{net.public_page(play_wallets=True, **FAUCET).url}apps/POOL")
        assert "too old" not in tab.read_text()
        tab.press("Use a play wallet")
        tab.wait_for_text("10,000.00", "#holds")
        address = tab.run("return document.getElementById('toolbar').dataset.address")

        tab.type("You pay", "600")
        tab.press("Swap ")
        tab.wait_for_text("View transaction")
        sats, cents = check_balances(tab, net, address)
        assert cents == 940_000
        assert sats - 20_000_000 == pytest.approx(1_000_000, rel=0.01)

        tab.press("Liquidity")
        tab.wait_for_text("USD per BTC", "#liquidity")
        if version == "v3":
            tab.type("Min price", "54000")
            tab.type("Max price", "66000")
        tab.type("BTC to add", "0.1")
        tab.press("Add liquidity")
        tab.wait_for_text("Done", "#liquidity-add")
        sats_left, cents_left = check_balances(tab, net, address)
        assert sats - sats_left == pytest.approx(10_000_000, rel=0.001)
        assert 500_000 < cents - cents_left < 700_000

        tab.press("Remove from")
        tab.press("Remove 100")
        tab.wait_for_text("Done", "#position-result")
        balances = check_balances(tab, net, address)
        assert balances == pytest.approx((sats, cents), abs=10)
        tab.wait_for_text("No positions yet.")
        assert tab.errors == []
