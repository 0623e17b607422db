"""A history's frame has each holding, each payment and each event as columns of numbers."""

from __future__ import annotations

import pickle

import matplotlib as mpl
import pandas as pd

from grail import U64, Owner, PooledApp, Token, action
from grail.client.results.app_history import History

GOLD, USD = 10**10, 4 * 10**10


class Pair(PooledApp):
    gold: Token
    usd: Token
    fee: U64 = 3

    @action
    def add(self, tx, gold: U64, usd: U64):
        tx.pay_in(self.gold, gold)
        tx.pay_in(self.usd, usd)
        tx.mint(5)

    @action
    def buy(self, tx, usd: U64, friend: Owner):
        tx.pay_in(self.usd, usd)
        tx.pay_out(self.gold, usd // 4)
        tx.pay_out(self.gold, 1, to=friend)
        tx.burn(2)
        tx.emit("Sent", units=usd // 4)
        tx.emit("Sent", units=1)


def test_a_frame_has_exact_holdings_payments_and_events(world) -> None:
    alice = world.alice
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    world.net.mine()
    pair = alice.deploy(Pair(gold=gold, usd=usd), name="PAIR")
    receipts = []
    for call in (pair.add(GOLD, USD), pair.buy(400, world.bob), pair.buy(40, alice)):
        world.net.mine()
        receipts.append(alice.use(call))
    history = pair.history()
    for row, receipt in zip(history[1:], receipts, strict=True):
        assert {**row.gets, "sats": 0} == {**receipt.gets, "sats": 0}
    frame = history.to_frame()
    assert list(frame["holds GOLD"] * frame["holds USD"])[:2] == [0, GOLD * USD]
    assert list(frame["paid USD"]) == [0, USD, 400, 40]
    assert list(frame["got GOLD"]) == [0, 0, 100, 11]
    assert list(frame["got PAIR"] - frame["paid PAIR"]) == [0, 5, -2, -2]
    assert list(frame["paid sats"]) == [1_000, 0, 1_000, 0]  # each carries tokens
    assert list(frame["emits Sent"]) == [0, 0, 2, 2]
    assert list(frame["Sent.units"] + frame["Sent[2].units"]) == [pd.NA, pd.NA, 101, 11]
    assert pickle.loads(pickle.dumps(history)).to_frame().equals(frame)

    mpl.use("agg")
    panels = history.plot()
    assert [each.get_title() for each in panels][:2] == ["holds GOLD", "holds USD"]
    assert "fee" not in [each.get_title() for each in panels]
    assert list(history.plot("paid USD")[0].lines[0].get_ydata()) == [0, USD, 400, 40]
    mpl.pyplot.close("all")


def test_a_long_history_makes_only_the_rows_that_it_shows(world) -> None:
    last, made = world.ledger.history()[-1], []

    class Million:
        def __len__(self):
            return 10**6

        def __getitem__(self, at):
            made.append(at)
            return last

        def columns(self):
            return {"x": [2**62]}

    history = History(Million())
    assert (history[-1], made) == (last, [999_999])
    assert "1,000,000" in str(history)
    assert (history.to_frame()["x"] * 4)[0] == 2**64
    assert len(set(made)) == 21  # the row after the gap is compared with the one before it
