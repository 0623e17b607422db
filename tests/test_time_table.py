"""The table of times comes from recorded runs, and puts a tier's costly files first."""

import json
from types import SimpleNamespace

from harness import times
from time_table import update_table


def test_a_run_updates_its_files_and_keeps_the_others(tmp_path):
    def record(name, **seconds_by_test):
        lines = [
            json.dumps({"test": test.replace("_", ".py::"), "seconds": seconds})
            for test, seconds in seconds_by_test.items()
        ]
        (tmp_path / name).write_text("\n".join(lines))

    for name in "abc":
        (tmp_path / f"{name}.py").touch()
    (tmp_path / "smoke").mkdir()
    record("heavy.jsonl", a_one=1.5, a_two=2)
    record("smoke/a.jsonl", a_night=7)
    record("smoke/c.jsonl", c_night=0)
    earlier = {tier: {} for tier in times.TIERS} | {"heavy": {"a.py": 9, "b.py": 4, "gone.py": 1}}
    times.write_table(update_table(earlier, tmp_path, tmp_path), tmp_path / "times.tsv")
    table = times.read_table(tmp_path / "times.tsv")
    assert table["heavy"] == {"a.py": 3.5, "b.py": 4}
    assert table["smoke"] == {"a.py": 7, "c.py": 0}


def test_costly_files_go_first_and_all_other_tests_keep_their_order(monkeypatch):
    table = {"heavy": {"cheap": 5, "costly": 60, "costliest": 90}}
    monkeypatch.setattr(times, "read_table", lambda: table)
    tests = ["new::b", "new::a", "cheap::a", "costly::b", "costly::a", "costliest::a"]
    items = [SimpleNamespace(nodeid=test) for test in tests]
    times.pytest_collection_modifyitems(SimpleNamespace(getoption=lambda _: "heavy"), items)
    assert [item.nodeid for item in items] == [tests[5], *tests[3:5], *tests[:3]]


def test_the_committed_table_has_a_column_for_each_tier():
    assert times.TABLE.read_text().splitlines()[0].split("\t") == [*times.TIERS, "file"]
