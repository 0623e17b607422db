"""Apps that take a pool's present price as their oracle, and mended versions of them."""

import grail
from grail import U64, Guarded, OracleKey, Owner, Price, Token, action, ceil_div, where


class Pawnshop(grail.PooledApp):
    """Lends at the price that the caller has read from a pool."""

    usd: Token
    gold: Token

    class Loan(Guarded):
        owner: Owner

    def start(self, tx, cash: U64):
        tx.pay_in(self.usd, cash)

    @action
    def borrow(self, tx, amount: U64, pledge: U64, pool_usd: U64, pool_gold: U64):
        tx.require(pledge * pool_gold > 0, "no pledge, or an empty pool")
        tx.require(2 * amount * pool_gold <= pledge * pool_usd, "too small a pledge")
        tx.open(self.Loan(owner=tx.sender), {self.gold: pledge})
        tx.pay_out(self.usd, amount)


class SignedPawnshop(Pawnshop):
    oracle: OracleKey

    @action
    def borrow(self, tx, amount: U64, pledge: U64, price: Price):
        price.require_signed(self.oracle, within=1)
        tx.require(2 * amount <= price.of(pledge), "too small a pledge")
        tx.open(self.Loan(owner=tx.sender), {self.gold: pledge})
        tx.pay_out(self.usd, amount)


class Exchange(grail.PooledApp):
    """An honest constant-product pool."""

    usd: Token
    gold: Token

    def start(self, tx, cash: U64, ounces: U64):
        tx.pay_in(self.usd, cash)
        tx.pay_in(self.gold, ounces)

    @action
    def swap(self, tx, amount: U64, buy: bool):
        usd, gold = self.holds(self.usd), self.holds(self.gold)
        tx.leave(self.usd, where(buy, usd + amount, ceil_div(usd * gold, gold + amount)))
        tx.leave(self.gold, where(buy, ceil_div(usd * gold, usd + amount), gold + amount))


class Margin(Exchange):
    """Also lends, at its own present price."""

    class Loan(Guarded):
        owner: Owner

    def value(self, pledge: U64):
        return pledge * self.holds(self.usd) // self.holds(self.gold)

    @action
    def borrow(self, tx, amount: U64, pledge: U64):
        tx.require(2 * amount <= self.value(pledge), "too small a pledge")
        tx.open(self.Loan(owner=tx.sender), {self.gold: pledge})
        tx.pay_out(self.usd, amount)


class Leverage(Exchange):
    """Buys gold and lends against it in one action, at the price after the purchase."""

    class Loan(Guarded):
        owner: Owner

    @action
    def lever(self, tx, spend: U64, pledge: U64):
        usd, gold = self.holds(self.usd), self.holds(self.gold)
        tx.pay_in(self.usd, spend)
        tx.leave(self.gold, ceil_div(usd * gold, usd + spend))
        tx.open(self.Loan(owner=tx.sender), {self.gold: pledge})
        tx.pay_out(self.usd, pledge * self.holds(self.usd) // self.holds(self.gold) // 2)


class LastBlock(Margin):
    """Lends at the price with which the last block ended."""

    price: grail.U128 = 0

    def before(self, tx):
        now = 10**6 * self.holds(self.usd) // (self.holds(self.gold) + 1)
        self.price = where(tx.blocks_since_last > 0, now, self.price)

    def value(self, pledge: U64):
        return pledge * self.price // 10**6


class SignedMargin(Exchange):
    """Lends at a signed price, and only while its own price is not above that."""

    oracle: OracleKey

    class Loan(Guarded):
        owner: Owner

    borrow = SignedPawnshop.borrow


class Fund(Exchange):
    """Sells shares for dollars, and values its gold at its own present price."""

    def start(self, tx, cash: U64, ounces: U64):
        super().start(tx, cash, ounces)
        tx.mint(2 * cash)

    @action
    def join(self, tx, amount: U64):
        tx.mint(amount * self.shares // (2 * self.holds(self.usd)))
        tx.pay_in(self.usd, amount)

    @action
    def leave(self, tx, shares: U64):
        for token in (self.usd, self.gold):
            tx.pay_out(token, self.holds(token) * shares // self.shares)
        tx.burn(shares)

    @grail.invariant
    def shares_keep_their_worth(self, _):
        return True


class Busy(Margin):
    """Opens only after a deadline and a payment, so its theft has a longer story."""

    oracle: OracleKey
    opens: U64
    is_open: bool = False

    @action
    def unlock(self, tx, price: Price, fee: U64):
        price.require_signed(self.oracle, within=1)
        tx.require(tx.height > self.opens, "too early")
        tx.require(fee > 0, "it costs a fee")
        tx.pay_in(self.usd, fee)
        self.is_open = True

    @action
    def borrow(self, tx, amount: U64, pledge: U64):
        tx.require(self.is_open, "not open yet")
        super().borrow(tx, amount, pledge)


class Shop(grail.PooledApp):
    """Sells at the deployer's price, however low, and takes the buyer's limits."""

    usd: Token
    gold: Token
    per_dollar: U64

    def start(self, tx, stock: U64):
        tx.pay_in(self.gold, stock)

    @action
    def buy(self, tx, amount: U64, least: U64, deadline: U64):
        tx.require(tx.height <= deadline, "too late")
        tx.require(amount * self.per_dollar >= least, "too little")
        tx.pay_in(self.usd, amount)
        tx.pay_out(self.gold, amount * self.per_dollar)


class Book(Exchange):
    """A pool beside which users leave offers at any price, so some offers are bargains."""

    class Offer(Guarded):
        owner: Owner
        wants: U64

    @action
    def offer(self, tx, ounces: U64, wants: U64):
        tx.require(wants > 0, "an offer for nothing")
        tx.open(self.Offer(owner=tx.sender, wants=wants), {self.gold: ounces})

    @action
    def take(self, tx, offer: Offer):
        tx.pay_in(self.usd, offer.wants)
        tx.pay_out(self.usd, offer.wants, to=offer.owner)
        tx.close(offer)

    @action
    def cancel(self, tx, offer: Offer):
        tx.require(tx.sender == offer.owner, "somebody else's offer")
        tx.close(offer)
