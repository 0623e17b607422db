"""A sealed-bid auction: the highest bidder wins, and pays the second price."""

from enum import Enum, auto

import pytest

from grail import SATS, U64, Call, Guarded, Owner, PooledApp, Seal, Secret, Token, action
from grail.errors import Unsatisfied


class Phase(Enum):
    COMMIT = auto()
    REVEAL = auto()
    OVER = auto()


class Vickrey(PooledApp):
    item: Token
    seller: Owner
    reserve: U64
    commit_ends: U64
    reveal_ends: U64
    leader: Owner | None = None
    highest: U64 = 0
    second: U64 = 0
    settled: bool = False

    class Bid(Guarded):
        owner: Owner
        seal: Seal

    def start(self, tx: Call):
        assert tx.height < self.commit_ends < self.reveal_ends, "wrong deadlines"
        self.highest = self.second = self.reserve
        tx.pay_in(self.item, 1)

    @property
    def phase(self) -> Phase:
        if self.height < self.commit_ends:
            return Phase.COMMIT
        return Phase.REVEAL if self.height < self.reveal_ends and not self.settled else Phase.OVER

    @action
    def commit(self, tx: Call, seal: Seal, deposit: U64):
        assert self.phase is Phase.COMMIT, "bidding is over"
        tx.open(self.Bid(owner=tx.sender, seal=seal), {SATS: deposit})

    @action
    def reveal(self, tx: Call, bid: Bid, secret: Secret):
        assert self.phase is Phase.REVEAL, "not the time to reveal"
        assert bid.owner == tx.sender and secret.opens(bid.seal), "not your bid"
        value = secret.number if secret.number <= bid.holds(SATS) else 0
        tx.close(bid)
        if value > self.highest:
            tx.pay_in(SATS, value)
            if self.leader is not None:
                tx.pay_out(SATS, self.highest, to=self.leader)
            self.leader, self.highest, self.second = tx.sender, value, self.highest
        else:
            self.second = max(self.second, value)

    @action
    def settle(self, tx: Call):
        assert self.phase is Phase.OVER and not self.settled, "not the time to settle"
        self.settled = True
        tx.pay_out(self.item, 1, to=self.leader or self.seller)
        if self.leader:
            tx.pay_out(SATS, self.second, to=self.seller)
            tx.pay_out(SATS, self.highest - self.second, to=self.leader)

    @action
    def forfeit(self, tx: Call, bid: Bid):
        assert self.phase is Phase.OVER, "it can still be revealed"
        assert tx.sender == self.seller, "only the seller may"
        tx.close(bid)


def story(net):
    seller, *bidders = (net.wallet(name) for name in ("seller", "alice", "bob", "carol", "dave"))
    art = seller.issue(1, "ART").token
    terms = Vickrey(item=art, seller=seller, reserve=10_000, commit_ends=170, reveal_ends=180)
    auction = seller.deploy(terms, name="AUCTION")
    secrets = [Secret(value) for value in (30_000, 70_000, 50_000, 90_000)]
    for bidder, secret in zip(bidders, secrets):
        bidder.use(auction.commit(secret, 100_000))
    with pytest.raises(Unsatisfied, match="not the time"):
        bidders[0].use(auction.reveal(1, secrets[0]))
    net.mine(170 - net.height)
    assert auction.phase is Phase.REVEAL and auction.state.leader is None
    for n in range(3):
        bidders[n].use(auction.reveal(n + 1, secrets[n]))
    assert (auction.state.leader, auction.state.second) == (bidders[1], 50_000)
    net.mine(180 - net.height)
    before = seller.balance().sats
    bidders[2].use(auction.settle())
    assert seller.balance().sats - before == 50_000 + 1_000  # a payment carries 1,000 sats
    assert bidders[1].balance().units(art) == 1
    assert seller.use(auction.forfeit(4)).gets[SATS] == 100_000 + 1_000
