"""The words of `grail app use` reach the app as they were typed."""

import pytest
from typer.exceptions import TyperException
from typer.main import get_command

from grail.commands.app import verbs


def parsed(line):
    return get_command(verbs).commands["use"].make_context("use", line.split()).params


def test_a_negative_number_is_an_argument_and_no_option():
    found = parsed("TICKS put -60 --preview -7,8 -w alice -1.5 --once -5")
    assert found["given"] == ("-60", "-7,8", "-1.5")
    assert (found["wallet"], found["once"], found["preview"]) == ("alice", "-5", True)


@pytest.mark.parametrize("option", ["--fee-limt", "-x"])
def test_a_mistyped_option_is_still_refused(option):
    with pytest.raises(TyperException):
        parsed(f"TICKS put -60 {option} 5 -w alice")
