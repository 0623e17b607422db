"""An app with fields of type `U128` and `I64`."""

from __future__ import annotations

from grail import I64, SATS, U64, U128, Guarded, PooledApp, action, mul_div

RAY, E18 = 10**27, 10**18


class Indexes(PooledApp):
    """Indexes as Uniswap, Aave and Synthetix write them."""

    sqrt_price: U128 = 2**96
    tick: I64 = -60
    liquidity_index: U128 = RAY
    per_token: U128 = 0
    floor: I64
    net: list[I64] = [0, -1]  # noqa: RUF012

    class Range(Guarded):
        lower: I64
        growth: U128

    def before(self, tx):
        self.per_token += 1_000 * tx.blocks_since_last * E18 // 400

    @action
    def move(self, tx, by: I64, rate: U128):
        tx.require(self.tick + by >= self.floor, "below the floor")
        self.tick += by
        self.net[self.tick % 2] -= self.tick // 7
        self.liquidity_index = self.liquidity_index * rate // RAY
        self.sqrt_price = mul_div(self.sqrt_price, rate, RAY)
        tx.open(self.Range(lower=self.tick, growth=self.sqrt_price))

    @action
    def pay(self, tx, sats: I64):
        tx.pay_in(SATS, sats)

    def amount_out(self, amount: U128, reserve_in: U128, reserve_out: U128):
        return amount * 997 * reserve_out // (reserve_in * 1_000 + amount * 997)

    def scaled(self, n: U64):
        return mul_div(n, RAY, 3)
