"""`grail operator run`: accepts a charter or an invite once, and then runs the operator's host."""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from grail.commands.input_files import read_file
from grail.errors import InvalidInput, Unavailable
from grail.node.node import Node
from grail.protocol.founding.charter import Charter, Invite
from grail.protocol.founding.notice import MAX_NOTICE
from grail.quorum import notices
from grail.storage.private_files import private_folder, write_private
from grail_host.process import HostProcess, Loop
from grail_host.runtime.certificate import read_certificate
from grail_host.runtime.settings import NodeSettings, Settings
from grail_host.serving.access_checks import Callers
from grail_operator import chartering, emulated
from grail_operator.afresh import start_afresh
from grail_operator.board import Known
from grail_operator.chartering import FounderInputs
from grail_operator.exchange import Exchange
from grail_operator.folder import Folder

MAX_SETTINGS = 1_000_000


@dataclass(frozen=True)
class Start:
    """What `run` is told.

    - `network`: needed at the first start only
    - `inputs`: at later starts only its cards count, as the new URLs of members who have moved
    - `settings`: a JSON file with settings of the host that replace the usual ones. On AWS Nitro,
      it names the enclave's sockets, store and key
    - `afresh`: whether the enclave gets an empty store
    """

    network: Charter | Invite | None = None
    inputs: FounderInputs = field(default_factory=FounderInputs)
    settings: Path | None = None
    afresh: bool = False


def _overrides(path: Path | None) -> dict[str, Any]:
    if path is None:
        return {}
    try:
        return msgspec.json.decode(read_file(path, MAX_SETTINGS), type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError) as exc:
        raise InvalidInput(f"settings {path}: {exc}") from exc


def _node(folder: Folder, start: Start) -> tuple[str, str]:
    given = _overrides(start.settings).get("node")
    try:
        node = folder.node_settings() if given is None else msgspec.convert(given, NodeSettings)
    except msgspec.ValidationError as exc:
        raise InvalidInput(f"settings {start.settings}: node: {exc}") from exc
    return node.url, node.cookie


async def prepare(folder: Folder, start: Start, say: Callable[[str], None]) -> Charter:
    """Check the given charter or invite, and store the charter. Raises `GrailError`.

    Nothing changes unless all checks pass. The caller holds the folder's lock.
    """
    last, given = folder.charter(), start.network
    digest = given.charter if isinstance(given, Invite) else given and given.digest
    if last is not None and digest not in (None, last.digest) and not start.afresh:
        raise InvalidInput(
            f"this operator has accepted another charter, {last.fingerprint}",
            hint="if he has no seat there, add --afresh; or name another folder with --home",
        )
    if start.afresh and not folder.choices().emulated:
        raise InvalidInput(
            "--afresh cannot empty the store of an enclave on AWS Nitro",
            hint="make a new folder and a new stack, with a new database",
        )
    shown, known = None, Known()
    if given is not None and (last is None or digest != last.digest):
        if isinstance(given, Charter):
            shown = chartering.check_charter(folder, given, start.inputs)
        else:
            node, progress = _node(folder, start), start.inputs.progress
            shown, known = await chartering.check_invite(folder, given, node, progress=progress)
    stays = shown is None
    if start.afresh and (aside := await start_afresh(folder, _node(folder, start), stays=stays)):
        say(f"the enclave's earlier store is now in {aside}")
    if shown is not None:
        known.keep(folder)
        chartering.keep(folder, shown)
        say(str(shown))
    return folder.accepted()


async def _checked(folder: Folder, start: Start, say: Callable[[str], None]) -> Charter:
    charter = await prepare(folder, start, say)
    async with Node(*_node(folder, start)) as node:
        await chartering.check_chain(node, charter)
    return charter


def _settings(folder: Folder, charter: Charter) -> dict[str, Any]:
    choices = folder.choices()
    write_private(folder / "configuration.json", charter.configuration.encode())
    write_private(folder / "zkbtc.bundle", charter.bundles[0])
    return {
        "port": choices.port,
        "token": "",
        "node": choices.node,
        "configuration": str(folder / "configuration.json"),
        "bundles": [str(folder / "zkbtc.bundle")],
        **{name: str(private_folder(folder / name)) for name in ("journal", "apps", "files")},
        "public": {
            "url": folder.card().url,
            "address": choices.address,
            "key": str(folder / "tls.key"),
            "certificate": str(folder / "tls.pem"),
        },
    }


def check_certificate(folder: Folder, settings: Settings) -> None:
    """Raise `InvalidInput` if the host would show another certificate than that on its card."""
    public = settings.public
    if public is None or not public.key:  # a proxy shows the certificate
        return
    if read_certificate(Path(public.certificate)) != folder.card().certificate:
        raise InvalidInput(
            f"{public.certificate} is not the certificate on this operator's card, so no user and "
            "no peer would accept the host",
            hint="restore the earlier certificate and its key: they never expire. Or run `grail "
            "operator init` again, which puts tls.pem on a new card",
        )


def run(folder: Folder, start: Start, say: Callable[[str], None]) -> None:
    """Run the operator until a signal stops it. Raises `GrailError` if it cannot start."""
    overrides, is_emulated = _overrides(start.settings), folder.choices().emulated
    if not is_emulated and not {"socket", "calls", "store", "key"} <= overrides.keys():
        raise InvalidInput(
            "an operator on AWS Nitro needs the settings socket, calls, store and key",
            hint="name their file with --settings (docs/nitro.md)",
        )
    with folder.running(), contextlib.ExitStack() as stack:
        charter = asyncio.run(_checked(folder, start, say))
        settings, exchange = _settings(folder, charter), Exchange(folder, start.inputs.cards)
        loops: list[Loop] = [exchange.fetch_keys]
        if is_emulated:
            hardware = emulated.Hardware(folder, charter)
            settings |= stack.enter_context(hardware.installed())
            loops.append(hardware.run)
        if isinstance(public := overrides.get("public"), dict):
            overrides["public"] = settings["public"] | public
        folder.keep_json("host.json", settings | overrides)
        used = folder.settings()
        check_certificate(folder, used)
        host = HostProcess(used, folder / "host.json", peers=exchange.peers)
        route = host.api.route(
            notices.ROUTE,
            "The notices of this operator and of the other members.",
            exchange.answer,
            callers=Callers.ANYBODY,
            most=2 * MAX_NOTICE,
        )
        say(f"{folder.card().name} starts. To see what is missing, run: grail operator status")
        loops.append(partial(exchange.run, host.enclave, host.node))
        loops.append(partial(exchange.settle, host.enclave, host.peers, host.host.copier))
        # The server raises the signal that stopped it again. The enclave must be stopped first.
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        if host.serve([route], loops):
            raise Unavailable(
                f"the host could not start at {used.address}, port {used.port}",
                hint="the log above says why. For another port: grail operator init --listen",
            )
