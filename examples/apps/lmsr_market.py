"""A market for a yes-or-no question, priced by Hanson's logarithmic market scoring rule (LMSR).

A winning share pays one sat. Buyers pay what their shares add to the cost
depth * ln(e^(yes / depth) + e^(no / depth)), so the maker loses at most depth * ln 2. Shares cannot
be sold back. The judge is also the maker, and buyers must trust the judge to decide truthfully.

Bets end at the deadline. If the judge has not decided by then, any buyer can void the market:
buyers get their money back, and the judge the deposit. So buyers also trust the judge not to avoid
a loss by silence. A penalty would not stop a dishonest judge, who gains more by deciding falsely.
"""

import math
from typing import Annotated

import grail
from grail import I64, SATS, U64, Call, Owner, Step, action, ceil_div, invariant, where

ONE = 10**18
"""1 as a fixed-point number."""

YEAR = 52_560

Count = Annotated[U64, grail.AmountOf(None)]


def odds(yes: U64, no: U64, depth: U64, *, round_up: bool) -> U64:
    """The odds of the answer with fewer shares: e^(-|yes - no| / depth), which is at most 1."""
    x = grail.mul_div(-abs(I64(yes) - no), ONE, depth, round_up=round_up)
    return U64(grail.fixed_exp(x, round_up=round_up))


def cost(yes: U64, no: U64, depth: U64, *, round_up: bool) -> U64:
    """The cost in sats, as a fixed-point number. In this form, no power of e is large."""
    log = grail.fixed_ln(ONE + odds(yes, no, depth, round_up=round_up), round_up=round_up)
    return where(yes > no, yes, no) * ONE + depth * U64(log)


class Market(grail.PooledApp):
    """A prediction market. The larger its `depth`, the less a purchase moves the price."""

    judge: Owner
    depth: U64
    yes: U64 = 0
    no: U64 = 0
    is_decided: bool = False
    outcome: bool = False
    deadline: U64 = 0
    is_void: bool = False
    refundable: U64 = 0  # what buyers have paid, less their refunds

    class Ticket(grail.Guarded):
        """Shares of one answer."""

        owner: Owner
        answer: bool
        count: U64
        price: U64

    def start(self, tx: Call, blocks: Count = YEAR) -> None:
        """Pay in the most that the maker can lose. The judge has `blocks` to decide."""
        tx.require(blocks <= 5 * YEAR, "a market lasts five years at most")
        self.deadline = tx.height + blocks
        tx.pay_in(SATS, ceil_div(cost(0, 0, self.depth, round_up=True), ONE))

    def price_of_yes(self) -> U64:
        """The price of the next share, in millionths of a sat."""
        lesser = odds(self.yes, self.no, self.depth, round_up=False)
        return where(self.yes > self.no, ONE, lesser) * 10**6 // (ONE + lesser)

    @action
    def buy(self, tx: Call, answer: bool, count: Count) -> U64:
        """Buy shares of an answer, and return their price. Each step rounds for the market."""
        tx.require(not (self.is_decided | self.is_void), "the market is closed")
        tx.require(tx.height < self.deadline, "the deadline has passed")
        before = cost(self.yes, self.no, self.depth, round_up=False)
        self.yes += where(answer, count, 0)
        self.no += where(answer, 0, count)
        price = ceil_div(cost(self.yes, self.no, self.depth, round_up=True) - before, ONE)
        tx.pay_in(SATS, price)
        self.refundable += price
        tx.open(self.Ticket(owner=tx.sender, answer=answer, count=count, price=price))
        return price

    @action
    def decide(self, tx: Call, outcome: bool) -> None:
        """Close the market. The judge gets what the winners do not."""
        tx.require(tx.sender == self.judge, "only the judge decides")
        tx.require(not (self.is_decided | self.is_void), "the market is closed")
        self.is_decided, self.outcome = True, outcome
        tx.pay_out(SATS, self.holds(SATS) - where(outcome, self.yes, self.no))

    @action
    def redeem(self, tx: Call, ticket: Ticket) -> None:
        """Close a ticket, for a sat for each winning share."""
        tx.require(tx.sender == ticket.owner, "only its owner redeems a ticket")
        tx.require(self.is_decided, "the question is not decided")
        prize = where(ticket.answer == self.outcome, ticket.count, 0)
        if prize > 0:
            tx.pay_out(SATS, prize)
        tx.close(ticket)

    @action
    def refund(self, tx: Call, ticket: Ticket) -> None:
        """Close a ticket for its price, if the judge is late. The first refund voids the market."""
        tx.require(tx.sender == ticket.owner, "only its owner gets a refund")
        tx.require(not self.is_decided, "the question is decided")
        tx.require(tx.height >= self.deadline, "the judge still has time")
        self.is_void = True
        self.refundable -= ticket.price
        tx.pay_out(SATS, ticket.price, allow_zero=True)
        tx.close(ticket)

    @action
    def reclaim(self, tx: Call) -> None:
        """Take the deposit of a void market back. The buyers' refunds stay."""
        tx.require(tx.sender == self.judge, "only the judge reclaims the deposit")
        tx.require(self.is_void, "the market is not void")
        tx.pay_out(SATS, self.holds(SATS) - self.refundable)

    @invariant
    def winners_can_be_paid(self, step: Step) -> bool:
        """The market can pay for either answer. Once decided, it holds just the winners' sats."""
        tickets = step.coins(self.Ticket)
        if self.is_void:
            return self.holds(SATS) >= self.refundable == sum(ticket.price for ticket in tickets)
        no, yes = (sum(t.count for t in tickets if t.answer == each) for each in (False, True))
        if self.is_decided:
            return self.holds(SATS) == (yes if self.outcome else no)
        return (yes, no) == (self.yes, self.no) and self.holds(SATS) >= max(yes, no)

    @invariant
    def owners_keep_the_pool(self, step: Step) -> bool:
        """Only the judge decides, and once. After that, owners only redeem their tickets."""
        if step.action == "redeem":
            return bool(step.before.is_decided and step.sender == step.args.ticket.owner)
        if step.action == "decide" and step.sender != self.judge:
            return False
        was_closed = step.before.is_decided or step.before.is_void
        return step.action not in ("buy", "decide") or not was_closed

    @invariant
    def refunds_follow_the_deadline(self, step: Step) -> bool:
        """After the deadline of an undecided market, an owner gets a ticket's price back, once."""
        if step.action != "refund":
            return True
        ticket = step.args.ticket
        return bool(
            step.sender == ticket.owner
            and step.height >= self.deadline
            and not self.is_decided
            and len(step.closed(self.Ticket)) == 1
            and step.before.holds(SATS) - self.holds(SATS) == ticket.price
        )

    @invariant
    def bets_end_at_the_deadline(self, step: Step) -> bool:
        """Nobody buys a ticket that could be refunded at once."""
        return step.action != "buy" or step.height < self.deadline

    @invariant
    def the_judge_reclaims_the_deposit(self, step: Step) -> bool:
        """Only the judge reclaims, from a void market, and leaves exactly the open refunds."""
        if step.action != "reclaim":
            return True
        refunds = sum(ticket.price for ticket in step.coins(self.Ticket))
        return step.sender == self.judge and self.is_void and self.holds(SATS) == refunds

    @invariant
    def the_deadline_is_near(self, step: Step) -> bool:
        """Between calls, the deadline is at most five years away. A call may see an old height."""
        return step.action != "" or 0 < self.deadline <= step.height + 5 * YEAR

    @invariant
    def buyers_pay_by_the_rule(self, step: Step) -> bool:
        """A purchase costs what Hanson's formula says, as far as floats can tell."""
        if step.action != "buy":
            return True
        was, now = (
            max(p.yes, p.no) + p.depth * math.log1p(math.exp(-abs(p.yes - p.no) / p.depth))
            for p in (step.before, self)
        )
        paid = self.holds(SATS) - step.before.holds(SATS)
        return bool(abs(paid - (now - was)) <= 1.001 + (now + self.depth) / 10**14)

    @invariant
    def the_price_is_the_slope_of_the_cost(self, _: Step) -> bool:
        """The price of yes is the logistic function of (yes - no) / depth."""
        price = (1 + math.tanh((self.yes - self.no) / self.depth / 2)) / 2
        return abs(self.price_of_yes() - price * 10**6) < 1.001


def main(net: grail.Connection) -> Market:
    """Bob bets on yes and wins. Carol bets on no."""
    alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
    market = alice.deploy(Market(judge=alice, depth=100_000))
    net.mine()
    for who, answer, count in ((bob, True, 100_000), (carol, False, 30_000)):
        print(f"{count:,} shares cost {who.use(market.buy(answer, count)).returned:,} sats")
        net.mine()
        print(f"yes now costs {market.price_of_yes() / 10**6:.3f} sats")
    print("alice decides:", alice.use(market.decide(True)).gets)
    net.mine()
    print("bob redeems:", bob.use(market.redeem(market.positions[0])).gets)
    return market


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
