"""Prints the results of the commands: JSON for programs, text for people, and errors in one line.

A text may come from the chain or from an app's author. Its control characters could change what the
terminal shows, so they are escaped (threat D21).
"""

from __future__ import annotations

import contextlib
import errno
import io
import os
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Annotated, Any

import typer

from grail.calls import open_payments
from grail.errors import GrailError, InvalidInput, Refused, Unavailable

Json = Annotated[bool, typer.Option("--json", help="Print JSON for programs.")]
"""The option that every verb (subcommand) has."""

EXIT_CODES: Sequence[tuple[type[GrailError], int]] = (
    (InvalidInput, 2),
    (Refused, 3),
    (Unavailable, 4),
)
"""The exit code for each class of error. The exit code for all other errors is 1."""


STOPPED = 130

MEANINGS: Mapping[int, str] = {
    0: "done",
    1: "failed",
    2: "wrong input",
    3: "refused",
    4: "out of reach",
    STOPPED: "stopped",
}
"""The meaning of each exit code, for the help."""

LOCAL = (0, 1, 2)
"""The exit codes of a verb that needs no network."""

READING = (0, 1, 2, 4)
"""The exit codes of a verb that only reads from a network."""

ASKING = (0, 1, 2, 3, 4)
"""The exit codes of a verb that asks operators to sign."""


def exits(codes: Iterable[int]) -> str:
    """The line about exit codes in the help of a verb."""
    return "Exit code: " + ", ".join(f"{code} {MEANINGS[code]}" for code in codes) + "."


def exit_code(error: GrailError) -> int:
    """The exit code for an error."""
    return next((code for kind, code in EXIT_CODES if isinstance(error, kind)), 1)


def emit(value: Any, *, as_json: bool, text: Callable[[], str] | str) -> None:
    """Print a result: `value` as JSON, or `text`.

    Raises `Unavailable` if the output cannot be written, for example because the disk is full. The
    error lists the payments that the command has already made.
    """
    if as_json:
        import json

        shown = json.dumps(exact(value), indent=2, default=str)
    else:
        shown = inert(text() if callable(text) else text).rstrip("\n")
    try:
        sys.stdout.write(f"{shown}\n")
        sys.stdout.flush()
    except OSError as exc:
        _give_up_output()
        if isinstance(exc, BrokenPipeError) and not open_payments.get_paid_txids():
            raise  # the reading program has ended, and nothing was paid
        raise unwritten(exc) from exc


def unwritten(error: OSError) -> Unavailable:
    """The error for output that cannot be written. It lists the payments already made."""
    why = f"the output cannot be written: {error.strerror}"
    paid = open_payments.get_paid_txids()
    if not paid:
        return Unavailable(why, hint="make room on the disk, or write it elsewhere")
    txids = ", ".join(paid)
    return Unavailable(
        f"done, txid {txids}; but {why}",
        hint=f"it is paid. {open_payments.SAFE_TO_REPEAT_HINT}. To see its state, run: grail fate {paid[-1]}",
    )


def _give_up_output() -> None:
    """Discard the rest of the output. Otherwise Python would try again to write it at exit."""
    with contextlib.suppress(OSError, ValueError):
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, sys.stdout.fileno())
        os.close(nowhere)


LARGEST = 2**53 - 1
"""The largest integer that all JSON readers read exactly. JavaScript rounds larger integers."""


def exact(value: Any) -> Any:
    """Prepare a value for JSON. Integers that some programs would round become text."""
    if isinstance(value, dict):
        return {key: exact(each) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [exact(each) for each in value]
    return str(value) if isinstance(value, int) and abs(value) > LARGEST else value


def note(text: str) -> None:
    """Print a message for the user to stderr. Errors are ignored."""
    with contextlib.suppress(OSError):
        sys.stderr.write(f"{inert(text)}\n")
        sys.stderr.flush()


def prepare_output() -> None:
    """Prepare stdout and stderr for the command.

    Characters that the terminal cannot show are escaped. If an output is closed (`>&-`), /dev/null
    takes its place. Otherwise the first network connection would get the free file descriptor, and
    the output would be sent over that connection.
    """
    while (nowhere := os.open(os.devnull, os.O_RDWR)) <= 2:
        pass
    os.close(nowhere)
    sys.stdout = sys.stdout or open(1, "w", closefd=False)  # noqa: SIM115
    sys.stderr = sys.stderr or open(2, "w", closefd=False)  # noqa: SIM115
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def inert(text: str) -> str:
    """Escape the control characters in a text, except line ends and tabs."""
    return "".join(c if c.isprintable() or c in "\n\t" else repr(c)[1:-1] for c in text)


def sats(amount: int) -> str:
    """Format an amount, such as 1,000,000 sats."""
    return f"{amount:,} sats"


def one_line(error: GrailError) -> str:
    """The message of an error in one line, with `got` and `expected`."""
    text = " ".join(str(error).split())
    for what in ("got", "expected"):
        value = str(getattr(error, what, ""))
        if value and value not in text:
            text += f"; {what} {value}"
    return text


@contextmanager
def _output_errors() -> Iterator[None]:
    """Raise `Unavailable` if the output cannot be written. Other errors stay unchanged."""
    try:
        yield
    except OSError as exc:
        if exc.filename is not None or exc.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EIO):
            raise
        _give_up_output()
        raise unwritten(exc) from exc


@contextmanager
def errors_in_one_line() -> Iterator[None]:
    """Print errors and warnings to stderr, and exit with the code for the error."""
    try:
        with warnings.catch_warnings():
            warnings.showwarning = lambda said, *_, **__: note(f"grail: warning: {said}")
            with _output_errors():
                yield
    except GrailError as exc:
        note(f"grail: {one_line(exc)}")
        if exc.hint:
            note(f"  hint: {exc.hint}")
        sys.exit(exit_code(exc))
    except (KeyboardInterrupt, RuntimeError) as exc:
        # If Ctrl-C comes while Python 3.11 creates a class, it becomes a RuntimeError.
        if not isinstance(exc, KeyboardInterrupt) and not isinstance(
            exc.__cause__, KeyboardInterrupt
        ):
            raise
        note("grail: stopped")
        if said := open_payments.get_interrupt_message():
            note(f"  hint: {said}")
        else:
            note(
                "  hint: if the command was to pay something, the same command again pays it "
                "once, not twice. This holds for 144 blocks (a day), or for ever with --once KEY. "
                "To make sure that nothing is paid, run `grail give-up`"
            )
        sys.exit(STOPPED)
    except BrokenPipeError:
        # The program that reads the output, such as `head`, has ended.
        _give_up_output()
        sys.exit(0)
