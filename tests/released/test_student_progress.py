"""A student's progress, as 0.10.0 stored it, reaches the teacher with the next attempt."""

from released_pickles import RECORDS

from grail.connection import classmates
from grail.storage.private_files import ensure_private_folder, get_state_root, write_private


def test_stored_progress_is_continued(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    folder = ensure_private_folder(get_state_root() / classmates.CLASSES_FOLDER / "lesson")
    write_private(folder / "progress.json", (RECORDS / "06f2887/progress.json").read_bytes())
    classmates.save_last_class(folder)
    reports = []
    monkeypatch.setattr(classmates.network_file, "load", lambda _: None)
    monkeypatch.setattr(classmates, "send_report", lambda _, report: reports.append(report))

    classmates.send_attempt("vault", solved=True, hints=0)

    assert reports[-1]["results"] == {
        "tip_jar": {"solved": True, "tries": 3, "hints": 1},
        "vault": {"solved": True, "tries": 3, "hints": 0},
    }
