"""`make compat` sees each kind of break, and a reason hides only what it names."""

import json
import tomllib
from argparse import Namespace
from dataclasses import make_dataclass
from pathlib import Path

import pandas as pd
import pytest
import released_ids
import released_inputs
from compat import SUBJECTS
from compat.differences import between, changed
from compat.facts import facts_of
from compat.fixed_keys import fixed_keys

import grail
from grail.contract.circuits.key_cache import Cache

Name = type("Name", (str,), {"__module__": "grail.names"})


def receipt(**members):
    kind = make_dataclass("Receipt", members)
    kind.__module__ = "grail.receipts"
    return kind(**members)


@pytest.mark.parametrize(
    ("was", "now", "facts"),
    [
        (receipt(fee=1), receipt(fee=2), [".fee value"]),
        (receipt(fee=1), receipt(fee=1.0), [".fee is int", ".fee type"]),
        (receipt(fee=1), receipt(), [".fee"]),
        (receipt(fee=1), receipt(fee=1, more=2), []),
        (receipt(action="swap"), receipt(action=Name("swap")), [".action type"]),
        (receipt(gets={"A": 1}), receipt(gets={"A": 1, "B": 1}), [".gets length"]),
        (receipt(txid="ab" * 32), receipt(txid="cd" * 32), []),
        (2**60, 2**60 + 1, ["value"]),
        (pd.DataFrame({"a": [1]}), pd.DataFrame({"a": [1.0]}), ["[a].dtype"]),
    ],
)
def test_members_are_compared_by_value_and_type(was, now, facts):
    assert [each[0] for each in changed(facts_of(was), facts_of(now))] == facts


@pytest.mark.parametrize(
    ("was", "now", "differs"),
    [
        ({"prices": "1 2"}, "raises InvalidInput # no", True),
        ({"prices": "2 1"}, "raises InvalidInput # no", False),  # it was wrong
        ("raises InvalidInput # no", {"prices": "1 2"}, False),
        ("raises InvalidInput # no", "raises TooLarge InvalidInput # other words", False),
        ("raises InvalidInput # no", "crashes with KeyError # InvalidInput", True),
        ({"prices": "1 2", "call": "refused at line 3"}, {"prices": "1 2", "call": {}}, True),
        ({"prices": "1 2", " warns": ""}, {"prices": "1 2", " warns": "UserWarning"}, True),
        ({"prices": "1 2", "cost": 1.0}, {"prices": "1 2", "cost": 4.0}, True),
    ],
)
def test_only_right_answers_are_promised(was, now, differs):
    assert bool(between([{"right": {"prices": "1 2"}}], [was], [now])) == differs


@pytest.mark.parametrize(
    ("fees", "passes"),
    [("211", True), ("221", False), ("111", False), ("311", False), (["1.5", "1", "1"], False)],
)
def test_a_reason_covers_exactly_its_differences(fees, passes, tmp_path, monkeypatch):
    answers = {"old": [{"fee": "1"}] * 3, "today": [{"fee": each} for each in fees]}
    reason = (
        '[[verbs]]\nreason = "x"\nfact = "fee"\nwas = "1"\nnow = "."\nwithin = 0.5\ncount.old = 1'
    )
    (file := tmp_path / "reasons.toml").write_text(reason)
    monkeypatch.setattr(released_inputs, "REASONS", file)
    monkeypatch.setattr(released_inputs, "REPORTS", tmp_path)
    monkeypatch.setattr(released_inputs, "cached", lambda version, *_: answers[version])
    options = Namespace(seed="0", new="today", every=1)
    assert released_inputs.check("verbs", [{}] * 3, "old", options) == passes


def test_two_runs_build_the_same_transactions(tmp_path):
    def transfer_token():
        with fixed_keys(Cache(tmp_path)), grail.local(1, 1, proofs=False, automine=True) as net:
            alice = net.wallet("alice")
            receipt = alice.transfer(alice.issue(100, "A").token, 5, net.wallet("bob"))
            return net.zkbtc, receipt.txid

    assert transfer_token() == transfer_token()


def test_each_reason_names_a_subject_and_a_compared_release():
    for subject, reasons in tomllib.loads(released_inputs.REASONS.read_text()).items():
        assert subject in SUBJECTS
        for each in reasons:
            assert each.keys() - {"input", "within"} == {"reason", "fact", "was", "now", "count"}
            assert each["count"].keys() <= {*released_inputs.RELEASES}


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_class_with_another_id_is_listed_unless_a_correction_names_that_id():
    lines = (Path(__file__).parent / "records/82f2060/all_ids.jsonl").read_text().splitlines()
    row = next(row for row in map(json.loads, lines) if row["source"])
    other, name = row | {"id": "0" * 64}, f"{row['place']}:{row['class']}"
    assert len(released_ids.changes(Path(), [row, other], {})) == 1
    assert released_ids.changes(Path(), [other], {name: row["id"][:16]}) == []


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("run", [None, *released_ids.RUNS])
def test_some_recorded_ids_do_not_depend_on_an_earlier_run(run):
    lines = (Path(__file__).parent / "records/82f2060/all_ids.jsonl").read_text().splitlines()
    written = [row for row in map(json.loads, lines) if row["source"]]
    small = [row for row in written if row["constraints"] < released_ids.SMALL]
    rows = small[:: len(small) // 3]
    released_ids.classes_in.cache_clear()  # classes that no other test has run
    before = released_ids.EarlierRun(released_ids.RUNS[run]) if run else None
    assert released_ids.changes(Path(), rows, {}, before) == []
    assert before is None or before.completed
