"""An airdrop: each address on a list claims its amount once. The giver takes back what is left.

The chain has only the list's Merkle root. A winner's wallet gets the list with the app, and finds
the Merkle path itself. A method cannot add up a map, so `start` cannot check that the stock covers
the list: compare `sum(drop.state.winners.values())` with what the pool holds.
"""

from typing import Annotated

import grail
from grail import U64, Call, Map, Owner, Set, Step, Token, action, invariant, where

YEAR = 52_560
"""In blocks. Without a limit, a date passed as `blocks` would lock unclaimed tokens for good."""

Amount = Annotated[U64, grail.AmountOf("token")]
Blocks = Annotated[U64, grail.AmountOf(None)]


class Airdrop(grail.PooledApp):
    """Each winner takes his amount once, before a deadline."""

    token: Token
    winners: Map[Owner, Amount]  # no value: the deployer gives the list
    claimed: Set[Owner] = Set()
    giver: Owner
    ends_at: U64 = 0

    def start(self, tx: Call, stock: Amount, blocks: Blocks = YEAR) -> None:
        """The deployer pays in the tokens. Winners have `blocks` to claim: by default a year."""
        tx.require(blocks <= 5 * YEAR, "an airdrop lasts five years at most")
        tx.pay_in(self.token, stock)
        self.ends_at = tx.height + blocks

    def unclaimed(self, who: Owner) -> U64:
        """The amount that somebody has not claimed yet."""
        return where(self.claimed.has(who), 0, self.winners[who])

    @action
    def claim(self, tx: Call) -> None:
        """Take the amount that the list has for you."""
        tx.require(self.unclaimed(tx.sender) > 0, "not on the list, or claimed already")
        tx.require(tx.height < self.ends_at, "the time is over")
        self.claimed.add(tx.sender)
        tx.pay_out(self.token, self.winners[tx.sender])

    @action
    def sweep(self, tx: Call) -> None:
        """Return the unclaimed tokens to the giver, after the deadline. Anybody may."""
        tx.require(tx.height >= self.ends_at, "winners can still claim")
        tx.pay_out(self.token, self.holds(self.token), to=self.giver)

    @invariant
    def once_each(self, step: Step) -> bool:
        """A claim pays the listed amount, and is the sender's first and last."""
        if step.action != "claim":
            return True
        who = step.sender
        is_once = who in self.claimed and who not in step.before.claimed
        return is_once and step.gets(who, self.token) == self.winners[who] > 0

    @invariant
    def the_deadline_divides(self, step: Step) -> bool:
        """Winners claim before the deadline. After it, the giver gets all that is left."""
        if step.action == "sweep":
            has_all = step.gets(self.giver, self.token) == step.before.holds(self.token)
            return has_all and step.height >= self.ends_at
        return step.action != "claim" or step.height < self.ends_at

    @invariant
    def it_lasts_five_years_at_most(self, _: Step) -> bool:
        """The deadline is at most five years after `last_block`, which is the deploy's height."""
        return self.ends_at <= self.last_block + 5 * YEAR

    @invariant
    def the_deadline_is_near(self, step: Step) -> bool:
        """Between calls, the deadline is at most five years away. A call may see an old height."""
        return step.action != "" or self.ends_at <= step.height + 5 * YEAR


def main(net: grail.Connection) -> Airdrop:
    """Bob claims his tokens. Carol forgets hers, and alice gets them back."""
    alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
    gold = alice.issue(1_000, "GOLD").token
    net.mine()
    winners = {bob: 100, carol: 101}
    drop = alice.deploy(Airdrop, token=gold, giver=alice, winners=winners, stock=201, blocks=10)
    net.mine()
    print(bob.use(drop.claim()))
    net.mine(10)
    print(alice.use(drop.sweep()))
    net.mine()
    return drop


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
