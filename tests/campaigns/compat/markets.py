"""`compare` on random exchanges, prices and traders."""

import grail
from compat.classes import class_of
from compat.facts import facts_of

EXCHANGE = """
class App(PooledApp):
    token0: Token
    token1: Token
    {field}: U64 = {fee}
    trades = Trades("token0", "token1", "sell"{stated})
    def start(self, tx):
        tx.pay_in(self.token0, {units})
        tx.pay_in(self.token1, {units})
    @action
    def sell(self, tx, token: Token, amount: U64):
        other = self.token1 if token == self.token0 else self.token0
        x, y = self.holds(token) + {depth}, self.holds(other) + {depth}
        rest = 10_000 - self.{field}
        tx.pay_in(token, amount)
        tx.pay_out(other, {out})
"""
FEE_FROM = {
    "input": "amount * rest * y // (x * 10_000 + amount * rest)",
    "output": "amount * y * rest // ((x + amount) * 10_000)",
}


def inputs(random):
    for _ in range(90):
        yield {
            "fee_from": random.choice(("input", "input", "output", "Pool")),
            "fee": random.choice((0, 5, 10, 30, 100)),
            "field": random.choice(("fee", "cut", "cut")),
            "is_stated": random.random() < 0.2,
            "digits": random.choice((5, 6, 7, 9, 12)),
            "amplified": random.choice((0, 1, 10)),
            "traders": random.choice((0, 0, 2)),
            "seed": random.randrange(1_000),
        }


def answer(*, fee_from, fee, field, is_stated, digits, amplified, traders, seed):
    alice, units = grail.simulate().wallet("alice"), 10**digits
    a, b = (alice.issue(10**15, name).token for name in "AB")
    if fee_from == "Pool":
        app = alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=fee), a=units, b=units)
    else:
        terms = {
            "field": field,
            "fee": fee,
            "stated": f", fee={fee / 10_000}, fee_on={fee_from!r}" * is_stated,
            "units": units,
        }
        source = EXCHANGE.format(**terms, depth=amplified * units, out=FEE_FROM[fee_from])
        app = alice.deploy(class_of(source), token0=a, token1=b)
    prices = grail.random_walk(12, seed=seed)
    crowd = grail.Traders(per_step=traders, seed=seed) if traders else None
    result = grail.compare({"amm": app}, prices, traders=crowd, progress=False)
    last = {name: column[-1] for name, column in result.measured["amm"].items()}
    return {
        "walk": facts_of(prices, 0),
        "last": facts_of(last),
        "result": _types(facts_of(result, 1)),
    }


def _types(facts):
    """Drop the values. The last step's figures are sums, so they show a change in any step."""
    if isinstance(facts, str):
        return facts
    return {step: _types(each) for step, each in facts.items() if not step.startswith(" value")}
