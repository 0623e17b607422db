"""Six kinds of app that keep a user's sats. Each needs other files to give them back."""

import grail
from grail import SATS, U64, Map, PooledApp, Token, action


class Safe(PooledApp):
    """Gives one share for each sat. It is the plain app, and the one with a ceremony."""

    @action
    def put(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        tx.mint(sats)

    @action
    def take(self, tx, sats: U64):
        tx.burn(sats)
        tx.pay_out(SATS, sats)


class Listed(Safe):
    """Each other first entry gives another bundle, as each edit of a class does."""

    notes: Map[U64, U64]


class Counter(PooledApp):
    count: U64 = 0

    @action
    def touch(self, tx):  # noqa: ARG002 -- every action gets it
        self.count += 1


class Counted(Safe):
    counter: Counter

    @action
    def take(self, tx, sats: U64):
        super().take(tx, sats)
        tx.call(self.counter.touch())


class Rewarding(Safe):
    reward: Token = grail.OwnToken()

    @action
    def take(self, tx, sats: U64):
        super().take(tx, sats)
        tx.mint(1, token=self.reward)


class Stamp(PooledApp):
    @action
    def touch(self, tx):
        tx.mint(1)


class Stamping(Safe):
    @action
    def take(self, tx, sats: U64):
        super().take(tx, sats)
        tx.deploy(Stamp())


class Prize(PooledApp):
    """Its deploy moves tokens, so the change needs its bundle."""

    money: Token

    def start(self, tx):
        tx.pay_in(self.money, 1_000)

    @action
    def win(self, tx):
        tx.pay_out(self.money, 1_000)
