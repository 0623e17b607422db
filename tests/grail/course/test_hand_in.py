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
    results.keep("1a fee", solved=True, hints=0)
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
    results.keep("1a fee", solved=False, hints=0)
    shutil.copy(course.hand_in("Ann").path, handed / "course-results-1.json")
    results.keep("1a fee", solved=True, hints=0)
    shutil.copy(course.hand_in("Ann").path, handed / "course-results-2.json")
    (handed / "Bo").mkdir()
    shutil.copy(course.hand_in("Bob").path, handed / "Bo")
    shutil.copy(results.FILE, handed / "course-results (1).json")
    (handed / "course-results-Cy.json").write_text(json.dumps({"student": "Cy"}))
    found = course.collect(handed)
    assert {name: done["1a fee"]["solved"] for name, done in found.students.items()} == {
        "Ann": False,
        "Ann (course-results-2.json)": True,
        "Bo": True,
        "course-results (1)": True,
    }
    assert [*found.unread] == [str(handed / "course-results-Cy.json")]


@pytest.mark.usefixtures("handed")
def test_nothing_is_handed_in_without_a_name_or_results(tmp_path):
    with pytest.raises(InvalidInput):
        course.hand_in("Ann")
    results.keep("1a fee", solved=True, hints=0)
    for name in ("", " ", None, "a" * 51, "a\0"):
        with pytest.raises(InvalidInput):
            course.hand_in(name)
    (tmp_path / "lessons" / results.FILE).write_text("[")
    with pytest.raises(Unavailable):
        course.hand_in("Ann")
    assert [each.name for each in (tmp_path / "lessons").iterdir()] == [results.FILE]


@pytest.mark.parametrize("has_drive", [True, False])
def test_a_page_that_cannot_store_results_says_so_once(handed, monkeypatch, has_drive):
    notes = []
    monkeypatch.setattr(results.notebook, "note", notes.append)
    monkeypatch.setattr(browser, "HERE", True)
    monkeypatch.setattr(browser, "DRIVE", handed.parent if has_drive else handed)
    for _ in range(2):
        results.keep("1a fee", solved=False, hints=0)
    assert len(notes) == (not has_drive)
