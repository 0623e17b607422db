"""The card and the receipt of a cancelled order say where its sats have gone."""

import play_provider
import pytest
from scenarios.page_world import Served

import grail


@pytest.mark.parametrize(("tip", "returned"), [(1_500, "2,500 sats"), (0, "1,000 sats")])
def test_a_card_and_its_receipt_count_all_sats_of_the_returned_token_output(tip, returned):
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        play_provider.deploy_pool(net, "v2")
        alice = net.wallet("alice")
        pool = grail.Pool(asset_a=net.zkbtc, asset_b=net.token("USD"), fee=30)
        alice.deploy(pool, a="1 BTC", b="60_000 USD", name="BOOK")
        grail.OrderDesk.deploy(net, alice, "BOOK")
        order = {"give": "USD", "amount": "100 USD", "price": "50000 USD", "tip": tip}
        placed = served.post("apps/BOOK/orders/place", wallet="tom", **order)
        card = served.post("card/apps/BOOK/orders/cancel", wallet="tom", order=placed["escrow"])
        before = net.wallet("tom").balance().carriers
        receipt = served.post("apps/BOOK/orders/cancel", **card["terms"])
        assert f"{net.wallet('tom').balance().carriers - before:,} sats" == returned
    sats_gotten = [text for label, text in card["rows"] if label == "tom gets" and "sats" in text]
    assert sats_gotten == [f"{returned}, in a token output"]
    assert card["sats_rows"][0] == receipt["sats_rows"][0] == ["into token outputs", returned]
    assert int(receipt["balance_changes"]["sats"]) == -int(receipt["fee"])
    assert receipt["summary"].endswith(f"{returned} in token outputs")
