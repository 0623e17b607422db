"""An app passes a price on to the app that it calls, for which the oracle has signed it."""

import pytest

import grail
from grail import U64, MedianPrice, OracleKey, PooledApp, Price, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied


class Feed(PooledApp):
    oracle: OracleKey
    last: U64 = 0

    @action
    def note(self, _tx, price: Price):
        price.require_signed(self.oracle, within=6)
        self.last = price.value

    @action
    def ignore(self, tx, price: Price, uses: bool):
        if uses:
            self.note(tx, price)


class Relay(PooledApp):
    feed: Feed
    seen: U64 = 0

    @action
    def relay(self, tx, quote: Price):
        self.seen = quote.value
        tx.call(self.feed.note(quote))


class Outer(PooledApp):
    relay: Relay

    @action
    def go(self, tx, price: Price):
        tx.call(self.relay.relay(price))


def story(net):
    alice, oracle = net.wallet("alice"), grail.Oracle()
    feed = alice.deploy(Feed(oracle=oracle), name="FEED")
    relay = alice.deploy(Relay(feed=feed), name="RELAY")
    outer = alice.deploy(Outer(relay=relay), name="OUTER")
    receipt = alice.use(outer.go(oracle.sign(feed, 700)))
    assert (feed.state.last, relay.state.seen) == (700, 700)
    assert [each.action for each in net.trace(receipt).calls] == ["go", "relay", "note"]
    forged = dict(oracle.sign(feed, 700)) | {"value": 701}
    for price in (forged, oracle.sign(relay, 700), grail.Oracle().sign(feed, 700)):
        with pytest.raises(Unsatisfied, match="a price"):
            alice.use(relay.relay(price))


def test_a_price_reaches_the_app_that_verifies_it():
    story(sim := grail.simulate())
    with grail.local(1, 1, proofs=False, automine=True) as net:
        sim.replay(net)
    with grail.local(1, 1, proofs=False, automine=True) as net:
        story(net)


def test_the_callers_own_circuit_verifies_the_signature():
    [theirs], [ours] = (
        describe(Feed).get_method("note").paths,
        describe(Relay).get_method("relay").paths,
    )
    said = [
        {claim.message for claim in way.claims if "price" in claim.message}
        for way in (ours, theirs)
    ]
    assert said[0] == said[1] != set()


class Trusting(PooledApp):
    feed: Feed

    @action
    def go(self, tx, price: Price, uses: bool):
        tx.call(self.feed.ignore(price, uses))
        return price.value


class Twice(PooledApp):
    feed: Feed
    oracle: OracleKey

    @action
    def go(self, tx, price: Price):
        price.require_signed(self.oracle, within=6)
        tx.call(self.feed.note(price))


class Other(PooledApp):
    feed: Feed

    @action
    def go(self, tx, price: MedianPrice):
        tx.call(self.feed.note(price))


@pytest.mark.parametrize(
    ("app", "said"), [(Trusting, "nobody has signed"), (Twice, "two apps"), (Other, "not a Price")]
)
def test_a_price_is_verified_by_exactly_one_app_and_has_the_callees_type(app, said):
    with pytest.raises(InvalidInput, match=said):
        describe(app)
