"""An exchange whose curve is no constant product, and is not in the gallery."""

import grail
from grail import U64, Call, Token, action, ceil_div


class Solidly(grail.PooledApp):
    """A trade keeps x^3 y + y^3 x, after a fee of 0.05 %."""

    token0: Token
    token1: Token
    trades = grail.Trades("token0", "token1", "sell")

    def start(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.token0, amount)
        tx.pay_in(self.token1, amount)
        tx.mint(amount)

    @action
    def sell(self, tx: Call, token: Token, amount_in: U64) -> None:
        other = self.token1 if token == self.token0 else self.token0
        x, y = self.holds(token), self.holds(other)
        grown = U64(x + amount_in * 9_995 // 10_000)
        k = ceil_div(x * y * (x * x + y * y), grown)  # = left^3 + grown^2 left
        left = y
        for _ in range(8):  # Newton's method comes from above, so it errs for the pool
            left = U64(ceil_div(2 * left * left * left + k, 3 * left * left + grown * grown))
        tx.pay_in(token, amount_in)
        tx.pay_out(other, y - left)

    @action
    def remove(self, tx: Call, shares: U64) -> None:
        for token in (self.token0, self.token1):
            tx.pay_out(token, shares * self.holds(token) // self.shares)
        tx.burn(shares)
