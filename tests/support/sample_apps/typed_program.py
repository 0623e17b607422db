"""A user's program. Type checkers must report the lines with an ignore comment, and no other.

`make check` runs mypy on it, which fails for a needless comment. test_typed.py runs pyright.
"""

from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple, Protocol, assert_type

import grail
from grail import U64, Call, Guarded, Owner, PooledApp, Token, action


class Lockers(PooledApp):
    token: Token
    name: str
    locked: U64 = 0

    class Locker(Guarded):
        owner: Owner
        until: U64

    def left(self, locker: Locker) -> U64:
        return locker.holds(self.token) + self.holds(grail.SATS)

    @action
    def lock(self, tx: Call, amount: U64, blocks: U64 = 10) -> U64:
        tx.open(self.Locker(owner=tx.sender, until=tx.height + blocks), {self.token: amount})
        self.locked += amount
        return self.locked

    @action
    def give(self, tx: Call, locker: Locker, to: Owner) -> None:
        tx.require(tx.sender == locker.owner, "somebody else's locker")
        tx.give(locker, owner=to)

    @action
    def twice(self, tx: Call, amount: U64) -> None:
        assert_type(self.lock(tx, 2 * amount), int)
        tx.pay_inn(self.token, amount)  # type: ignore[attr-defined]
        tx.pay_in(amount, self.token)  # type: ignore[arg-type]


class Coupon(NamedTuple):
    units: U64


class Stall(PooledApp):
    goods: Token
    oracle: grail.OracleKey

    def start(self, tx: Call, stock: U64) -> None:
        tx.pay_in(self.goods, stock)

    @action
    def buy(self, tx: Call, price: grail.Price) -> None:
        price.require_signed(self.oracle, within=6)
        tx.pay_in(grail.SATS, price.of(1))


class Coupons(PooledApp):
    key: grail.PublicKey

    @action
    def redeem(self, tx: Call, coupon: grail.Signed[Coupon]) -> None:
        coupon.require_signed(self.key)
        coupon.require_signed()  # type: ignore[call-arg]
        tx.mint(coupon.units)


def coupons(alice: grail.Wallet) -> None:
    app = alice.deploy(Coupons(key=alice.public_key(Coupons)))
    alice.use(app.redeem(alice.sign(app, Coupon(5))))


class Saver(PooledApp):
    lockers: Lockers
    pool: grail.Pool

    @action
    def save(self, tx: Call, locker: Lockers.Locker) -> U64:
        assert_type(tx.call(self.lockers.lock(self.lockers.locked, blocks=3)), int)
        tx.call(self.lockers.give(locker, to=locker.owner))
        tx.call(self.lockers.lock("much"))  # type: ignore[arg-type]
        tx.call(self.pool.swap(self.pool.fee, a_to_b=True))
        tx.call(self.pool.swap(5))  # type: ignore[call-overload]
        tx.call(self.lockers.lokc(1))  # type: ignore[attr-defined]
        tx.call(self.lockers.left(locker))  # type: ignore[arg-type]
        return tx.collect(self.lockers.token) + self.lockers.holds(grail.SATS)


def right(net: grail.Connection, alice: grail.Wallet, oracle: grail.Oracle) -> None:
    app = alice.deploy(Lockers(token="GOLD", name="Mine"), name="LOCK")
    assert_type(app, Lockers)
    assert_type(alice.deploy(Lockers, token=net.zkbtc, name="Mine", once="key"), Lockers)
    assert_type(net.app("LOCK", Lockers), Lockers)
    assert_type(app.state.locked, int)
    assert_type(app.state.holds["GOLD"], int)
    assert_type(app.left(app.positions[0]), int)
    assert_type(alice.use(app.lock(1_000, blocks=10), slippage=100).fee, int)
    alice.use(app.lock("1.5 GOLD", blocks=10))
    alice.use(app.action("lock")(amount="1.5 GOLD"))
    alice.use(app.lock, 1_000, blocks=10)
    alice.use(app.lock, 1_000, once="key")
    alice.use(app.give(app.positions[0], to=alice))
    alice.use(app.give(alice.use(app.lock(5)).opened[0], to=alice))
    assert_type(alice.note(app, 0), grail.Note)
    alice.use(app.preview(alice, app.lock(5)))
    alice.transfer(app, 5, "bob")
    alice.transfer(app.state.token, 5, app.positions[0].owner)
    saver = alice.deploy(Saver(lockers=app, pool=net.app("POOL", grail.Pool)))
    alice.use(saver.save(app.positions[0]))
    alice.place(app, {"GOLD": 5})
    stall = alice.deploy(Stall, goods="GOLD", oracle=oracle, stock=5)
    assert_type(stall, Stall)
    alice.use(stall.buy(oracle.sign(stall, 7)))
    alice.use(net.app("LOCK").anything(5))
    print(grail.errors.Unsatisfied, grail.compile_app(Lockers).report())


def simulated(oracle: grail.Oracle) -> None:
    sim = grail.simulate()
    assert_type(sim.wallet("alice"), grail.Wallet)
    right(sim, sim.copy().wallet("alice"), oracle)
    sim.replay(grail.local(), first=3)
    sim.chekc()  # type: ignore[attr-defined]


def wrong(alice: grail.Wallet, app: Lockers) -> None:
    alice.deploy(Stall(goods="GOLD", orakle=1), stock=5)  # type: ignore[call-arg]
    alice.deploy(Lockers, tokne="GOLD")  # type: ignore[type-var]
    alice.use(app.lokc(1))  # type: ignore[attr-defined]
    alice.use(app.lock(1.5))  # type: ignore[call-overload]
    alice.use(app.lock())  # type: ignore[call-overload]
    alice.use(app.lock(1, block=2))  # type: ignore[call-overload]
    alice.use(app.lock, "much")  # type: ignore[call-overload]
    alice.use(app.lock(1), slipage=5)  # type: ignore[call-overload]
    print(app.state.lokced)  # type: ignore[attr-defined]


class Strategy(grail.Interface, Protocol):
    @action
    def deposit(self, tx: Call, amount: U64) -> U64: ...


class Lender(PooledApp, Strategy):
    usd: Token

    @action
    def deposit(self, tx: Call, amount: U64) -> U64:
        tx.pay_in(self.usd, amount)
        return amount


class TakesAnother(PooledApp, Strategy):
    @action
    def deposit(self, tx: Call, amount: bytes) -> U64:  # type: ignore[override]
        return tx.height + len(amount)


class GivesAnother(PooledApp, Strategy):
    @action
    def deposit(self, tx: Call, amount: U64) -> Owner:  # type: ignore[override]
        tx.mint(amount)
        return tx.sender


class Vault(PooledApp):
    usd: Token
    strategy: Strategy

    @action
    def save(self, tx: Call, to: Strategy) -> None:
        got = tx.call(self.strategy.deposit(5), pay={self.usd: 5}, get={self.strategy.token: 1})
        assert_type(got, int)
        tx.call(to.deposit("much"))  # type: ignore[arg-type]
        tx.call(to.redeem(5))  # type: ignore[attr-defined]
        self.strategy = to

    @action
    def found(self, tx: Call) -> Lender:
        self.strategy = child = tx.deploy(Lender(usd=self.usd))
        tx.deploy(Lender(uds=self.usd))  # type: ignore[call-arg]
        return assert_type(child, Lender)


def interfaces(alice: grail.Wallet, lockers: Lockers) -> None:
    lender = alice.deploy(Lender(usd="USD"))
    vault = alice.deploy(Vault(usd="USD", strategy=lender))
    alice.use(vault.save(lender))
    alice.use(vault.save(lockers))  # type: ignore[call-overload]
    alice.deploy(Vault(usd="USD", strategy=lockers))  # type: ignore[arg-type]


class Phase(Enum):
    OPEN = 0
    CLOSED = 1


@dataclass
class Loan:
    debt: U64 = 0
    phase: Phase = Phase.OPEN


class Credit(PooledApp):
    MOST: Final = 1_000
    limit: U64 | None = None
    loans: grail.Map[U64, grail.Map[Owner, Loan]] = grail.Map()

    @property
    def room(self) -> U64:
        return self.limit or self.MOST

    @action
    def borrow(self, tx: Call, wish: Loan) -> Phase:
        loan = self.loans[1][tx.sender]
        loan.debt += min(wish.debt, self.room)
        loan.phase = 1  # type: ignore[assignment]
        return loan.phase


def borrows(alice: grail.Wallet) -> None:
    credit = alice.deploy(Credit())
    alice.use(credit.borrow(Loan(credit.room)))
    assert_type(credit.state.loans[1][alice].debt, int)


class Bids(PooledApp):
    best: U64 = 0

    @action
    def lead(self, _tx: Call, bid: grail.Private[U64]) -> None:
        assert_type(bid, int)
        assert_type(grail.reveal(bid > self.best), bool)
        self.best = grail.reveal(bid)
