"""An auction of one lot; the money of whoever is outbid goes back to him at once."""

from grail import U64, Guarded, Owner, PooledApp, Step, Token, action, invariant


class Auction(PooledApp):
    """Sells a lot to whoever bids most before the end."""

    seller: Owner
    money: Token
    goods: Token
    ends: U64
    least: U64
    paid: bool = False

    class Bid(Guarded):
        owner: Owner
        amount: U64

    def start(self, tx, lot: U64):
        tx.require(lot > 0, "nothing to sell")
        tx.pay_in(self.goods, lot)
        tx.open(self.Bid(owner=self.seller, amount=0))

    @action
    def bid(self, tx, last: Bid, amount: U64):
        """Bid at least 5 % more than the last one."""
        tx.require(tx.height < self.ends, "the auction is over")
        tx.require(amount >= self.least, "less than the seller wants")
        tx.require(amount * 100 >= last.amount * 105, "less than 5 % more")
        if last.amount > 0:
            tx.pay_out(self.money, last.amount, to=last.owner, out_of=last)
        tx.close(last)
        tx.open(self.Bid(owner=tx.sender, amount=amount), {self.money: amount})

    @action
    def take(self, tx, last: Bid):
        """The winner takes the goods, and the seller is paid."""
        tx.require(tx.height >= self.ends + 3, "others may still bid")
        tx.require(tx.sender == last.owner, "somebody else has won")
        if last.amount > 0:
            tx.pay_out(self.money, last.amount, to=self.seller, out_of=last)
        tx.pay_out(self.goods, self.holds(self.goods))
        self.paid = True
        tx.close(last)

    @invariant
    def owners_keep_their_coins(self, step: Step) -> bool:
        """Who is outbid has his money back."""
        for bid in step.closed(self.Bid):
            if step.action == "bid" and bid.amount and bid.owner != step.sender:
                if step.gets(bid.owner, self.money) < bid.amount:
                    return False
        return True

    @invariant
    def owners_keep_the_pool(self, step: Step) -> bool:
        """Goods leave only to the last bidder, after the end, and the seller has his price."""
        if step.before.holds(self.goods) == self.holds(self.goods):
            return True
        [won] = step.closed(self.Bid)
        paid = won.owner == self.seller or step.gets(self.seller, self.money) == won.amount
        return won.owner == step.sender and paid and step.height >= self.ends

    @invariant
    def bids_rise(self, step: Step) -> bool:
        """Each bid is 5 % higher than the one before, and what was bid lies there."""
        old, new = step.closed(self.Bid), step.opened(self.Bid)
        higher = all(n.amount * 100 >= o.amount * 105 for o in old for n in new)
        return higher and all(n.holds(self.money) == n.amount for n in step.coins(self.Bid))

    @invariant
    def nobody_bids_late(self, step: Step) -> bool:
        """Nobody bids when it is over, or less than the seller wants."""
        if step.action != "bid":
            return True
        return step.height < self.ends and all(
            b.amount >= self.least for b in step.opened(self.Bid)
        )
