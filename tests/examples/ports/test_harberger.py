"""An artwork under a Harberger tax."""

from scenarios.ports import funded, run, with_and_without_proofs

from grail import NOBODY, SATS, U64, Map, Owner, PooledApp, action


class Harberger(PooledApp):
    """This artwork is always on sale: its patron names the price, and pays a tax on it."""

    artist: Owner
    patron: Owner = NOBODY
    price: U64 = 0
    deposit: U64 = 0
    collected: U64 = 0
    held: Map[Owner, U64] = Map()
    owed: Map[Owner, U64] = Map()

    def before(self, tx):
        blocks = tx.blocks_since_last
        if self.patron == NOBODY:
            return
        tax = self.price * blocks // 1_000
        if tax >= self.deposit:
            if tax:
                self.held[self.patron] += blocks * self.deposit // tax
            self.collected += self.deposit
            self._foreclose()
        else:
            self.held[self.patron] += blocks
            self.deposit -= tax
            self.collected += tax

    def _foreclose(self):
        self.patron, self.price, self.deposit = NOBODY, 0, 0

    @action
    def buy(self, tx, price: U64, paid: U64):
        tx.require(price > 0, "the price is zero")
        tx.require(paid > self.price, "not enough")
        tx.pay_in(SATS, paid)
        if self.patron != NOBODY:
            self.owed[self.patron] += self.price + self.deposit
        self.patron, self.price, self.deposit = tx.sender, price, paid - self.price
        tx.emit("Bought", patron=tx.sender, price=price)

    @action
    def adjust(self, tx, price: U64 = 0, add: U64 = 0, take: U64 = 0):
        tx.require(tx.sender == self.patron, "not the patron")
        self.price = price or self.price
        if add:
            tx.pay_in(SATS, add)
            self.deposit += add
        if take:
            take = min(take, self.deposit)
            self.deposit -= take
            tx.pay_out(SATS, take)
        if not self.deposit:
            self._foreclose()
            tx.emit("Foreclosed", patron=tx.sender)

    @action
    def withdraw(self, tx):
        amount = self.owed[tx.sender]
        self.owed[tx.sender] = 0
        if tx.sender == self.artist:
            amount += self.collected
            self.collected = 0
        tx.pay_out(SATS, amount)


def story(net):
    alice, bob = funded(net)
    art = alice.deploy(Harberger(artist=alice), name="ART")
    bob.use(art.buy(price=100_000, paid=2_000))
    bob.use(art.adjust(add=500))
    net.mine(30)
    alice.use(art.withdraw())
    assert (art.state.price, art.state.deposit, art.state.collected) == (0, 0, 0)
    assert art.state.held[bob] == 25


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
