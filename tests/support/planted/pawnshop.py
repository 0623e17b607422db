"""A pawn shop without a shop: one pledges goods, another lends money on them."""

import grail
from grail import U64, Guarded, Owner, PooledApp, Token, action


class Pawnshop(PooledApp):
    """Who pays back in time gets the goods back, else they are the lender's."""

    goods: Token
    money: Token

    class Wish(Guarded):  # holds the goods
        owner: Owner
        loan: U64
        interest: U64
        blocks: U64

    class Pawn(Guarded):  # holds them, too
        owner: Owner
        lender: Owner
        loan: U64
        interest: U64
        blocks: U64
        until: U64

    @action
    def ask(self, tx, goods: U64, loan: U64, interest: U64, blocks: U64):
        """Pledge goods, and say what you want for them."""
        tx.require(goods > 0, "no goods")
        tx.require(loan > 0, "no loan")
        tx.require(interest <= loan, "more than the loan")
        tx.require(blocks >= 144, "a day at least")
        wish = self.Wish(owner=tx.sender, loan=loan, interest=interest, blocks=blocks)
        tx.open(wish, {self.goods: goods})

    @action
    def withdraw(self, tx, wish: Wish):
        """Take the goods back while nobody has lent anything."""
        tx.require(tx.sender == wish.owner, "these are somebody else's goods")
        tx.close(wish)

    @action
    def lend(self, tx, wish: Wish):
        """Pay somebody the loan that he asks for."""
        pawn = self.Pawn(
            owner=wish.owner,
            lender=tx.sender,
            loan=wish.loan,
            interest=wish.interest,
            blocks=wish.blocks,
            until=tx.height + wish.blocks,
        )
        tx.pay_in(self.money, wish.loan)
        tx.pay_out(self.money, wish.loan, to=wish.owner)
        tx.open(pawn, {self.goods: wish.holds(self.goods)})
        tx.close(wish)

    @action
    def redeem(self, tx, pawn: Pawn):
        """Pay loan and interest, and get the goods back."""
        tx.require(tx.sender == pawn.owner, "these are somebody else's goods")
        tx.require(tx.height <= pawn.until, "it is too late")
        tx.pay_in(self.money, pawn.loan + pawn.interest)
        tx.pay_out(self.money, pawn.loan + pawn.interest, to=pawn.lender)
        tx.close(pawn)

    @action
    def prolong(self, tx, pawn: Pawn):
        """Pay the interest, and keep the loan for the same time again."""
        tx.require(tx.sender == pawn.owner, "this is somebody else's loan")
        tx.require(tx.height <= pawn.until, "it is too late")
        tx.pay_in(self.money, pawn.interest)
        tx.pay_out(self.money, pawn.interest, to=pawn.lender)
        pawn.until += pawn.blocks

    @action
    def seize(self, tx, pawn: Pawn):
        """The lender takes goods that were not redeemed in time."""
        tx.require(tx.sender == pawn.lender, "only the lender may")
        tx.require(tx.height > pawn.until, "they can still be redeemed")
        tx.close(pawn)

    @grail.invariant
    def owners_keep_their_coins(self, step: grail.Step) -> bool:
        """Others get goods only for the loan that their owner asked for, and after its time."""
        for wish in step.closed(self.Wish):
            if wish.owner != step.sender and step.gets(wish.owner, self.money) != wish.loan:
                return False
        for pawn in step.closed(self.Pawn):
            late = step.height > pawn.until
            if step.sender != (pawn.lender if late else pawn.owner):
                return False
        return True

    @grail.invariant
    def lenders_are_paid(self, step: grail.Step) -> bool:
        """Goods go back to their owner only when the lender has loan and interest."""
        return step.action != "redeem" or all(
            step.gets(pawn.lender, self.money) == pawn.loan + pawn.interest
            for pawn in step.closed(self.Pawn)
            if pawn.lender != pawn.owner
        )

    @grail.invariant
    def a_loan_is_what_was_asked_for(self, step: grail.Step) -> bool:
        """The lender's pawn has the goods and the terms of the wish."""
        if step.action != "lend":
            return True
        wish, [pawn] = step.args.wish, step.opened(self.Pawn)
        return (
            pawn.owner == wish.owner
            and pawn.lender == step.sender
            and (pawn.loan, pawn.interest) == (wish.loan, wish.interest)
            and pawn.blocks == wish.blocks
            and pawn.until == step.height + wish.blocks
            and pawn.holds(self.goods) == wish.holds(self.goods)
            and step.gets(step.sender, self.goods) == 0
        )

    @grail.invariant
    def wishes_are_fair(self, step: grail.Step) -> bool:
        """Nobody pledges nothing, pays more than 100 %, or has less than a day."""
        return all(
            w.holds(self.goods) > 0 and 0 < w.loan >= w.interest and w.blocks >= 144
            for w in step.opened(self.Wish)
        )

    @grail.invariant
    def time_costs_interest(self, step: grail.Step) -> bool:
        """Only the owner prolongs a loan, in time; the lender gets the interest for it."""
        if step.action != "prolong":
            return True
        was = step.args.pawn
        [now] = [pawn for pawn in step.coins(self.Pawn) if pawn.serial == was.serial]
        paid = was.lender == was.owner or step.gets(was.lender, self.money) == was.interest
        in_time = step.height <= was.until and now.until == was.until + was.blocks
        return paid and in_time and step.sender == was.owner

    @grail.invariant
    def goods_come_back(self, step: grail.Step) -> bool:
        """Who withdraws, redeems or seizes has the goods."""
        if step.action not in {"withdraw", "redeem", "seize"}:
            return True
        coin = step.args.wish if step.action == "withdraw" else step.args.pawn
        return step.gets(step.sender, self.goods) == coin.holds(self.goods)

    @grail.invariant
    def nothing_stays_here(self, _: grail.Step) -> bool:
        """The pool itself has no money."""
        return self.holds(self.money) == 0 and self.holds(self.goods) == 0
