"""Small apps that call, read, pay and own each other, and a network on which they are deployed."""
# ruff: noqa: ARG002 -- every action takes `tx`

from types import SimpleNamespace
from typing import Annotated

import grail
from grail import SATS, U64, Call, Guarded, Map, Owner, PooledApp, Token, action
from grail.apps.pool.rules import Pool


class Vault(PooledApp):
    """Trades its own holdings in a pool."""

    usd: Token
    gold: Token
    pool: Pool

    def start(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.usd, amount)

    @action
    def buy(self, tx: Call, amount: U64) -> U64:
        before = self.holds(self.gold)
        tx.call(self.pool.swap(amount, a_to_b=True))
        return self.holds(self.gold) - before

    @action
    def invest(self, tx: Call, shares: U64) -> None:
        if self.holds(self.pool.token) < shares:
            tx.call(self.pool.add(shares - self.holds(self.pool.token)))

    @action
    def sell_gold(self, tx: Call, amount: U64) -> None:
        """Take the sender's dollars, and give him half of the gold that they buy."""
        before = self.holds(self.gold)
        tx.pay_in(self.usd, amount)
        tx.call(self.pool.swap(amount, a_to_b=True))
        tx.pay_out(self.gold, (self.holds(self.gold) - before) // 2)


class Lender(PooledApp):
    """Lends half of what gold is worth in a pool now."""

    usd: Token
    gold: Token
    pool: Pool
    apps_may_read = True

    class Loan(Guarded):
        debt: U64

    def start(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.usd, amount)

    def worth(self, gold: U64) -> U64:
        return gold * self.pool.holds(self.usd) // self.pool.holds(self.gold)

    @action
    def borrow(self, tx: Call, gold: U64) -> None:
        debt = self.worth(gold) // 2
        tx.open(self.Loan(debt=debt), holding={self.gold: gold})
        tx.pay_out(self.usd, debt)


class Treasury(PooledApp):
    """An ordinary app with an owner."""

    usd: Token
    owner: Owner

    def start(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.usd, amount)
        tx.pay_in(SATS, 50_000)

    @action
    def hand_over(self, tx: Call, to: Owner) -> None:
        tx.require(tx.sender == self.owner, "only the owner may")
        self.owner = to

    @action
    def grant(self, tx: Call, to: Owner, amount: U64) -> U64:
        tx.require(tx.sender == self.owner, "only the owner may")
        tx.pay_out(self.usd, amount, to=to)
        return amount + 1

    @action
    def tip(self, tx: Call, to: Owner) -> None:
        tx.pay_out(SATS, 5_000, to=to)


class Governor(PooledApp):
    """Owns a treasury, and collects dollars and sats."""

    usd: Token
    treasury: Treasury
    to: Owner
    last: U64 = 0
    apps_may_read = True

    @action
    def name_payee(self, tx: Call, to: Owner) -> None:
        self.to = to

    @action
    def execute(self, tx: Call) -> U64:
        self.last = tx.call(self.treasury.grant(self.to, 700))
        return self.last

    @action
    def resign(self, tx: Call, to: Owner) -> None:
        tx.call(self.treasury.hand_over(to))

    @action
    def collect(self, tx: Call) -> U64:
        return tx.collect(self.usd)

    @action
    def collect_sats(self, tx: Call) -> U64:
        return tx.collect(SATS)


class Board(PooledApp):
    """Calls or reads a governor, and reads a lender."""

    governor: Governor
    lender: Lender
    seen: U64 = 0

    @action
    def execute(self, tx: Call) -> None:
        self.seen = tx.call(self.governor.execute())

    @action
    def see_governor(self, tx: Call) -> None:
        self.seen = self.governor.last

    @action
    def see_lender(self, tx: Call) -> None:
        self.seen = self.lender.opened


class Box(PooledApp):
    """Has a map, a list parameter, a coin and an event."""

    visits: Map[Owner, U64] = Map(capacity=7)
    apps_may_read = True

    class Locker(Guarded):
        owner: Owner

    def twice(self, who: Owner) -> U64:
        return 2 * self.visits[who]

    @action
    def visit(self, tx: Call, times: Annotated[list[U64], grail.Length(1, 2)]) -> None:
        self.visits[tx.sender] += sum(times)

    @action
    def lock(self, tx: Call, sats: U64) -> None:
        tx.open(self.Locker(owner=tx.sender), holding={SATS: sats})
        tx.emit("Locked", sats=sats)

    @action
    def unlock(self, tx: Call, locker: Locker) -> None:
        tx.require(tx.sender == locker.owner, "somebody else's locker")
        tx.close(locker)


class Saver(PooledApp):
    """Uses a box, and a vault that uses a pool."""

    usd: Token
    gold: Token
    box: Box
    vault: Vault

    def start(self, tx: Call) -> None:
        tx.pay_in(SATS, 50_000)
        tx.pay_in(self.usd, 10_000)

    def visits_of(self, who: Owner) -> U64:
        return self.box.twice(who) + self.box.visits[who]

    @action
    def visit(self, tx: Call, who: Owner) -> U64:
        before = self.box.visits[who]
        tx.call(self.box.visit([2, 3]))
        return 100 * before + self.box.visits[who]

    @action
    def save_and_buy(self, tx: Call, sats: U64, amount: U64) -> None:
        tx.call(self.box.lock(sats))
        tx.call(self.vault.sell_gold(amount))

    @action
    def unlock(self, tx: Call, locker: Box.Locker) -> U64:
        tx.call(self.box.unlock(locker))
        return locker.serial


def world(net):
    """Deploy all apps but the box and the saver. Gold costs two dollars, and the governor owns."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    for name in ("USD", "GOLD"):
        alice.issue(10**12, name)
    net.mine()
    alice.create_pool("USD", 2 * 10**9, "GOLD", 10**9, name="POOL")
    treasury = alice.deploy(Treasury(usd="USD", owner=alice), amount=10**6, name="TREASURY")
    net.mine()
    pool = net.app("POOL")
    given = {"usd": "USD", "gold": "GOLD", "pool": pool}
    vault = alice.deploy(Vault(**given), amount=10**7, name="VAULT")
    lender = alice.deploy(Lender(**given), amount=10**8, name="LENDER")
    governor = alice.deploy(Governor(usd="USD", treasury=treasury, to=bob), name="GOVERNOR")
    board = alice.deploy(Board(governor=governor, lender=lender), name="BOARD")
    net.mine()
    alice.use(treasury.hand_over(governor))
    net.mine()
    return SimpleNamespace(
        net=net, alice=alice, bob=bob, pool=pool, treasury=treasury, vault=vault, lender=lender,
        governor=governor, board=board,
    )  # fmt: skip
