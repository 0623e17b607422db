"""The teacher's table is true for the files that students and their browsers really make."""

import shutil
from tempfile import mkdtemp

import pytest

from grail import course
from grail.course import results
from grail.errors import InvalidInput


@pytest.fixture
def hand_in(tmp_path, monkeypatch):
    """Hands in as a new student, and copies the file to a place in the teacher's folder."""

    def copied(name, to="", *, solved=True):
        monkeypatch.chdir(mkdtemp(dir=tmp_path))
        results.record_attempt("1a fee", solved=solved, hints=0)
        return shutil.copy(course.hand_in(name).path, tmp_path / "handed" / to)

    (tmp_path / "handed").mkdir()
    return copied


def solved(folder):
    found = course.collect(folder / "handed").students
    return {name: done["1a fee"]["solved"] for name, done in found.items() if done}


def test_students_in_one_subfolder_do_not_share_their_results(hand_in, tmp_path):
    (tmp_path / "handed" / "monday").mkdir()
    hand_in("Ann", "monday")
    hand_in("Bo", "monday", solved=False)
    assert solved(tmp_path) == {"Ann": True, "Bo": False}
    assert "monday" not in str(course.collect(tmp_path / "handed"))


def test_a_renamed_file_counts_and_other_files_do_not(hand_in, tmp_path):
    hand_in("Cy", "Cy homework.json")
    (tmp_path / "handed" / "settings.json").write_text("{}")
    (tmp_path / "handed" / "._course-results-Cy.json").write_bytes(b"\0\5\26\7")  # by macOS
    collected = course.collect(tmp_path / "handed")
    assert ([*collected.students], collected.unread) == (["Cy"], {})


def test_a_file_that_was_saved_twice_is_one_student(hand_in, tmp_path):
    shutil.copy(hand_in("Ann"), tmp_path / "handed" / "course-results-Ann (1).json")
    assert solved(tmp_path) == {"Ann": True}


def test_names_with_marks_and_joiners_get_their_own_files(hand_in, tmp_path):
    names = {"राम", "रीमा", "रोमा", "علی\u200cرضا"}
    for name in names:
        hand_in(name)
    assert {*solved(tmp_path)} == names


def test_the_placeholder_of_the_instructions_is_no_name(hand_in):
    with pytest.raises(InvalidInput):
        hand_in("your name")


@pytest.mark.parametrize("other", ["hand-in", "folder", "archive"])
def test_a_raw_file_among_the_hand_ins_does_not_hide_who_is_missing(
    hand_in, tmp_path, monkeypatch, other
):
    handed = tmp_path / "handed"
    (handed / "Di").mkdir()
    if other == "hand-in":
        hand_in("Ann", solved=False)
    elif other == "folder":
        (handed / "Ann").mkdir()
        monkeypatch.chdir(handed / "Ann")
        results.record_attempt("1a fee", solved=False, hints=0)
    else:
        (handed / "Ann.zip").write_bytes(b"PK")
    monkeypatch.chdir(handed)
    results.record_attempt("1a fee", solved=True, hints=0)
    found = course.collect(handed)
    assert "Di" in found.without_results
    assert len(found.students) == 3


def test_nobody_is_missing_in_a_students_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "pictures").mkdir()
    (tmp_path / "01.ipynb").write_text("{}")
    results.record_attempt("1a fee", solved=True, hints=0)
    course.hand_in("Ann")
    results.record_attempt("1b choose", solved=True, hints=0)
    assert not course.collect(tmp_path).without_results
