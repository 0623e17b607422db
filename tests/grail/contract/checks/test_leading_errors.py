"""Errors and warnings that a new author meets name the line and the fix."""

import traceback
import warnings
from runpy import run_path

import pytest

import grail
from grail.contract.pipeline.pooled_compiler import check_without_keys, describe
from grail.errors import InvalidInput, RefusalKind, Unsatisfied

APP = """from __future__ import annotations
import bisect, grail
class App(grail.PooledApp, any_token={any_token}):
    {field}
    @grail.action
    def go(self, tx, {parameters}):
        {body}
"""


@pytest.fixture
def app_of(tmp_path):
    def app_of(body="self.n = a", field="n: U64 = 0", parameters="a: U64", any_token=False):
        (tmp_path / "app.py").write_text(APP.format(**locals()))
        return run_path(str(tmp_path / "app.py"))["App"]

    return app_of


@pytest.mark.parametrize(
    ("wrong", "place"),
    [
        ({"field": "n: Ownr"}, "app.py:4: App.n"),
        ({"field": "n: grail.Map[grail.Ownr, U64]"}, "app.py:4: App.n"),
        ({"parameters": "a: Ownr"}, "app.py:5: parameter a"),
    ],
)
def test_a_misspelt_postponed_annotation_has_its_line_and_the_nearest_name(app_of, wrong, place):
    for deploy in (grail.simulate().wallet("alice").deploy, describe):
        with pytest.raises(InvalidInput) as error:
            deploy(app_of(**wrong))
        assert place in str(error.value)
        assert "\n" not in str(error.value), "one mistake is reported once"
        assert "Owner" in error.value.hint


@pytest.mark.parametrize("network", [grail.simulate, lambda: grail.local(1, 1, proofs=False)])
def test_a_wrong_field_comes_without_frames_of_the_sdk(app_of, network):
    with network() as net, pytest.raises(InvalidInput) as error:
        net.wallet("alice").deploy(app_of(field="n: float = 0"))
    assert {each.filename for each in traceback.extract_tb(error.tb)} == {__file__}


def test_a_token_that_the_pool_cannot_hold_leads_to_a_guarded_coin(app_of):
    alice = grail.simulate().wallet("alice")
    gold, usd = (alice.issue(9).token for _ in range(2))
    app = app_of("tx.pay_in(a, 5)", "gold: Token", "a: Token", any_token=True)
    with pytest.raises(Unsatisfied) as error:
        alice.use(alice.deploy(app(gold=gold)).go(usd))
    assert error.value.kind is RefusalKind.UNKNOWN_TOKEN
    assert "tx.open" in error.value.hint


class Child(grail.PooledApp):
    fee: grail.U64 = 30

    @grail.action
    def buy(self, tx):
        tx.mint(self.fee)


class Factory(grail.PooledApp):
    @grail.action
    def create(self, tx):
        tx.deploy(Child(fee=5))


def test_a_value_for_a_childs_field_that_has_one_leads_to_its_declaration():
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput) as error:
        alice.use(alice.deploy(Factory).create())
    assert "Child.fee" in error.value.hint


def test_the_hint_for_bisect_compiles(app_of):
    with pytest.raises(InvalidInput) as error:
        check_without_keys(app_of("self.n = bisect.bisect((1, 5), n)", parameters="n: U64"))
    instead = "sum(limit <= n for limit in LIMITS)"
    assert instead in error.value.hint
    check_without_keys(app_of(f"LIMITS = 1, 5; self.n = {instead}", parameters="n: U64"))


@pytest.mark.parametrize(
    ("rule", "reveals"),
    [
        ("assert ship in range(2)", True),
        ("tx.require(ship == 1 or ship == 5)", True),
        ("assert ship > 1 and ship < 6", False),
        ("assert ship in range(2); tx.mint(ship + 1)", False),  # it is public anyway
    ],
)
def test_a_rule_that_reveals_a_value_hidden_with_a_note_is_warned_of(app_of, rule, reveals):
    app = app_of(f"{rule}; self.n = grail.hash(note, ship)", "n: Hash", "note: Note, ship: U64")
    with warnings.catch_warnings(record=True, action="always") as caught:
        describe(app)
    assert [w.lineno for w in caught if w.category is grail.PrivacyWarning] == [7] * reveals
