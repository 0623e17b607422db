"""Four correct apps that keep their state in maps, as ported Solidity does."""

# ruff: noqa: ARG002 -- invariants have fixed parameters

from dataclasses import dataclass
from enum import Enum

from grail import SATS, U64, Map, Owner, PooledApp, Token, action, invariant


class Wrapped(PooledApp):
    """Deposits with allowances, which are a nested map."""

    token: Token
    balances: Map[Owner, U64] = Map()
    allowed: Map[Owner, Map[Owner, U64]] = Map()

    @action
    def deposit(self, tx, amount: U64):
        tx.pay_in(self.token, amount)
        self.balances[tx.sender] += amount

    @action
    def withdraw(self, tx, amount: U64):
        self.balances[tx.sender] -= amount
        tx.pay_out(self.token, amount)

    @action
    def approve(self, tx, spender: Owner, amount: U64):
        self.allowed[tx.sender][spender] = amount

    @action
    def transfer_from(self, tx, owner: Owner, to: Owner, amount: U64):
        tx.require(amount <= self.allowed[owner][tx.sender], "more than the allowance")
        self.allowed[owner][tx.sender] -= amount
        self.balances[owner] -= amount
        self.balances[to] += amount

    @invariant
    def balances_are_backed(self, step):
        return self.holds(self.token) == sum(self.balances.values())

    @invariant
    def spending_uses_the_allowance(self, step):
        for owner, balance in step.before.balances.items():
            loss = balance - self.balances[owner]
            if loss > 0 and owner != step.sender:
                allowance = step.before.allowed[owner][step.sender]
                assert self.allowed[owner][step.sender] == allowance - loss


class Stage(Enum):
    NONE = 0
    FUNDED = 1
    SHIPPED = 2
    DISPUTED = 3
    CLOSED = 4


@dataclass
class Deal:
    buyer: Owner
    seller: Owner
    arbiter: Owner
    price: U64
    deadline: U64
    stage: Stage


class Escrows(PooledApp):
    """Numbered deals, each of which names three owners."""

    count: U64 = 0
    deals: Map[U64, Deal] = Map()

    @action
    def order(self, tx, seller: Owner, arbiter: Owner, price: U64):
        tx.require(price > 0, "no price")
        tx.pay_in(SATS, price)
        self.count += 1
        self.deals[self.count] = Deal(tx.sender, seller, arbiter, price, 0, Stage.FUNDED)

    @action
    def cancel(self, tx, number: U64):
        deal = self.deals[number]
        tx.require(tx.sender == deal.buyer, "only the buyer cancels")
        tx.require(deal.stage == Stage.FUNDED, "too late to cancel")
        deal.stage = Stage.CLOSED
        tx.pay_out(SATS, deal.price)

    @action
    def ship(self, tx, number: U64):
        deal = self.deals[number]
        tx.require(tx.sender == deal.seller, "only the seller ships")
        tx.require(deal.stage == Stage.FUNDED, "nothing to ship")
        deal.stage = Stage.SHIPPED
        deal.deadline = tx.height + 144

    @action
    def dispute(self, tx, number: U64):
        deal = self.deals[number]
        tx.require(tx.sender == deal.buyer, "only the buyer disputes")
        tx.require(deal.stage == Stage.SHIPPED, "nothing to dispute")
        deal.stage = Stage.DISPUTED

    @action
    def collect(self, tx, number: U64):
        deal = self.deals[number]
        tx.require(tx.sender == deal.seller, "only the seller collects")
        tx.require(deal.stage == Stage.SHIPPED, "nothing to collect")
        tx.require(tx.height > deal.deadline, "the buyer can still dispute")
        deal.stage = Stage.CLOSED
        tx.pay_out(SATS, deal.price)

    @action
    def resolve(self, tx, number: U64, refund: bool):
        deal = self.deals[number]
        tx.require(tx.sender == deal.arbiter, "only the arbiter resolves")
        tx.require(deal.stage == Stage.DISPUTED, "no dispute")
        deal.stage = Stage.CLOSED
        tx.pay_out(SATS, deal.price, to=deal.buyer if refund else deal.seller)

    @invariant
    def open_deals_are_backed(self, step):
        prices = [deal.price for deal in self.deals.values() if deal.stage != Stage.CLOSED]
        return self.holds(SATS) == sum(prices)

    @invariant
    def only_the_arbiter_ends_a_dispute(self, step):
        for number, deal in step.before.deals.items():
            if deal.stage == Stage.DISPUTED and step.sender != deal.arbiter:
                assert self.deals[number].stage == Stage.DISPUTED


@dataclass
class Stream:
    rate: U64
    start: U64
    stop: U64
    withdrawn: U64


class Streams(PooledApp):
    """Payments by the block. A stream's key is its payer and its payee."""

    token: Token
    streams: Map[tuple[Owner, Owner], Stream] = Map()

    @action
    def create(self, tx, payee: Owner, rate: U64, blocks: U64):
        tx.require((tx.sender, payee) not in self.streams, "the stream exists")
        tx.require(rate > 0 and 0 < blocks <= 52_560, "invalid terms")
        tx.pay_in(self.token, rate * blocks)
        self.streams[tx.sender, payee] = Stream(rate, tx.height, tx.height + blocks, 0)

    @action
    def withdraw(self, tx, payer: Owner, amount: U64):
        tx.require((payer, tx.sender) in self.streams, "no such stream")
        stream = self.streams[payer, tx.sender]
        earned = stream.rate * (min(tx.height, stream.stop) - stream.start)
        tx.require(amount <= earned - stream.withdrawn, "not earned yet")
        stream.withdrawn += amount
        tx.pay_out(self.token, amount)

    @action
    def cancel(self, tx, payee: Owner):
        tx.require((tx.sender, payee) in self.streams, "no such stream")
        stream = self.streams[tx.sender, payee]
        end = min(tx.height, stream.stop)
        owed = stream.rate * (end - stream.start) - stream.withdrawn
        tx.pay_out(self.token, owed, to=payee)
        tx.pay_out(self.token, stream.rate * (stream.stop - end))
        del self.streams[tx.sender, payee]

    @invariant
    def streams_are_backed(self, step):
        return self.holds(self.token) == sum(
            stream.rate * (stream.stop - stream.start) - stream.withdrawn
            for stream in self.streams.values()
        )


@dataclass
class Room:
    host: Owner
    price: U64


@dataclass
class Booking:
    guest: Owner
    host: Owner
    paid: U64
    free_until: U64


class Rentals(PooledApp):
    """Rooms for a night. A booking's key is its room and its night, and it names two owners."""

    rooms: Map[U64, Room] = Map()
    bookings: Map[tuple[U64, U64], Booking] = Map()

    @action
    def offer(self, tx, room: U64, price: U64):
        tx.require(room not in self.rooms, "the room exists")
        self.rooms[room] = Room(tx.sender, price)

    @action
    def set_price(self, tx, room: U64, price: U64):
        tx.require(tx.sender == self.rooms[room].host, "only the host sets the price")
        self.rooms[room].price = price

    @action
    def book(self, tx, room: U64, night: U64):
        tx.require(room in self.rooms, "no such room")
        tx.require((room, night) not in self.bookings, "booked already")
        offer = self.rooms[room]
        tx.pay_in(SATS, offer.price)
        self.bookings[room, night] = Booking(tx.sender, offer.host, offer.price, tx.height + 100)

    @action
    def cancel(self, tx, room: U64, night: U64):
        booking = self.bookings[room, night]
        tx.require(tx.sender == booking.guest, "only the guest cancels")
        tx.require(tx.height <= booking.free_until, "too late to cancel")
        tx.pay_out(SATS, booking.paid)
        del self.bookings[room, night]

    @action
    def settle(self, tx, room: U64, night: U64):
        booking = self.bookings[room, night]
        tx.require(tx.sender == booking.host, "only the host settles")
        tx.require(tx.height > booking.free_until, "the guest can still cancel")
        tx.pay_out(SATS, booking.paid)
        booking.paid = 0

    @invariant
    def bookings_are_backed(self, step):
        return self.holds(SATS) == sum(booking.paid for booking in self.bookings.values())
