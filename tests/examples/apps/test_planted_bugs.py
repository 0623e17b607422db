"""The gallery's invariants catch one-line bugs that the apps' ordinary use does not show."""

import sys
from collections.abc import Callable
from typing import NamedTuple

import pytest
from gallery import FOLDER, app_in

import grail
from grail.errors import Unsatisfied


def lock_sats(sim, alice, app):
    htlc = alice.deploy(app)
    alice.use(htlc.lock(sim.wallet("bob"), bytes(32), 5_000, blocks=1_000))


def offer_an_old_price(sim, alice, app):
    oracles = grail.OracleGroup()
    stable = alice.deploy(app, btc="A", oracle=oracles, least=100)
    alice.use(stable.open())
    price = oracles.sign(stable, 10**8)
    sim.mine()
    alice.use(stable.adjust(1, 10**6, 1_000, price))
    with pytest.raises(Unsatisfied):
        alice.use(stable.adjust(1, 0, 1_000, price))


def pay_the_protocol_fee(sim, alice, app):
    bob = sim.wallet("bob")
    pair = alice.deploy(app, token0="A", token1="B", keeper=bob, amount0=10**9, amount1=10**9)
    bob.use(pair.set_fee(True))
    alice.use(pair.sell("A", 10**7))
    alice.use(pair.add(10**6, 10**6))


def settle_late(sim, alice, app):
    auction = alice.deploy(app, lot="A", highest=1, seller=alice)
    alice.use(auction.begin(10))
    sim.wallet("bob").use(auction.bid(5_000))
    sim.mine(20)
    alice.use(auction.settle())


class Bug(NamedTuple):
    module: str
    correct: str
    wrong: str
    invariant: str
    scenario: Callable


BUGS = [
    Bug(
        "htlc", "until = tx.height + blocks", "until = blocks", "a_lock_lasts_its_blocks", lock_sats
    ),
    Bug("stablecoin", "within=1)", "within=100)", "prices_are_fresh", offer_an_old_price),
    Bug(
        "uniswap_v2",
        "tx.mint(fee, to=self.keeper)",
        "tx.mint(fee)",
        "the_fee_goes_to_the_keeper",
        pay_the_protocol_fee,
    ),
    Bug(
        "english_auction",
        "tx.height >= self.ends_at",
        "tx.height == self.ends_at",
        "an_ended_auction_can_be_settled",
        settle_late,
    ),
]

pytestmark = pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.module)


@pytest.fixture
def mutant(bug, tmp_path, monkeypatch):
    source = (FOLDER / f"{bug.module}.py").read_text()
    assert source.count(bug.correct) == 1
    name = f"{bug.module}_with_a_bug"
    (tmp_path / f"{name}.py").write_text(source.replace(bug.correct, bug.wrong))
    monkeypatch.syspath_prepend(tmp_path)
    yield app_in(name)
    del sys.modules[name]


def run_scenario(bug, app):
    sim = grail.simulate(invariants=True)
    alice = sim.wallet("alice")
    for token in "AB":
        alice.issue(10**12, token)
    bug.scenario(sim, alice, app)


def test_a_simulation_passes_the_app_and_catches_the_bug(bug, mutant):
    run_scenario(bug, app_in(bug.module))
    with pytest.raises(grail.InvariantBroken, match=bug.invariant):
        run_scenario(bug, mutant)


@pytest.mark.nightly
def test_the_audit_finds_the_bug(bug, mutant):
    audit = mutant.audit(quick=True, progress=False)
    assert bug.invariant in [broken.name for broken in audit.all_broken], str(audit)
