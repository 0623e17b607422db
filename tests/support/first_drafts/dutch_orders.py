"""Signed limit orders whose price decays, with unordered nonces, after UniswapX and Permit2."""

from dataclasses import dataclass

import pytest

import grail
from grail import U64, Call, Map, Owner, PublicKey, Signed, Token, action, invariant


@dataclass(frozen=True)
class Order:
    maker: Owner
    sells: Token
    buys: Token
    amount: U64
    first_ask: U64
    last_ask: U64
    begins: U64
    ends: U64
    nonce: U64

    def ask(self, height: int) -> int:
        if height <= self.begins:
            return self.first_ask
        decay = (self.first_ask - self.last_ask) * (height - self.begins)
        return self.first_ask - decay // (self.ends - self.begins)


class Reactor(grail.PooledApp):
    gold: Token
    usd: Token
    keys: Map[Owner, PublicKey] = Map()
    balances: Map[tuple[Owner, Token], U64] = Map()
    nonces: Map[tuple[Owner, U64], U64] = Map()

    def _use_nonce(self, maker: Owner, nonce: int) -> None:
        word, bit = divmod(nonce, 64)
        assert not self.nonces[maker, word] >> bit & 1, "the nonce is used"
        self.nonces[maker, word] |= 1 << bit

    @action
    def deposit(self, tx: Call, token: Token, amount: U64, key: PublicKey):
        tx.pay_in(token, amount)
        self.keys[tx.sender] = key
        self.balances[tx.sender, token] += amount

    @action
    def withdraw(self, tx: Call, token: Token, amount: U64):
        self.balances[tx.sender, token] -= amount
        tx.pay_out(token, amount)

    @action
    def cancel(self, tx: Call, nonce: U64):
        self._use_nonce(tx.sender, nonce)

    @action
    def fill(self, tx: Call, order: Signed[Order]) -> U64:
        order.require_signed(self.keys[order.maker])
        tx.require(tx.height <= order.ends, "expired")
        self._use_nonce(order.maker, order.nonce)
        ask = order.ask(tx.height)
        self.balances[order.maker, order.sells] -= order.amount
        self.balances[order.maker, order.buys] += ask
        tx.pay_in(order.buys, ask)
        tx.pay_out(order.sells, order.amount)
        return ask

    @invariant
    def balances_are_backed(self, step) -> bool:
        return all(
            sum(n for (_, t), n in self.balances.items() if t == token) == self.holds(token)
            for token in (self.gold, self.usd)
        )

    @invariant
    def nonces_stay_used(self, step) -> bool:
        return all(self.nonces[key] & bits == bits for key, bits in step.before.nonces.items())


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold, usd = alice.issue(10**6, "GOLD").token, bob.issue(10**6, "USD").token
    app = alice.deploy(Reactor(gold=gold, usd=usd))
    alice.use(app.deposit(gold, 1_000, alice.public_key(app)))
    signed = alice.sign(app, Order(alice, gold, usd, 400, 1_000, 700, 150, 157, nonce=70))
    net.mine_to(152)
    assert bob.use(app.fill(signed)).gets == {"GOLD": 400, "USD": -915}  # 1,000 - 600 // 7
    with pytest.raises(grail.GrailError, match="nonce is used"):
        bob.use(app.fill(signed))
    assert app.state.nonces[alice, 1] == 64
    alice.use(app.withdraw(usd, 915))
