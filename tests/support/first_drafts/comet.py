"""One borrowable token, signed principals and a kinked rate, after Compound III."""

from dataclasses import dataclass

import pytest

import grail
from grail import I64, U64, U128, Call, Map, OracleKey, Owner, Price, Token, action, invariant

WAD = 10**18


@dataclass(frozen=True)
class RateModel:
    kink: int
    base: int
    low: int
    high: int

    def __call__(self, utilization: int) -> int:
        if utilization <= self.kink:
            return self.base + self.low * utilization // WAD
        return self(self.kink) + self.high * (utilization - self.kink) // WAD


BORROW_RATE = RateModel(kink=8 * WAD // 10, base=0, low=2 * 10**15, high=10**16)
SUPPLY_RATE = RateModel(kink=8 * WAD // 10, base=0, low=8 * 10**14, high=8 * 10**15)
BORROW_FACTOR, LIQUIDATE_FACTOR, ABSORB_FACTOR = 75, 80, 95


class NotCollateralized(Exception):
    pass


class Comet(grail.PooledApp):
    base: Token
    oracle: OracleKey
    assets: list[Token] = [...] * 2
    supply_index: U128 = WAD
    borrow_index: U128 = WAD
    total_supply: U64 = 0
    total_borrow: U64 = 0
    principal: Map[Owner, I64] = Map()
    collateral: Map[Owner, Map[Token, U64]] = Map()

    def utilization(self) -> U128:
        if not self.total_supply:
            return 0
        return (
            self.total_borrow * self.borrow_index * WAD // (self.total_supply * self.supply_index)
        )

    def before(self, tx: Call):
        used, blocks = self.utilization(), tx.blocks_since_last
        self.supply_index += self.supply_index * SUPPLY_RATE(used) * blocks // WAD
        self.borrow_index += self.borrow_index * BORROW_RATE(used) * blocks // WAD

    def _index(self, amount: int) -> int:
        return self.supply_index if amount >= 0 else self.borrow_index

    def balance_of(self, who: Owner) -> I64:
        principal = self.principal[who]
        return principal * self._index(principal) // WAD

    def _set_balance(self, who: Owner, balance: int) -> None:
        old, new = self.principal[who], balance * WAD // self._index(balance)
        self.total_supply += max(new, 0) - max(old, 0)
        self.total_borrow += max(-new, 0) - max(-old, 0)
        self.principal[who] = new

    def _worth(self, who: Owner, prices: list[Price]) -> int:
        worth = 0
        for asset, price in zip(self.assets, prices, strict=True):
            price.require_signed(self.oracle, within=6, of=asset)
            worth += price.of(self.collateral[who][asset])
        return worth

    @action
    def supply(self, tx: Call, asset: Token, amount: U64):
        tx.pay_in(asset, amount)
        if asset == self.base:
            self._set_balance(tx.sender, self.balance_of(tx.sender) + amount)
        else:
            self.collateral[tx.sender][asset] += amount

    @action
    def withdraw(self, tx: Call, asset: Token, amount: U64, prices: tuple[Price, Price]):
        if asset == self.base:
            self._set_balance(tx.sender, self.balance_of(tx.sender) - amount)
        else:
            self.collateral[tx.sender][asset] -= amount
        if self.balance_of(tx.sender) + self._worth(tx.sender, prices) * BORROW_FACTOR // 100 < 0:
            raise NotCollateralized
        tx.pay_out(asset, amount)

    @action
    def absorb(self, tx: Call, who: Owner, prices: tuple[Price, Price]):
        worth, balance = self._worth(who, prices), self.balance_of(who)
        tx.require(balance + worth * LIQUIDATE_FACTOR // 100 < 0, "not liquidatable")
        for asset in self.assets:
            self.collateral[who][asset] = 0
        self._set_balance(who, max(balance + worth * ABSORB_FACTOR // 100, 0))

    @invariant
    def principals_add_up(self, step) -> bool:
        return sum(self.principal.values()) == self.total_supply - self.total_borrow

    @invariant
    def collateral_is_there(self, step) -> bool:
        return all(
            sum(held[asset] for held in self.collateral.values()) <= self.holds(asset)
            for asset in self.assets
        )


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue(10**9, "USD").token
    eth, gold = (bob.issue(10**9, name).token for name in ("ETH", "GOLD"))
    oracle = grail.Oracle()
    app = alice.deploy(Comet(base=usd, oracle=oracle, assets=[eth, gold]))

    def prices(of_eth):
        return oracle.sign(app, of_eth * 10**8, of=eth), oracle.sign(app, 10**8, of=gold)

    alice.use(app.supply(usd, 1_000_000))
    bob.use(app.supply(eth, 1_000))
    with pytest.raises(grail.GrailError, match="NotCollateralized"):
        bob.use(app.withdraw(usd, 750_001, prices(1_000)))
    begin = net.height
    bob.use(app.withdraw(usd, 500_000, prices(1_000)))
    net.mine_to(begin + 10)  # half is lent: 0.1 % and 0.04 % a block
    assert (app.balance_of(bob), app.balance_of(alice)) == (-505_000, 1_004_000)
    alice.use(app.absorb(bob, prices(600)))
    assert app.state.principal[bob] == 64_741  # (570,000 - 505,000) / 1.004
    assert app.state.total_borrow == 0
