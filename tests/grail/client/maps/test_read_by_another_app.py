"""Another app's read repeats an app's state, and with it the journal of its last action."""

# ruff: noqa: ARG002

import pytest
from sample_apps.map_apps import elsewhere

import grail
from grail import U64, Call, Map, action
from grail.storage.store import MemoryStore


class Board(grail.PooledApp):
    scores: Map[U64, U64] = Map(removes=True, capacity=7)
    rounds: U64 = 0

    @action
    def donate(self, tx: Call, amount: U64):  # such an action lets other apps read this one
        tx.pay_in(grail.SATS, amount)
        tx.mint(amount)

    @action
    def enter(self, tx: Call, key: U64):
        self.scores[key] = 1

    @action
    def restart(self, tx: Call):
        del self.scores[1]
        del self.scores[2]
        self.scores[1] = 5
        self.scores[2] = 5
        self.rounds += 1


class Reader(grail.PooledApp):
    board: Board
    seen: U64 = 0

    @action
    def look(self, tx: Call):
        self.seen = self.board.rounds


@pytest.mark.parametrize("has_index", [False, True])
def test_a_read_does_not_repeat_the_writes_of_a_map_that_removes_keys(has_index):
    def read_scores():
        with elsewhere(net, store) as other:
            return dict(other.app(board.contract).state.scores)

    store = MemoryStore()
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        board = alice.deploy(Board())
        for call in board.enter(1), board.enter(2), board.restart():
            alice.use(call)
        if has_index:  # it ends at the state that the read repeats, as that of a locked wallet
            read_scores()
            assert any(name.endswith(".maps") for name in store.list_names("apps"))
        bob.use(bob.deploy(Reader(board=board)).look())
        assert read_scores() == {1: 5, 2: 5}
        alice.use(board.enter(3))
        assert read_scores() == {1: 5, 2: 5, 3: 1}
        assert [row.action for row in board.history()].count("restart") == 1
