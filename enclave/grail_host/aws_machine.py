"""The steps that the units of a machine on AWS run (enclave/aws/start, docs/how-to/aws-nitro.md).

    configure            writes the operator's folder, the host's settings, and their secrets
    after-node COMMAND   waits until the Bitcoin node has caught up, and then becomes COMMAND
    check                renews the secrets, and tells CloudWatch whether the machine could work

The variables GRAIL_* come from the template. AWS is called through its own tools.
"""

from __future__ import annotations

import json
import logging
import os
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any, Final

from grail.errors import GrailError, InvalidInput, Unavailable
from grail.storage.private_files import ensure_private_folder, write_private
from grail.user_input.text_files import decode_text

FILES: Final = Path("/opt/grail/files")
RDS_CA_BUNDLE: Final = Path("/opt/grail/rds.pem")
STATE: Final = Path("/var/lib/grail")
UPLOADED_HOME: Final = STATE / "bucket" / "home"
"""The operator's folder as the bucket has it. The host works in a copy."""
HOME: Final = STATE / "home"
MUTABLE_FOLDERS: Final = ("board", "wallet")
"""The parts of that folder that a machine changes. The bucket's older state never replaces them."""
SETTINGS: Final = STATE / "nitro.json"
CREDENTIALS: Final = STATE / "secrets" / "credentials"
PASSFILE: Final = STATE / "secrets" / "pgpass"
"""The database's password. libpq reads this file for each new connection, so a host needs no
restart after RDS has rotated the password."""

TOOL_SECONDS: Final = 20
NODE_PAUSE_SECONDS: Final = 5
MIN_UPTIME_SECONDS: Final = 90
"""A unit counts as running after this time. An enclave without a host ends after 60 seconds."""

log = logging.getLogger("grail_host")


def build_host_settings(stack: Mapping[str, str], zone: str, keys: Sequence[str]) -> dict[str, Any]:
    """The file for `grail operator run --settings`. `keys` are ARNs, the newest first."""
    newest_key, *earlier_keys = (
        {
            "arn": arn,
            "credentials": str(CREDENTIALS),
            "server": f"kms.{arn.split(':')[3]}.amazonaws.com:443",
        }
        for arn in keys
    )
    local_node = {"url": "http://127.0.0.1:8332", "cookie": str(STATE / "node" / "cookie")}
    remote_node = {"url": stack["GRAIL_NODE_URL"], "cookie": str(HOME / "node.cookie")}
    return {
        "socket": "vsock:16:5000",
        "calls": "vsock:16:5001",
        "port": 443,
        "store": f"postgresql://grail@{stack['GRAIL_STORE']}/grail"
        f"?sslmode=verify-full&sslrootcert={RDS_CA_BUNDLE}&passfile={PASSFILE}",
        "key": newest_key,
        "earlier_keys": earlier_keys,
        "zone": zone,
        "node": remote_node if remote_node["url"] else local_node,
    }


def parse_key_arns(text: str) -> list[str]:
    """The ARNs in the file `kms-keys`. Raises `InvalidInput`."""
    from grail_enclave.kms.key_service import ARN  # slow to import, and rarely needed

    keys = text.split()
    for key in keys or [""]:
        if not ARN.fullmatch(key):
            raise InvalidInput(
                f"kms-keys: got {key[:100]!r}, expected arn:aws:kms:REGION:ACCOUNT:key/ID",
                hint="write one ARN on each line, the newest first",
            )
    return keys


def format_passfile_line(secret: str) -> str:
    """A line of libpq's password file, from the secret that RDS keeps. Raises `Unavailable`."""
    try:
        password = str(json.loads(secret)["password"])
    except (ValueError, KeyError, TypeError):
        raise Unavailable("the database's secret is not JSON with a password") from None
    escaped = password.replace("\\", "\\\\").replace(":", "\\:")
    return f"*:*:grail:grail:{escaped}\n"


def configure_machine() -> None:
    """Write the operator's folder, the host's settings, the credentials and the password."""
    zone = _run_command("ec2-metadata", "--quiet", "--availability-zone").strip()
    if not zone or " " in zone:  # the tool prints "not available", and succeeds
        raise Unavailable(f"ec2-metadata: got {zone!r}, expected the name of a zone")
    keys = [os.environ["GRAIL_KEY"]]
    keys_file = FILES / "kms-keys"
    if keys_file.exists():
        keys = parse_key_arns(decode_text(keys_file.read_bytes(), str(keys_file)))
    settings = build_host_settings(os.environ, zone, keys) | _read_extra_settings(
        UPLOADED_HOME / "settings.json"
    )
    _copy_home()
    ensure_private_folder(CREDENTIALS.parent)
    _renew_credentials()
    _renew_password()
    write_private(SETTINGS, json.dumps(settings, indent=1).encode())


def _read_extra_settings(path: Path) -> dict[str, Any]:
    try:
        settings = json.loads(path.read_bytes()) if path.exists() else {}
    except ValueError as exc:
        raise InvalidInput(f"home/{path.name}: {exc}") from exc
    if not isinstance(settings, dict):
        raise InvalidInput(f"home/{path.name}: got a {type(settings).__name__}, expected an object")
    return settings


def _copy_home() -> None:
    for path in sorted(entry for entry in UPLOADED_HOME.rglob("*") if entry.is_file()):
        name = path.relative_to(UPLOADED_HOME)
        raw = path.read_bytes()
        copy = HOME / name
        if not (copy.exists() and (name.parts[0] in MUTABLE_FOLDERS or copy.read_bytes() == raw)):
            copy.parent.mkdir(parents=True, exist_ok=True)  # private, by the umask of `start`
            write_private(copy, raw, lasting=True)


def exec_after_node_sync(command: Sequence[str]) -> None:
    """Run a command in place of this process, once the node has caught up.

    A new machine's node answers long before it has the chain. Its host must not take over then.
    """
    last_error = None
    while error := _capture_error(_check_node):
        if error != last_error:
            log.info("the host waits: %s", last_error := error)
        time.sleep(NODE_PAUSE_SECONDS)
    os.execv(command[0], list(command))  # noqa: S606 -- the unit names the program


def report_readiness() -> None:
    """Renew the secrets, and report the metric `Ready`. Raises `Unavailable` with all errors.

    It runs each minute. AWS offers new credentials five minutes before the old ones expire.
    """
    steps: list[Callable[[], None]] = [_renew_credentials, _renew_password]
    steps += [_check_store, _check_node]
    steps += [partial(_check_systemd_unit, name) for name in ("grail-host", "grail-enclave")]
    errors = [error for step in steps if (error := _capture_error(step))]
    metric = "--namespace", "Grail", "--metric-name", "Ready", "--value", "0" if errors else "1"
    stack = "--dimensions", f"Stack={os.environ['GRAIL_STACK']}"
    if error := _capture_error(
        partial(_run_command, "aws", "cloudwatch", "put-metric-data", *metric, *stack)
    ):
        errors.append(error)
    if errors:
        raise Unavailable("this machine is not ready:\n" + "\n".join(errors))


def _renew_credentials() -> None:
    credentials = _run_command("aws", "configure", "export-credentials", "--format", "process")
    write_private(CREDENTIALS, credentials.encode())


def _renew_password() -> None:
    arguments = "--secret-id", os.environ["GRAIL_PASSWORD"], "--query", "SecretString"
    secret = _run_command(
        "aws", "secretsmanager", "get-secret-value", *arguments, "--output", "text"
    )
    write_private(PASSFILE, format_passfile_line(secret).encode())


def _check_store() -> None:
    """Check that the database accepts a new connection, which an open one does not prove."""
    from grail_host.storage.record_store import open_store

    with closing(open_store(json.loads(SETTINGS.read_bytes())["store"])) as store:
        store.read_lease()


def _check_node() -> None:
    from grail.node.node import Node, NodeSync

    node_settings = json.loads(SETTINGS.read_bytes())["node"]
    with NodeSync(
        Node(node_settings["url"], node_settings["cookie"], timeout=TOOL_SECONDS)
    ) as node:
        chain = node.getblockchaininfo()
        index = node.call("getindexinfo").get("txindex")
    # A regtest node says that it downloads whenever its last block is a day old.
    if chain.initial_download and chain.chain != "regtest":
        raise Unavailable(f"the node has {chain.blocks} of {chain.headers} blocks")
    if index is None:
        raise Unavailable("the node has no transaction index: start it with -txindex")
    if not index["synced"]:
        raise Unavailable(
            f"the node's index is still syncing: it has {index['best_block_height']} blocks"
        )


def _check_systemd_unit(name: str) -> None:
    output = _run_command(
        "systemctl", "show", "--property=ActiveState,ActiveEnterTimestampMonotonic", name
    )
    unit = dict(line.split("=", 1) for line in output.splitlines())
    if unit["ActiveState"] != "active":
        raise Unavailable(f"{name} is {unit['ActiveState']}")
    age = time.monotonic() - int(unit["ActiveEnterTimestampMonotonic"]) / 1e6
    if age < MIN_UPTIME_SECONDS:
        raise Unavailable(f"{name} started {age:.0f} s ago")


def _capture_error(step: Callable[[], object]) -> str:
    """Run a step. Returns its error message, or an empty string."""
    try:
        step()
    except GrailError as exc:
        return str(exc)
    return ""


def _run_command(*command: str) -> str:
    """A program's output. Raises `Unavailable`, without that output, which may be a secret."""
    name = " ".join(command[:3])
    try:
        process = subprocess.run(
            command, capture_output=True, text=True, timeout=TOOL_SECONDS, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as exc:
        raise Unavailable(f"{name}: {exc}") from None
    if process.returncode:
        raise Unavailable(f"{name}: {process.stderr.strip()[:500]}")
    return process.stdout


def main(arguments: Sequence[str]) -> str | None:
    """Run a step. Returns the message of a failure, for `sys.exit`."""
    logging.basicConfig(format="%(message)s")  # the journal adds the time
    log.setLevel(logging.INFO)
    try:
        match arguments:
            case ["configure"]:
                configure_machine()
            case ["after-node", _, *_]:
                exec_after_node_sync(arguments[1:])
            case ["check"]:
                report_readiness()
            case _:
                return __doc__
    except GrailError as exc:
        return f"{exc} ({exc.hint})" if exc.hint else str(exc)
    return None


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
