"""An author learns that a class could not be deployed: at the deploy, or from `sim.check()`."""

# ruff: noqa: ARG002 -- actions take `tx`

import random
import runpy

import pytest
from reference_models.two_meanings import app_of

import grail
from grail.errors import InvalidInput
from grail.simulation import compiling

RIGHT, IDLE = "self.fee = n", "self.fee == n"


@pytest.fixture(autouse=True)
def _nothing_is_checked_yet(monkeypatch):
    monkeypatch.setattr(compiling, "_checked_versions", set())


@pytest.fixture
def alice():
    return grail.simulate().wallet("alice")


def app_with(*lines):
    body = "".join(f"        {line}\n" for line in lines)
    return app_of(f"    fee: U64 = 0\n    @action\n    def go(self, tx, n: U64):\n{body}")


@pytest.mark.parametrize(
    ("lines", "at"),
    [
        ((RIGHT, IDLE), 6),
        (("try: self.fee = n", "finally: pass"), 5),
        (("self.fee = 5",), 3),
        (("self.fee = round(0.997 * n)",), 5),
        (("self.fee = len(range(n))",), 5),
    ],
)
def test_each_deploy_raises_the_compilers_error_with_its_line(alice, lines, at):
    for _ in range(2):
        with pytest.raises(InvalidInput, match=rf"\.py:{at}: "):
            alice.deploy(app_with(*lines))
    assert not alice.simulation.world.apps


def test_a_sweep_over_a_constant_is_checked_once(alice, monkeypatch):
    checked = []
    monkeypatch.setattr(compiling, "check_without_keys", lambda app, _: checked.append(app))

    def app_for(fee):
        class Swept(grail.PooledApp):
            total: grail.U64 = 0

            @grail.action
            def add(self, tx):
                self.total += fee

        return Swept

    for fee in range(5):
        alice.deploy(app_for(fee))
    assert len(checked) == 1


@pytest.mark.parametrize("loop", ["while True: pass", "while True: self.fee = self.fee * n % 7"])
@pytest.mark.filterwarnings("ignore::grail.simulation.compiling.DeployWarning")
def test_an_endless_method_does_not_stop_the_deploy(alice, loop):
    assert alice.deploy(app_with(loop)).state.fee == 0


def test_a_fault_beyond_the_budget_is_left_to_check(alice):
    alice.deploy(app_with("for _ in range(300_000): pass", "self.fee = 5"))
    with pytest.raises(InvalidInput, match=r"\.py:3: "):
        alice.simulation.check()


class Dice:
    def throw(self):
        return random.randrange(10**6)


def test_the_check_does_not_draw_from_the_users_generator(alice):
    dice = Dice()

    class Throws(grail.PooledApp):
        last: grail.U64 = 0

        @grail.action
        def go(self, tx):
            self.last = dice.throw()

    before = random.getstate()
    with pytest.raises(InvalidInput):
        alice.deploy(Throws)
    assert random.getstate() == before


@pytest.mark.usefixtures("unchecked_deploys")
def test_check_names_each_faulty_app_and_passes_over_replaced_ones(alice):
    sim = alice.simulation
    alice.deploy(app_with(IDLE), name="FEE")
    alice.deploy(app_with(RIGHT), name="FEE")
    old, new = sim.check()
    assert (old[0], new[0]) == ("FEE.1", "FEE")
    assert ".py:5: " in old[2]
    faulty = app_with(RIGHT, IDLE)
    alice.deploy(faulty, name="ONE")
    alice.deploy(faulty, name="TWO")
    with pytest.raises(InvalidInput, match=r"(?s)\.py:6: .*ONE.*\.py:6: .*TWO") as refusal:
        sim.check()
    assert "FEE" not in str(refusal.value)


class Child(grail.PooledApp):
    keeper: grail.Owner = grail.NOBODY

    def start(self, tx):
        self.keeper = tx.sender

    @grail.action
    def leave(self, tx):
        self.keeper = grail.NOBODY


class Parent(grail.PooledApp):
    @grail.action
    def create(self, tx):
        tx.deploy(Child())


def test_a_factory_is_rejected_with_a_child_that_no_chain_would_take(alice):
    with pytest.raises(InvalidInput, match=rf"\.py:{Child.start.__code__.co_firstlineno + 1}: "):
        alice.deploy(Parent)


def test_a_deploy_warns_of_an_events_value_that_an_attribute_hides():
    class Registry(grail.PooledApp):
        @grail.action
        def rename(self, tx, label: str):
            tx.emit("Renamed", name=label)

    with pytest.warns(UserWarning, match=r"Renamed\.name"):
        grail.simulate().wallet("alice").deploy(Registry)


@pytest.mark.parametrize("field", ["seal: grail.Seal = 0", "seal: grail.U64 = -1"])
def test_a_bad_default_is_reported_at_its_field(alice, field, tmp_path):
    path = tmp_path / "vault.py"
    path.write_text(
        f"import grail\nclass Base(grail.PooledApp):\n    {field}\n"
        "class Vault(Base):\n    count: grail.U64 = 0\n"
        "    @grail.action\n    def go(self, tx):\n        self.count += 1\n"
    )
    vault = runpy.run_path(str(path))["Vault"]
    with pytest.raises(InvalidInput) as rejected:
        alice.deploy(vault)
    assert str(rejected.value).startswith("vault.py:3: Vault.seal: ")
    assert "wallet.py" not in str(rejected.value)
