"""A simulation warns of the limits that a chain would enforce, and of no others."""

import random
from unittest.mock import Mock, patch

import pytest
from reference_models.two_meanings import app_of

import grail
from grail import U64, Bytes32, DeployWarning, Map, action
from grail.contract.checks import size_bounds
from grail.contract.compiled import compression
from grail.contract.execution import branches
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput, TooLarge, Unsatisfied
from grail.simulation import compiling

FIELDS = """\
    from typing import Annotated
    total: U64 = 0
    a: grail.Map[U64, U64] = grail.Map(capacity={capacity})
    b: grail.Map[U64, U64] = grail.Map(capacity={capacity})
"""
TWO_WRITES = "for key in keys: self.a[key] = self.b[key] = 1"
ACTION_LINE = r"\.py:6: go "


def define_app(parameters, *lines, capacity=7):
    head = f"{FIELDS.format(capacity=capacity)}    @action\n    def go(self, tx, {parameters}):\n"
    return app_of(head + "".join(f"        {line}\n" for line in lines))


def keys_up_to(length):
    return f"keys: Annotated[list[U64], grail.Length(1, {length})]"


@pytest.fixture
def alice(monkeypatch, tmp_path):
    """A wallet for which every class is new, and too large for the quick check."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(compiling, "_checked_versions", set())
    monkeypatch.setattr(compiling, "BUDGET", 0)
    return grail.simulate().wallet("alice")


@pytest.fixture
def traces():
    with patch.object(branches, "find_execution_paths", wraps=branches.find_execution_paths) as spy:
        yield lambda name: sum(call.args[1] == name for call in spy.call_args_list)


@pytest.mark.parametrize(
    ("parameters", "line"),
    [
        (keys_up_to(9), TWO_WRITES),
        ("n: U64", "for i in range(17): tx.emit('Tick', n=n + i)"),
        ("n: U64", "for i in range(4): n > i and tx.pay_out(grail.SATS, 999, to=tx.sender)"),
        ("n: U64", "for _ in range(40): tx.pay_out(grail.SATS, n, to=tx.sender)"),
        ("n: U64", "self.total = sum(self.a[n + i] for i in range(65))"),
    ],
    ids=["writes", "events", "paths", "payments", "reads"],
)
def test_the_forecast_gives_the_compilers_error_and_hint(alice, parameters, line):
    app = define_app(parameters, line)
    with pytest.warns(DeployWarning) as caught:
        alice.deploy(app)
    with pytest.raises(InvalidInput) as error:
        pooled_compiler.check_without_keys(app)
    [warning] = caught
    assert str(error.value) in str(warning.message)
    assert error.value.hint in str(warning.message)


def test_a_class_at_the_limit_is_traced_once_and_gets_no_warning(alice, traces):
    app = alice.deploy(define_app(keys_up_to(8), TWO_WRITES))
    alice.use(app.go(list(range(7))))
    assert traces("go") == 1


def test_lengths_that_a_rule_rejects_do_not_count(alice):
    alice.deploy(define_app(keys_up_to(12), "assert len(keys) <= 8", TWO_WRITES))
    with pytest.warns(DeployWarning, match=ACTION_LINE):
        alice.deploy(define_app(keys_up_to(12), "assert len(keys) <= 9", TWO_WRITES))


def test_a_method_that_fits_only_with_forks_gets_no_warning(alice, traces):
    app = define_app(
        "n: U64",
        "side = 1 if n > 5 else 2",
        "for i in range(20):",
        "    if side == 1 + i % 2: tx.emit('Tick', n=n)",
    )
    alice.deploy(app)
    assert traces("go") == 2  # the merged trace has failed
    pooled_compiler.check_without_keys(app)


def test_an_action_that_only_computes_is_traced_only_briefly(alice, monkeypatch):
    monkeypatch.setattr(compiling, "FORECAST_BUDGET", 80_000)
    slow = "for i in range(100): self.total = grail.isqrt(n + i)"
    mistake = "self.total = int(n * 0.5)"
    alice.deploy(define_app("n: U64", slow, mistake))
    with pytest.raises(InvalidInput):
        alice.deploy(define_app("n: U64", mistake, slow))


def test_a_class_whose_trials_fit_the_budget_gets_no_forecast(alice, monkeypatch):
    monkeypatch.setattr(compiling, "BUDGET", 20_000)
    with patch.object(compiling, "forecast_limits", return_value=False) as forecast:
        alice.deploy(define_app("n: U64", "self.a[n] = self.b[n] = 1", capacity=10**7))
    forecast.assert_not_called()


@pytest.mark.parametrize("budget", [0, 10**7], ids=["forecast", "quick check"])
def test_the_sizes_of_all_lengths_add_up(alice, monkeypatch, budget):
    monkeypatch.setattr(compiling, "BUDGET", budget)
    monkeypatch.setattr(compiling, "add_other_errors", Mock())  # it would use up a large budget
    app = define_app(keys_up_to(16), "for key in keys: self.a[key] = 1", capacity=10**7)
    with pytest.warns(DeployWarning, match=ACTION_LINE):
        alice.deploy(app)


@pytest.mark.parametrize("line", ["self.total = self.a[n]", "self.a[n] += 1"])
def test_the_size_bound_is_a_little_below_the_true_size(line):
    app = define_app("n: U64", line, capacity=4_000)
    bound = size_bounds.bound_size(pooled_compiler._Compilation(app).action_paths["go"])
    circuit = pooled_compiler.describe(app).compiled.circuits["go"]
    for minimum, actual in zip(bound, (circuit.constraints, *circuit.raw.sizes), strict=True):
        assert actual / 4 < minimum <= actual


def test_a_call_warns_once_of_writes_that_only_a_new_constant_has_added(alice):
    def define_ticker(count):
        class Ticker(grail.PooledApp):
            last: Map[U64, U64] = Map()

            @action
            def tick(self, tx):
                self.last[0] = 1
                for n in range(count):
                    tx.emit("Tick", n=n)

        return Ticker

    alice.use(alice.deploy(define_ticker(15)).tick())
    app = alice.deploy(define_ticker(16))
    with pytest.warns(DeployWarning, match=r"forecast\.py:\d+: tick .*17"):
        alice.use(app.tick())
    alice.use(app.tick())


class Registry(grail.PooledApp):
    digests: Map[U64, Bytes32]
    calls: U64 = 0

    @action
    def ping(self, _tx):
        self.calls += 1


def test_first_entries_count_with_their_compressed_size(alice, monkeypatch):
    class_size = len(pooled_compiler.pack_description(Registry))
    limit = class_size + 20_000
    monkeypatch.setattr(compression, "MAX_PACKED", limit)
    rng = random.Random(1)
    digests = [rng.randbytes(32) for _ in range(limit // 30)]

    alice.deploy(Registry, digests=dict.fromkeys(range(len(digests)), digests[0]))
    alice.simulation.check()

    # These fit alone, but not beside the circuits.
    alice.deploy(Registry, digests=dict(enumerate(digests[: limit // 40])))
    with pytest.raises(TooLarge):
        alice.simulation.check()

    with pytest.warns(DeployWarning, match="digests"):
        alice.deploy(Registry, digests=dict(enumerate(digests)))


def test_the_hint_for_a_long_shift_gives_pythons_result(alice):
    app = alice.deploy(define_app("x: U64, n: U64", "return x >> n"))
    with pytest.raises(Unsatisfied) as error:
        alice.use(app.go(2**63, 275))
    remedy = "x >> min(n, 127)"
    assert remedy in error.value.hint
    app = alice.deploy(define_app("x: U64, n: U64", f"self.total = 1 + ({remedy})"))
    alice.use(app.go(2**63, 275))
    assert app.state.total == 1
