"""Mastermind for a stake. The code never appears on the chain: each answer proves its pegs."""

from typing import Annotated

import pytest

import grail
from grail import SATS, U64, Call, Guarded, Hash, Length, Note, Owner, PooledApp, action
from grail.errors import Unsatisfied

PEGS, COLOURS, ROUNDS, PATIENCE = 4, 6, 8, 20
Code = Annotated[list[U64], Length(PEGS)]


def score(code, guess):
    black = sum(a == b for a, b in zip(code, guess))
    common = sum(min(code.count(colour), guess.count(colour)) for colour in range(COLOURS))
    return black, common - black


class Mastermind(PooledApp):
    class Game(Guarded):
        maker: Owner
        breaker: Owner
        board: Hash
        deadline: U64
        guess: list[U64] = [0] * PEGS
        rounds: U64 = 0
        waiting: bool = False

        @property
        def idle(self):
            """The player whose turn it is not."""
            return self.breaker if self.waiting else self.maker

    @action
    def create(self, tx: Call, breaker: Owner, code: Code, salt: Note, stake: U64):
        assert all(peg in range(COLOURS) for peg in code), "no such colour"
        board = grail.hash(salt, *code)
        game = self.Game(
            maker=tx.sender, breaker=breaker, board=board, deadline=tx.height + PATIENCE
        )
        tx.open(game, {SATS: stake})

    @action
    def guess(self, tx: Call, game: Game, pegs: Code):
        assert tx.sender == game.breaker and not game.waiting, "not your turn"
        if game.rounds == 0:
            tx.pay_in(SATS, game.holds(SATS), to=game)
        game.guess, game.waiting, game.deadline = pegs, True, tx.height + PATIENCE
        game.rounds += 1

    @action
    def answer(self, tx: Call, game: Game, code: Code, salt: Note):
        assert tx.sender == game.maker and game.waiting, "not your turn"
        assert grail.hash(salt, *code) == game.board, "another code"
        black, white = score(code, game.guess)
        tx.emit("Answer", game=game.serial, black=black, white=white)
        game.waiting, game.deadline = False, tx.height + PATIENCE
        if black == PEGS:
            tx.pay_out(SATS, game.holds(SATS), to=game.breaker, out_of=game)
        if black == PEGS or game.rounds == ROUNDS:
            tx.close(game)

    @action
    def time_out(self, tx: Call, game: Game):
        assert tx.height > game.deadline, "there is still time"
        assert tx.sender == game.idle, "it is your turn"
        tx.close(game)


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    app = alice.deploy(Mastermind(), name="MIND")
    code, salt = [3, 1, 1, 5], alice.note(app, 0)
    with pytest.raises(Unsatisfied, match="no such colour"):
        alice.use(app.create(bob, [3, 1, 1, 6], salt, 20_000))
    alice.use(app.create(bob, code, salt, 20_000))
    for guess, pegs in (([1, 1, 2, 2], (1, 1)), ([5, 3, 1, 1], (1, 3)), (code, (4, 0))):
        bob.use(app.guess(1, guess))
        before = bob.balance().sats
        with pytest.raises(Unsatisfied, match="another code"):
            alice.use(app.answer(1, [0, 0, 0, 0], salt))
        (event,) = alice.use(app.answer(1, code, salt)).events
        assert (event.black, event.white) == pegs
    assert bob.balance().sats - before == 40_000 + 1_000  # a payment carries 1,000 sats
