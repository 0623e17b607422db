"""The audit beside a pool: it finds apps whose price a thief sets, and prints code that robs them."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from sample_apps import priced_apps as apps

import grail
from grail import U64, action, invariant
from grail.apps.batch.rules import Exchange
from grail.apps.lending.bank import Bank
from grail.apps.lending.rules import Lending
from grail.apps.pool.rules import Pool
from grail.auditing import mutants, report, search, thief
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput


@pytest.fixture(autouse=True)
def short_search(request, monkeypatch):
    if not request.node.get_closest_marker("nightly"):
        monkeypatch.setattr(report, "SEEDS", 1)
        monkeypatch.setattr(search, "GAMES", 8)
        monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 1)
        monkeypatch.setattr(mutants, "REPLAYED", 5)
        monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 0)


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


def theft_of(app, seed=1):
    """The thief's plan alone, without the audit of each rule."""
    played = search.Search(app, seed)
    for each in range(seed, seed + report.SEEDS):
        played.begin(each)
        assert not any(played.play())
    return report._find_theft_plan(played, played.chain, seed)


@pytest.mark.parametrize(
    ("app", "transactions"),
    [
        (apps.Pawnshop, 1),
        nightly(apps.Margin, 2),
        nightly(apps.Leverage, 1),
        nightly(apps.LastBlock, 2),
        nightly(apps.Fund, 3),
        nightly(apps.Busy, 2),
    ],
)
@pytest.mark.filterwarnings("ignore:.*large for this app")  # a thief moves prices on purpose
def test_the_printed_theft_moves_the_money_on_a_network(app, transactions, capsys):
    audit = app.audit(progress=False)
    assert not audit.doubt
    assert audit.promise == thief.INVARIANT_NAME
    assert not audit.passed
    assert audit.theft in str(audit)
    assert audit.as_dict()["theft"] == audit.theft
    assert "<pre>" in audit._repr_html_()
    assert "breaks an invariant" in audit._repr_html_()
    if app is apps.Pawnshop:
        page = (Path(__file__).parents[3] / "docs/how-to/audit.md").read_text()
        page, code = (re.sub(r"\d[\d_]*", "#", text) for text in (page, audit.theft))
        assert all(f"    {line}\n" in page for line in code.splitlines()[-4:-1])
    assert audit.theft.count("zoe.together(") == transactions

    before, theft = audit.theft.split("\n\n")
    names = {"grail": grail, app.__name__: app}
    exec(before, names)
    with names["net"] as net:

        def worth(holds):
            pool = net.app("POOL").state.holds
            return holds.get("USD", 0) + holds.get("GOLD", 0) * pool["USD"] / pool["GOLD"]

        def zoes():
            return {name: names["zoe"].balance().units(net.token(name)) for name in ("USD", "GOLD")}

        had, held = zoes(), names["app"].state.holds
        assert any(had.values()) == (transactions > 1), "one transaction needs no capital"
        exec(theft, names)
        gained, lost = worth(zoes()) - worth(had), worth(held) - worth(names["app"].state.holds)
        assert worth(held) / 100 < gained <= lost
    assert int(capsys.readouterr().out.split()[-1]) == int(theft.split()[-1])


@pytest.mark.parametrize(
    ("app", "calls"),
    [
        (apps.Leverage, ["lever"]),
        (apps.Margin, ["swap", "borrow"]),
        (apps.LastBlock, ["swap", "", "borrow"]),
        (apps.Fund, ["join", "swap", "leave"]),
    ],
)
def test_each_way_to_use_a_moved_price_is_tried(app, calls):
    assert [move.step.action for move in theft_of(app).theft.moves][:3] == calls


@pytest.mark.parametrize("app", [apps.SignedPawnshop, apps.Shop, Pool])
def test_a_signed_price_and_plain_arbitrage_are_no_theft(app):
    assert theft_of(app) is None


@pytest.mark.parametrize("seed", [2, 3])
def test_a_bargain_that_a_user_has_left_is_no_theft(seed):
    chain = AuditChain(apps.Book)
    usd, gold = chain.tokens
    story = [
        StepInput(OWNERS[0], "deploy", {"usd": usd, "gold": gold, "cash": 10**6, "ounces": 10**6})
    ]
    prices = (10**5, 10**5, 10**5, 1_000)
    story += [StepInput(OWNERS[0], "offer", {"ounces": 10**5, "wants": each}) for each in prices]
    assert thief.PriceThief(chain, seed)._attack_after(story) is None


@pytest.mark.nightly
@pytest.mark.parametrize("seed", [1, 100, 200])
@pytest.mark.parametrize("app", [Pool, Exchange, Bank, Lending, apps.SignedMargin, apps.Shop])
def test_no_seed_accuses_an_honest_app(app, seed):
    assert theft_of(app, seed) is None


def test_a_rule_that_only_stops_the_thief_is_needed():
    class Careful(apps.Pawnshop):
        @action
        def borrow(self, tx, amount: U64, pledge: U64, pool_usd: U64, pool_gold: U64):
            tx.require(pool_usd <= 2 * pool_gold, "too high a price")
            super().borrow(tx, amount, pledge, pool_usd, pool_gold)

    audit = Careful.audit(progress=False)
    [finding] = [each for each in audit.findings if "too high a price" in each.rule.text]
    assert finding.breaks == thief.INVARIANT_TEXT


def test_an_invariant_of_the_same_name_replaces_the_promise():
    class Meant(apps.Margin):
        @invariant
        def no_price_is_manipulated(self, _):
            return True

    assert theft_of(Meant) is None
