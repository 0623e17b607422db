"""`grail app audit`: what its exit code says of an app in a file."""

from __future__ import annotations

from pathlib import Path

import pytest
from drivers import shell

from grail.auditing import report

HEAD = "from __future__ import annotations\nimport grail\nfrom grail import U64, Call, action\n"
SAFE = """
class Safe(grail.PooledApp):
    coin: grail.Token
    owner: grail.Owner

    @action
    def put(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.coin, amount)

    @action
    def take(self, tx: Call, amount: U64) -> None:
        tx.require(tx.sender == self.owner)
        tx.pay_out(self.coin, amount)
"""


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "safe.py").write_text(HEAD + SAFE)
    (tmp_path / "open.py").write_text(
        HEAD + SAFE.replace("tx.require(tx.sender == self.owner)", "pass")
    )
    return tmp_path


def test_an_app_that_keeps_its_promises_passes() -> None:
    found = shell.told("app", "audit", "safe.py:Safe")
    assert found["passed"]
    assert {rule["line"] for rule in found["rules"]} == {11, 15, 16}


def test_a_changed_copy_without_its_rule_fails_with_a_story() -> None:
    done = shell.grail("app", "audit", "open.py:Safe")
    assert done.returncode == 1
    assert (
        "Safe breaks an invariant: "
        "Only the app's owners take out more than they paid in" in done.stdout
    )
    assert "calls take(amount=" in done.stdout


@pytest.mark.parametrize(
    ("options", "exit_code"), [((), 1), (("--strict",), 1), (("--no-strict",), 0)]
)
def test_a_possible_loss_fails_by_default(here, monkeypatch, options, exit_code) -> None:
    monkeypatch.setattr(report, "SEEDS", 1)
    source = (here / "open.py").read_text().replace("owner: grail.Owner", "limit: U64")
    (here / "tap.py").write_text(source)
    done = shell.grail("app", "audit", "tap.py", "--quick", "--deploy", "limit=123", *options)
    assert done.returncode == exit_code
    assert done.stdout.startswith("MAY LOSE MONEY")
    assert "limit=123" in done.stdout


@pytest.mark.parametrize(
    ("old", "new"),
    [("def put(", "def audit("), ("owner: grail.Owner", "owner: grail.Owner\n    audit: U64 = 0")],
    ids=["action", "field"],
)
def test_an_app_with_a_member_named_audit_is_audited(here, monkeypatch, old, new) -> None:
    monkeypatch.setattr(report, "SEEDS", 1)
    (here / "audited.py").write_text(HEAD + SAFE.replace(old, new))
    assert shell.told("app", "audit", "audited.py", "--quick")["passed"]


def test_a_file_with_two_apps_needs_a_class(here) -> None:
    (here / "two_apps.py").write_text(HEAD + SAFE + "class Other(Safe): pass\n")
    done = shell.grail("app", "audit", "two_apps.py")
    assert done.returncode
    assert "two_apps.py:Other" in done.stderr
