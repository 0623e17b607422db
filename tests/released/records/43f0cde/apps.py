"""Apps with what is new in 0.7.0: records, enums, nested maps, None, properties, decorators, and invariants to prove."""

import functools
from dataclasses import dataclass
from enum import Enum, Flag, IntEnum, IntFlag, auto
from typing import ClassVar, Final, NamedTuple

import grail
from grail import SATS, U64, Call, Guarded, Map, Owner, PooledApp, Step, Token, action, invariant


class Phase(Enum):
    OPEN = auto()
    CLOSED = auto()


class Tier(IntEnum):
    BASIC = 0
    GOLD = 1


class Right(Flag):
    BID = auto()
    CLOSE = auto()


class Option(IntFlag):
    FAST = 1
    INSURED = 2


class Terms(NamedTuple):
    rate: U64
    tier: Tier


@dataclass
class Loan:
    debt: U64 = 0
    limit: U64 = 1_000

    @property
    def available(self):
        return self.limit - self.debt


@dataclass(frozen=True)
class Bid:
    bidder: Owner
    sats: U64


class Credit(PooledApp):
    """Records in a field, a nested map, a result and an event."""

    terms: Terms
    loans: Map[U64, Map[Owner, Loan]] = Map(capacity=7)

    @action
    def borrow(self, tx: Call, market: U64, amount: U64) -> Loan:
        loan = self.loans[market][tx.sender]
        if amount > loan.available:
            raise ValueError("above your limit")
        loan.debt += amount
        tx.emit("Borrowed", who=tx.sender, amount=amount, terms=self.terms)
        return loan


def only_admin(method):
    @functools.wraps(method)
    def checked(self, tx, *args, **kwargs):
        assert tx.sender == self.admin, "only the admin may"
        return method(self, tx, *args, **kwargs)

    return checked


class Administered(PooledApp):
    admin: Owner


class Sale(Administered):
    """Enums, None, constants, a property, a base class, a decorator, and a record in a coin."""

    PRICES: ClassVar = (2_000, 5_000)
    FEE: Final = 30
    rights: Final[Right]
    phase: Phase = Phase.OPEN
    buyer: Owner | None = None

    class Ticket(Guarded):
        bid: Bid
        tier: Tier

    @property
    def is_sold(self):
        return self.buyer is not None

    @action
    def buy(self, tx: Call, tier: Tier) -> Phase:
        assert self.phase is Phase.OPEN and Right.BID in self.rights, "not for sale"
        price = self.PRICES[tier] + self.FEE
        tx.open(self.Ticket(bid=Bid(tx.sender, price), tier=tier), {SATS: price})
        self.phase = Phase.CLOSED
        self.buyer = tx.sender
        return self.phase

    @action
    @only_admin
    def reopen(self, tx: Call, ticket: Ticket):
        self.phase = Phase.OPEN
        self.buyer = None
        tx.close(ticket)


class Shelf(PooledApp):
    """Lists of records, enums and optional values, and maps with such keys and values."""

    terms: list[Terms] = [Terms(1, Tier.BASIC)] * 2
    phases: list[Phase] = [Phase.OPEN] * 2
    limits: list[U64 | None] = [None]
    options: Option = Option.FAST
    caps: Map[Tier, U64 | None] = Map(capacity=3)

    @action
    def put(self, tx: Call, terms: Terms, options: Option) -> U64:
        self.terms[1] = Terms(self.terms[1].rate + terms.rate, terms.tier)
        self.phases[0] = Phase.CLOSED
        self.limits[0] = terms.rate
        self.options = options
        self.caps[terms.tier] = None
        return self.terms[1].rate


class Unchecked(PooledApp):
    """Has no invariants, so the audit proposes some."""

    asset: Token
    balances: Map[Owner, U64] = Map(capacity=7)

    @action
    def deposit(self, tx: Call, amount: U64):
        tx.pay_in(self.asset, amount)
        self.balances[tx.sender] += amount

    @action
    def send(self, tx: Call, to: Owner, amount: U64):
        self.balances[tx.sender] -= amount
        self.balances[to] += amount


class Bank(Unchecked):
    @invariant
    def balances_are_backed(self, step: Step):
        return sum(self.balances.values()) == self.holds(self.asset)


class Careless(Bank):
    """A transfer to oneself breaks both invariants."""

    @action
    def send(self, tx: Call, to: Owner, amount: U64):
        mine, theirs = self.balances[tx.sender], self.balances[to]
        self.balances[tx.sender], self.balances[to] = mine - amount, theirs + amount

    @invariant
    def no_balance_exceeds_the_holdings(self, step: Step):
        return all(balance <= self.holds(self.asset) for balance in self.balances.values())


class Odd(PooledApp):
    """Its invariant is true, but not inductive."""

    count: U64 = 1

    @action
    def go(self, tx: Call):
        self.count += 2

    @invariant
    def is_never_500(self, step: Step):
        return self.count != 500


class Pawnshop(PooledApp):
    """Believes the caller's price, so the audit finds a theft."""

    usd: Token
    gold: Token

    def start(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)

    @action
    def sell(self, tx: Call, amount: U64, price: U64):
        tx.pay_in(self.gold, amount)
        tx.pay_out(self.usd, amount * price)
