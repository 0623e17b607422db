"""Statements for `method_writer` with payments to others, sats, shares, events and orders."""

from __future__ import annotations

from random import Random
from typing import Any

from reference_models.two_meanings import HEAD, some_number

from generators.method_writer import Forms, Writer
from generators.sharing_forms import seen, small

ORDER_HEAD = f"""{HEAD}    class Order(Escrow):
        least: U64
"""


def payments(writer: Writer) -> Forms:
    random, coins = writer.random, writer.known("coin")
    token = random.choice(("self.coin", "SATS"))
    to = random.choice(["tx.sender", *(f"{coin}.owner" for coin in coins)])
    coin = random.choice([*coins, "self"])

    def amount() -> str:
        return random.choice((small(writer), f"{small(writer)} // 7", writer.number(1)))

    def worth() -> str:
        return random.choice((f"self.holds({token})", writer.leaf()))

    forms: Forms = {
        "in": lambda: [f"tx.pay_in({token}, {amount()}, to={coin})"],
        "out": lambda: [f"tx.pay_out({token}, {amount()}, out_of={coin})"],
        "to an owner": lambda: [f"tx.pay_out({token}, {amount()}, to={to}, out_of={coin})"],
        "leave": lambda: [f"tx.leave({token}, {amount()}, {coin})"],
        "holds": lambda: [seen([f"{coin}.holds({token})"])],
        "out, then in": lambda: [
            f"part = {small(writer)} // 3",
            *(f"tx.pay_out({token}, part, to={to})", f"tx.pay_in({token}, part)"),
        ],
        "mint for an owner": lambda: [f"tx.mint({amount()}, to={to})"],
        "buy_shares": lambda: [f"tx.buy_shares({token}, {amount()}, {worth()})"],
        "buy_shares for an owner": lambda: [f"tx.buy_shares({token}, {amount()}, {worth()}, {to})"],
        "mint_share": lambda: [f"tx.mint_share({amount()}, {worth()})"],
        "burn_share": lambda: [f"tx.pay_in({token}, tx.burn_share({amount()}, {worth()}))"],
        "an event": lambda: [f"tx.emit('Paid', who={to}, n={amount()}, was={writer.condition(0)})"],
        "an event with a text": lambda: [f"tx.emit('Named', name=s, n={writer.number(1)})"],
        "an event with a sign": lambda: [f"tx.emit('Moved', by=I64({writer.leaf()}) - {amount()})"],
        "opened and closed": lambda: [
            f"box = self.Box(owner={to}, n={amount()})",
            *(f"tx.open(box, {{{token}: {amount()}}})", "tx.close(box)"),
        ],
    }
    if coins:
        forms["give"] = lambda: [f"tx.give({random.choice(coins)}, owner={to})"]
    return forms


class OrderWriter(Writer):
    """Writes short methods that take a list of orders."""

    def method(self, takes: str = "") -> str:
        random, self._names = self.random, ["a", "b", "self.x", "order.least", "left"]
        self._asks, self.used = 3, {"orders"}  # a branch for each order would make too many paths
        token = random.choice(("self.coin", "SATS"))
        forms = [
            lambda: f"tx.leave({token}, {self.number(1)}, order)",
            lambda: f"tx.pay_in({token}, {self.number(1)} // 3, to=order)",
            lambda: f"tx.pay_out({token}, left // 2 + 1, out_of=order)",
            lambda: f"tx.leave({token}, left - left // 3, order)",
            lambda: f"tx.pay_in({token}, left // 3)",
            lambda: f"self.x = self.x % 1_000 * 7 + {self.leaf()} % 1_000",
            lambda: "self.y = self.y // 2 + order.least // 2",
            lambda: f"tx.require({self.condition(0)}, 'no')",
        ]
        each = random.choice(("orders", "orders", "reversed(orders)", "orders[:2]"))
        body = [
            *("self.name = s", f"for order in {each}:", f"    left = order.holds({token})"),
            *(f"    {form()}" for form in random.sample(forms, random.randint(1, 3))),
            "self.votes[0] = where(f, a % 2, b % 2)",
        ]
        head = f"def go(self, tx, a: U64, b: U64, f: bool, s: str, orders: list[Order]{takes}):"
        return f"    @action\n    {head}\n" + "".join(f"        {line}\n" for line in body)


def some_orders(random: Random) -> list[dict[str, Any]]:
    return [
        {"least": some_number(random), "held": some_number(random), "sats": random.randrange(9_000)}
        for _ in range(random.randint(1, 4))
    ]
