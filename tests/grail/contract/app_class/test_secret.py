"""A number that somebody seals, and shows when nobody can profit from it any more."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

import pytest
from scenarios.risks import rejected

import grail
from grail import SATS, U64, Call, Guarded, Owner, PooledApp, Seal, Secret, action
from grail.errors import InvalidInput, Unsatisfied


class Toss(PooledApp):
    """One seals a number, the other calls one: an even sum is the first's."""

    class Offer(Guarded):
        owner: Owner
        seal: Seal

    class Game(Guarded):
        first: Owner
        second: Owner
        seal: Seal
        called: U64

    @action
    def offer(self, tx: Call, seal: Seal, stake: U64) -> None:
        """Seal a number, and stake something on it."""
        tx.open(self.Offer(owner=tx.sender, seal=seal), {SATS: stake})

    @action
    def call(self, tx: Call, offer: Offer, called: U64) -> None:
        """Stake as much, and call a number."""
        game = self.Game(first=offer.owner, second=tx.sender, seal=offer.seal, called=called)
        tx.open(game, {SATS: 2 * offer.holds(SATS)})
        tx.close(offer)

    @action
    def show(self, tx: Call, game: Game, secret: Secret) -> None:
        """Show the number that was sealed."""
        tx.require(tx.sender == game.first, "only who sealed it shows it")
        tx.require(secret.opens(game.seal), "another number was sealed")
        if (secret.number + game.called) % 2 == 1:
            tx.pay_out(SATS, game.holds(SATS), to=game.second, out_of=game)
        tx.close(game)


@dataclass
class Table:
    """Ann has sealed a 7, and Bob has called 2."""

    net: grail.Connection
    ann: grail.Wallet
    bob: grail.Wallet
    app: grail.client.deployed_app.DeployedApp
    secret: Secret


@pytest.fixture(scope="module")
def table() -> Iterator[Table]:
    with grail.local(proofs=False) as net:
        ann, bob, secret = net.wallet("ann"), net.wallet("bob"), Secret(7)
        app = ann.deploy(Toss)
        net.mine()
        ann.use(app.offer, secret, 50_000)
        net.mine()
        bob.use(app.call, app.positions[0], 2)
        net.mine()
        yield Table(net, ann, bob, app, secret)


def test_the_number_that_was_sealed_is_shown_and_no_other(table: Table) -> None:
    [game] = table.app.positions
    for other in (Secret(8), Secret(7)):  # a 7 of another salt is another secret
        with pytest.raises(Unsatisfied, match="another number was sealed"):
            table.ann.use(table.app.show, game, other)
    with table.net.undo():
        kept = Secret(**dict(table.secret))  # as from a file
        table.ann.use(table.app.show, game, kept)
        table.net.mine()
        assert table.bob.balance().sats > 100_000_000  # 7 and 2 are odd


def test_a_secret_that_is_sealed_twice_is_rejected(table: Table) -> None:
    """How the first game ends says whether its number is odd, and so who wins the second."""
    with (
        table.net.undo(),
        rejected(match="another Game has the same sealed secret"),
    ):
        table.ann.use(table.app.offer, table.secret, 50_000)


def test_what_is_no_secret_is_refused_in_words(table: Table) -> None:
    with pytest.raises(
        InvalidInput, match=r"seal: got a value of type int, expected a secret"
    ) as sealed:
        table.ann.use(table.app.offer, 7, 1_000)
    assert "grail.Secret(7)" in sealed.value.hint
    with pytest.raises(
        InvalidInput, match=r"secret: got a value of type int, expected a Secret"
    ) as shown:
        table.ann.use(table.app.show, 2, 7)
    assert "that was sealed" in shown.value.hint


def test_a_seal_tells_nothing_of_its_number() -> None:
    one, other = Secret(7), Secret(7)
    assert one.seal != other.seal
    assert "7" not in repr(one)
    for number, salt in ((-1, None), (1 << 64, None), (7, -1), (7, 1 << 254)):
        with pytest.raises(InvalidInput, match="secret"):
            Secret(number, salt)


def test_a_number_that_is_never_compared_with_its_seal_does_not_compile() -> None:
    class Careless(PooledApp):
        total: U64 = 0

        @action
        def show(self, tx: Call, secret: Secret) -> None:
            tx.pay_in(SATS, 1)
            self.total += secret.number

    with (
        grail.local(proofs=False) as net,
        pytest.raises(InvalidInput, match=r"uses a secret without comparing it with a seal"),
    ):
        net.wallet("ann").deploy(Careless)


def test_a_secret_opens_its_seal_outside_of_an_app_too() -> None:
    """As in an invariant, where all numbers are plain ones."""
    secret = Secret(7)
    assert secret.opens(secret.seal)
    assert not secret.opens(Secret(7).seal)


class Guess(PooledApp):
    """Whoever shows the number that was sealed at the start has it counted."""

    seal: Seal
    shown: U64 = 0

    @action
    def show(self, tx: Call, secret: Secret) -> None:
        """Show it."""
        tx.require(secret.opens(self.seal), "another number was sealed")
        self.shown += 1

    @grail.invariant
    def only_what_was_sealed(self, step: grail.Step) -> bool:
        """Nobody shows another number."""
        return step.action != "show" or step.args.secret.opens(self.seal)


def test_a_promise_may_ask_whether_a_secret_opens_a_seal() -> None:
    audit = Guess.audit(progress=False)
    [rule] = [each for each in audit.findings if "opens" in each.rule.text]
    assert rule.breaks == "Nobody shows another number"
