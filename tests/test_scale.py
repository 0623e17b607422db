"""SCALE makes campaigns smaller but never empty, and `make core` names campaigns that exist."""

import re
import subprocess
from pathlib import Path

import pytest
from harness.scale import is_full_size, read_scale, scale_cases, scale_count, scale_parts

ROOT = Path(__file__).resolve().parents[1]


@pytest.mark.parametrize(("scale", "count"), [("", 100), ("0.5", 50), ("0.07", 7), ("1e-9", 1)])
def test_counts_parts_and_cases_follow_the_scale(scale, count, monkeypatch):
    monkeypatch.setenv("SCALE", scale)
    assert is_full_size() == (count == 100)
    assert scale_count(100) == count
    assert scale_count(100, minimum=10) == max(count, 10)
    seeds = [offset + index for offset, size in scale_parts(100, 30) for index in range(size)]
    assert seeds == [*range(count)]
    assert len(set(scale_cases(range(100)))) == count
    assert scale_cases(["a", "b"], minimum=5) == ["a", "b"]


@pytest.mark.parametrize("scale", ["0", "-1", "2", "nan", "1%", "0,1", "1/0"])
def test_an_invalid_scale_is_rejected(scale, monkeypatch):
    monkeypatch.setenv("SCALE", scale)
    with pytest.raises(pytest.UsageError, match=repr(scale)):
        read_scale()


def test_the_seed_or_the_commit_chooses_the_sample(monkeypatch):
    def sample(commit, seed=""):
        monkeypatch.setattr("harness.seeds.read_commit", lambda: commit)
        monkeypatch.setenv("SEED", seed)
        return scale_cases(range(100))

    monkeypatch.setenv("SCALE", "0.1")
    assert sample(b"a") == sample(b"a") != sample(b"b")
    assert sample(b"a", "7") == sample(b"b", "7") != sample(b"b", "8")


def test_each_entry_of_the_core_run_has_a_nightly_test():
    commands = subprocess.check_output(["make", "--dry-run", "core"], cwd=ROOT, text=True)
    for entry in re.search(r"-m nightly (.+)", commands)[1].split():
        name, _, function = entry.partition("::")
        path = ROOT / name
        files = path.rglob("test_*.py") if path.is_dir() else [path]
        source = "".join(file.read_text() for file in files)
        assert "mark.nightly" in source, entry
        assert not function or f"def {function}(" in source, entry
