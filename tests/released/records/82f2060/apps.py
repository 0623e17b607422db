"""Apps with what is new in 0.6.0: interfaces, children, own tokens, merged branches, removed keys, long texts."""

from typing import Annotated

import grail
from grail import SATS, U64, Call, Map, MaxBytes, PooledApp, Token, action


class Strategy(grail.Interface):
    @action
    def deposit(self, tx: Call, amount: U64): ...


class Vault(PooledApp, Strategy):
    usd: Token

    @action
    def deposit(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)
        tx.mint(2 * amount)


class Saver(PooledApp):
    """Calls any app with the interface, and keeps its shares."""

    usd: Token
    strategy: Strategy

    @action
    def save(self, tx: Call, amount: U64) -> U64:
        tx.pay_in(self.usd, amount)
        tx.call(self.strategy.deposit(amount), pay={self.usd: amount}, get={self.strategy.token: 1})
        return self.holds(self.strategy.token)


class Factory(PooledApp):
    vaults: Map[Token, Vault] = Map(capacity=7)

    @action
    def create(self, tx: Call, token: Token) -> Vault:
        tx.require(token not in self.vaults, "it exists")
        self.vaults[token] = vault = tx.deploy(Vault(usd=token))
        return vault


class Tickets(PooledApp):
    ticket: Token = grail.OwnToken()

    @action
    def buy(self, tx: Call, sats: U64):
        tx.pay_in(SATS, sats)
        tx.mint(sats // 100, token=self.ticket)


class Board(PooledApp):
    uri: Annotated[str, MaxBytes(48)]
    scores: Map[U64, U64] = Map(capacity=3, removes=True)

    @action
    def put(self, tx: Call, key: U64, flags: U64):
        bits = 0
        for at in range(8):
            if flags & (1 << at):
                bits += 1
        self.scores[key] = bits
        tx.mint(bits // 8, allow_zero=True)
        return bits, flags ^ 255

    @action
    def drop(self, tx: Call, key: U64):
        del self.scores[key]


class Curve(PooledApp):
    """An exchange that states its fee."""

    token0: Token
    token1: Token
    fee: U64
    trades = grail.Trades("token0", "token1", "sell", fee=("fee", 10_000))

    def start(self, tx: Call):
        tx.pay_in(self.token0, 10**9)
        tx.pay_in(self.token1, 10**9)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.token1 if token == self.token0 else self.token0
        kept = amount * (10_000 - self.fee)
        out = kept * self.holds(other) // (self.holds(token) * 10_000 + kept)
        tx.pay_in(token, amount)
        tx.pay_out(other, out)
