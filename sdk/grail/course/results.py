"""Records which exercises a student solved, and collects these records for a teacher.

Each check of an answer writes to a file in the folder of the notebook. In a class, it also sends
its result to the teacher.
"""

from __future__ import annotations

import json
import os
from base64 import b64encode
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from string import digits
from typing import Any
from unicodedata import category

from grail import browser
from grail.connection.classmates import send_attempt
from grail.display import Cell, Renderable, Table, notebook
from grail.errors import InvalidInput, Unavailable
from grail.markup import Html, tag
from grail.storage.this_system import system
from grail.user_input.short_repr import format_input

RESULTS_FILE = "course-results.json"

RESULTS_GLOB = "*course-results*.json"
"""The names of files with results. Browsers and learning platforms add to the name of a file."""

MAX_NAME_LENGTH = 50
"""Maximum number of characters in a student's name."""

MAX_BYTES = 1_000_000
"""Maximum size of a file with results."""

MAX_EXERCISES = 1_000
"""Maximum number of exercises in a file. Each one is a column in the rows of all students."""


def record_attempt(name: str, *, solved: bool, hints: int) -> None:
    """Record a check of an exercise. A solved exercise stays solved.

    If the file cannot be written, the student sees a note, and can continue.
    """
    path = Path(RESULTS_FILE)
    try:
        results = _read_results_file(path)[1]
        if not results and browser.is_lost_on_reload(path):
            notebook.show_note(
                "this page cannot store your results, because it has no HTTPS or its window is "
                'private: run course.hand_in("your name") before you close or reload it'
            )
        previous = results.get(name, {})
        results[name] = {
            "solved": solved or previous.get("solved", False),
            "tries": previous.get("tries", 0) + (not previous.get("solved", False)),
            "hints": max(hints, previous.get("hints", 0)),
            "last": datetime.now(UTC).isoformat(timespec="seconds"),
        }
        _write_file_atomically(path, json.dumps(results, indent=1))
    except (OSError, ValueError) as error:
        notebook.show_note(f"your result was not saved in {RESULTS_FILE}: {error}")
    send_attempt(name, solved=solved, hints=hints)


def _write_file_atomically(path: Path, text: str) -> None:
    temp_path = path.with_name(f"{path.name}.{os.getpid()}")
    temp_path.write_text(text, encoding="utf-8", newline="")
    system.retry_while_busy(lambda: temp_path.replace(path))


def _read_results_file(path: Path) -> tuple[str, dict[str, Any]]:
    """The student's name, if the file was handed in, and the results. A missing file is empty.

    Raises `ValueError` if the file is malformed or too large.
    """
    if not path.exists():
        return "", {}
    if not path.is_file() or path.stat().st_size > MAX_BYTES:
        raise ValueError(f"{path} is not a file of at most {MAX_BYTES:,} bytes")
    try:
        # an editor may have saved it with a byte order mark
        content = json.loads(path.read_bytes())
        json.dumps(content, ensure_ascii=False).encode()  # JSON allows texts that cannot be printed
    except (RecursionError, UnicodeEncodeError):
        content = None
    student = ""
    if isinstance(content, dict) and isinstance(content.get("student"), str):
        student = content["student"][:MAX_NAME_LENGTH]
        content = content.get("results")
    if not isinstance(content, dict) or not all(
        isinstance(result, dict) and isinstance(result.get("tries", 0), int)
        for result in content.values()
    ):
        raise ValueError(f"{path} does not hold results of the course")
    if len(content) > MAX_EXERCISES:
        raise ValueError(
            f"{path} has {len(content):,} exercises, expected at most {MAX_EXERCISES:,}"
        )
    return student, content


@dataclass(frozen=True, repr=False)
class HandedIn(Renderable):
    """A student's results in one file. A notebook shows a link that downloads the file."""

    path: Path
    student: str
    results: dict[str, Any]

    def _to_json(self) -> str:
        return json.dumps({"student": self.student, "results": self.results}, indent=1)

    def _title(self) -> str:
        solved = sum(bool(result.get("solved")) for result in self.results.values())
        return f"{self.student}: {solved} solved, of {len(self.results)} tried"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return ()

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        return [("give your teacher", str(self.path))]

    def _picture(self) -> Html:
        address = f"data:application/json;base64,{b64encode(self._to_json().encode()).decode()}"
        link = tag("a", f"Download {self.path.name}", href=address, download=self.path.name)
        return tag("p", link, ", and give the file to your teacher.")


def hand_in(name: str) -> HandedIn:
    """Write your name and your results into one file, for your teacher's `course.collect`.

    Raises `InvalidInput` for an unusable name, or if no exercise was checked in this folder. Raises
    `Unavailable` if the results cannot be read, or the file cannot be written.
    """
    student = " ".join(name.split()) if isinstance(name, str) else ""
    # Persian names have such joiners
    visible_name = student.replace("\u200c", "").replace("\u200d", "")
    if not visible_name or len(student) > MAX_NAME_LENGTH or not visible_name.isprintable():
        raise InvalidInput(
            f"name: got {format_input(name)}, "
            f"expected a string of 1 to {MAX_NAME_LENGTH} characters",
            hint='write course.hand_in("Ann Lee")',
        )
    if student.lower() == "your name":
        raise InvalidInput(
            f"name: got {format_input(name)}, expected your own name instead",
            hint='write course.hand_in("Ann Lee")',
        )
    words = "".join(char if category(char)[0] in "LMN" else " " for char in visible_name).split()
    path = Path("-".join([Path(RESULTS_FILE).stem, *words]) + ".json").resolve()
    try:
        submission = HandedIn(path, student, _read_results_file(Path(RESULTS_FILE))[1])
        if submission.results:
            _write_file_atomically(path, submission._to_json())  # noqa: SLF001 -- a class of this module
            return submission
    except (OSError, ValueError) as error:
        raise Unavailable(
            f"your results were not handed in: {error}", hint=f"show {RESULTS_FILE} to your teacher"
        ) from error
    raise InvalidInput(
        f"no exercise was checked in {Path.cwd()}",
        hint="run the check of an exercise first, and hand in from a lesson's notebook",
    )


@dataclass(frozen=True, repr=False)
class ClassResults(Table):
    """The results of a course, with a row for each student and a column for each exercise."""

    _may_omit_rows = False

    students: dict[str, dict[str, Any]]
    unread: dict[str, str]
    without_results: Sequence[str] = ()

    @property
    def exercises(self) -> list[str]:
        """All exercises that somebody has tried, in the order of the lessons."""
        names = {name for results in self.students.values() for name in results}
        return sorted(names, key=lambda name: (len(name) - len(name.lstrip(digits)), name))

    def _title(self) -> str:
        missing = [f"\n{path} cannot be read: {reason}" for path, reason in self.unread.items()]
        missing += [f"\nno {RESULTS_FILE} from {', '.join(self.without_results)}"] * bool(
            self.without_results
        )
        return f"{len(self.students)} students: how many tries each took{''.join(missing)}"

    def _head(self) -> Sequence[str]:
        return ("student", "solved", *self.exercises)

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                student,
                sum(bool(result.get("solved")) for result in results.values()),
                *(_format_tries(results.get(name)) for name in self.exercises),
            )
            for student, results in self.students.items()
        ]


def _format_tries(result: dict[str, Any] | None) -> str:
    if result is None:
        return ""
    return (
        f"{result.get('tries', 0)}"
        if result.get("solved")
        else f"not yet ({result.get('tries', 0)})"
    )


def _rank_progress(result: dict[str, Any]) -> tuple[bool, int]:
    return bool(result.get("solved")), result.get("tries", 0)


def collect(folder: str | Path) -> ClassResults:
    """The results of all students.

    `folder` has the files of `course.hand_in`, or subfolders. Each subfolder is named after a
    student, and may have results at any depth. Raises `InvalidInput` if there are no results. A
    student without results gets an empty row. Two files with one student's name get two rows,
    and each row names its file. The files of several students in one subfolder get their own rows.
    """
    students = dict[str, dict[str, Any]]()
    unread = dict[str, str]()
    own_name = Path(folder).resolve().name
    folders = {entry.name for entry in Path(folder).glob("*/")}
    paths = sorted(entry for entry in Path(folder).rglob("*.json") if _has_results(entry))
    files = dict[Path, tuple[str, dict[str, Any]]]()
    for path in paths:
        try:
            files[path] = _read_results_file(path)
        except (OSError, ValueError) as error:
            unread[str(path)] = str(error)
    groups = _find_group_folders(files, Path(folder))
    is_own = Path(folder) / RESULTS_FILE in paths and _is_single_student_folder(files, Path(folder))
    loose_files = list[Path]()
    for path, content in [*files.items()]:
        if path.name != RESULTS_FILE and path.parent in {Path(folder), *groups}:
            # it was saved twice
            if content[0] and any(files[other] == content for other in loose_files):
                del files[path]
            else:
                loose_files.append(path)
    claimed_names = {path: files[path][0] or path.stem for path in loose_files}
    claims = Counter([*claimed_names.values(), *folders])
    for path, (_, file_results) in files.items():
        name = claimed_names.get(path) or (*path.parent.relative_to(folder).parts, own_name)[0]
        if path in claimed_names and claims[name] > 1:  # anybody can write a classmate's name
            while name in claims or name in students:
                name = f"{name} ({path.name})"
        best_results = students.setdefault(name, {})
        for exercise, result in file_results.items():
            # The furthest result counts. A sum would count the tries of a copied folder twice.
            best_results[exercise] = max(
                best_results.get(exercise, result), result, key=_rank_progress
            )
    if not students and not unread:
        raise InvalidInput(
            f"no {RESULTS_FILE} below {str(folder)!r:.200}",
            hint="copy the files from course.hand_in, or the students' folders, into this folder",
        )
    if is_own:
        return ClassResults(students, unread)
    names_with_results = {path.relative_to(folder).parts[0] for path in paths}
    names = [entry.name for entry in sorted(Path(folder).iterdir()) if _is_submission(entry)]
    group_names = {entry.relative_to(folder).parts[0] for entry in groups}
    names = [name for name in names if name not in group_names]
    all_students = {name: students.get(name, {}) for name in sorted({*names, *students})}
    return ClassResults(
        all_students, unread, [name for name in names if name not in names_with_results]
    )


def _has_results(path: Path) -> bool:
    """Whether the file is named like results, or is a file of `hand_in` that somebody renamed."""
    if path.name.startswith("._"):
        return False
    with suppress(OSError, ValueError):
        return path.match(RESULTS_GLOB) or bool(_read_results_file(path)[0])
    return False


def _is_single_student_folder(files: dict[Path, tuple[str, dict[str, Any]]], folder: Path) -> bool:
    """Whether this is one student's own folder, whose subfolders and notebooks are no students.

    It has no archive, and all its results are copies of those in its own file.
    """
    own_results = files.get(folder / RESULTS_FILE, ("", {}))[1]
    students = {student for student, _ in files.values() if student}
    is_copy = (
        all(own_results.get(name) == results[name] for name in results)
        for _, results in files.values()
    )
    return len(students) <= 1 and all(is_copy) and not any(folder.glob("*.[zZ][iI][pP]"))


def _find_group_folders(files: dict[Path, tuple[str, dict[str, Any]]], folder: Path) -> set[Path]:
    """The subfolders with the files of several students, and no results of their own."""
    submissions = {(path.parent, student) for path, (student, _) in files.items() if student}
    counts = Counter(parent for parent, _ in submissions if parent != folder)
    return {
        subfolder
        for subfolder, count in counts.items()
        if count > 1 and subfolder / RESULTS_FILE not in files
    }


def _is_submission(path: Path) -> bool:
    """Whether this is a student's folder, or an archive or a notebook in its place."""
    is_work = path.is_dir() or path.suffix.lower() in {".zip", ".ipynb"}
    return is_work and not path.name.startswith((".", "__"))
