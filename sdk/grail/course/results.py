"""Records which exercises a student solved, and collects these records for a teacher.

Each check of an answer writes to a file in the folder of the notebook. In a class, it also sends
the results to the teacher.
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
from grail.connection.classmates import send_results
from grail.display import Cell, Renderable, Table, notebook
from grail.display.user_input import as_given
from grail.errors import InvalidInput, Unavailable
from grail.markup import Html, tag

FILE = "course-results.json"

FILES = "*course-results*.json"
"""The names of files with results. Browsers and learning platforms add to the name of a file."""

LONGEST_NAME = 50
"""Maximum number of characters in a student's name."""

MAX_BYTES = 1_000_000
"""Maximum size of a file with results."""

MAX_EXERCISES = 1_000
"""Maximum number of exercises in a file. Each one is a column in the rows of all students."""


def keep(name: str, *, solved: bool, hints: int) -> None:
    """Record a check of an exercise. A solved exercise stays solved.

    If the file cannot be written, the student sees a note, and can continue.
    """
    path = Path(FILE)
    try:
        known = _read(path)[1]
        if not known and browser.forgets(path):
            notebook.note(
                "this page cannot store your results, because it has no HTTPS or its window is "
                'private: run course.hand_in("your name") before you close or reload it'
            )
        before = known.get(name, {})
        known[name] = {
            "solved": solved or before.get("solved", False),
            "tries": before.get("tries", 0) + (not before.get("solved", False)),
            "hints": max(hints, before.get("hints", 0)),
            "last": datetime.now(UTC).isoformat(timespec="seconds"),
        }
        _write(path, json.dumps(known, indent=1))
    except (OSError, ValueError) as error:
        notebook.note(f"your result was not saved in {FILE}: {error}")
    else:
        send_results(known)


def _write(path: Path, text: str) -> None:
    fresh = path.with_name(f"{path.name}.{os.getpid()}")
    fresh.write_text(text, encoding="utf-8")
    fresh.replace(path)


def _read(path: Path) -> tuple[str, dict[str, Any]]:
    """The student's name, if the file was handed in, and the results. A missing file is empty.

    Raises `ValueError` if the file is malformed or too large.
    """
    if not path.exists():
        return "", {}
    if not path.is_file() or path.stat().st_size > MAX_BYTES:
        raise ValueError(f"{path} is not a file of at most {MAX_BYTES:,} bytes")
    try:
        found = json.loads(path.read_bytes())  # an editor may have saved it with a byte order mark
        json.dumps(found, ensure_ascii=False).encode()  # JSON allows texts that cannot be printed
    except (RecursionError, UnicodeEncodeError):
        found = None
    student = ""
    if isinstance(found, dict) and isinstance(found.get("student"), str):
        student, found = found["student"][:LONGEST_NAME], found.get("results")
    if not isinstance(found, dict) or not all(
        isinstance(each, dict) and isinstance(each.get("tries", 0), int) for each in found.values()
    ):
        raise ValueError(f"{path} does not hold results of the course")
    if len(found) > MAX_EXERCISES:
        raise ValueError(f"{path} has {len(found):,} exercises, expected at most {MAX_EXERCISES:,}")
    return student, found


@dataclass(frozen=True, repr=False)
class HandedIn(Renderable):
    """A student's results in one file. A notebook shows a link that downloads the file."""

    path: Path
    student: str
    results: dict[str, Any]

    def _text(self) -> str:
        return json.dumps({"student": self.student, "results": self.results}, indent=1)

    def _title(self) -> str:
        solved = sum(bool(each.get("solved")) for each in self.results.values())
        return f"{self.student}: {solved} solved, of {len(self.results)} tried"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return ()

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        return [("give your teacher", str(self.path))]

    def _picture(self) -> Html:
        address = f"data:application/json;base64,{b64encode(self._text().encode()).decode()}"
        link = tag("a", f"Download {self.path.name}", href=address, download=self.path.name)
        return tag("p", link, ", and give the file to your teacher.")


def hand_in(name: str) -> HandedIn:
    """Write your name and your results into one file, for your teacher's `course.collect`.

    Raises `InvalidInput` for an unusable name, or if no exercise was checked in this folder. Raises
    `Unavailable` if the results cannot be read, or the file cannot be written.
    """
    student = " ".join(name.split()) if isinstance(name, str) else ""
    shown = student.replace("\u200c", "").replace("\u200d", "")  # Persian names have such joiners
    if not shown or len(student) > LONGEST_NAME or not shown.isprintable():
        raise InvalidInput(
            f"name: got {as_given(name)}, expected a text of 1 to {LONGEST_NAME} characters",
            hint='write course.hand_in("Ann Lee")',
        )
    if student.lower() == "your name":
        raise InvalidInput(
            f"name: got {as_given(name)}, expected your own name in its place",
            hint='write course.hand_in("Ann Lee")',
        )
    words = "".join(each if category(each)[0] in "LMN" else " " for each in shown).split()
    path = Path("-".join([Path(FILE).stem, *words]) + ".json").resolve()
    try:
        handed = HandedIn(path, student, _read(Path(FILE))[1])
        if handed.results:
            _write(path, handed._text())  # noqa: SLF001 -- a class of this module
            return handed
    except (OSError, ValueError) as error:
        raise Unavailable(
            f"your results were not handed in: {error}", hint=f"show {FILE} to your teacher"
        ) from error
    raise InvalidInput(
        f"no exercise was checked in {Path.cwd()}",
        hint="run the check of an exercise first, and hand in from a lesson's notebook",
    )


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

    `folder` has the files of `course.hand_in`, or subfolders. Each subfolder is named after a
    student, and may have results at any depth. Raises `InvalidInput` if there are no results. A
    student without results gets an empty row. Two files with one student's name get two rows,
    and each row names its file. The files of several students in one subfolder get their own rows.
    """
    students, unread = dict[str, dict[str, Any]](), dict[str, str]()
    own_name = Path(folder).resolve().name
    folders = {each.name for each in Path(folder).glob("*/")}
    paths = sorted(each for each in Path(folder).rglob("*.json") if _has_results(each))
    files = dict[Path, tuple[str, dict[str, Any]]]()
    for path in paths:
        try:
            files[path] = _read(path)
        except (OSError, ValueError) as error:
            unread[str(path)] = str(error)
    groups = _groups(files, Path(folder))
    is_own = Path(folder) / FILE in paths and _is_of_one_student(files, Path(folder))
    loose = list[Path]()
    for path, read in [*files.items()]:
        if path.name != FILE and path.parent in {Path(folder), *groups}:
            if read[0] and any(files[other] == read for other in loose):  # it was saved twice
                del files[path]
            else:
                loose.append(path)
    claimed = {path: files[path][0] or path.stem for path in loose}
    claims = Counter([*claimed.values(), *folders])
    for path, (_, found) in files.items():
        name = claimed.get(path) or (*path.parent.relative_to(folder).parts, own_name)[0]
        if path in claimed and claims[name] > 1:  # anybody can write a classmate's name
            while name in claims or name in students:
                name = f"{name} ({path.name})"
        done = students.setdefault(name, {})
        for exercise, result in found.items():
            # The furthest result counts. A sum would count the tries of a copied folder twice.
            done[exercise] = max(done.get(exercise, result), result, key=_progress)
    if not students and not unread:
        raise InvalidInput(
            f"no {FILE} below {str(folder)!r:.200}",
            hint="put the files of course.hand_in there, or each student's folder",
        )
    if is_own:
        return ClassResults(students, unread)
    found_in = {path.relative_to(folder).parts[0] for path in paths}
    names = [each.name for each in sorted(Path(folder).iterdir()) if _is_handed_in(each)]
    shared = {each.relative_to(folder).parts[0] for each in groups}
    names = [name for name in names if name not in shared]
    everybody = {name: students.get(name, {}) for name in sorted({*names, *students})}
    return ClassResults(everybody, unread, [name for name in names if name not in found_in])


def _has_results(path: Path) -> bool:
    """Whether the file is named like results, or is a file of `hand_in` that somebody renamed."""
    if path.name.startswith("._"):
        return False
    with suppress(OSError, ValueError):
        return path.match(FILES) or bool(_read(path)[0])
    return False


def _is_of_one_student(files: dict[Path, tuple[str, dict[str, Any]]], folder: Path) -> bool:
    """Whether this is one student's own folder, whose subfolders and notebooks are no students.

    It has no archive, and all its results are copies of those in its own file.
    """
    own = files.get(folder / FILE, ("", {}))[1]
    named = {student for student, _ in files.values() if student}
    is_copy = (all(own.get(name) == done[name] for name in done) for _, done in files.values())
    return len(named) <= 1 and all(is_copy) and not any(folder.glob("*.[zZ][iI][pP]"))


def _groups(files: dict[Path, tuple[str, dict[str, Any]]], folder: Path) -> set[Path]:
    """The subfolders with the files of several students, and no results of their own."""
    named = {(path.parent, student) for path, (student, _) in files.items() if student}
    counts = Counter(parent for parent, _ in named if parent != folder)
    return {each for each, count in counts.items() if count > 1 and each / FILE not in files}


def _is_handed_in(path: Path) -> bool:
    """Whether this is a student's folder, or an archive or a notebook in its place."""
    is_work = path.is_dir() or path.suffix.lower() in {".zip", ".ipynb"}
    return is_work and not path.name.startswith((".", "__"))
