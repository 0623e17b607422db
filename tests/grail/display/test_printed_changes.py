"""Printed histories and previews show the payments, and what has changed."""

import pickle
from dataclasses import fields

import pytest

import grail
from grail import U64, Token, action
from grail.client.results.app_history import MAX_ROWS


class Till(grail.PooledApp):
    gold: Token
    price: U64 = 7
    sales: U64 = 0

    @action
    def trade(self, tx, left: U64):
        tx.leave(self.gold, left)
        self.sales += 1


def opened(net):
    alice = net.wallet("alice")
    return alice, alice.deploy(Till(gold=alice.issue(10**6, "GOLD").token), name="TILL")


@pytest.mark.parametrize(
    "network", [grail.simulate, lambda: grail.local(1, 1, automine=True, proofs=False)]
)
def test_only_payments_and_changes_are_printed(network):
    with network() as net:
        alice, till = opened(net)
        alice.use(till.trade(1_500))
        preview = till.preview(alice, till.trade(0))
        alice.use(preview)
        assert [row[3:] for row in till.history()._rows()[1:]] == [
            ("1,500 GOLD", "", "sales 1, holds GOLD 1,500"),
            ("", "1,500 GOLD", "sales 2, holds GOLD 0"),
        ]
        assert till.history()[-1:]._rows()[0][-1] == "sales 2, holds GOLD 0"
        assert preview._rows()[-2:] == [("sales", "1 -> 2"), ("holds GOLD", "1,500 -> 0")]
        assert "price" not in str(preview)
        assert preview.as_dict()["state"]["price"] == 7
        assert not any(each.name.startswith("_") for each in fields(preview))


def test_only_the_deploy_of_a_long_history_has_the_whole_pool():
    alice, till = opened(grail.simulate())
    for left in range(MAX_ROWS):
        alice.use(till.trade(left))
    whole = [at for at, row in enumerate(till.history()._rows()) if "price" in str(row)]
    assert whole == [0]


def test_a_pickled_preview_prints_the_same():
    alice, till = opened(grail.simulate())
    preview = till.preview(alice, till.trade(5))
    loaded = pickle.loads(pickle.dumps(preview))
    assert str(loaded) == str(preview)
    assert loaded.earlier is False
