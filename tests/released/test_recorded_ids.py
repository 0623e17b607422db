"""The campaign `released_ids` notices another id, and a few recorded classes keep theirs."""

import json
from pathlib import Path

import pytest
import released_ids

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def list_written_classes():
    """Return the record's rows that have their own source, and so need no git history."""
    lines = (Path(__file__).parent / "records/82f2060/all_ids.jsonl").read_text().splitlines()
    return [row for row in map(json.loads, lines) if row["source"]]


def test_a_class_with_another_id_is_listed():
    row = list_written_classes()[0]
    [line] = released_ids.changes(Path(), [row, row | {"id": "0" * 64}])
    assert row["id"][:16] in line


def test_a_class_of_0_16_0_has_its_id_only_with_partial_swaps():
    release = released_ids.WITH_PARTIAL_SWAPS
    folder = Path(__file__).parent / "records" / release
    recorded_id = json.loads((folder / "ids.json").read_text())["apps:Router"]
    rows = [{"place": "apps.py", "class": "Router", "source": None, "id": recorded_id}]
    assert len(released_ids.changes(folder, rows)) == 1

    released_ids.classes_in.cache_clear()
    with released_ids.add_partial_to_swaps(release):
        assert released_ids.changes(folder, rows) == []


@pytest.mark.parametrize("run", [None, *released_ids.RUNS])
def test_some_recorded_ids_do_not_depend_on_an_earlier_run(run):
    small = [row for row in list_written_classes() if row["constraints"] < released_ids.SMALL]
    rows = small[:: len(small) // 3]
    released_ids.classes_in.cache_clear()  # classes that no other test has run
    before = released_ids.EarlierRun(released_ids.RUNS[run]) if run else None
    assert released_ids.changes(Path(), rows, before) == []
    assert before is None or before.completed
