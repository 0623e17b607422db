"""An `Oracle` or an `OracleGroup` follows a replay and a copy, and stays out of pickles."""

import copy
import pickle

import pytest

import grail
from grail import U64, MedianPrice, OracleKey, PooledApp, Price, action


class Feed(PooledApp):
    oracle: OracleKey
    last: U64 = 0

    @action
    def update(self, _tx, price: Price):
        price.require_signed(self.oracle, within=6)
        self.last = price.value


class GroupFeed(PooledApp):
    oracle: OracleKey
    last: U64 = 0

    @action
    def update(self, _tx, price: MedianPrice):
        price.require_signed(self.oracle, within=6)
        self.last = price.value


def test_a_replay_keeps_each_oracle_that_the_simulation_has_seen():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    oracles = {name: grail.Oracle() for name in ("UNUSED", "BYKEY")}
    oracles["GROUP"] = grail.OracleGroup()
    alice.deploy(Feed(oracle=oracles["UNUSED"]), name="UNUSED")
    by_key = alice.deploy(Feed(oracle=oracles["BYKEY"].key), name="BYKEY")
    alice.use(by_key.update(oracles["BYKEY"].sign(by_key, 5)))
    group = alice.deploy(GroupFeed(oracle=oracles["GROUP"]), name="GROUP")
    alice.use(group.update(oracles["GROUP"].sign(group, 5)))
    alice.deploy(Feed(oracle=grail.Oracle().key), name="UNKNOWN")

    with grail.local(1, 1, proofs=False, automine=True) as net:
        replay = copy.deepcopy(sim).replay(net)
        for name, oracle in oracles.items():
            feed = net.app(name)
            net.wallet("alice").use(feed.update(oracle.sign(feed, 36_000)))
            assert feed.state.last == 36_000
    assert replay.apps_with_new_oracles == ["UNKNOWN"]
    assert "UNKNOWN" in str(replay)


@pytest.mark.parametrize(
    ("app", "oracle_class"), [(Feed, grail.Oracle), (GroupFeed, grail.OracleGroup)]
)
def test_a_copied_oracle_signs_for_the_copied_app_but_is_never_pickled(app, oracle_class):
    oracle = oracle_class()
    alice = grail.simulate().wallet("alice")
    feed = alice.deploy(app(oracle=oracle))

    other_alice, other_feed, other_oracle = copy.deepcopy((alice, feed, oracle))
    other_alice.use(other_feed.update(other_oracle.sign(other_feed, 7)))

    assert (feed.state.last, other_feed.state.last) == (0, 7)
    with pytest.raises(TypeError) as raised:
        pickle.dumps(oracle)
    assert "Oracle" in raised.value.hint


def test_a_pickled_simulation_lacks_the_secret_of_its_oracle():
    secret = bytes(range(100, 132))
    sim = grail.simulate()
    sim.wallet("alice").deploy(Feed(oracle=grail.Oracle(secret)))
    pickled = pickle.dumps(sim)
    assert secret not in pickled
    assert pickle.loads(pickled).world.directory.oracles == {}
