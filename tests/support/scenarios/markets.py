"""Four tokens, four pools and a bank with a loan that a fallen price makes liquidable."""

from __future__ import annotations

from dataclasses import dataclass

import grail
from grail.apps.lending.bank import Bank

RESERVE = 10**9
PRICE, FALLEN = 10**8, 9 * 10**7
POOLS = {
    "AB": (RESERVE, RESERVE),
    "BC": (RESERVE, RESERVE),
    "CA": (RESERVE, 2 * RESERVE),  # C is worth twice as much here
    "DA": (10 * RESERVE, 9 * RESERVE),
}


def out(units, reserve_in, reserve_out):
    """Uniswap v2's formula, with a fee of 0.3 %."""
    return units * 997 * reserve_out // (reserve_in * 1000 + units * 997)


@dataclass
class Market:
    """Alice has all tokens and the loan, bob has A and D, and zoe has no tokens."""

    net: grail.Connection
    oracle: grail.OracleGroup

    @classmethod
    def begun(cls, net):
        alice, bob, _ = (net.wallet(name) for name in ("alice", "bob", "zoe"))
        for name in "ABCD":
            alice.issue(10**13, name)
        net.mine()
        for name, (a, b) in POOLS.items():
            alice.create_pool(name[0], a, name[1], b, name=name)
        alice.transfer("A", 10**7, bob)
        alice.transfer("D", 400_000, bob)
        oracle = grail.OracleGroup()
        terms = {"asset": "A", "collateral": "D", "least": 1_000, "price": PRICE}
        bank = alice.deploy(Bank, oracle=oracle, name="BANK", **terms)
        net.mine()
        alice.use(bank.supply(RESERVE, oracle.sign(bank, PRICE)))
        alice.use(bank.borrow(750_000, 10**6, oracle.sign(bank, PRICE)))
        net.mine()
        return cls(net, oracle)

    def __getitem__(self, name):
        return self.net.app(name)

    def fallen(self):
        return self.oracle.sign(self["BANK"], FALLEN)

    def holds(self, wallet):
        """A wallet's tokens by name."""
        balance = self.net.wallet(wallet).balance()
        return {name: units for name in "ABCD" if (units := balance.units(self.net.token(name)))}

    def route(self, wallet, **limits):
        """From D over three pools to C."""
        return wallet.swap(["DA", "AB", "BC"], "D", 10_000, **limits)

    def arbitrage(self, wallet, units=10**6, **limits):
        with wallet.together(**limits) as t:
            b = t.use(self["AB"].swap(units, a_to_b=True)).gets["B"]
            c = t.use(self["BC"].swap(b, a_to_b=True)).gets["C"]
            t.use(self["CA"].swap(c, a_to_b=True))
        return t.receipt

    def liquidation(self, wallet, price=None, loan=1, **limits):
        with wallet.together(at_least={"A": 1}, **limits) as t:
            seized = t.use(self["BANK"].liquidate(loan, price or self.fallen()))
            t.use(self["DA"].swap(seized.gets["D"], a_to_b=True))
        return t.receipt

    def leverage(self, wallet, price=None, own=200_000, **limits):
        """Borrow A, and buy most of the collateral with the loan."""
        debt = own * 3 // 2
        with wallet.together(**limits) as t:
            bought = t.use(self["DA"].swap(debt, a_to_b=False)).gets["D"]
            t.use(self["BANK"].borrow(debt, own + bought, price or self.fallen()))
        return t.receipt

    def round_trip(self, wallet, **limits):
        """Buy B, and sell a part of it to the same pool, which needs a second stage."""
        with wallet.together(**limits) as t:
            t.use(self["AB"].swap(10_000, a_to_b=True))
            t.use(self["AB"].swap(4_000, a_to_b=False))
        return t.receipt
