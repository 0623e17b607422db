"""Six apps, and ten faults for each: what people forget, mix up, or count wrongly.

Three of the apps came from somebody who wrote his first ones; the other three were written from the
docs alone. Each fault replaces a piece of an app's text by another. All were chosen before the
audit was made to look for more, and none was exchanged afterwards.

`keyed_apps` has its bugs in `keyed_bugs`.
The other apps in this folder have their faults in `measured_faults`, for tests/campaigns/planted_faults.py.
"""

from __future__ import annotations

import importlib.util
import linecache
import sys
from pathlib import Path

from grail.contract.pooled_app import PooledApp

HERE = Path(__file__).parent

FAULTS: dict[str, list[tuple[str, str]]] = {
    "auction": [
        ('tx.require(tx.height < self.ends, "the auction is over")\n', "pass\n"),
        ('tx.require(amount >= self.least, "less than the seller wants")\n', "pass\n"),
        ("last.amount * 105", "last.amount * 95"),
        ("tx.pay_out(self.money, last.amount, to=last.owner, out_of=last)", "pass"),
        ("{self.money: amount}", "{self.money: amount - last.amount}"),
        ("tx.height >= self.ends + 3", "tx.height >= self.ends - 144"),
        ('tx.require(tx.sender == last.owner, "somebody else has won")\n', "pass\n"),
        ("tx.pay_out(self.money, last.amount, to=self.seller, out_of=last)", "pass"),
        ("amount=amount), {self.money: amount}", "amount=amount * 2), {self.money: amount}"),
        ("to=last.owner, out_of=last", "to=tx.sender, out_of=last"),
    ],
    "campaign": [
        ("tx.pay_in(self.money, amount)", "tx.pay_in(self.money, amount - 1)"),
        ("self.pledged += amount\n", "self.pledged += 1\n"),
        ('tx.require(tx.sender == pledge.owner, "somebody else\'s pledge")\n', "pass\n"),
        ("pledge.amount - pledge.amount // 100", "pledge.amount + pledge.amount // 100"),
        ("        self.pledged -= pledge.amount\n", ""),
        ('tx.require(tx.sender == self.maker, "only the maker may")\n', "pass\n"),
        ('tx.require(self.pledged >= self.goal, "the goal was not reached")\n', "pass\n"),
        ('tx.require(self.pledged < self.goal, "the goal was reached")\n', "pass\n"),
        (
            "tx.pay_out(self.money, pledge.amount)\n        tx.close(pledge)",
            "tx.pay_out(self.money, pledge.amount)",
        ),
        (
            'tx.require(tx.height >= self.ends + 3, "it has not ended")\n        tx.require(self.pledged >=',
            "tx.require(self.pledged >=",
        ),
    ],
    "bazaar": [
        ("{self.money: price // 10}", "{self.money: price // 100}"),
        ('tx.require(tx.sender == offer.seller, "somebody else\'s offer")\n', "pass\n"),
        ("{self.money: offer.price + offer.holds(self.money)}", "{self.money: offer.price}"),
        ("        self.earned += fee\n", ""),
        ('tx.require(tx.sender == deal.buyer, "only the buyer confirms")\n', "pass\n"),
        (
            "to=deal.seller, out_of=deal)\n        tx.close(deal)\n\n    @action\n    def claim",
            "to=deal.buyer, out_of=deal)\n        tx.close(deal)\n\n    @action\n    def claim",
        ),
        ("tx.height > deal.until", "tx.height < deal.until"),
        ('tx.require(tx.sender == self.judge, "only the judge decides")\n', "pass\n"),
        ("held - refund, to=deal.seller", "held - refund, to=tx.sender"),
        ("        self.earned = 0\n", ""),
    ],
    "bets": [
        (
            'tx.require(tx.height < self.closes, "the market is closed")\n        tx.require(not self.settled, "the result is known")\n',
            "pass\n",
        ),
        ("        tx.pay_in(self.money, stake)\n", ""),
        ("self.above += stake", "self.below += stake"),
        ('tx.require(not self.settled, "it is settled already")\n', "pass\n"),
        ('tx.require(tx.height >= self.closes, "the market is still open")\n', "pass\n"),
        (
            "price.require_signed(self.oracle, within=6)",
            "price.require_signed(self.oracle, within=6_000)",
        ),
        ("(self.above + self.below) // side", "(self.above + self.below) * 2 // side"),
        ('tx.require(tx.sender == bet.owner, "this is somebody else\'s bet")\n', "pass\n"),
        ('tx.require(bet.above == self.is_above, "this bet has lost")\n', "pass\n"),
        (
            "tx.pay_out(self.money, self.pays(bet))\n        tx.close(bet)",
            "tx.pay_out(self.money, self.pays(bet))",
        ),
    ],
    "dollars": [
        (
            "tx.require(price.of(collateral) * 100 >= dollars * 150",
            "tx.require(price.of(collateral) * 100 >= dollars * 50",
        ),
        ("        self.debt += debt\n", "        self.debt += dollars * 2\n"),
        ("debt=debt), {SATS: collateral}", "debt=debt // 2), {SATS: collateral}"),
        (
            'tx.require(tx.sender == vault.owner, "this is somebody else\'s vault")\n        tx.burn',
            "tx.burn",
        ),
        ("tx.burn(self.owes(vault))", "tx.burn(vault.debt // 2)"),
        (
            'tx.require(tx.sender == vault.owner, "this is somebody else\'s vault")\n        price',
            "price",
        ),
        ("owed * 130", "owed * 200"),
        ("price.buys(owed * 110 // 100)", "price.buys(owed * 150 // 100)"),
        ("tx.pay_out(SATS, rest, to=vault.owner, out_of=vault)", "pass"),
        ("// ONE - self.shares)", "// ONE)"),
    ],
    "treasury": [
        ('tx.require(tx.sender == self.founder, "only the founder may")\n', "pass\n"),
        (
            'tx.require(tx.sender == member.owner, "you are no member")\n        tx.require(tx.height',
            "tx.require(tx.height",
        ),
        ('tx.require(proposal.voted // member.bit % 2 == 0, "you have voted")\n', "pass\n"),
        ("        proposal.voted += member.bit\n", ""),
        ("proposal.yes * 2 > self.members", "proposal.yes * 4 > self.members"),
        ("        tx.close(proposal)\n", ""),
        (
            "tx.leave(self.money, self.holds(self.money) - proposal.amount)",
            "tx.leave(self.money, self.holds(self.money) - 2 * proposal.amount)",
        ),
        (
            "min(height - stream.begin, stream.blocks)",
            "min(height - stream.begin + 5, stream.blocks)",
        ),
        ('tx.require(tx.sender == stream.owner, "this is somebody else\'s")\n', "pass\n"),
        ("        stream.taken = due\n", ""),
    ],
}
"""By app: what stands there, and what stands there with the fault."""


def load(name: str, fault: int | tuple[str, str] | None = None) -> type[PooledApp]:
    """One of the apps as it is, or with one of its faults or another change."""
    file = HERE / f"{name}.py"
    text, called = file.read_text(), f"{name}{fault if isinstance(fault, int) else ''}"
    if fault is not None:
        old, new = FAULTS[name][fault] if isinstance(fault, int) else fault
        assert old in text, (name, fault)
        text = text.replace(old, new, 1)
    spec = importlib.util.spec_from_loader(called, None)
    assert spec is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[called] = module
    shown = f"{called}.py"
    linecache.cache[shown] = (len(text), None, text.splitlines(keepends=True), shown)
    exec(compile(text, shown, "exec", dont_inherit=True), vars(module))
    found = [v for v in vars(module).values() if isinstance(v, type) and issubclass(v, PooledApp)]
    return next(each for each in found if each is not PooledApp)
