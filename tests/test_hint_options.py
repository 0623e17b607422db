"""Each command and option that a message or a hint names exists."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest
from typer.main import get_command

import grail
from grail.cli import build

ROOT = Path(__file__).resolve().parents[1]

OPTION = re.compile(r"(?<![\w-])--[a-zA-Z][\w-]*")
COMMAND_LINE = re.compile(r"(?<![\w./-])grail ((?:[\w.,:/{}=<>\[\]\"'-]+ ?)+)")
HOLE = "{}"


@cache
def get_root():
    return get_command(build())


def list_options(command):
    names = {name for each in command.params for name in (*each.opts, *each.secondary_opts)}
    return names | {"--help"}


def list_all_options(command):
    children = getattr(command, "commands", {}).values()
    return list_options(command).union(*map(list_all_options, children))


def find_unknown_options(text):
    """Yield the options that follow a command which does not have them."""
    for line in COMMAND_LINE.findall(text):
        command, words = get_root(), line.split()
        while words and words[0] in getattr(command, "commands", {}):
            command = command.commands[words.pop(0)]
        if hasattr(command, "commands"):
            continue  # its last word is computed, or this is prose
        arguments = re.split(r",|\. | (?:or|and|then) ", " ".join(words))[0]
        yield from {*OPTION.findall(arguments)} - list_options(command)


def read_text(node):
    """Return a string's text, with `HOLE` for each computed part."""
    if isinstance(node, ast.JoinedStr):
        return "".join(map(read_text, node.values))
    is_text = isinstance(node, ast.Constant) and isinstance(node.value, str)
    return node.value if is_text else HOLE


@cache
def collect_strings():
    """Return the strings that mention an option, each with its place and whether it is a hint."""
    strings = []
    for top in ("sdk/grail", "devnet", "enclave"):
        for file in sorted((ROOT / top).rglob("*.py")):
            source = file.read_text(encoding="utf-8")
            if not re.search(r" --[a-z{]", source):
                continue
            nodes = [*ast.walk(ast.parse(source))]
            hints = [node.value for node in nodes if is_hint(node)]
            in_hints = {id(part) for hint in hints for part in ast.walk(hint)}
            pieces = {
                id(p) for node in nodes if isinstance(node, ast.JoinedStr) for p in node.values
            }
            strings += [
                (f"{file.relative_to(ROOT)}:{node.lineno}", text, id(node) in in_hints)
                for node in nodes
                if id(node) not in pieces and "--" in (text := read_text(node))
            ]
    return strings


def is_hint(node):
    if isinstance(node, ast.keyword):
        return node.arg == "hint"
    return isinstance(node, ast.Assign) and "hint" in ast.unparse(node.targets[0]).lower()


def test_an_option_after_a_command_belongs_to_that_command():
    assert [*find_unknown_options("run `grail swap POOL --min_out 5`")] == ["--min_out"]
    assert len(collect_strings()) > 200
    unknown = [
        (place, option)
        for place, text, _ in collect_strings()
        for option in find_unknown_options(text)
    ]
    assert unknown == []


OTHER_PROGRAMS = {
    "--grail-network": "pytest",
    "--debug-mode": "nitro-cli",
    "--privileged": "docker",
    "--module": "grail_enclave",
    "--format": "aws",
}
"""The options of programs other than `grail` that hints name."""


def test_an_option_in_a_hint_belongs_to_some_command():
    known = list_all_options(get_root()) | OTHER_PROGRAMS.keys()
    unknown = [
        (place, option)
        for place, text, is_in_hint in collect_strings()
        for option in OPTION.findall(text)
        if is_in_hint and option not in known
    ]
    assert unknown == []


@pytest.mark.parametrize("options", [{"amount": 10**8}, {"buy": 900_000}])
def test_the_computed_option_in_the_hint_of_an_unfair_price_exists(options):
    alice = grail.simulate().wallet("alice")
    for token in ("USD", "GOLD"):
        alice.issue(10**9, token)
    alice.create_pool("USD", 10**6, "GOLD", 10**6, name="POOL")
    with pytest.raises(grail.Refused) as caught:
        alice.swap("POOL", "USD", **options)
    [option] = OPTION.findall(caught.value.hint)
    assert option in list_options(get_root().commands["swap"])
