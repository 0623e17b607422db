"""A student hands in one file, and the teacher's table reads it under any name."""

import json
import re
import shutil
from base64 import b64decode

import pytest

from grail import browser, course
from grail.course import results
from grail.errors import InvalidInput, Unavailable


@pytest.fixture
def handed(tmp_path, monkeypatch):
    """The teacher's folder. The current folder is a student's."""
    for name in ("handed", "lessons"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path / "lessons")
    return tmp_path / "handed"


@pytest.mark.parametrize("name", ["Ann Lee", "李安", "../<b>O'Neil</b>", "???", "𠮷" * 50])
def test_the_link_and_the_file_give_the_teacher_the_same_row(handed, name):
    results.record_attempt("1a fee", solved=True, hints=0)
    made = course.hand_in(name)
    assert made.path.parent == handed.with_name("lessons")
    page = made._repr_html_()
    assert "<b>O'Neil" not in page
    downloaded = b64decode(re.search(r'base64,([^"]+)', page)[1])
    assert downloaded == made.path.read_bytes()
    (handed / "4711_course-results (2).json").write_bytes(downloaded)
    found = course.collect(handed).students
    assert [*found] == [name]
    assert found[name]["1a fee"]["solved"]


def test_students_of_one_name_and_folders_keep_their_own_rows(handed):
    results.record_attempt("1a fee", solved=False, hints=0)
    shutil.copy(course.hand_in("Ann").path, handed / "course-results-1.json")
    results.record_attempt("1a fee", solved=True, hints=0)
    shutil.copy(course.hand_in("Ann").path, handed / "course-results-2.json")
    (handed / "Bo").mkdir()
    shutil.copy(course.hand_in("Bob").path, handed / "Bo")
    shutil.copy(results.RESULTS_FILE, handed / "course-results (1).json")
    (handed / "course-results-Cy.json").write_text(json.dumps({"student": "Cy"}))
    found = course.collect(handed)
    assert {name: done["1a fee"]["solved"] for name, done in found.students.items()} == {
        "Ann (course-results-1.json)": False,
        "Ann (course-results-2.json)": True,
        "Bo": True,
        "course-results (1)": True,
    }
    assert [*found.unread] == [str(handed / "course-results-Cy.json")]


@pytest.mark.usefixtures("handed")
def test_nothing_is_handed_in_without_a_name_or_results(tmp_path):
    with pytest.raises(InvalidInput):
        course.hand_in("Ann")
    results.record_attempt("1a fee", solved=True, hints=0)
    for name in ("", " ", None, "a" * 51, "a\0"):
        with pytest.raises(InvalidInput):
            course.hand_in(name)
    (tmp_path / "lessons" / results.RESULTS_FILE).write_text("[")
    with pytest.raises(Unavailable):
        course.hand_in("Ann")
    assert [each.name for each in (tmp_path / "lessons").iterdir()] == [results.RESULTS_FILE]


@pytest.mark.parametrize("has_drive", [True, False])
def test_a_page_that_cannot_store_results_says_so_once(handed, monkeypatch, has_drive):
    notes = []
    monkeypatch.setattr(results.notebook, "show_note", notes.append)
    monkeypatch.setattr(browser, "IN_BROWSER", True)
    monkeypatch.setattr(browser, "DRIVE", handed.parent if has_drive else handed)
    for _ in range(2):
        results.record_attempt("1a fee", solved=False, hints=0)
    assert len(notes) == (not has_drive)


def _file(student, done):
    return json.dumps({"student": student, "results": done})


BAD_FILES = {
    "deep": lambda: "[" * 200_000,
    "half a character in the name": lambda: _file("\ud800", {}),
    "half a character in an exercise": lambda: _file("Eve", {"\ud800": {}}),
    "huge": lambda: _file("Eve", {"e" * 1_000_000: {}}),
    "wide": lambda: _file("Eve", {str(n): {} for n in range(1_001)}),
}


@pytest.mark.parametrize("kind", BAD_FILES)
def test_one_bad_file_does_not_spoil_the_table_of_the_class(handed, kind):
    (handed / "course-results-Ann.json").write_text(_file("Ann", {"1a fee": {"solved": True}}))
    bad = handed / "course-results-Eve.json"
    bad.write_text(BAD_FILES[kind]())
    found = course.collect(handed)
    assert ([*found.students], [*found.unread]) == (["Ann"], [str(bad)])
    assert b"Ann" in (str(found) + found._repr_html_()).encode()


def test_a_file_with_a_classmates_name_neither_takes_nor_changes_her_row(handed):
    hers = {"1a fee": {"solved": True, "tries": 1}}
    (handed / "course-results-Ann.json").write_text(_file("Ann", hers))
    for at, name in enumerate(["Ann", "Ann (course-results-Ann.json)"]):
        (handed / f"{at}-course-results.json").write_text(_file(name, {"2a": {}}))
    found = course.collect(handed).students
    assert len(found) == 3
    assert "Ann" not in found
    assert hers in found.values()


def test_a_notebook_shows_a_name_from_a_file_system_that_is_not_utf8():
    name = b"Zo\xeb".decode(errors="surrogateescape")
    assert b"Zo\\udceb" in results.ClassResults({name: {}}, {})._repr_html_().encode()
