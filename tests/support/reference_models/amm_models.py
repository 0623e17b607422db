"""Models of exchanges in `Fraction`s, with their own accounts. They import nothing of the SDK."""

from __future__ import annotations

import math
from dataclasses import dataclass
from fractions import Fraction as F


@dataclass
class Product:
    """A constant product of the reserves and `extra`. Its fees are in ten-thousandths."""

    held: list[int]
    base: tuple[int, int]
    by_size: int = 0
    heating: int = 0
    extra: tuple[int, int] = (0, 0)
    heat: int = 0

    def block(self):
        self.heat //= 2

    def fee(self, side, paid):
        rate = F(self.base[side] + self.heat, 10_000)
        return math.ceil(paid * rate) + math.floor(F(self.by_size * paid**2, 8 * self._depth(side)))

    def _depth(self, side):
        return self.held[side] + self.extra[side]

    def gives(self, side, paid):
        net = max(paid - self.fee(side, paid), 0)
        out = math.floor(F(self._depth(1 - side) * net, self._depth(side) + net))
        return out if out <= self.held[1 - side] else 0

    def trade(self, side, paid, taken):
        assert taken == self.gives(side, paid)
        fee = self.fee(side, paid)
        self.heat = min(self.heat + self.heating * paid // self._depth(side), 300)
        self.held[side] += paid
        self.held[1 - side] -= taken
        return fee

    def price(self):
        return F(self._depth(1), self._depth(0))


@dataclass
class Ranges:
    """Uniswap v3 with a fee of 0.3 %. A range is its two ticks and its liquidity."""

    held: list[int]
    ranges: list[tuple[int, int, int]]
    root: F = F(1)

    def __post_init__(self):
        self._edges = [(*(F(1.0001 ** (t / 2)) for t in ticks), n) for *ticks, n in self.ranges]

    def block(self):
        pass

    def _swap(self, side, paid):
        left, out, root = paid * F(997, 1_000), 0, self.root
        for low, high, n in sorted(self._edges, reverse=not side):
            if left and side and high > root:
                root = max(root, low)
                used = min(left, n * (high - root))
                new = root + used / n
                left, out, root = left - used, out + n / root - n / new, new
            elif left and not side and low < root:
                root = min(root, high)
                used = min(left, n / low - n / root)
                new = n / (n / root + used)
                left, out, root = left - used, out + n * (root - new), new
        return out, root

    def gives(self, side, paid):
        return math.floor(self._swap(side, paid)[0])

    def trade(self, side, paid, taken):
        out, root = self._swap(side, paid)
        assert abs(out - taken) <= 10 + sum(self.held) / 10**11
        self.root = F(float(root))
        self.held[side] += paid
        self.held[1 - side] -= taken
        return paid * F(3, 1_000)

    def price(self):
        return self.root**2


class Accounts:
    """Each fee buys a share of the reserves, at the exchange's price after its trade."""

    def __init__(self, model, market):
        self.model, self.market, self.first = model, F(market), [*model.held]
        self.of_principal, self.lvr = F(1), F(0)

    def value(self, held, price=None):
        return held[0] * (price or self.market) + held[1]

    def begin(self, market):
        self._had, self.market = self.value(self.model.held), F(market)
        self._untraded, self._part = self.value(self.model.held), self.of_principal
        self.model.block()

    def trade(self, side, paid, taken):
        fee, price = self.model.trade(side, paid, taken), self.model.price()
        share = (fee if side else fee * price) / self.value(self.model.held, price)
        self.of_principal = (self.of_principal * (1 - share)).limit_denominator(10**40)

    def end(self):
        bare = self.value(self.model.held) * self.of_principal / self._part
        self.lvr = (self.lvr + (self._untraded - bare) / self._had).limit_denominator(10**40)

    def figures(self):
        ratio = self.value(self.model.held) / self.value(self.first)
        return {
            "fees": ratio * (1 - self.of_principal),
            "impermanent loss": ratio * self.of_principal - 1,
            "result": ratio - 1,
            "LVR": self.lvr,
        }


def best_profit(model, market):
    """The most that one trade gains, in the second token: by trying a fine grid of amounts."""
    best = 0
    for side, (cost, worth) in enumerate(((market, 1), (1, market))):

        def profit(paid, side=side, cost=cost, worth=worth):
            return model.gives(side, paid) * worth - paid * cost

        most = int((model.held[0] * market + model.held[1]) / cost)
        coarse = {int(1.6**n) for n in range(int(math.log(most, 1.6)) + 1)}
        near = max(coarse, key=profit)
        if profit(near) > 0 or most < 10**7:
            fine = {*range(1, 40), *(int(near * 1.03**n) + 1 for n in range(-16, 17))}
            best = max(best, *map(profit, {near, *fine}))
    return best
