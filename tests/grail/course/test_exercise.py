"""An exercise whose test is a plain function."""

from grail.course.exercise import Exercise


def test_a_test_may_assert_instead_of_yielding_steps(tmp_path, monkeypatch):
    def check_answer(answer):
        assert answer == 42

    monkeypatch.chdir(tmp_path)
    exercise = Exercise("answer", "The answer.", check_answer, ("think",), "42")
    assert exercise.check(42).solved
    assert not exercise.check(41).solved
