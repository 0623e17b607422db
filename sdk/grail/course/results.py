"""Records which exercises a student solved, and collects these records for a teacher.

Each check of an answer writes to a file in the folder of the notebook. In a class, it also sends
the results to the teacher.
"""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from string import digits
from typing import Any

from grail.connection.classmates import send_results
from grail.display import Cell, Table, notebook
from grail.errors import InvalidInput

FILE = "course-results.json"


def keep(name: str, *, solved: bool, hints: int) -> None:
    """Record a check of an exercise. A solved exercise stays solved.

    If the file cannot be written, the student sees a note, and can continue.
    """
    path = Path(FILE)
    try:
        known = _read(path)
        before = known.get(name, {})
        known[name] = {
            "solved": solved or before.get("solved", False),
            "tries": before.get("tries", 0) + (not before.get("solved", False)),
            "hints": max(hints, before.get("hints", 0)),
            "last": datetime.now(UTC).isoformat(timespec="seconds"),
        }
        fresh = path.with_name(f"{FILE}.{os.getpid()}")
        fresh.write_text(json.dumps(known, indent=1), encoding="utf-8")
        fresh.replace(path)
    except (OSError, ValueError) as error:
        notebook.note(f"your result was not saved in {FILE}: {error}")
    else:
        send_results(known)


def _read(path: Path) -> dict[str, Any]:
    """The results in a file. Raises `ValueError` if it is malformed; a missing file is empty."""
    if not path.exists():
        return {}
    found = json.loads(path.read_bytes())  # an editor may have saved it with a byte order mark
    if not isinstance(found, dict) or not all(
        isinstance(each, dict) and isinstance(each.get("tries", 0), int) for each in found.values()
    ):
        raise ValueError(f"{path} does not hold results of the course")
    return found


@dataclass(frozen=True, repr=False)
class ClassResults(Table):
    """The results of a course, with a row for each student and a column for each exercise."""

    students: dict[str, dict[str, Any]]
    unread: dict[str, str]
    without_results: Sequence[str] = ()

    @property
    def exercises(self) -> list[str]:
        """All exercises that somebody has tried, in the order of the lessons."""
        names = {name for done in self.students.values() for name in done}
        return sorted(names, key=lambda name: (len(name) - len(name.lstrip(digits)), name))

    def _title(self) -> str:
        missing = [f"\n{path} cannot be read: {why}" for path, why in self.unread.items()]
        missing += [f"\nno {FILE} from {', '.join(self.without_results)}"] * bool(
            self.without_results
        )
        return f"{len(self.students)} students: how many tries each took{''.join(missing)}"

    def _head(self) -> Sequence[str]:
        return ("student", "solved", *self.exercises)

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                student,
                sum(bool(each.get("solved")) for each in done.values()),
                *(_tries(done.get(name)) for name in self.exercises),
            )
            for student, done in self.students.items()
        ]


def _tries(done: dict[str, Any] | None) -> str:
    if done is None:
        return ""
    return f"{done.get('tries', 0)}" if done.get("solved") else f"not yet ({done.get('tries', 0)})"


def _progress(done: dict[str, Any]) -> tuple[bool, int]:
    return bool(done.get("solved")), done.get("tries", 0)


def collect(folder: str | Path) -> ClassResults:
    """The results of all students.

    Each subfolder of `folder` is named after a student, and may have results at any depth. Raises
    `InvalidInput` if none has results. A student without results gets an empty row.
    """
    students, unread = dict[str, dict[str, Any]](), dict[str, str]()
    paths = sorted(Path(folder).rglob(FILE))
    for path in paths:
        name = (*path.parent.relative_to(folder).parts, path.resolve().parent.name)[0]
        try:
            found = _read(path)
        except (OSError, ValueError) as error:
            unread[str(path)] = str(error)
            continue
        done = students.setdefault(name, {})
        for exercise, result in found.items():
            # The furthest result counts. A sum would count the tries of a copied folder twice.
            done[exercise] = max(done.get(exercise, result), result, key=_progress)
    if not students and not unread:
        raise InvalidInput(
            f"no {FILE} below {str(folder)!r:.200}",
            hint="put each student's folder there: a check writes this file beside the notebook",
        )
    if (Path(folder) / FILE) in paths:  # one student's own folder: its subfolders are no students
        return ClassResults(students, unread)
    found_in = {path.relative_to(folder).parts[0] for path in paths}
    names = [each.name for each in sorted(Path(folder).iterdir()) if _is_handed_in(each)]
    everybody = {name: students.get(name, {}) for name in sorted({*names, *students})}
    return ClassResults(everybody, unread, [name for name in names if name not in found_in])


def _is_handed_in(path: Path) -> bool:
    """Whether this is a student's folder, or an archive or a notebook in its place."""
    is_work = path.is_dir() or path.suffix.lower() in {".zip", ".ipynb"}
    return is_work and not path.name.startswith((".", "__"))
