"""Apps with coins of any token."""

from grail import U64, Guarded, Map, Owner, PooledApp, Token, action


class Swaps(PooledApp):
    """An escrow for any two tokens. Its pool names none."""

    class Offer(Guarded):
        maker: Owner
        sells: Token
        wants: Token
        price: U64

    @action
    def offer(self, tx, sells: Token, amount: U64, wants: Token, price: U64):
        tx.require(price > 0, "a price")
        offer = self.Offer(maker=tx.sender, sells=sells, wants=wants, price=price)
        tx.open(offer, {sells: amount})

    @action
    def take(self, tx, offer: Offer):
        tx.pay_in(offer.wants, offer.price)
        tx.pay_out(offer.wants, offer.price, to=offer.maker)
        tx.close(offer)

    @action
    def cancel(self, tx, offer: Offer):
        tx.require(tx.sender == offer.maker, "only its maker may")
        tx.close(offer)


class Baskets(PooledApp, any_token=True):
    """Anybody does anything here, with tokens that may be equal, or equal to the pool's."""

    fee: Token

    class Basket(Guarded):
        a: Token
        b: Token

    @action
    def make(self, tx, a: Token, b: Token, x: U64, y: U64):
        tx.open(basket := self.Basket(a=a, b=b), {a: x})
        tx.pay_in(b, y, to=basket)
        tx.pay_in(self.fee, 1, to=basket)

    @action
    def send(self, tx, basket: Basket, token: Token, n: U64, to: Owner):
        tx.pay_out(token, n, to=to, out_of=basket)
        return basket.holds(basket.a)

    @action
    def pour(self, tx, one: Basket, other: Basket, token: Token):
        """Closes the first coin, so the second one gets its number among the outputs."""
        tx.pay_in(token, one.holds(token), to=other)
        tx.close(one)

    @action
    def renew(self, tx, old: Basket, token: Token, n: U64):
        tx.close(old)
        tx.open(self.Basket(a=token, b=token), {token: n})

    @action
    def tip(self, tx, basket: Basket, token: Token, n: U64, to: Owner):
        tx.pay_in(token, n)
        tx.pay_out(token, n - n // 2, to=to)
        tx.leave(basket.b, 3, basket)


class Vaults(PooledApp):
    """One coin for each token, and a map of what each user has there."""

    balances: Map[tuple[Owner, Token], U64] = Map(capacity=63)
    last: Map[Owner, Token] = Map(capacity=7)

    class Vault(Guarded):
        token: Token

    @action
    def create(self, tx, token: Token):
        tx.open(self.Vault(token=token))

    @action
    def deposit(self, tx, vault: Vault, n: U64):
        tx.pay_in(vault.token, n, to=vault)
        self.balances[tx.sender, vault.token] += n
        self.last[tx.sender] = vault.token

    @action
    def withdraw(self, tx, vault: Vault, n: U64):
        token = self.last[tx.sender]
        self.balances[tx.sender, token] -= n
        tx.pay_out(token, n, out_of=vault)
