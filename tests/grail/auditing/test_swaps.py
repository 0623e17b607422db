"""The audit tells each app that uses `tx.swap` from its broken twin, and says what it has tried."""

import pytest
from sample_apps import swap_twins as apps

import grail
from grail import U64, Call, action
from grail.auditing import locked_funds, mutants, report, search, thief
from grail.auditing.losses import PROFIT

PRICE = thief.INVARIANT_NAME


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 5)
    monkeypatch.setattr(search, "CLIMBS", 20)
    monkeypatch.setattr(search, "REPEATS", 20)
    monkeypatch.setattr(mutants, "REPLAYED", 10)
    monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 1)
    monkeypatch.setattr(locked_funds, "STEPS_PER_GAME", 0)


def run_audit(app, quick=True):
    deploy = {"amount": 10**8} if issubclass(app, apps.Treasury) else {}
    return app.audit(quick=quick, progress=False, deploy=deploy)


def list_failed_checks(audit):
    return {alarm.name for alarm in (*audit.all_broken, *audit.losses)}


def is_checked(audit, name):
    is_listed = name in " ".join(audit.checked)
    assert is_listed != (name in " ".join(audit.not_checked))
    return is_listed


def run_theft(audit, monkeypatch):
    """Run the printed program in a simulation, and return how many dollars zoe has gained."""
    honest, theft = audit.theft.split("\n\n")
    names = {"grail": grail, "Pool": grail.Pool, audit.app: getattr(apps, audit.app)}
    monkeypatch.setattr(grail, "local", lambda **_: grail.simulate(automine=False))
    exec(honest, names)

    before = names["zoe"].balance()
    exec(theft, names)
    after = names["zoe"].balance()
    assert after.units("GOLD") >= before.units("GOLD")
    return after.units("USD") - before.units("USD")


@pytest.mark.filterwarnings("ignore:.*this trade is large", "ignore:.*stay in this pool for ever")
@pytest.mark.parametrize(
    ("safe", "broken", "checks"),
    [
        pytest.param(apps.ManagedFund, apps.OpenFund, {PRICE}, id="a loose minimum"),
        pytest.param(
            apps.ManagersChoice, apps.CallersChoice, {PRICE, PROFIT}, id="the caller's exchange"
        ),
        pytest.param(apps.Seller, apps.ForgetfulSeller, {"no_gold_stays"}, id="a stranded rest"),
        pytest.param(apps.OracleFund, apps.TolerantOracleFund, {PRICE}, id="a signed price"),
        pytest.param(apps.ManagedSpotFund, apps.OpenSpotFund, {PRICE}, id="a pool's spot price"),
        pytest.param(
            apps.Zap, apps.DoubleCountingZap, {"shares_keep_their_worth"}, id="a counted refund"
        ),
    ],
)
def test_a_safe_app_passes_and_its_broken_twin_fails(safe, broken, checks, monkeypatch):
    passed = run_audit(safe)
    assert passed.passed, str(passed)
    # Only in these two can zoe trade while the app holds something that she could take.
    assert is_checked(passed, PRICE) == (safe in (apps.OracleFund, apps.Zap))

    failed = run_audit(broken)
    assert not failed.passed
    assert list_failed_checks(failed) == checks, str(failed)
    if PRICE in checks:
        assert run_theft(failed, monkeypatch) > 10**8 // 100
    else:
        assert "takes only" in " ".join(failed.counterexample)


def test_a_managers_trade_is_not_checked_but_the_rule_that_names_the_manager_is_needed():
    audit = run_audit(apps.ManagersChoice, quick=False)
    assert not is_checked(audit, PRICE)
    gaps = "\n".join(audit.not_checked)
    assert "in buy" in gaps
    assert "manager's trade" in gaps
    assert "a callee that one user chooses" in gaps

    [finding] = [each for each in audit.findings if "tx.sender == self.manager" in each.rule.text]
    assert finding.breaks == thief.INVARIANT_TEXT


def test_a_router_is_not_blamed_for_its_callers_exchange_and_minimum():
    audit = run_audit(apps.Router)
    assert audit.passed, str(audit)


def test_a_signed_minimum_is_not_blamed_for_the_callers_exchange():
    class OracleChoice(apps.Treasury):
        oracle: grail.OracleKey

        @action
        def buy(self, tx: Call, exchange: grail.Exchange, amount: U64, price: grail.Price):
            price.require_signed(self.oracle, within=6)
            tx.swap(exchange, self.usd, amount, get=self.gold, min_out=price.of(amount) + 1)

    audit = run_audit(OracleChoice)
    assert audit.passed, str(audit)


def test_a_surplus_over_the_minimum_must_not_stay_in_the_app():
    class Stingy(apps.Router):
        @action
        def buy(self, tx: Call, exchange: grail.Exchange, amount: U64, min_out: U64):
            tx.pay_in(self.usd, amount)
            tx.swap(exchange, self.usd, amount, get=self.gold, min_out=min_out)
            tx.pay_out(self.gold, min_out)

        @grail.invariant
        def no_gold_stays(self, _step):
            return self.holds(self.gold) == 0

    assert list_failed_checks(run_audit(Stingy)) == {"no_gold_stays"}


class Sink(grail.Interface):
    @action
    def deposit(self, tx: Call, amount: U64): ...


def test_a_callee_behind_another_interface_also_takes_less():
    class Forwarder(grail.PooledApp):
        usd: grail.Token
        sink: Sink

        @action
        def forward(self, tx: Call, amount: U64):
            tx.pay_in(self.usd, amount)
            tx.call(self.sink.deposit(amount), pay={self.usd: amount})

        @grail.invariant
        def nothing_stays(self, _step):
            return self.holds(self.usd) == 0

    audit = run_audit(Forwarder)
    assert list_failed_checks(audit) == {"nothing_stays"}
    assert "takes only" in audit.counterexample[-1]


def test_zoe_gains_what_the_callee_that_she_has_stored_takes():
    class Investor(apps.Treasury):
        sink: Sink

        @action
        def switch(self, _tx: Call, sink: Sink):
            self.sink = sink

        @action
        def invest(self, tx: Call, amount: U64):
            deposit = self.sink.deposit(amount)
            tx.call(deposit, pay={self.usd: amount}, get={self.sink.token: amount})

    [loss] = run_audit(Investor).losses
    assert loss.name == PROFIT
    assert "switch(sink=zoe's app)" in loss.counterexample[-3]
