"""The last release's README, manual and notebooks run, or the changelog has their upgrade steps."""

import pytest
import released_manual
from harness.scale import is_full_size

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("git_history")]

SMALL = ["README.md", "notebooks/course/00_does_it_run.ipynb"]


def test_each_page_runs_or_has_its_upgrade_step():
    assert released_manual.check_last_release([] if is_full_size() else SMALL) == []


def test_a_page_that_fails_earlier_than_on_its_release_needs_an_upgrade_step(tmp_path):
    for name, code in {
        "broken.md": "import grail.compat\nopen('missing')",
        "documented.md": "import grail.compat",
        "incomplete.md": "open('missing')",
    }.items():
        (tmp_path / name).write_text(f"```python\n{code}\n```\n")
    pages = ["broken.md", "documented.md", "incomplete.md"]
    changelog = "## Next\n- documented.md, how-to/broken.md\n\n## 0.14.0\n- broken.md\n"
    assert released_manual.check_pages("1c4cb8d", tmp_path, pages, changelog) == ["broken.md"]
