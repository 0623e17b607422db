"""What an author may write under `@metric`, and what a simulation keeps for it."""

# ruff: noqa: ARG002 -- a metric's parameters place it

import enum
import importlib
import math
import pickle
import re
from decimal import Decimal
from fractions import Fraction
from typing import Annotated

import cloudpickle
import pytest
from hypothesis import given
from hypothesis import strategies as st
from IPython.extensions.autoreload import AutoreloadMagics
from sample_apps.edited_app import UNPATCHABLE, save_modules
from sample_apps.metric_apps import Pawnshop, open_pawnshop

import grail
from grail import U64, Owner, Price, Token, action, metric
from grail.apps.lending.bank import Bank
from grail.client.metrics.changes import format_metric_rows
from grail.client.metrics.units import NO_UNIT, PERCENT, MetricUnit, format_number
from grail.contract.datatypes.declarations.metrics import collect_metrics
from grail.contract.execution.plain.summary import summarize_class
from grail.contract.pipeline.pooled_compiler import describe
from grail.display.amounts import Denomination, PriceScale
from grail.errors import InvalidInput
from grail.simulation.engine import coin_log


class Counter(grail.PooledApp):
    total: U64 = 0

    @action
    def add(self, tx, amount: U64):
        self.total += amount


def define(**members):
    return type("Tally", (Counter,), {"__module__": __name__, **members})


def deploy(rules, **options):
    alice = grail.simulate(**options).wallet("alice")
    return alice.deploy(rules), alice


def test_a_metric_changes_no_id_and_can_be_added_later():
    edited = define(root=metric(lambda self: math.sqrt(self.total)))
    assert describe(edited).compiled.vk == describe(define()).compiled.vk
    sim = grail.simulate()
    alice = sim.wallet("alice")
    app = alice.deploy(define(), name="TALLY")
    alice.use(app.add(9))
    assert sim.app("TALLY", edited).root() == app.root() == 3
    assert format_metric_rows(alice.use(app.add(7))) == [("root", "3.00 → 4.00")]
    assert list(app.metrics().history().to_frame().root) == [0, 3, 4, 4]
    assert pickle.loads(cloudpickle.dumps(sim)).app("TALLY").root() == 4


def test_a_metric_and_its_data_are_no_part_of_a_classs_summary():
    log = []
    edited = define(size=metric(lambda _: len(log)))
    assert summarize_class(edited).matches(summarize_class(define()))


def test_a_helper_that_only_metrics_use_is_ordinary_python():
    class Rooted(Counter):
        def _compute_root(self):
            return math.sqrt(self.total / 2) + 0.5

        @metric
        def root(self):
            return self._compute_root()

    describe(Rooted)
    app, alice = deploy(Rooted)
    alice.use(app.add(8))
    assert app.root() == 2.5


@pytest.mark.parametrize(
    ("result", "value"),
    [
        (Fraction(1, 4), 0.25),
        (Decimal("1.5"), 1.5),
        (enum.IntEnum("Phase", "OPEN").OPEN, "OPEN"),
        (False, False),
        ("<b>late</b>", "<b>late</b>"),
        (-(10**30), -(10**30)),
        (math.nan, None),
        (None, None),
        ([1], None),
        (10**400, None),
    ],
    ids=lambda value: repr(value)[:12],
)
def test_results_are_numbers_bools_or_text(result, value):
    app, _ = deploy(define(answer=metric(minimum=1)(lambda _: result)))
    metrics = app.metrics()
    assert metrics["answer"] == value
    assert bool(metrics.to_frame().problem[0]) == (value is None)
    assert "<b>late" not in metrics._repr_html_() + metrics.history()._repr_html_()


def test_a_broken_metric_stops_nothing_but_its_own_call():
    app, alice = deploy(define(inverse=metric(lambda self: 1 / (self.total - 1))))
    assert "ZeroDivisionError" in format_metric_rows(alice.use(app.add(1)))[0][1]
    assert app.metrics()["inverse"] is None
    with pytest.raises(ZeroDivisionError):
        app.inverse()


def takes_number(self, wrong: U64): ...
def takes_untyped(self, wrong): ...
def takes_bare_price(self, wrong: Price): ...
def takes_two_owners(self, who: Owner, wrong: Owner): ...
def counts_no_token(self) -> Annotated[U64, grail.AmountOf("wrong")]: ...


@pytest.mark.parametrize(
    "function", [takes_number, takes_untyped, takes_bare_price, takes_two_owners, counts_no_token]
)
def test_a_deploy_names_what_no_display_can_fill_in(function):
    with pytest.raises(InvalidInput, match=r"test_declaring\.py.*answer.*wrong"):
        deploy(define(answer=metric(function)))


def test_wrong_decorators_and_places_are_rejected():
    class Lockers(Counter):
        class Locker(grail.Guarded):
            @metric
            def size(self):
                return 1

    for mistake in (
        lambda: metric(1),
        lambda: metric(minimum="1 USD"),
        lambda: metric(property(len)),
        lambda: metric(action(lambda *_: None)),
        lambda: deploy(define(answer=action(metric(lambda _: 1)))),
        lambda: deploy(define(answer=grail.invariant(metric(lambda _: 1)))),
        lambda: deploy(define(answer=property(metric(lambda _: 1)))),
        lambda: deploy(Lockers),
    ):
        with pytest.raises(InvalidInput):
            mistake()


class Halved(Counter):
    @metric
    def half(self):
        return self.total / 2


def test_an_action_cannot_use_a_metric():
    class Leaky(Halved):
        @action
        def check(self, tx):
            tx.require(self.half() < 5)

    for compile_ in (deploy, describe):
        with pytest.raises((InvalidInput, UserWarning), match="half is a metric"):
            compile_(Leaky)


def test_an_invariant_can_use_a_metric():
    class Bounded(Halved):
        @grail.invariant
        def stays_small(self, step):
            return self.half() < 5

    app, alice = deploy(Bounded, invariants=True)
    alice.use(app.add(9))
    with pytest.raises(grail.InvariantBroken):
        alice.use(app.add(1))


def test_a_classs_own_members_win():
    class Own(Halved):
        half: U64

        def metrics(self) -> U64:
            return self.half

    assert deploy(Own(half=7))[0].metrics() == 7
    with pytest.raises(InvalidInput, match="half"):
        deploy(Own)


def test_a_metric_in_a_base_changes_no_subclass_that_has_a_member_of_its_name():
    class Mixin:
        def half(self) -> U64:
            return self.total // 2

    def compile_subclasses(base):
        class Viewer(base, Mixin): ...

        class Halver(base):
            @action
            def double(self, tx):
                self.total *= 2

            @action
            def half(self, tx):
                self.total //= 2

        return [describe(app).compiled.vk for app in (Viewer, Halver)]

    assert compile_subclasses(Halved) == compile_subclasses(Counter)


GAUGE = """
import grail

class Gauge(grail.PooledApp):
    level: grail.U64 = 3

    @grail.action
    def fill(self, tx):
        self.level += 1

    @grail.metric
    def reading(self):
        return self.level * 10
"""


@pytest.mark.parametrize("footer", ["", UNPATCHABLE], ids=["patched", "reloaded"])
def test_autoreload_edits_the_metrics_of_a_deployed_app(tmp_path, monkeypatch, footer):
    monkeypatch.syspath_prepend(tmp_path)
    name = f"gauge_{tmp_path.name}"
    save_modules(tmp_path, {name: GAUGE})
    app, _ = deploy(importlib.import_module(name).Gauge)
    assert app.reading() == 30
    reloader = AutoreloadMagics(shell=None)._reloader
    reloader.mark_module_reloadable(name)
    reloader.enabled, reloader.check_all = True, False
    save_modules(tmp_path, {name: GAUGE.replace("* 10", "* 20") + footer})
    reloader.check()
    assert app.reading() == 60


def test_a_subclass_of_the_bank_inherits_no_metric_of_a_rule_that_it_overrides():
    class Free(Bank):
        def before(self, tx):
            self.index += 0

    assert collect_metrics(Bank).keys() - collect_metrics(Free) == {"borrow_APR", "supply_APR"}


def test_a_unit_follows_an_alias_of_sats_and_a_views_wrong_unit_is_ignored():
    class Jar(Counter):
        asset = grail.SATS

        def typo(self) -> Annotated[U64, grail.AmountOf("aset")]:
            return self.total

        @metric
        def goal(self) -> Annotated[U64, grail.AmountOf("asset")]:
            return 500

    frame = deploy(Jar)[0].metrics().to_frame()
    assert (list(frame.metric), list(frame.unit)) == (["goal"], ["sats"])


def test_a_view_that_returns_a_price_has_its_unit_in_positions_and_in_metrics():
    sim = grail.simulate()
    _, alice, bob, olga = open_pawnshop(sim)
    rules = Bank(asset=sim.token("USD"), collateral=sim.token("GOLD"), oracle=olga, least=1)
    bank = alice.deploy(rules, price="2000 USD per GOLD")
    olga.set_price(bank, "2000 USD per GOLD")
    alice.use(bank.supply("5000 USD"))
    bob.use(bank.borrow("1000 USD", "1 GOLD"))
    for display in (bank.positions, bank.metrics(bob)):
        assert re.search(r"1,250\.00\d* USD per GOLD", str(display))
    assert bank.positions[0].liquidated_at == bank.liquidated_at(1)


def test_a_coin_of_any_token_gives_its_metric_the_unit():
    class Lockers(grail.PooledApp):
        class Locker(grail.Guarded):
            owner: Owner
            asset: Token

        @action
        def lock(self, tx, asset: Token, amount: Annotated[U64, grail.AmountOf("asset")]):
            tx.open(self.Locker(owner=tx.sender, asset=asset), {asset: amount})

        @metric
        def half(self, locker: Locker) -> Annotated[U64, grail.AmountOf("asset")]:
            return locker.holds(locker.asset) // 2

    app, alice = deploy(Lockers)
    for name, decimals in (("USD", 6), ("EUR", 2)):
        alice.issue(f"9 {name}", name, decimals=decimals)
        alice.use(app.lock(name, f"3 {name}"))
    rows = app.metrics(alice).to_frame().query("metric == 'half'")
    assert list(zip(rows.value, rows.unit, strict=True)) == [(1.5, "USD"), (1.5, "EUR")]


def test_a_receipt_uses_the_price_that_its_call_was_given():
    sim = grail.simulate()
    _, alice, bob, _ = open_pawnshop(sim)
    oracle = grail.Oracle()
    rules = Pawnshop(usd=sim.token("USD"), gold=sim.token("GOLD"), oracle=oracle.key)
    shop = alice.deploy(rules, cash="100 USD")
    bob.use(shop.pawn("1 GOLD"))
    receipt = bob.use(shop.borrow(1, "100 USD", oracle.sign(shop, "150 USD per GOLD")))
    assert format_metric_rows(receipt)[0] == ("Loan 1: health factor", "∞ → 1.50")


@pytest.fixture
def borrowed(monkeypatch):
    monkeypatch.setattr(coin_log, "MAX_ENTRIES", 3)
    sim = grail.simulate()
    shop, _, bob, olga = open_pawnshop(sim)
    olga.set_price(shop, "10 USD per GOLD")
    for _ in range(6):
        bob.use(shop.borrow(1, "1 USD"))
    return sim


def list_debts(sim):
    return list(sim.app("SHOP").metrics("bob").history(7).to_frame()["Loan 1 owed"].fillna(-1))


def test_coins_beyond_the_bounded_log_are_gaps(borrowed):
    for sim in (borrowed, borrowed.copy(), pickle.loads(pickle.dumps(borrowed))):
        assert list_debts(sim) == [-1, -1, -1, 4, 5, 6, 6]
        assert [log.maxlen for log in sim.world.coin_logs.values()] == [3]


def test_a_cheat_does_not_rewrite_the_past(borrowed):
    shop = borrowed.app("SHOP")
    borrowed.set(shop.positions[0], debt=0)
    assert list_debts(borrowed)[-3:] == [5, 6, 0]
    for expected in ([6, 1, 1], [1, 2, 2], [-1, 1, 2, 3, 3]):
        borrowed.wallet("bob").use(shop.borrow(1, "1 USD"))
        assert list_debts(borrowed)[-len(expected) :] == expected


def test_a_card_has_a_chart_only_while_that_ends_at_its_value(borrowed):
    shop = borrowed.app("SHOP")
    metrics = shop.metrics("bob")
    assert "health factor: from 2.5" in metrics._repr_html_()
    borrowed.wallet("bob").use(shop.borrow(1, "1 USD"))
    assert "health factor: from" not in metrics._repr_html_()


def test_a_plot_marks_the_minimum_and_names_its_choices(borrowed):
    pyplot = pytest.importorskip("matplotlib.pyplot")
    history = borrowed.app("SHOP").metrics("bob").history(3)
    [panel] = history.plot("health_factor")
    assert [list(line.get_ydata()) for line in panel.lines] == [[2, 10 / 6, 10 / 6], [1, 1]]
    assert history.plot(x="height")[0].get_title() == "Loan 1 health_factor"
    pyplot.close("all")
    with pytest.raises(InvalidInput, match="health_factor"):
        history.plot("health")


USD = MetricUnit("USD", Fraction(1, 10**6), Denomination("USD", 6))
IN_SATS = MetricUnit("sats", Fraction(1), Denomination("sats", 0))
USD_PER_ETH = MetricUnit.from_price_scale(PriceScale(Denomination("ETH", 9), USD.formatter))


@pytest.mark.parametrize(
    ("value", "unit", "minimum", "text"),
    [
        (0.999, NO_UNIT, 1, "0.99"),
        (1.15, NO_UNIT, 1, "1.15"),
        (0.034, PERCENT, None, "3.40"),
        (68_002_524_000, USD, None, "68,002.524"),
        (16_000 * 10**6, USD, None, "16,000.00"),
        (1, USD, None, "0.000001"),
        (1.9, USD, None, "0.0000019"),
        (-0.75, IN_SATS, None, "-0.75"),
        (2.0, IN_SATS, None, "2"),
        (4 / 3, IN_SATS, None, "1.3333"),
        (0.9999999, IN_SATS, 1, "0.99999"),
        (12_345.9, IN_SATS, None, "12,345"),
        (2.5, USD_PER_ETH, None, "0.000025"),
        (10**30 + 1, NO_UNIT, None, f"{10**30 + 1:,}"),
    ],
)
def test_ratios_are_rounded_and_amounts_are_exact(value, unit, minimum, text):
    assert format_number(value, unit, minimum) == text


@given(
    st.floats(-1e9, 1e9),
    st.floats(-1e-3, 1e-3),
    st.sampled_from([NO_UNIT, PERCENT, USD, IN_SATS, USD_PER_ETH]),
)
def test_rounding_never_crosses_the_minimum_or_reaches_zero(minimum, distance, unit):
    value = minimum + distance
    shown = Fraction(format_number(value, unit, minimum).replace(",", "")) / unit.factor
    assert (shown < Fraction(str(minimum))) == (value < minimum)
    assert bool(shown) == bool(value)
    shown = Fraction(format_number(value, unit, maximum=minimum).replace(",", "")) / unit.factor
    assert (shown > Fraction(str(minimum))) == (value > minimum)


class SharedVault(grail.PooledApp):
    assets: grail.U64 = 1_900

    @grail.action
    def take(self, _tx, sats: Annotated[grail.U64, grail.AmountOf("sats")]):
        self.assets -= sats

    @grail.metric
    def share_price(self) -> Annotated[float, grail.AmountOf("sats")]:
        return self.assets / 1_000

    @grail.metric
    def deposit(self, _who: grail.Owner) -> Annotated[float, grail.AmountOf("sats")]:
        return self.assets * 2 / 3


def test_a_share_price_keeps_its_fraction_and_a_deposit_can_be_typed_back():
    alice = grail.simulate().wallet("alice")
    vault = alice.deploy(SharedVault)
    assert "1.90 sats" in str(vault.metrics())
    assert "1,266 sats" in str(vault.metrics(alice))
    alice.use(vault.take("1,266 sats"))
    assert vault.state.assets == 1_900 - 1_266


def test_a_personal_amount_rounds_up_only_to_stay_above_its_maximum():
    shown = [format_number(n, IN_SATS, maximum=100, is_personal=True) for n in (99.5, 100.5)]
    assert shown == ["99", "101"]
