"""Apps with what is new in 0.11.0: standing prices, metrics, private arguments and hashes of records.

`Market` also has most types of fields, so that its pickles name most of the compiler's classes.
"""

from dataclasses import dataclass
from enum import Enum, Flag, IntEnum, IntFlag, auto
from typing import Annotated, Final, NamedTuple

import grail
from grail import (
    I64, SATS, U64, U128, AmountOf, Bytes32, Call, Guarded, Hash, Length, Map, MedianPrice, Note,
    OracleKey, Owner, PooledApp, Price, PriceOf, Private, Set, Step, Token, action, invariant, metric,
)

Dollars = Annotated[U64, AmountOf("usd")]
Ether = Annotated[U64, AmountOf("eth")]
Quote = Annotated[Price, PriceOf("eth", "usd")]


class Lender(PooledApp):
    """A standing price, and metrics of the app, a coin and a wallet."""

    usd: Token
    eth: Token
    oracle: OracleKey
    lent: Dollars = 0
    debts: Map[Owner, Dollars] = Map(capacity=7)

    class Loan(Guarded):
        owner: Owner
        debt: Dollars

    def start(self, tx: Call, cash: Dollars):
        tx.pay_in(self.usd, cash)

    @action
    def borrow(self, tx: Call, collateral: Ether, amount: Dollars, price: Quote):
        price.require_signed(self.oracle, within=1)
        tx.require(2 * amount <= price.of(collateral), "too little collateral")
        tx.open(self.Loan(owner=tx.sender, debt=amount), {self.eth: collateral})
        self.lent += amount
        self.debts[tx.sender] += amount
        tx.pay_out(self.usd, amount)

    @metric(minimum=1)
    def health_factor(self, loan: Loan, price: Quote) -> float:
        """Below 1, the collateral no longer secures the debt."""
        return price.of(loan.holds(self.eth)) / (2 * loan.debt)

    @metric
    def total_debt(self, who: Owner) -> Dollars:
        return self.debts[who]

    @metric(percent=True)
    def utilisation(self) -> float:
        return self.lent / (self.lent + self.holds(self.usd))


class Phase(Enum):
    OPEN = auto()
    CLOSED = auto()


class Side(IntEnum):
    BUY = 0
    SELL = 1


class Right(Flag):
    TRADE = auto()
    CLOSE = auto()


class Option(IntFlag):
    FAST = 1
    INSURED = 2


class Order(NamedTuple):
    side: Side
    size: U64


@dataclass
class Account:
    volume: U128 = 0
    position: I64 = 0
    options: Option = Option.FAST


@dataclass(frozen=True)
class Listing:
    title: str
    script: Bytes32


class Market(PooledApp):
    """Maps, enums, records, lists, own tokens, a metric, and the standing price of three oracles."""

    usd: Token
    eth: Token
    oracle: OracleKey
    listing: Listing
    rights: Final[Right]
    receipt: Final[Token] = grail.OwnToken()
    points: Token = grail.OwnToken()
    phase: Phase = Phase.OPEN
    options: Option = Option.FAST
    closer: Owner | None = None
    last: list[Order] = [Order(Side.BUY, 0)] * 2
    reserves: list[U64] = [0, 0]
    accounts: Map[Owner, Account] = Map(capacity=7)
    sizes: Map[Side, Map[Owner, U64]] = Map(capacity=7, removes=True)
    traders: Set[Owner] = Set(capacity=7)

    @action
    def trade(self, tx: Call, order: Order, options: Option) -> Account:
        assert self.phase is Phase.OPEN and Right.TRADE in self.rights, "closed"
        account = self.accounts[tx.sender]
        account.volume += order.size
        account.position -= order.size
        account.options = options
        self.options = options
        self.last[1] = self.last[0]
        self.last[0] = order
        self.sizes[order.side][tx.sender] += order.size
        self.traders.add(tx.sender)
        tx.emit("Traded", who=tx.sender, order=order)
        return account

    @action
    def fund(self, tx: Call, amount: Annotated[U64, AmountOf("eth")], price: Annotated[MedianPrice, PriceOf("eth", "usd")]):
        price.require_signed(self.oracle, within=1)
        tx.pay_in(self.eth, amount)
        self.reserves[0] += amount
        tx.mint(price.of(amount), token=self.receipt)
        tx.mint(1, token=self.points)

    @action
    def close(self, tx: Call) -> Phase:
        self.phase = Phase.CLOSED
        self.closer = tx.sender
        return self.phase

    @metric
    def last_size(self) -> U64:
        return self.last[0].size

    @invariant
    def reserves_are_held(self, step: Step):
        return self.reserves[0] == self.holds(self.eth)


class Auction(PooledApp):
    """Private arguments, and a commitment that is the hash of a record, a list and None."""

    commitment: Hash = 0
    wins: U64 = 0

    def start(self, tx: Call):
        tx.pay_in(SATS, 100_000)

    @action
    def commit(self, tx: Call, order: Private[Order], limits: Private[Annotated[list[U64], Length(2)]], salt: Note):
        self.commitment = grail.hash(order, limits, None, salt)
        tx.pay_out(SATS, 5_000)  # for the fee

    @action
    def prove(self, tx: Call, order: Private[Order], limits: Private[Annotated[list[U64], Length(2)]], salt: Note):
        assert grail.hash(order, limits, None, salt) == self.commitment, "another order"
        if grail.reveal(order.size > limits[0]):
            self.wins += 1
        tx.pay_out(SATS, 5_000)
