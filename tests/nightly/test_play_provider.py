"""A play wallet provides liquidity in Chromium, on a devnet with real proofs."""

import play_provider
import pytest

pytestmark = pytest.mark.nightly


@pytest.mark.usefixtures("interruptible_children")
@pytest.mark.parametrize("version", ["v2", "v3"])
def test_a_play_wallet_provides_while_another_wallet_trades(new_tab, version):
    play_provider.run_on_devnet(new_tab(width=390, height=844), version)
