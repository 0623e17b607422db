"""A large app that is not in the gallery, for `opening.py`: tickets, resales and loyalty points."""

import grail
from grail import NOBODY, SATS, U64, Call, Map, Owner, action

GROUP = 4
"""A group booking has so many adjacent seats."""


class TicketMarket(grail.PooledApp):
    """Sells numbered seats. A holder can resell a seat, and the venue keeps a tenth."""

    venue: Owner
    price: U64 = 10_000
    holders: Map[U64, Owner] = Map()
    offers: Map[U64, U64] = Map()
    credit: Map[Owner, U64] = Map()
    points: Map[Owner, U64] = Map()

    def _assign(self, tx: Call, seat: U64) -> None:
        tx.require(self.holders[seat] == NOBODY, "the seat is taken")
        self.holders[seat] = tx.sender

    def _charge(self, tx: Call, seats: int) -> None:
        cost = self.price * seats
        if self.points[tx.sender] >= 10:
            self.points[tx.sender] -= 10
            cost = cost * 9 // 10
        else:
            self.points[tx.sender] += seats
        tx.pay_in(SATS, cost)
        self.credit[self.venue] += cost

    def cheapest_of_row(self, first: U64) -> U64:
        """The lowest offer among a group's seats, or the price of a new seat."""
        cheapest = self.price
        for seat in range(GROUP):
            offer = self.offers[first + seat]
            cheapest = grail.where((offer > 0) & (offer < cheapest), offer, cheapest)
        return cheapest

    @action
    def book(self, tx: Call, seat: U64) -> None:
        """Buy a free seat."""
        self._assign(tx, seat)
        self._charge(tx, 1)

    @action
    def book_group(self, tx: Call, first: U64) -> None:
        """Buy adjacent free seats."""
        for seat in range(GROUP):
            self._assign(tx, first + seat)
        self._charge(tx, GROUP)

    @action
    def offer(self, tx: Call, seat: U64, sats: U64) -> None:
        """Offer your seat for resale. The price 0 withdraws the offer."""
        tx.require(self.holders[seat] == tx.sender, "not your seat")
        self.offers[seat] = sats

    @action
    def take_offer(self, tx: Call, seat: U64) -> None:
        """Buy an offered seat."""
        sats = self.offers[seat]
        tx.require(sats > 0, "the seat is not for sale")
        tx.pay_in(SATS, sats)
        commission = sats // 10
        self.credit[self.holders[seat]] += sats - commission
        self.credit[self.venue] += commission
        self.holders[seat] = tx.sender
        self.offers[seat] = 0
        if sats >= self.price:
            self.points[tx.sender] += 1

    @action
    def give(self, tx: Call, seat: U64, to: Owner) -> None:
        """Give your seat away."""
        tx.require(self.holders[seat] == tx.sender, "not your seat")
        self.holders[seat] = to
        self.offers[seat] = 0

    @action
    def withdraw(self, tx: Call, sats: U64) -> None:
        """Take out what your sales have earned."""
        self.credit[tx.sender] -= sats
        tx.pay_out(SATS, sats)
