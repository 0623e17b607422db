"""A lottery without a host: all players seal a number, and the sum of them picks who wins."""

import grail
from grail import SATS, U64, Guarded, Owner, PooledApp, Seal, Secret, action

DAY = 144


class Lottery(PooledApp):
    """Buy a ticket until the end, show its number within a day, then the winner takes all.

    Who does not show his number loses his stake.
    """

    price: U64
    until: U64
    sold: U64 = 0
    shown: U64 = 0
    total: U64 = 0
    over: bool = False

    class Ticket(Guarded):
        owner: Owner
        seal: Seal
        place: U64  # 0 until its number is shown, then from 1 on

    def start(self, tx):
        tx.require(self.price >= 1_000, "too cheap a ticket")

    @action
    def buy(self, tx, seal: Seal):
        """Buy a ticket with a sealed number."""
        tx.require(tx.height <= self.until, "no more tickets")
        tx.pay_in(SATS, self.price)
        tx.open(self.Ticket(owner=tx.sender, seal=seal, place=0))
        self.sold += 1

    @action
    def show(self, tx, ticket: Ticket, secret: Secret):
        """Show the number of a ticket."""
        # tx.height may be a block old: by then nobody can buy any more.
        tx.require(tx.height > self.until + 3, "tickets are still sold")
        tx.require(tx.height <= self.until + DAY, "it is too late")
        tx.require(tx.sender == ticket.owner, "this is somebody else's ticket")
        tx.require(ticket.place == 0, "it was shown")
        tx.require(secret.opens(ticket.seal), "another number was sealed")
        self.shown += 1
        self.total += secret.number % 1_000_000
        ticket.place = self.shown

    @action
    def win(self, tx, ticket: Ticket):
        """Take all with the ticket that won."""
        tx.require(tx.height > self.until + DAY + 3, "numbers are still shown")
        tx.require(tx.sender == ticket.owner, "this is somebody else's ticket")
        tx.require(ticket.place == self.total % self.shown + 1, "another ticket won")
        tx.pay_out(SATS, self.holds(SATS))
        self.over = True
        tx.close(ticket)

    @action
    def take_back(self, tx, ticket: Ticket):
        """Nobody has shown a number: everybody gets his stake back."""
        tx.require(tx.height > self.until + DAY + 3, "numbers are still shown")
        tx.require(self.shown == 0, "somebody has won")
        tx.require(tx.sender == ticket.owner, "this is somebody else's ticket")
        tx.pay_out(SATS, self.price)
        self.sold -= 1
        tx.close(ticket)

    @grail.invariant
    def stakes_lie_here(self, _: grail.Step) -> bool:
        """All that was paid for tickets lies here until the winner has it."""
        return self.holds(SATS) == (0 if self.over else self.sold * self.price)

    @grail.invariant
    def each_stake_has_a_ticket(self, step: grail.Step) -> bool:
        """Who pays has a ticket, until he has won or has his stake back."""
        return len(step.coins(self.Ticket)) == self.sold - self.over

    @grail.invariant
    def tickets_cost_something(self, _: grail.Step) -> bool:
        """A ticket costs 1,000 sats at least."""
        return self.price >= 1_000

    @grail.invariant
    def nobody_buys_what_he_knows(self, step: grail.Step) -> bool:
        """Tickets are sold until the end, and none after a number was shown."""
        return not step.opened(self.Ticket) or (
            step.height <= self.until and step.before.shown == 0
        )

    @grail.invariant
    def each_number_counts_once(self, step: grail.Step) -> bool:
        """Each shown ticket has a place of its own, and its number is in the sum."""
        if step.action != "show":
            return self.total == step.before.total and self.shown == step.before.shown
        was = step.args.ticket
        [now] = [t for t in step.coins(self.Ticket) if t.serial == was.serial]
        places = sorted(t.place for t in step.coins(self.Ticket) if t.place > 0)
        return (
            was.owner == step.sender
            and now.place == self.shown
            and places == list(range(1, self.shown + 1))
            and step.args.secret.seal == was.seal
            and self.total == step.before.total + step.args.secret.number % 1_000_000
            and step.height <= self.until + 144
        )

    @grail.invariant
    def the_winner_takes_all(self, step: grail.Step) -> bool:
        """Only the owner of the ticket that the sum picks is paid, after all numbers are shown."""
        if step.action == "win":
            ticket = step.args.ticket
            return (
                ticket.owner == step.sender
                and ticket.place - 1 == step.before.total % step.before.shown
                and step.height > self.until + 147
                and ticket not in step.coins(self.Ticket)
            )
        if step.action == "take_back":
            return (
                step.args.ticket.owner == step.sender
                and step.before.shown == 0
                and step.height > self.until + 147
            )
        return True
