"""Tic-tac-toe for a wager. The second player joins by `tx.give`, and `marks_in` counts bits."""

from scenarios.ports import funded, run, with_and_without_proofs

from grail import NOBODY, SATS, U64, Guarded, Owner, PooledApp, action

LINES = (0o007, 0o070, 0o700, 0o111, 0o222, 0o444, 0o421, 0o124)


def marks_in(board):
    return sum(board >> cell & 1 for cell in range(9))


def has_won(marks):
    for line in LINES:
        if marks & line == line:
            return True
    return False


class TicTacToe(PooledApp):
    """Two stake the same. The winner takes all, a draw splits it, and who does not move loses."""

    class Game(Guarded):
        x: Owner
        o: Owner
        crosses: U64 = 0
        noughts: U64 = 0
        deadline: U64 = 0

    @action
    def create(self, tx, stake: U64):
        tx.open(self.Game(x=tx.sender, o=NOBODY), {SATS: stake})

    @action
    def join(self, tx, game: Game):
        tx.require(game.o == NOBODY, "the game is full")
        tx.give(game, o=tx.sender)
        game.deadline = tx.height + 10
        tx.pay_in(SATS, game.holds(SATS), to=game)

    @action
    def move(self, tx, game: Game, row: U64, column: U64):
        tx.require(game.o != NOBODY, "nobody has joined")
        tx.require(row < 3 and column < 3, "off the board")
        taken = game.crosses | game.noughts
        x_moves = marks_in(taken) % 2 == 0
        player, other = (game.x, game.o) if x_moves else (game.o, game.x)
        tx.require(tx.sender == player, "not your turn")
        cell = 1 << (3 * row + column)
        tx.require(not taken & cell, "the cell is taken")
        if x_moves:
            game.crosses |= cell
        else:
            game.noughts |= cell
        if has_won(game.crosses if x_moves else game.noughts):
            tx.emit("Won", by=player)
            tx.close(game)
        elif taken | cell == 0o777:
            tx.pay_out(SATS, game.holds(SATS) // 2, to=other, out_of=game)
            tx.close(game)
        else:
            game.deadline = tx.height + 10

    @action
    def claim(self, tx, game: Game):
        if game.o == NOBODY:
            tx.require(tx.sender == game.x, "not your game")
        else:
            waiting = game.o if marks_in(game.crosses) == marks_in(game.noughts) else game.x
            tx.require(tx.sender == waiting and tx.height > game.deadline, "there is still time")
        tx.close(game)


def story(net):
    alice, bob = funded(net)
    app = alice.deploy(TicTacToe, name="GAME")
    alice.use(app.create(5_000))
    bob.use(app.join(1))
    for who, row, column in ((alice, 0, 0), (bob, 1, 0), (alice, 0, 1), (bob, 1, 1)):
        assert not who.use(app.move(1, row, column)).events
    assert alice.use(app.move(1, 0, 2)).events[0].by == "alice"
    assert not app.positions


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
