"""An app among a call's arguments must have the actions of its type, as in a deploy's fields."""

from typing import Annotated
from unittest.mock import patch

import pytest
from sample_apps.swap_apps import open_shop

import grail
from grail import U64, Call, Map, Token, action
from grail.client.chain.apps import app_values
from grail.errors import InvalidInput
from grail.simulation.engine.arguments import SimulatedReader

LACKS_TRADE = "SHOP derives from no interface that declares trade"


class Venue(grail.Exchange):
    pass


class Fund(grail.PooledApp):
    usd: Token
    gold: Token
    venue: Venue = grail.NOBODY
    votes: Map[Venue, U64] = Map(capacity=3)

    def start(self, tx: Call, first: Venue = grail.NOBODY):
        tx.pay_in(self.usd, 1_000)
        self.venue = first

    @action
    def choose(self, _tx: Call, venue: Venue):
        self.venue = venue

    @action
    def vote(self, _tx: Call, votes: Annotated[list[tuple[U64, Venue]], grail.Length(1)]):
        for count, venue in votes:
            self.votes[venue] = count

    @action
    def buy(self, tx: Call, amount: U64) -> U64:
        return tx.swap(self.venue, self.usd, amount, get=self.gold, min_out=1)


def deploy_fund(net, **arguments):
    return net.wallet("alice").deploy(Fund(usd="USD", gold="GOLD"), **arguments)


def test_no_kind_of_call_stores_an_app_without_its_actions(either):
    alice = either.wallet("alice")
    shop = open_shop(alice)
    fund = deploy_fund(either)

    def choose_in_block():
        with alice.together() as steps:
            steps.use(fund.choose(shop))

    height = either.height
    for call in [
        lambda: alice.use(fund.choose(shop)),
        lambda: fund.preview(alice, fund.choose("SHOP")),
        lambda: alice.use(fund.vote([(1, shop)])),
        lambda: deploy_fund(either, first=shop),
        choose_in_block,
    ]:
        with pytest.raises(InvalidInput, match=LACKS_TRADE) as error:
            call()
        assert "wallet.adapt('SHOP')" in error.value.hint
    assert either.height == height

    alice.use(fund.choose(alice.adapt("SHOP")))
    assert alice.use(fund.buy(10)).returned == 10
    alice.use(fund.choose(grail.NOBODY))


def test_a_wallet_without_the_class_knows_what_the_app_will_call(net):
    alice = net.wallet("alice")
    open_shop(alice)
    fund = net.app(deploy_fund(net).contract)
    with pytest.raises(InvalidInput, match=LACKS_TRADE) as error:
        alice.use(fund.choose("SHOP"))
    assert "wallet.adapt()" in error.value.hint

    alice.use(fund.choose(alice.adapt("SHOP")))
    assert alice.use(fund.buy(10)).returned == 10


def test_an_app_that_is_stored_already_can_be_named_again(either):
    alice = either.wallet("alice")
    shop = open_shop(alice)
    fund = deploy_fund(either)
    with (  # an older wallet does not check
        patch.object(app_values, "check_app_argument"),
        patch.object(SimulatedReader, "_check_app_argument"),
    ):
        alice.use(fund.vote([(5, shop)]))

    alice.use(fund.vote([(2, shop)]))
    assert fund.state.votes[shop] == 2
