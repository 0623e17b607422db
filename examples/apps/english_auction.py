"""An English auction: each bid must beat the last, and the highest bid at the end buys the lot.

A Solidity auction keeps beaten bids until their owners withdraw them, because a receiver could
refuse a refund and so block all later bids. Nobody can refuse a Bitcoin payment, so here each bid
refunds the one that it beats. The new bidder adds the 1,000 sats that carry this refund.
"""

from typing import Annotated

import grail
from grail import NOBODY, SATS, U64, Call, Owner, Step, Token, action, invariant

YEAR = 52_560
"""In blocks. Without a limit, a date passed as `blocks` would lock the lot and a bid for good."""

Sats = Annotated[U64, grail.AmountOf("sats")]
Blocks = Annotated[U64, grail.AmountOf(None)]


class EnglishAuction(grail.PooledApp):
    """Sells one unit of a token for sats."""

    lot: Token
    highest: Sats  # the deployer gives the price that the first bid must beat
    seller: Owner
    leader: Owner = NOBODY
    ends_at: U64 = 0

    @action
    def begin(self, tx: Call, blocks: Blocks) -> None:
        """Hand in the lot. This puts the seller's address on the chain, so others can pay him."""
        tx.require(tx.sender == self.seller, "only the seller may")
        tx.require(self.ends_at == 0, "it has begun")
        tx.require(blocks <= YEAR, "an auction lasts a year at most")
        tx.pay_in(self.lot, 1)
        self.ends_at = tx.height + blocks

    @action
    def bid(self, tx: Call, sats: Sats) -> None:
        """Bid more than the leader, who gets his bid back."""
        tx.require(tx.height < self.ends_at, "the bidding is not open")
        # `tx.height` may be a block old, so the deadline alone would allow a bid after `settle`.
        tx.require(self.holds(self.lot) == 1, "the lot is gone")
        tx.require(sats > self.highest, "the bid is too low")
        tx.pay_in(SATS, sats)
        if self.leader != NOBODY:
            tx.pay_out(SATS, self.highest, to=self.leader)
        self.leader = tx.sender
        self.highest = sats

    @action
    def settle(self, tx: Call) -> None:
        """Pay the seller and give the lot to the leader, or return it. Anybody may call this."""
        tx.require(tx.height >= self.ends_at, "it is too early")
        if self.leader == NOBODY:
            tx.pay_out(self.lot, 1, to=self.seller)
        else:
            tx.pay_out(self.lot, 1, to=self.leader)
            tx.pay_out(SATS, self.highest, to=self.seller)

    @invariant
    def the_seller_begins_once(self, step: Step) -> bool:
        """Only the seller begins the auction, with the lot. Its end is near, and never moves."""
        if step.action != "begin":
            return True
        is_set = (step.before.ends_at, self.ends_at) == (0, step.height + step.args.blocks)
        return is_set and step.args.blocks <= YEAR and step.gets(self.seller, self.lot) == -1

    @invariant
    def the_pool_holds_the_highest_bid(self, _: Step) -> bool:
        """From the first bid until the sale, the pool holds the lot and the highest bid."""
        if self.leader == NOBODY:
            return self.holds(SATS) == 0
        holdings = self.holds(self.lot), self.holds(SATS)
        return self.ends_at > 0 and holdings in ((1, self.highest), (0, 0))

    @invariant
    def only_the_leader_has_paid(self, step: Step) -> bool:
        """Until the sale, the pool holds the leader's bid, and all others have their sats back."""
        if not self.holds(self.lot):
            return self.holds(SATS) == 0
        bid = 0 if self.leader == NOBODY else self.highest
        return self.holds(SATS) == bid == -step.has_got(self.leader)[-1]

    @invariant
    def bids_rise_until_the_end(self, step: Step) -> bool:
        """A bid beats the last one, and comes before the end."""
        if step.action != "bid":
            return True
        return step.before.highest < self.highest and step.height < self.ends_at

    @invariant
    def the_sale_is_fair(self, step: Step) -> bool:
        """At the end, the leader gets the lot and the seller the bid; or the seller his lot."""
        if step.action != "settle":
            return True
        winner = self.seller if self.leader == NOBODY else self.leader
        is_paid = step.gets(self.seller, SATS) == step.before.holds(SATS)
        return step.height >= self.ends_at and is_paid and step.gets(winner, self.lot) == 1

    @invariant
    def an_ended_auction_can_be_settled(self, step: Step) -> bool:
        """At any time after the end, the seller and the leader can each settle alone."""
        if self.holds(self.lot) == 0 or step.height < self.ends_at:
            return True
        winner = self.seller if self.leader == NOBODY else self.leader
        return step.allows(self.seller, "settle") and step.allows(winner, "settle")


def main(net: grail.Connection) -> EnglishAuction:
    """Alice sells a picture, and carol outbids bob."""
    alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
    picture = alice.issue(1, "ART").token
    net.mine()
    auction = alice.deploy(EnglishAuction(lot=picture, highest=10_000, seller=alice), name="SALE")
    net.mine()
    alice.use(auction.begin(blocks=16))
    bob.use(auction.bid(50_000))
    print(carol.use(auction.bid(60_000)))
    net.mine(16)
    print(bob.use(auction.settle()))
    net.mine()
    return auction


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
