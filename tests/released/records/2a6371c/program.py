"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import tempfile
from pathlib import Path

import apps
import grail
from apps import Terms

ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def begin(net) -> None:
    """Issue tokens with decimals, and deploy the apps."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue(10**13, "USD", decimals=6).token
    gold = alice.issue(10**8, "GOLD", decimals=2).token
    grants = alice.deploy(apps.Grants(asset=usd), name="GRANTS", once="grants")
    alice.create_pool(gold, 10**5, usd, 2 * 10**12, name="POOL")
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "list.csv")
        file.write_text(f"address,amount\n{bob.address},12.5\n{ADDRESS},100\n")
        alice.deploy(apps.Listed, asset=usd, owed=grail.Amounts(file, "USD"), name="LISTED")
    net.mine()
    alice.use(grants.grant(ADDRESS, Terms(3, 6)))
    alice.transfer(usd, net.parse_units("1.5 USD"), bob, once="gift")


def go_on(net) -> None:
    """Use the tokens and apps of `begin` again."""
    net.mine()
    alice, bob = net.existing("alice"), net.existing("bob")
    grants = net.app("GRANTS", apps.Grants)
    same((net.decimals("USD"), net.decimals("GOLD"), net.decimals(net.zkbtc)), (6, 2, 0))
    same(net.parse_units("1.5 USD"), 1_500_000)
    same(net.parse_units("0.01 BTC"), 1_000_000)
    same(net.format_units(1_500_000, "USD"), "1.50 USD")
    same(float(net.pool("POOL").price), 2e7)
    same(net.app("LISTED", apps.Listed).state.owed[bob], 12_500_000)
    before = bob.balance().units("USD")
    same(alice.use(grants.grant(bob, Terms(7))).returned, 700)
    bob.use(grants.claim())
    same(bob.balance().units("USD") - before, 700)
    net.mine()


def repeat_calls(net) -> None:
    alice, bob = net.existing("alice"), net.existing("bob")
    again = alice.deploy(apps.Grants(asset=net.token("USD")), name="GRANTS", once="grants")
    same(again.contract, net.app("GRANTS").contract)
    same(alice.transfer("USD", 1_500_000, bob, once="gift").earlier, True)


def claim_as_an_address(sim) -> None:
    sim.wallet(ADDRESS).use(sim.app("GRANTS").claim())
    same(sim.wallet(ADDRESS).balance().units("USD"), 3_000_000)
