"""An auction with sealed bids, at the second price."""

from typing import NamedTuple

from scenarios.ports import funded, with_and_without_proofs

import grail
from grail import NOBODY, U64, Hash, Map, Owner, PooledApp, Token, action


class Bid(NamedTuple):
    blinded: Hash
    deposit: U64


class Vickrey(PooledApp):
    """Sealed bids. The highest wins, and pays the second highest."""

    money: Token
    lot: Token
    seller: Owner
    reserve: U64
    bidding_ends: U64 = 0
    reveal_ends: U64 = 0
    leader: Owner = NOBODY
    highest: U64 = 0
    second: U64 = 0
    ended: bool = False
    bids: Map[Owner, Bid] = Map()
    refunds: Map[Owner, U64] = Map()

    def start(self, tx, amount: U64, blocks: U64):
        tx.pay_in(self.lot, amount)
        self.bidding_ends, self.reveal_ends = tx.height + blocks, tx.height + 2 * blocks
        self.highest = self.second = self.reserve

    @action
    def bid(self, tx, blinded: Hash, deposit: U64):
        assert tx.height < self.bidding_ends, "bidding is over"
        assert tx.sender not in self.bids, "one bid each"
        tx.pay_in(self.money, deposit)
        self.bids[tx.sender] = Bid(blinded, deposit)

    @action
    def reveal(self, tx, value: U64, salt: U64):
        assert self.bidding_ends <= tx.height < self.reveal_ends, "not the time to reveal"
        blinded, deposit = self.bids.pop(tx.sender)
        assert grail.hash(tx.sender, value, salt) == blinded, "another bid was sealed"
        refund = deposit
        if deposit >= value:
            if value > self.highest:
                if self.leader != NOBODY:
                    self.refunds[self.leader] += self.highest
                self.leader, self.highest, self.second = tx.sender, value, self.highest
                refund -= value
                tx.emit("Leads", who=tx.sender, value=value)
            elif value > self.second:
                self.second = value
        if refund:
            tx.pay_out(self.money, refund)

    @action
    def end(self, tx):
        assert tx.height >= self.reveal_ends and not self.ended, "cannot end now"  # noqa: PT018
        self.ended = True
        if self.leader == NOBODY:
            tx.pay_out(self.lot, self.holds(self.lot), to=self.seller)
            return
        tx.pay_out(self.lot, self.holds(self.lot), to=self.leader)
        self.refunds[self.seller] += self.second
        self.refunds[self.leader] += self.highest - self.second
        tx.emit("Sold", to=self.leader, price=self.second)

    @action
    def withdraw(self, tx):
        tx.pay_out(self.money, self.refunds.pop(tx.sender, 0))


def story(net):
    alice, bob, usd, art = funded(net, "USD", "ART")
    sale = Vickrey(money=usd, lot=art, seller=alice, reserve=5)
    sale = alice.deploy(sale, amount=1, blocks=10, name="SALE")
    for who, value in ((alice, 60), (bob, 90)):
        who.use(sale.bid(grail.hash(who, value, 7), 100))
    net.mine(10)
    assert alice.use(sale.reveal(60, 7)).gets == {"USD": 40}
    assert bob.use(sale.reveal(90, 7)).gets == {"USD": 10}
    net.mine(10)
    alice.use(sale.end())
    assert bob.use(sale.withdraw()).gets == {"USD": 30}
    assert alice.use(sale.withdraw()).gets == {"USD": 120}


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    # No replay: a bid hashes its bidder's address, which is another in a simulation.
    with grail.local(1, 1, automine=True, proofs=proofs) as net:
        story(net)
