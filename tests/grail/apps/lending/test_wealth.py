"""At one price and at one moment nobody gains, whatever he does with a bank, and nobody else loses."""

from __future__ import annotations

import random
from typing import Any

import pytest

from grail.apps.lending.bank import ONE, Bank
from grail.contract.audit.named_values import OWNERS, NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, CoinRef, PriceArgument, StepInput, StepRejected

PEOPLE = OWNERS[:3]
UNIT = 10**8


class Books:
    """A bank in plain numbers, three people, and what each of them is worth."""

    def __init__(self, price: int) -> None:
        self.chain = AuditChain(Bank)
        (asset, collateral), [key] = self.chain.tokens, self.chain.keys
        given = {"asset": asset, "collateral": collateral, "oracle": key, "least": 0}
        given["price"] = price
        self.state: AuditState = self.chain.execute(
            StepInput(PEOPLE[0], "deploy", given), None
        ).state
        self.price = PriceArgument(price, 0, key)
        self.do("supply", amount=1_000, price=self.price)
        self.do("borrow", amount=1_000, collateral=10**12, price=self.price)
        years = StepInput(None, blocks=10 * 52_560, prices=self.state.prices)
        self.state = self.chain.execute(years, self.state).state
        self.do("repay", loan=CoinRef(1, 1))  # from now on a share is worth some thirty units

    def do(self, action: str, **given: Any) -> None:
        self.state = self.chain.execute(StepInput(PEOPLE[0], action, given), self.state).state

    def field(self, coin: Any, name: str) -> int:
        return int(coin.fields[self.chain.names[coin.kind].index(name)])

    def worth(self, who: NamedId) -> float:
        """Units, collateral, shares and loans, all in units of the asset at the price."""
        pool = self.state.main_utxo
        index, shares = self.field(pool, "index"), self.field(pool, "shares")
        whole = pool.holds[1] + self.field(pool, "debt") * index // ONE
        own, units, collateral, _ = self.state.net_flows.get(who, (0, 0, 0, 0))
        loans = [c for c in self.state.coins if self.field(c, "owner") == who]
        collateral += sum(loan.holds[2] for loan in loans)
        owed = sum(self.field(loan, "debt") for loan in loans) * index / ONE
        value = collateral * self.price.value / UNIT
        return units + value + own * (whole + 1) / (shares + 1) - owed

    def draw_step(self, r: random.Random) -> StepInput:
        """Somebody does something, often at the edge of what he may."""
        who, held = r.choice(PEOPLE), self.state.main_utxo.holds[1]
        near = (1, 2, 3, held, held + 1, self.state.net_flows.get(who, (1,))[0])
        amount = r.choice((*near, r.randrange(1, 100), r.randrange(1, 10**9)))
        loans = [CoinRef(1, self.field(c, "serial")) for c in self.state.coins] or [CoinRef(1, 0)]
        pledged = amount * 134 * UNIT // (100 * self.price.value) + r.choice((0, 1, 2, 100))
        loan, price = {"loan": r.choice(loans)}, {"price": self.price}
        choices: list[tuple[str, dict[str, Any]]] = [
            ("supply", {"amount": amount} | price),
            ("withdraw", {"shares": amount}),
            ("borrow", {"amount": amount, "collateral": pledged} | price),
            ("repay", loan),
            ("repay_part", loan | {"amount": amount}),
            ("add_collateral", loan | {"amount": amount}),
            ("liquidate", loan | price),
            ("liquidate_part", loan | {"amount": amount} | price),
        ]
        return StepInput(who, *r.choice(choices))


@pytest.mark.parametrize("price", [10**10, 10**8, 3 * 10**6])
def test_L1_nobody_gains_by_rounding_at_a_bank(price: int) -> None:
    done = 0
    for seed in range(10):
        bank, r = Books(price), random.Random(seed)
        for _ in range(80):
            before, deed = [bank.worth(who) for who in PEOPLE], bank.draw_step(r)
            try:
                bank.state = bank.chain.execute(deed, bank.state).state
            except StepRejected:
                continue
            done += 1
            debts = deed.action in {"borrow", "repay_part", "liquidate_part"}  # in whole parts
            part = bank.field(bank.state.main_utxo, "index") / ONE if debts else 0
            for who, had in zip(PEOPLE, before, strict=True):
                change = bank.worth(who) - had
                assert change > -2.5 or who == deed.sender, (seed, deed, who, change)
                assert change < 2.5 + (part if who != deed.sender else 0), (seed, deed, who, change)
    assert done > 100
