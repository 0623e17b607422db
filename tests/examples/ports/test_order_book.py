"""The asks of a limit order book. A buyer gets the lowest price first, then the oldest order."""

from typing import NamedTuple

from scenarios.ports import funded, run, with_and_without_proofs

from grail import U64, Map, Owner, PooledApp, Token, action

END = 2**64 - 1


class Ask(NamedTuple):
    maker: Owner
    size: U64


class Book(PooledApp):
    base: Token
    money: Token
    count: U64 = 0
    asks: Map[U64, Ask] = Map(capacity=255)

    @action
    def offer(self, tx, price: U64, size: U64):
        self.count += 1
        self.asks[price << 32 | self.count] = Ask(tx.sender, size)
        tx.pay_in(self.base, size)

    @action
    def buy(self, tx, size: U64, limit: U64):
        for _ in range(4):
            key = self.asks.after(0, END)
            if size == 0 or key == END or key >> 32 > limit:
                break
            ask = self.asks[key]
            fill = min(size, ask.size)
            tx.pay_in(self.money, fill * (key >> 32))
            tx.pay_out(self.money, fill * (key >> 32), to=ask.maker)
            tx.pay_out(self.base, fill)
            size -= fill
            if fill == ask.size:
                del self.asks[key]
            else:
                self.asks[key] = ask._replace(size=ask.size - fill)


def story(net):
    alice, bob, gold, usd = funded(net, "GOLD", "USD")
    book = alice.deploy(Book(base=gold, money=usd), name="BOOK")
    for price in (12, 10, 13, 11):
        alice.use(book.offer(price, 100))
    assert bob.use(book.buy(250, limit=12)).gets["USD"] == -2_700
    assert bob.use(book.buy(250, limit=12)).gets["GOLD"] == 50
    assert len(book.state.asks) == 1


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
