"""An excuse in differences.toml hides only the failure that it names."""

import tomllib

import pytest
import released_tests
from excuses import DIFFERENCES, Excuse, Outcome, find_surprises, format_excuse, read_excuses

OLD_TESTS = """\
import pytest

@pytest.fixture
def case(request):
    yield request.param
    assert request.param != "teardown"

@pytest.mark.parametrize("case", ["reworded", "crash", "earlier", "teardown"], indirect=True)
def test_readme(case):
    output = None if case == "crash" else "new words"
    assert case != "earlier"
    assert "old words" in output
"""

EXCUSE = Excuse("test_old.py::test_readme", "AssertionError", ('assert "old words" in output',))


def test_another_failure_of_an_excused_test_is_reported(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(released_tests.ROOT / "tests/support"))
    (tmp_path / "tests/support").mkdir(parents=True)
    (tmp_path / "test_old.py").write_text(OLD_TESTS)
    (tmp_path / "test_broken.py").write_text("import a_lost_module\n")
    released_tests.install_plugin(tmp_path)
    files = ["test_old.py", "test_broken.py"]
    outcomes = released_tests.run_chosen(tmp_path, files, "--disable-plugin-autoload")
    assert [(each.test, each.error_type) for each in outcomes if not EXCUSE.explains(each)] == [
        ("test_broken.py", "CollectError"),
        ("test_old.py::test_readme[crash]", "TypeError"),
        ("test_old.py::test_readme[earlier]", "AssertionError"),
        ("test_old.py::test_readme[teardown]", "AssertionError"),
    ]
    assert len(find_surprises([EXCUSE], outcomes)) == 4


@pytest.mark.parametrize(("status", "count"), [("passed", 1), ("skipped", 0)])
def test_an_excuse_of_a_passing_test_is_reported(status, count):
    assert len(find_surprises([EXCUSE], [Outcome(EXCUSE.test, status)])) == count


def test_a_printed_line_excuses_its_failure(tmp_path):
    outcome = Outcome('a.py::test["x"]', "failed", "KeyError", 'f(\n    "\\n")', "₿ 🙂\n\x1b[0m")
    file = tmp_path / "differences.toml"
    file.write_text(f"[[difference]]\n[difference.old]\n{format_excuse(outcome)}", encoding="utf-8")
    assert find_surprises(read_excuses("old", file), [outcome]) == []


@pytest.mark.parametrize(
    "entry", ['old = ["test_a"]', 'old.test_a = ["KeyError"]', 'old.test_a = ["KeyError", ""]']
)
def test_an_excuse_without_a_failure_is_rejected(entry, tmp_path):
    file = tmp_path / "differences.toml"
    file.write_text(f"[[difference]]\n{entry}")
    with pytest.raises(ValueError, match="test_a"):
        read_excuses("old", file)


def test_each_excuse_has_a_reason_a_failure_and_a_release_that_still_runs():
    for difference in tomllib.loads(DIFFERENCES.read_text(encoding="utf-8"))["difference"]:
        assert difference.keys() - {*released_tests.RELEASES} == {"reason"}
    assert [excuse for release in released_tests.RELEASES for excuse in read_excuses(release)]
