"""The `grail` command: errors in one line, exit codes, JSON, and quick help."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
import warnings
from contextvars import Context
from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path

import pytest
import typer
from command_line import all_commands, all_verbs, help_of

import grail
from grail.cli import HELP_SECTIONS, build, discover_command_groups, main, prune_unused_commands
from grail.commands.terminal import (
    errors_in_one_line,
    escape_control_chars,
    format_error_line,
    get_exit_code,
    print_json_or_text,
)
from grail.errors import (
    GrailError,
    InsufficientFunds,
    InvalidInput,
    NodeUnfit,
    QuorumNotReached,
    Refused,
    Unavailable,
    Unsatisfied,
)
from grail_devnet.cli import HELP_SECTIONS as DEVNET_TASKS


def run(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    code = "from grail.cli import main; main()"
    return subprocess.run(
        [sys.executable, "-c", code, *arguments],
        capture_output=True,
        text=True,
        check=False,
        env={"PATH": "/usr/bin:/bin", "HOME": "/nonexistent", **environment},
    )


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (GrailError("x"), 1),
        (Unsatisfied("x"), 1),
        (InvalidInput("x"), 2),
        (InsufficientFunds("x"), 2),
        (Refused("R", "x"), 3),
        (QuorumNotReached("R", "x", replies={}), 3),
        (Unavailable("x"), 4),
        (NodeUnfit("x"), 4),
    ],
)
def test_exit_codes_tell_kinds_of_errors_apart(error, code) -> None:
    assert get_exit_code(error) == code


def test_an_error_is_one_line_and_a_hint(capsys) -> None:
    with pytest.raises(SystemExit) as caught, errors_in_one_line():
        raise Unavailable("first\n  second", hint="do this")
    assert caught.value.code == 4
    assert capsys.readouterr() == ("", "grail: first second\n  hint: do this\n")


def test_got_and_expected_are_said_once() -> None:
    told = Refused("R", "5 is too little", got="5", expected="7")
    assert format_error_line(told) == "R: 5 is too little; expected 7"
    assert format_error_line(GrailError("x")) == "x"


def test_an_error_that_is_not_ours_is_not_hidden() -> None:
    with pytest.raises(ZeroDivisionError), errors_in_one_line():
        raise ZeroDivisionError


def test_D6_a_traceback_shows_no_locals() -> None:
    """What a command held when it broke may be a key."""
    code = """
from grail.cli import build
app = build()
@app.command()
def broken() -> None:
    held = "sword" + "fish"
    raise ZeroDivisionError(len(held))
app(["broken"])
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert "ZeroDivisionError" in done.stderr
    assert "swordfish" not in done.stderr


def test_ctrl_c_is_said(capsys) -> None:
    def interrupted_command():
        with errors_in_one_line():
            raise KeyboardInterrupt

    with pytest.raises(SystemExit) as caught:
        Context().run(interrupted_command)  # as in a new process, without an earlier test's call
    assert caught.value.code == 130
    said, hint = capsys.readouterr().err.splitlines()
    assert said == "grail: stopped"
    assert "the same command again pays it once" in hint


def test_a_warning_is_one_line_without_code(capsys) -> None:
    with errors_in_one_line():
        warnings.simplefilter("always")
        warnings.warn("8 % of it stay there for ever", stacklevel=1)
    assert capsys.readouterr().err == "grail: warning: 8 % of it stay there for ever\n"


def test_D21_escapes_in_text_are_made_visible(capsys) -> None:
    assert escape_control_chars("a\x1b[31mb\rc\u202ed\n") == "a\\x1b[31mb\\rc\\u202ed\n"
    print_json_or_text({"a": "\x1b[2J"}, as_json=True, text="")
    assert "\x1b" not in capsys.readouterr().out
    print_json_or_text({}, as_json=False, text="\x1b[2J")
    assert capsys.readouterr().out == "\\x1b[2J\n"


def test_json_is_json(capsys) -> None:
    print_json_or_text({"sats": 2**53 - 1}, as_json=True, text="no")
    assert json.loads(capsys.readouterr().out) == {"sats": 2**53 - 1}


@pytest.mark.parametrize("name", all_verbs())
def test_help_ends_with_an_example_that_is_taken(name: str) -> None:
    verb = all_verbs()[name]
    assert verb.epilog.startswith(f"Example: {name}")
    example, between, codes = verb.epilog.split("\n")
    assert between == ""
    assert codes.startswith("Exit code: 0 success, 1 failed, 2 invalid input")
    assert max(len(example), len(codes)) <= 76  # help wraps what is longer than a line of 80
    words = shlex.split(example.removeprefix(f"Example: {name}"))
    verb.make_context(name, words)  # raises for what does not parse; runs nothing


@pytest.mark.parametrize(
    ("group", "tasks"), [("grail", HELP_SECTIONS), ("grail devnet", DEVNET_TASKS)]
)
def test_each_verb_is_listed_under_one_task(group, tasks) -> None:
    placed = " ".join(tasks.values()).split()
    assert sorted(placed) == sorted(all_commands()[group].commands), "give it a place in TASKS"
    lines = help_of(group).partition("Show this message and exit.")[2].splitlines()
    firsts = [found[0].strip() for line in lines if (found := re.match(r"\S.*|  \S+  ", line))]
    expected = [word for task, verbs in tasks.items() for word in (f"{task}:", *verbs.split())]
    assert firsts[: len(expected)] == expected


def test_lists_of_verbs_have_whole_summaries() -> None:
    for name, group in all_commands().items():
        if hasattr(group, "commands"):
            shown = "".join(help_of(name).split())
            for verb in group.commands.values():
                assert "".join(verb.help.partition("\n\n")[0].split()) in shown


@pytest.mark.parametrize(
    ("arguments", "said", "hint"),
    [
        (["foo"], "No such command 'foo'.", "for details, run: grail --help"),
        (["pool", "foo"], "No such command 'foo'.", "for details, run: grail pool --help"),
        (
            ["swap"],
            "Missing argument 'POOL'.",
            (
                "for example grail swap POOL zkBTC 10000 --wallet alice; "
                "for details, run: grail swap --help"
            ),
        ),
    ],
)
def test_wrong_arguments_are_one_line_and_what_to_do(arguments, said, hint) -> None:
    done = run(*arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr == f"grail: {said}\n  hint: {hint}\n"


@pytest.mark.parametrize(
    ("number", "write"),
    [
        ("20,000", "write 20000;"),
        ("1e6", "write 1000000;"),
        ("0.0002", "0.0002 BTC is 20000 sats: write 20000;"),
        ("many", "write it as in 20000: no point, no separator, no quotes;"),
    ],
)
def test_what_is_no_whole_number_is_answered_with_what_to_write(number: str, write: str) -> None:
    """As the SDK does."""
    done = run("pay", number, "bob", "--wallet", "alice")
    said, hint = done.stderr.splitlines()
    assert (done.returncode, done.stdout) == (2, "")
    told = f"got '{number}', expected a whole number, digits only"
    assert said == f"grail: Invalid value for 'SATS': {told}"
    assert hint.startswith(f"  hint: {write} for example grail pay")


@pytest.mark.parametrize(
    "command", ["devnet mine 1.000", "devnet up --operators 4.0", "raise-fee 00 2.000 -w alice"]
)
def test_a_decimal_point_in_an_integer_is_rejected(command):
    done = run(*command.split())
    assert done.returncode == 2
    assert "digits only" in done.stderr


@pytest.mark.parametrize(
    ("guess", "command"),
    [("mine", "devnet mine"), ("wallet balance", "balance"), ("wallet create", "address")],
)
def test_an_unknown_command_leads_to_the_one_that_does_its_job(guess, command):
    done = run(*guess.split())
    assert done.returncode == 2
    assert f"grail {command}" in done.stderr


def test_the_version_is_that_of_the_package() -> None:
    assert run("--version").stdout == f"grail {version('grail-pro')}\n"
    assert grail.__version__ == version("grail-pro")


def test_a_group_without_a_verb_shows_its_help() -> None:
    done = run("pool")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("Usage: grail pool ")


def test_a_verb_that_is_stopped_says_so_once(monkeypatch, capsys) -> None:
    app = typer.Typer()

    @app.command()
    @app.command("other")
    def wait() -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("grail.cli.build", lambda: app)
    monkeypatch.setattr(sys, "argv", ["grail", "wait"])
    with pytest.raises(SystemExit) as caught:
        main()
    assert (caught.value.code, capsys.readouterr().err.count("stopped")) == (130, 1)


STARTING = {
    "grail devnet list",
    "grail devnet up",
    "grail devnet salvage",
    "grail docs",
    "grail init",
    "grail notebooks",
}
"""Verbs that need nothing to succeed: tests of their own run them."""


@pytest.mark.parametrize("name", sorted(all_verbs().keys() - STARTING))
def test_example_ends_with_an_exit_code_of_its_help(name: str, tmp_path, monkeypatch) -> None:
    """Each verb's own example, where no network runs and no file is there."""
    example, _, codes = all_verbs()[name].epilog.split("\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    words = shlex.split(example.removeprefix("Example: grail "))
    monkeypatch.setattr(sys, "argv", ["grail", *words])
    with pytest.raises(SystemExit) as caught:
        main()
    assert f" {caught.value.code} " in codes
    reads_a_file = any(Path(word.partition(":")[0]).suffix in {".py", ".hex"} for word in words)
    lacks_input = reads_a_file or bool({"INVITE", "TXID:0"} & {*words})
    lacks_input |= words[0] in {"keys", "operator"}  # no folder
    expected_code = 4 if " 4 " in codes and not lacks_input else 2
    assert caught.value.code == (1 if name == "grail devnet health" else expected_code)  # a verdict


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion_of_a_shell_names_the_command(shell: str) -> None:
    done = run(_GRAIL_COMPLETE=f"source_{shell}")
    assert (done.returncode, done.stderr) == (0, "")
    assert f"_GRAIL_COMPLETE=complete_{shell}" in done.stdout


@pytest.mark.parametrize(
    ("shell", "typed"),
    [
        ("bash", {"COMP_WORDS": "grail peg", "COMP_CWORD": "1"}),
        ("zsh", {"_TYPER_COMPLETE_ARGS": "grail peg"}),
        (
            "fish",
            {"_TYPER_COMPLETE_ARGS": "grail peg", "_TYPER_COMPLETE_FISH_ACTION": "get-args"},
        ),
    ],
)
def test_completion_completes_a_verb(shell: str, typed: dict[str, str]) -> None:
    done = run(_GRAIL_COMPLETE=f"complete_{shell}", **typed)
    verbs = [name.removeprefix("grail ") for name in all_commands()]
    offered = {v for v in verbs if re.search(rf'(?m)(^|"){v}("|\t|$)', done.stdout)}
    assert offered == {"peg-in", "peg-out"}


def test_every_verb_takes_json() -> None:
    verbs = {name: {o for p in found.params for o in p.opts} for name, found in all_verbs().items()}
    lacking = {name for name, options in verbs.items() if "--json" not in options}
    assert not lacking
    wanted = "up status logs faucet mine kill pause resume cut down"
    assert {f"grail devnet {verb}" for verb in wanted.split()} <= set(verbs)


def test_only_the_verb_that_is_asked_for_reads_its_options() -> None:
    group = typer.main.get_command(prune_unused_commands(build(), ["zk", "prove", "--zkey"]))
    whole = all_commands()
    assert {*group.commands} == {*whole["grail"].commands}
    verbs = group.commands["zk"].commands
    assert {*verbs} == {*whole["grail zk"].commands}
    assert [param.name for param in verbs["prove"].params] == [
        param.name for param in whole["grail zk prove"].params
    ]
    assert verbs["verify"].params == group.commands["swap"].params == []


def test_every_group_has_a_name_of_its_own() -> None:
    names = [verbs.info.name for verbs in discover_command_groups() if verbs.info.name]
    assert len(names) == len(set(names))
    assert "devnet" in names


def test_help_loads_nothing_heavy() -> None:
    code = (
        "import sys\nfrom grail.cli import build\nbuild()\nprint('\\n'.join(sorted(sys.modules)))\n"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    loaded = set(done.stdout.split())
    heavy = {"httpx", "anyio", "cbor2", "pandas", "matplotlib", "numpy", "tqdm"}
    heavy |= {"hashlib", "json"}  # a tenth of the time, and few verbs use them
    assert not loaded & (heavy | {"grail._native", "grail.connection", "grail_devnet.devnet"})


NOT_FOR_A_BALANCE = {
    "grail.contract.audit",
    "grail.contract.execution.merging",
    "grail.contract.pipeline.pooled_compiler",
    "grail.contract.execution.traced.call",
    "grail.keeper",
    "grail.protocol.charms.upstream",
    "grail.protocol.founding",
    "grail.quorum.members",
    "grail.simulation",
    "grail.verification",
    "grail.views.views",
    "grail.web",
    "grail_devnet.devnet",
    "grail_enclave",
    "grail_host",
    "joblib",
    "starlette",
}

BALANCE_WITHOUT_A_NETWORK = """
import contextlib, gc, json, sys
from grail.cli import main

with contextlib.suppress(SystemExit):
    main()
assert "grail.views.balances" in sys.modules
import grail.node.http_line, grail_devnet.connection  # what a running devnet adds

print(json.dumps([list(sys.modules), gc.isenabled(), gc.get_freeze_count()]))
"""


def test_a_balance_loads_no_tracer_or_server_and_the_collector_skips_the_sdk(tmp_path) -> None:
    command = [sys.executable, "-c", BALANCE_WITHOUT_A_NETWORK, "balance"]
    output = subprocess.check_output(command, env={"HOME": str(tmp_path)})
    modules, is_collecting, frozen_objects = json.loads(output)
    assert all(map(find_spec, NOT_FOR_A_BALANCE))
    assert not set(modules) & (NOT_FOR_A_BALANCE | {"matplotlib", "numpy", "pandas"})
    assert is_collecting
    assert frozen_objects > 10_000


@pytest.mark.parametrize("verb", ["status", "mine", "logs bitcoind", "kill operator-01", "down"])
def test_where_nothing_runs_every_verb_says_so(verb: str, tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(sys, "argv", ["grail", "devnet", *verb.split()])
    with pytest.raises(SystemExit) as caught:
        main()
    said = capsys.readouterr()
    assert caught.value.code == 4
    assert said.out == ""
    assert said.err.startswith("grail: no devnet")
    assert "hint: " in said.err
    assert "Traceback" not in said.err


def test_a_bad_name_and_a_bad_option(tmp_path) -> None:
    done = run("devnet", "status", "--name", "../up", XDG_STATE_HOME=str(tmp_path))
    assert done.returncode == 2
    assert done.stderr.startswith("grail: devnet name")
    assert run("devnet", "status", "--nonsense").returncode == 2
    assert run("nonsense").returncode == 2


def test_output_that_cannot_be_written_is_one_line() -> None:
    for words in (["--help"], ["--version"], ["zk", "--help"]):
        code = "from grail.cli import main; main()"
        with Path("/dev/full").open("w") as full:
            done = subprocess.run(
                [sys.executable, "-c", code, *words], stdout=full, stderr=-1, text=True, check=False
            )
        assert done.returncode == 4
        assert done.stderr.splitlines() == [
            "grail: the output cannot be written: No space left on device",
            "  hint: free some disk space, or write it elsewhere",
        ]


@pytest.mark.parametrize("closed", [">&-", "2>&-", "<&- >&- 2>&-", "2>/dev/full"])
def test_a_closed_output_is_no_error(closed: str) -> None:
    line = f'{shlex.quote(sys.executable)} -c "from grail.cli import main; main()" --version'
    assert subprocess.run(["sh", "-c", f"{line} {closed}"], check=False, stderr=-1).returncode == 0


def test_what_the_charset_lacks_is_escaped() -> None:
    code = "from grail.cli import main; from grail.commands.terminal import print_json_or_text, prepare_output\n"
    code += "prepare_output(); print_json_or_text(None, as_json=False, text='Größe → ✓')"
    done = subprocess.run(
        [sys.executable, "-c", code],
        capture_output=True,
        check=True,
        env={"PYTHONIOENCODING": "latin-1"},
    )
    assert done.stdout.decode("latin-1") == "Größe \\u2192 \\u2713\n"


def test_numbers_that_some_readers_of_json_round_are_text(capsys) -> None:
    most = 2**53 - 1
    print_json_or_text(
        {"tokens": {"t": most + 2}, "sats": most, "ok": [True, -most - 1]}, as_json=True, text=""
    )
    assert json.loads(capsys.readouterr().out) == {
        "tokens": {"t": str(most + 2)},
        "sats": most,
        "ok": [True, str(-most - 1)],
    }
