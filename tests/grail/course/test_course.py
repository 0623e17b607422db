"""Each lesson runs as a student gets it, and each exercise can be solved by its own solution."""

from __future__ import annotations

import gc
import json
import re
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from textwrap import dedent, indent
from typing import Any

import pytest

import grail
from grail import U64, Owner, PooledApp, Token, action, course
from grail.auditing import report
from grail.course.exercise import Exercise, Result
from grail.course.results import RESULTS_FILE, ClassResults
from grail.errors import InvalidInput

LESSONS = sorted((Path(__file__).parents[3] / "notebooks" / "course").glob("*.ipynb"))
CHECK = re.compile(r"^course\.(\w+)\.check\(", re.MULTILINE)
MADE_FOR = "        tx.pay_out(self.money, amount)\n"
"""The line of the bank that the solution of `mend` replaces."""


def cells(path: Path) -> list[str]:
    book = json.loads(path.read_text())
    return ["".join(cell["source"]) for cell in book["cells"] if cell["cell_type"] == "code"]


def solved(source: str, name: str) -> str:
    """A student's cell with the exercise's own solution in it."""
    answer = dedent(getattr(course, name).answer).strip("\n")
    if f"course.{name}.check(" in answer:
        return answer
    if MADE_FOR in source:
        return source.replace(MADE_FOR, indent(answer, " " * 8) + "\n")
    return f"{answer}\n{source[source.index(f'course.{name}.check(') :]}"


@pytest.fixture
def shell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """What runs cells in a notebook, in this process and in a folder of its own."""
    from IPython.core.interactiveshell import InteractiveShell
    from traitlets.config import Config

    monkeypatch.chdir(tmp_path)
    # Constraints are checked all the same; the notebooks in front have proofs of the usual kind.
    monkeypatch.setattr(grail, "local", partial(grail.local, proofs=False))
    made = InteractiveShell.instance(config=Config(HistoryManager=Config(hist_file=":memory:")))
    yield made
    network = made.user_ns.get("net")
    if network is not None:
        network.close()
    monkeypatch.setattr(gc, "collect", lambda: 0)  # IPython's reset would search the whole heap
    made.reset()
    InteractiveShell.clear_instance()


def until_one_fails(test, *given, **named):
    with closing(test(*given, **named)) as trials:
        for tried in trials:
            yield tried
            if tried.wrong:
                return


@pytest.fixture(params=["quick", pytest.param("whole", marks=pytest.mark.nightly)])
def _effort(request, monkeypatch):
    """Quick: an audit has one seed, and a check ends with the first trial that fails."""
    if request.param == "quick":
        monkeypatch.setattr(report, "SEEDS", 1)
        for each in (getattr(course, name) for name in course.__all__):
            if isinstance(each, Exercise):
                monkeypatch.setattr(each, "test", partial(until_one_fails, each.test))


@pytest.mark.docs
@pytest.mark.usefixtures("_effort")
@pytest.mark.parametrize("path", LESSONS, ids=lambda path: path.stem)
def test_a_lesson_runs_and_its_exercises_have_solutions(
    shell: Any, path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for source in cells(path):
        ran = shell.run_cell(source)
        ran.raise_error()
        checks = CHECK.findall(source)
        if not checks:
            continue
        assert isinstance(ran.result, Result)
        assert not ran.result.solved, "an exercise is not solved before the student begins"
        answered = shell.run_cell(solved(source, checks[0]))
        answered.raise_error()
        assert answered.result.solved, str(answered.result)
    capsys.readouterr()
    done = Path(RESULTS_FILE)
    if done.exists():
        assert all(each["solved"] for each in json.loads(done.read_text()).values())


def test_every_exercise_is_in_a_lesson_and_every_word_of_it_in_the_glossary() -> None:
    used = {name for path in LESSONS for source in cells(path) for name in CHECK.findall(source)}
    exercises = {n for n in course.__all__ if isinstance(getattr(course, n), Exercise)}
    assert used == exercises
    glossary = (Path(__file__).parents[3] / "docs/reference/glossary.md").read_text()
    known = {word for row in glossary.splitlines() for word in row.split("|")[1:2]}
    words = {word.strip().lower() for row in known for word in row.split(",")}
    told = {
        word.lower()
        for path in LESSONS
        for cell in json.loads(path.read_text())["cells"]
        if cell["cell_type"] == "markdown"
        for word in re.findall(r"(?<!\*\*)\*\*([A-Za-z-]+)\*\*", "".join(cell["source"]))
    }
    words |= {f"{word}s" for word in words}
    assert told - {"mallory", "predict", "vote"} - words == set()


def test_a_students_mistake_is_told_in_one_line(tmp_path: Path, monkeypatch: Any) -> None:
    monkeypatch.chdir(tmp_path)
    result = course.choose.check(lambda coins, amount: coins[amount])
    assert not result.solved
    assert "IndexError: list index out of range" in str(result)
    assert "coins[amount]" in str(result)


class Jar(PooledApp):
    owner: Owner
    money: Token

    @action
    def fill(self, tx, amount: U64):
        tx.pay_in(self.money, amount)


class JarForAll(Jar):
    @action
    def smash(self, tx):
        tx.require(self.holds(self.money) >= 1_000, "there is too little in it")
        tx.pay_out(self.money, self.holds(self.money))


class JarWithoutRule(Jar):
    @action
    def smash(self, tx):
        tx.require(tx.sender == self.owner, "this is somebody else's jar")
        tx.pay_out(self.money, 1_000)


class JarWithoutAmount(Jar):
    @action
    def fill(self, tx):
        tx.pay_in(self.money, 300)

    @action
    def smash(self, tx):
        tx.pay_out(self.money, self.holds(self.money))


class FlatPrice(PooledApp):
    keeper: Owner
    money: Token
    goods: Token

    @action
    def fill(self, tx, amount: U64):
        tx.pay_in(self.goods, amount)

    @action
    def buy(self, tx, amount: U64):
        tx.pay_in(self.money, 15)
        tx.pay_out(self.goods, amount)

    @action
    def collect(self, tx):
        tx.require(tx.sender == self.keeper, "only the keeper may")
        tx.pay_out(self.money, self.holds(self.money))


@pytest.mark.parametrize(
    ("exercise", "answer", "said"),
    [
        ("survives", lambda operators, quorum, off: operators - off == quorum, "they signed"),
        ("join", lambda shares, order: sum(shares) - order, "which is not below order"),
        ("safe", lambda worth, fall: min(worth * 0.75, worth * (100 - fall) / 125), "interest"),
        ("jar", JarForAll, "no tx.require refused it"),
        ("jar", JarWithoutRule, "alice has 11,300"),
        ("jar", JarWithoutAmount, "write def fill(self, tx, amount: U64):"),
        ("stall", FlatPrice, "bob has 9,970"),
    ],
)
def test_a_wrong_answer_is_refused_and_the_student_is_told_why(
    exercise: str, answer: Any, said: str, tmp_path: Path, monkeypatch: Any
) -> None:
    monkeypatch.chdir(tmp_path)
    result = getattr(course, exercise).check(answer)
    assert not result.solved
    assert said in str(result)


def test_a_promise_that_raises_is_told_from_a_broken_one_whatever_its_words(
    tmp_path: Path, monkeypatch: Any
) -> None:
    def right(self, step):
        """The bank cannot be asked for more than it holds."""
        return sum(book.saved for book in step.coins(self.Book)) <= self.holds(self.money)

    monkeypatch.chdir(tmp_path)
    assert course.promise.check(right).solved
    assert "stopped with an error" in str(course.promise.check(lambda self, _: self.missing))


def test_what_the_hint_switches_off_can_be_switched_on_again() -> None:
    with grail.local(4, 3, proofs=False) as net:
        [operator] = re.findall(r'net\.network\.kill\("(.+)"\)', course.dark.hints[0])
        net.network.kill(operator)
        net.network.restart(operator)
        assert all(each.host is not None for each in net.network.operators)


def test_a_teacher_sees_who_solved_what(tmp_path: Path, monkeypatch: Any) -> None:
    for name, answer in {"ann": lambda coins, _: [max(coins)], "bo": None}.items():
        (tmp_path / name).mkdir()
        monkeypatch.chdir(tmp_path / name)
        course.choose.check(answer)
        if answer is None:
            course.choose.check(
                lambda c, a: [
                    x for i, x in enumerate(sorted(c)[::-1]) if sum(sorted(c)[::-1][:i]) < a
                ]
            )
    (tmp_path / "cy").mkdir()
    (tmp_path / "cy" / RESULTS_FILE).write_text("[1, 2")
    for name in ("di", ".git", "__MACOSX"):
        (tmp_path / name).mkdir()
    (tmp_path / "ed.zip").write_bytes(b"PK")
    found = course.collect(tmp_path)
    assert [*found.students] == ["ann", "bo", "cy", "di", "ed.zip"]
    assert [*found.without_results] == ["di", "ed.zip"]
    assert found.students["bo"]["1b choose"] == found.students["bo"]["1b choose"] | {
        "solved": True,
        "tries": 2,
    }
    assert not found.students["ann"]["1b choose"]["solved"]
    assert "cy" in str(found), "a file that cannot be read is named"
    with pytest.raises(InvalidInput, match=r"course-results\.json"):
        course.collect(tmp_path / "nobody")


def test_a_teacher_sees_lesson_10_after_lesson_9() -> None:
    tried = {"ann": {"10a lock": {}, "9a bytes": {}}, "bo": {"1b choose": {}, "1a count": {}}}
    assert ClassResults(tried, {}).exercises == ["1a count", "1b choose", "9a bytes", "10a lock"]
