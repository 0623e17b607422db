"""Quoting and pipes follow the system's rules."""

import errno
from types import SimpleNamespace

import pytest

from grail.commands import console


@pytest.mark.parametrize(
    ("system", "word", "command", "is_broken"),
    [("win32", r"C:\lists", 'ls "a b"', True), ("linux", "C:lists", "ls 'a b'", False)],
)
def test_quotes_and_pipes_follow_the_system(monkeypatch, system, word, command, is_broken):
    monkeypatch.setattr(console, "sys", SimpleNamespace(platform=system))
    assert console.split_words(r"'a b' #1 C:\lists") == ["a b", "#1", word]
    assert console.format_command(["ls", "a b"]) == command
    assert console.is_broken_pipe(OSError(errno.EINVAL, "")) == is_broken
    assert not console.is_broken_pipe(OSError(errno.ENOSPC, ""))
