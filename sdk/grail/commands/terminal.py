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
from grail.commands.console import is_broken_pipe
from grail.errors import GrailError, InsufficientFunds, InvalidInput, Refused, Unavailable

Json = Annotated[bool, typer.Option("--json", help="Print JSON for programs.")]
"""The option that every verb (subcommand) has."""

EXIT_CODES: Sequence[tuple[type[GrailError], int]] = (
    (InvalidInput, 2),
    (Refused, 3),
    (Unavailable, 4),
)
"""The exit code for each class of error. The exit code for all other errors is 1."""


EXIT_INTERRUPTED = 130

EXIT_CODE_MEANINGS: Mapping[int, str] = {
    0: "success",
    1: "failed",
    2: "invalid input",
    3: "refused",
    4: "unreachable",
    EXIT_INTERRUPTED: "interrupted",
}
"""The meaning of each exit code, for the help."""

LOCAL_EXITS = (0, 1, 2)
"""The exit codes of a verb that needs no network."""

READ_EXITS = (0, 1, 2, 4)
"""The exit codes of a verb that needs a network, but not the operators' signatures."""

SIGNING_EXITS = (0, 1, 2, 3, 4)
"""The exit codes of a verb that asks operators to sign."""


def format_exit_codes(codes: Iterable[int]) -> str:
    """Return the line about exit codes in the help of a subcommand."""
    return "Exit code: " + ", ".join(f"{code} {EXIT_CODE_MEANINGS[code]}" for code in codes) + "."


def get_exit_code(error: GrailError) -> int:
    """The exit code for an error."""
    return next((code for kind, code in EXIT_CODES if isinstance(error, kind)), 1)


def print_json_or_text(value: Any, *, as_json: bool, text: Callable[[], str] | str) -> None:
    """Print a result: `value` as JSON, or `text`.

    Raises `Unavailable` if the output cannot be written, for example because the disk is full. The
    error lists the payments that the command has already made.
    """
    if as_json:
        import json

        output = json.dumps(stringify_large_ints(value), indent=2, default=str)
    else:
        output = escape_control_chars(text() if callable(text) else text).rstrip("\n")
    try:
        sys.stdout.write(f"{output}\n")
        sys.stdout.flush()
    except OSError as exc:
        _discard_stdout()
        if is_broken_pipe(exc) and not open_payments.get_paid_txids():
            raise BrokenPipeError(errno.EPIPE, exc.strerror) from exc
        raise make_output_error(exc) from exc


def make_output_error(error: OSError) -> Unavailable:
    """The error for output that cannot be written. It lists the payments already made."""
    message = f"the output cannot be written: {error.strerror}"
    paid_txids = open_payments.get_paid_txids()
    if not paid_txids:
        return Unavailable(message, hint="free some disk space, or write it elsewhere")
    txids = ", ".join(paid_txids)
    return Unavailable(
        f"done, txid {txids}; but {message}",
        hint=f"the payment was sent. {open_payments.SAFE_TO_REPEAT_HINT}. To see its state, run: "
        f"grail tx-status {paid_txids[-1]}",
    )


def _discard_stdout() -> None:
    """Discard the rest of the output. Otherwise Python would try again to write it at exit."""
    with contextlib.suppress(OSError, ValueError):
        null_fd = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null_fd, sys.stdout.fileno())
        os.close(null_fd)


MAX_SAFE_INTEGER = 2**53 - 1
"""The largest integer that all JSON readers read exactly. JavaScript rounds larger integers."""


def stringify_large_ints(value: Any) -> Any:
    """Prepare a value for JSON. Integers that some programs would round become strings."""
    if isinstance(value, dict):
        return {key: stringify_large_ints(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [stringify_large_ints(item) for item in value]
    return str(value) if isinstance(value, int) and abs(value) > MAX_SAFE_INTEGER else value


def print_note(text: str) -> None:
    """Print a message for the user to stderr. Errors are ignored."""
    with contextlib.suppress(OSError):
        sys.stderr.write(f"{escape_control_chars(text)}\n")
        sys.stderr.flush()


def prepare_output() -> None:
    """Prepare stdout and stderr for the command.

    Characters that the terminal cannot show are escaped. If an output is closed (`>&-`), /dev/null
    takes its place. Otherwise the first network connection would get the free file descriptor, and
    the output would be sent over that connection.
    """
    while (null_fd := os.open(os.devnull, os.O_RDWR)) <= 2:
        pass
    os.close(null_fd)
    sys.stdout = sys.stdout or open(1, "w", encoding="utf-8", closefd=False)  # noqa: SIM115
    sys.stderr = sys.stderr or open(2, "w", encoding="utf-8", closefd=False)  # noqa: SIM115
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")


def escape_control_chars(text: str) -> str:
    """Escape the control characters in a string, except line ends and tabs."""
    return "".join(c if c.isprintable() or c in "\n\t" else repr(c)[1:-1] for c in text)


def format_sats(amount: int) -> str:
    """Format an amount, such as 1,000,000 sats."""
    return f"{amount:,} sats"


def format_error_line(error: GrailError) -> str:
    """The message of an error in one line, with `got` and `expected`."""
    text = " ".join(str(error).split())
    for attribute in ("got", "expected"):
        value = str(getattr(error, attribute, ""))
        if value and value not in text:
            text += f"; {attribute} {value}"
    return text


@contextmanager
def _translate_output_errors() -> Iterator[None]:
    """Raise `Unavailable` if the output cannot be written. Other errors stay unchanged."""
    try:
        yield
    except OSError as exc:
        if exc.filename is not None or exc.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EIO):
            raise
        _discard_stdout()
        raise make_output_error(exc) from exc


def _format_error_json(error: GrailError) -> str:
    """Return an error's stable facts as one line, with the keys of the JSON API."""
    import json

    facts: dict[str, object] = {"error": type(error).__name__, "error_code": error.error_code}
    facts["details"] = dict(error.details)
    if isinstance(error, InsufficientFunds):
        facts["token"] = error.token
        facts["missing"] = "" if error.missing is None else str(error.missing)
    return json.dumps({key: value for key, value in facts.items() if value})


@contextmanager
def errors_in_one_line(*, may_pay: bool = True, as_json: bool = False) -> Iterator[None]:
    """Print errors and warnings to stderr, and exit with the code for the error.

    If the command `may_pay` from a wallet, Ctrl-C prints what happens to the payment.
    With `as_json`, an error that has an `error_code` ends with a line of JSON.
    """
    try:
        with warnings.catch_warnings():
            warnings.showwarning = lambda message, *_, **__: print_note(
                f"grail: warning: {message}"
            )
            with _translate_output_errors():
                yield
    except GrailError as exc:
        print_note(f"grail: {format_error_line(exc)}")
        if exc.hint:
            print_note(f"  hint: {exc.hint}")
        if as_json and exc.error_code:
            print_note(_format_error_json(exc))
        sys.exit(get_exit_code(exc))
    except KeyboardInterrupt:
        print_note("grail: stopped")
        if hint := open_payments.get_interrupt_message():
            print_note(f"  hint: {hint}")
        elif may_pay:
            print_note(
                "  hint: if the command makes a payment, running the same command again pays it "
                "once, not twice. This holds for 144 blocks (a day), or for ever with --once KEY. "
                "To make sure that nothing is paid, run `grail give-up`"
            )
        sys.exit(EXIT_INTERRUPTED)
    except BrokenPipeError:
        # The program that reads the output, such as `head`, has ended.
        _discard_stdout()
        sys.exit(0)
