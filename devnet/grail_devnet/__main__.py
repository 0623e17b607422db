"""The manager: a background process that starts a devnet, waits for a signal, and ends the devnet.

`grail devnet up` runs `python -m grail_devnet`. The manager prints its progress as lines of JSON.
The last line says that the network is ready, or reports an error. After that, the manager writes to
its log.

On SIGTERM and SIGINT, the manager shuts its processes down. After SIGKILL, the kernel ends them.
In all three cases, the network's folder stays: a machine that shuts down sends SIGTERM to every
process, and a shutdown must not delete wallets. `--again` continues the network from its folder.
SIGUSR1 does the same as SIGTERM, and also marks the network as stopped, so that no new network
replaces it.
"""

from __future__ import annotations

import argparse
import json
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

from grail.errors import GrailError
from grail.node.cluster_limits import DEFAULT_UNCONFIRMED
from grail.storage.network_file import FILE
from grail_devnet.backend.fork_server import write_to
from grail_devnet.backend.sandbox import lacks
from grail_devnet.bootstrap.zones import ZONES
from grail_devnet.devnet import Devnet
from grail_devnet.network.exit_log import ExitWatcher

POLL_SECONDS = 0.2
"""Seconds between two checks for ended processes and new requests."""


def main() -> int:
    """Run a devnet until a signal comes."""
    parser = argparse.ArgumentParser(prog="python -m grail_devnet", description=__doc__)
    parser.add_argument("--name", required=True)
    parser.add_argument("--folder", type=Path)
    parser.add_argument("--operators", type=int, default=16)
    parser.add_argument("--quorum", type=int)
    parser.add_argument("--replicas", type=int, default=1)
    parser.add_argument("--zones", type=int, default=ZONES)
    parser.add_argument("--max-unconfirmed", type=int, default=DEFAULT_UNCONFIRMED)
    parser.add_argument("--node-port", type=int)
    parser.add_argument("--peer-port", type=int)
    parser.add_argument("--node", action="store_true", help="read a node's URL from stdin")
    parser.add_argument("--cookie")
    parser.add_argument("--wallet")
    parser.add_argument("--keys")
    parser.add_argument("--block-time", type=float)
    parser.add_argument("--no-deploy", dest="deploy", action="store_false")
    parser.add_argument("--rogue", help="the operator that runs a faulty build")
    parser.add_argument("--containers", action="store_true", help="run operators in containers")
    parser.add_argument("--salvage", action="store_true", help="restore a dead network's chain")
    parser.add_argument("--again", action="store_true", help="continue a stopped network")
    parser.add_argument("--upgrade", action="store_true", help="upgrade enclaves after the start")
    options = vars(parser.parse_args())
    options["node"] = sys.stdin.read() if options["node"] else None
    name = options.pop("name")
    folder = options.pop("folder")
    salvage, resume, upgrade = (options.pop(flag) for flag in ("salvage", "again", "upgrade"))
    start_devnet: Callable[..., Devnet] = (
        Devnet.salvage if salvage else Devnet.start if resume else Devnet
    )
    # the other options are a new network's parameters
    new_network_options = {} if salvage or resume else options
    signal.signal(signal.SIGTERM, _raise_interrupt)  # at any time, also while the network starts
    try:
        devnet = start_devnet(
            name, folder=folder, progress=_print_progress, daemon=True, **new_network_options
        )
        if upgrade:
            _upgrade_or_stop(devnet)
    except GrailError as exc:
        _print_json_line(error=type(exc).__name__, message=str(exc), hint=exc.hint)
        return 1
    except KeyboardInterrupt:
        _print_json_line(
            error="Unavailable", message="the devnet was interrupted during its start", hint=""
        )
        return 1
    stop_requested = False

    def request_stop(_signum: int, _frame: object) -> None:
        nonlocal stop_requested
        stop_requested = True

    signal.signal(signal.SIGUSR1, request_stop)
    try:
        _print_json_line(ready=devnet.name, folder=str(devnet.folder.path))
        write_to(devnet.folder.path / "logs" / "manager.log")  # nobody reads the pipe any more
        for missing_feature in lacks(devnet.folder.sandbox):
            print(f"enclaves are not isolated from this machine: {missing_feature}", flush=True)  # noqa: T201
        exits = ExitWatcher(devnet.backend.get_exit_code)
        # without its folder, the network is unusable
        while devnet.folder.is_ours and not stop_requested:
            for line in exits.describe_new_exits(devnet.processes()):  # this also reaps them
                print(time.strftime("%Y-%m-%d %H:%M:%S"), line, flush=True)  # noqa: T201
            devnet.serve_requests()
            time.sleep(POLL_SECONDS)
    except KeyboardInterrupt:
        pass
    finally:
        if stop_requested:
            devnet.stop()
        elif devnet.folder.is_ours or (devnet.folder.path / FILE).exists():
            devnet.close()  # this network or another one lies there, and must stay
        else:
            devnet.down()  # somebody removed the folder, but maybe not all files
    return 0


def _upgrade_or_stop(devnet: Devnet) -> None:
    try:
        devnet.upgrade(_print_progress)
    except BaseException:
        devnet.stop()
        raise


def _raise_interrupt(_signum: int, _frame: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a second signal must not interrupt the shutdown
    raise KeyboardInterrupt


def _print_json_line(**fields: str) -> None:
    sys.stdout.write(json.dumps(fields) + "\n")
    sys.stdout.flush()


def _print_progress(text: str) -> None:
    _print_json_line(progress=text, kind=type(text).__name__)


if __name__ == "__main__":
    sys.exit(main())
