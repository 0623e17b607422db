"""Start an operator's enclave: `python -m grail_enclave --socket PATH --config FILE --module PATH`.

The enclave prints "ready <key>" on standard output when its socket listens. Secrets are never
passed in arguments or environment variables, and are never written unencrypted. The security module
is `/dev/nsm`, or the socket of a devnet's module. Its attestation documents prove to other enclaves
which code runs here.

With `--host`, the enclave encrypts its key and all other records that must survive a restart, and
the operator's host stores them. The host also tells the enclave when to start work. Without
`--host`, the key is lost when the process ends.

If standard output is a file, as on a devnet, each line begins with its time. A pipe gets the bare
lines: its reader is a program, or a container engine that records times itself.
"""

from __future__ import annotations

import argparse
import os
import stat
import sys
from collections.abc import Callable
from contextlib import nullcontext
from functools import cache
from pathlib import Path

from grail.errors import GrailError
from grail.runtime.timed_lines import timed_output
from grail_enclave.system.hardening import end_with_parent, harden
from grail_enclave.system.no_child_programs import forbid_programs
from grail_enclave.system.standby import wait_for_turn


@cache
def load_code() -> Callable[[argparse.Namespace], None]:
    """Import the enclave's code, and return the function that serves requests.

    The import is late, so that an enclave on standby needs little memory.
    """
    from grail_enclave.process import serve

    return serve


def main(arguments: list[str] | None = None) -> int:
    """Run the enclave. Returns 0 if it was told to stop, and 1 after an error."""
    parser = argparse.ArgumentParser(prog="grail_enclave", description="a Grail operator's enclave")
    parser.add_argument("--socket", type=Path, required=True, help="unix socket in a 0700 folder")
    parser.add_argument("--config", type=Path, required=True, help="the operator's configuration")
    parser.add_argument("--module", type=Path, help="/dev/nsm, or the socket of an emulated module")
    parser.add_argument("--host", type=Path, help="address of the host, which stores the records")
    parser.add_argument(
        "--while-open",
        action="store_true",
        help="exit when the parent exits or standard input closes",
    )
    options = parser.parse_args(arguments)
    with timed_output() if stat.S_ISREG(os.fstat(1).st_mode) else nullcontext():
        return _run(options)


def _run(options: argparse.Namespace) -> int:
    turn = None
    try:
        harden()
        forbid_programs()
        if options.while_open:
            end_with_parent()
        if options.host is not None:
            options.socket.unlink(missing_ok=True)  # left by an earlier process
            turn = wait_for_turn(options.host, while_open=options.while_open)
            if turn is None:
                return 0
        serve = load_code()
        serve(options)
    except GrailError as exc:
        hint = f" ({exc.hint})" if exc.hint else ""
        print(f"grail_enclave: {exc}{hint}", file=sys.stderr)  # noqa: T201
        return 1
    finally:
        if turn is not None:
            turn.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
