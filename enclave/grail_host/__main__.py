"""Start an operator's host: `python -m grail_host --config FILE`."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from starlette.applications import Starlette

from grail.errors import GrailError
from grail.runtime.timed_lines import timed
from grail_host.process import HostProcess, log_to_stderr
from grail_host.runtime.settings import Settings, read_settings


def build_application(settings: Settings, path: Path | None = None) -> Starlette:
    """Make the host's ASGI application. `path` is the settings' file. Raises `InvalidInput`."""
    return HostProcess(settings, path).application()


def main(arguments: list[str] | None = None) -> int:
    """Run the host until a signal stops it.

    Returns 2 if the settings cannot be used, and 3 if the host cannot start for another reason.
    """
    parser = argparse.ArgumentParser(prog="grail_host", description="an operator's host")
    parser.add_argument("--config", type=Path, required=True, help="the host's settings (JSON)")
    options = parser.parse_args(arguments)
    log_to_stderr()
    try:
        host = HostProcess(read_settings(options.config), options.config)
    except GrailError as exc:
        message = f"grail_host: {exc}" + (f"\nhint: {exc.hint}" if exc.hint else "")
        print(timed(message), file=sys.stderr)  # noqa: T201 -- a plain message, not a log line
        return 2
    return host.serve()


if __name__ == "__main__":
    sys.exit(main())
