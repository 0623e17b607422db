"""The card and the receipt of a cancelled order say where its sats have gone."""

import play_provider
from scenarios.page_world import Served

import grail


def test_a_returned_tip_in_a_token_output_is_not_reported_as_spendable():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        play_provider.deploy_pool(net, "v2")
        alice = net.wallet("alice")
        pool = grail.Pool(asset_a=net.zkbtc, asset_b=net.token("USD"), fee=30)
        alice.deploy(pool, a="1 BTC", b="60_000 USD", name="BOOK")
        grail.OrderDesk.deploy(net, alice, "BOOK")
        order = {"give": "USD", "amount": "100 USD", "price": "50000 USD"}
        placed = served.post("apps/BOOK/orders/place", wallet="tom", **order)
        card = served.post("card/apps/BOOK/orders/cancel", wallet="tom", order=placed["escrow"])
        receipt = served.post("apps/BOOK/orders/cancel", **card["terms"])
    sats_gotten = [text for label, text in card["rows"] if label == "tom gets" and "sats" in text]
    assert sats_gotten == ["1,500 sats, in a token output"]
    assert int(receipt["balance_changes"]["sats"]) == -int(receipt["fee"])
    assert receipt["summary"].endswith("2,500 sats in token outputs")
