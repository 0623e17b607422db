"""A stable swap of three tokens, with routes and comparisons for each two of them."""

from scenarios.ports import Pair, funded, run, with_and_without_proofs

import grail
from grail import I64, U64, PooledApp, Token, action, isqrt

AMP = 300


def depth(reserves):
    """Solve AMP * sum + d = AMP * d + d^4 / (27 * product) for d, by Newton's method."""
    d = total = sum(reserves)
    for _ in range(8):
        term = d
        for reserve in reserves:
            term = U64(term * d // (3 * reserve))
        last, d = d, U64((AMP * total + 3 * term) * d // ((AMP - 1) * d + 4 * term))
        if abs(I64(d) - last) <= 1:
            break
    return d


class ThreePool(PooledApp):
    tokens: list[Token] = [...] * 3
    trades = grail.Trades("tokens", "exchange")

    def start(self, tx, amount: U64):
        for token in self.tokens:
            tx.pay_in(token, amount)

    @action
    def exchange(self, tx, sell: Token, buy: Token, amount: U64):
        tx.require(sell != buy, "two tokens")
        reserves = [self.holds(token) for token in self.tokens]
        d, third = depth(reserves), sum(reserves) - self.holds(sell) - self.holds(buy)
        tx.pay_in(sell, amount)
        b = I64(self.holds(sell) + third + d // AMP) - d
        c = d**4 // (27 * AMP * self.holds(sell) * third)
        out = self.holds(buy) - (isqrt(b * b + 4 * c) - b) // 2 - 1
        tx.pay_out(buy, out - out // 2_500)


def story(net):
    alice, bob, dai, usdc, usdt = funded(net, "DAI", "USDC", "USDT")
    pool = alice.deploy(ThreePool(tokens=[dai, usdc, usdt]), amount=10**12, name="THREE")
    for sell, buy in ((dai, usdt), (usdt, usdc), (usdc, dai)):
        assert bob.swap(net.route(sell, buy, 10**10)).gets[buy] > 999 * 10**7
    pair = alice.deploy(Pair(token0=dai, token1=usdt), amount0=10**12, amount1=10**12, name="LP")
    prices = grail.random_walk(5, volatility=0.001)
    assert "THREE" in str(grail.compare([pool, pair], prices=prices))  # on the common tokens


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
