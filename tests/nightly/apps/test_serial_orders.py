"""Many random systems of apps on the judge of serial orders, and the faults that it must find."""

from collections import Counter

import pytest
import serial_orders
from harness.scale import is_full_size, scale_cases, scale_count

from grail.contract.app_class.other_apps import reads
from grail.contract.checks import same_meaning
from grail.contract.execution.traced import other_apps
from grail_enclave.rules import signing_rules

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("part", range(scale_count(2)))
def test_G20_G21_what_operators_sign_equals_some_order(part):
    # Some systems are too large to deploy, such as the first.
    seeds = range(part, scale_count(60, minimum=3), scale_count(2))
    ends = sum((serial_orders.play(seed, 100) for seed in seeds), Counter())
    assert ends["signed"] > scale_count(1_000)
    if is_full_size():
        assert ends["NoSerialOrder"]
        assert ends["Unsatisfied"]


def test_calls_through_interfaces_and_deploys_equal_some_order():
    ends = serial_orders.play(2, 60, interfaces=True)
    assert ends["signed"] >= 10
    assert ends["NoSerialOrder"]


def _own_reads_as_found(patch):
    patch.setattr(other_apps._AppField, "find_latest_run", lambda self, _: self.get_current_run())


def _held_as_named(kind):
    def plant(patch):
        value = other_apps._AppField.value

        def old(self, name):
            if name != {"map": "m", "list": "xs"}[kind]:
                return value(self, name)
            found = getattr(self.get_current_run().main_utxo, name)
            return found if kind == "map" else tuple(found)

        patch.setattr(other_apps._AppField, "value", old)

    return plant


FAULTS = {
    "no order": lambda patch: patch.setattr(signing_rules, "_check_serial_order", lambda *_: None),
    "a callee's read": lambda p: p.setattr(
        other_apps.OtherApps, "check_stale_reads", lambda *_: None
    ),
    "a read after a middle app": _own_reads_as_found,
    "a map": _held_as_named("map"),
    "a list": _held_as_named("list"),
    "a coin": lambda patch: patch.setattr(other_apps.OtherCoin, "_find_change", lambda *_: None),
    "token": lambda p: p.setattr(
        reads, "refers_to_own_token", lambda _, __, n, **___: n == "token"
    ),
}


@pytest.mark.parametrize("fault", scale_cases([*FAULTS]))
def test_the_judge_finds_a_fault_of_0_5(fault, monkeypatch):
    FAULTS[fault](monkeypatch)
    monkeypatch.setattr(
        same_meaning, "check_circuits_match_python", lambda *_, **__: None
    )  # it finds some before the judge
    with pytest.raises(serial_orders.Differs):  # noqa: PT012
        for seed in range(30):
            serial_orders.play(seed, 40, simulated_too=False)
