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
from grail.storage.private_files import ensure_private_folder, write_private
from grail_host.process import BackgroundLoop, HostProcess
from grail_host.runtime.certificate import read_certificate
from grail_host.runtime.settings import NodeSettings, Settings
from grail_host.serving.access_checks import Callers
from grail_operator import chartering, emulated
from grail_operator.board import Known
from grail_operator.chartering import FounderInputs
from grail_operator.exchange import NoticeExchange
from grail_operator.folder import OperatorFolder
from grail_operator.store_reset import reset_enclave_store

MAX_SETTINGS_BYTES = 1_000_000


@dataclass(frozen=True)
class RunOptions:
    """The options of `grail operator run`.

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


def _read_setting_overrides(path: Path | None) -> dict[str, Any]:
    if path is None:
        return {}
    try:
        return msgspec.json.decode(read_file(path, MAX_SETTINGS_BYTES), type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError) as exc:
        raise InvalidInput(f"settings {path}: {exc}") from exc


def _resolve_node_login(folder: OperatorFolder, options: RunOptions) -> tuple[str, str]:
    override = _read_setting_overrides(options.settings).get("node")
    try:
        node = (
            folder.read_node_settings()
            if override is None
            else msgspec.convert(override, NodeSettings)
        )
    except msgspec.ValidationError as exc:
        raise InvalidInput(f"settings {options.settings}: node: {exc}") from exc
    return node.url, node.cookie


async def accept_charter(
    folder: OperatorFolder, options: RunOptions, notify: Callable[[str], None]
) -> Charter:
    """Check the given charter or invite, and store the charter. Raises `GrailError`.

    Nothing changes unless all checks pass. The caller holds the folder's lock.
    """
    old_charter = folder.read_charter()
    document = options.network
    digest = document.charter if isinstance(document, Invite) else document and document.digest
    if old_charter is not None and digest not in (None, old_charter.digest) and not options.afresh:
        raise InvalidInput(
            f"this operator has accepted another charter, {old_charter.fingerprint}",
            hint="if this operator is not a member of that network, add --afresh; "
            "or specify another folder with --home",
        )
    if options.afresh and not folder.read_config().emulated:
        raise InvalidInput(
            "--afresh cannot empty the store of an enclave on AWS Nitro",
            hint="create a new folder and a new stack, with a new database",
        )
    summary = None
    board_state = Known()
    if document is not None and (old_charter is None or digest != old_charter.digest):
        if isinstance(document, Charter):
            summary = chartering.check_charter(folder, document, options.inputs)
        else:
            node = _resolve_node_login(folder, options)
            progress = options.inputs.progress
            summary, board_state = await chartering.check_invite(
                folder, document, node, progress=progress
            )
    keeps_charter = summary is None
    if options.afresh and (
        backup_folder := await reset_enclave_store(
            folder, _resolve_node_login(folder, options), keeps_charter=keeps_charter
        )
    ):
        notify(f"the enclave's earlier store is now in {backup_folder}")
    if summary is not None:
        board_state.save(folder)
        chartering.save_charter(folder, summary)
        notify(str(summary))
    return folder.require_charter()


async def _accept_charter_and_check_node(
    folder: OperatorFolder, options: RunOptions, notify: Callable[[str], None]
) -> Charter:
    charter = await accept_charter(folder, options, notify)
    async with Node(*_resolve_node_login(folder, options)) as node:
        await chartering.check_node_chain(node, charter)
    return charter


def _prepare_host_settings(folder: OperatorFolder, charter: Charter) -> dict[str, Any]:
    config = folder.read_config()
    write_private(folder / "configuration.json", charter.configuration.encode())
    write_private(folder / "zkbtc.bundle", charter.bundles[0])
    return {
        "port": config.port,
        "token": "",
        "node": config.node,
        "configuration": str(folder / "configuration.json"),
        "bundles": [str(folder / "zkbtc.bundle")],
        **{
            name: str(ensure_private_folder(folder / name)) for name in ("journal", "apps", "files")
        },
        "public": {
            "url": folder.read_card().url,
            "address": config.address,
            "key": str(folder / "tls.key"),
            "certificate": str(folder / "tls.pem"),
        },
    }


def check_certificate(folder: OperatorFolder, settings: Settings) -> None:
    """Raise `InvalidInput` if the host would show another certificate than that on its card."""
    public = settings.public
    if public is None or not public.key:  # a proxy shows the certificate
        return
    if read_certificate(Path(public.certificate)) != folder.read_card().certificate:
        raise InvalidInput(
            f"{public.certificate} is not the certificate on this operator's card, so no user and "
            "no peer would accept the host",
            hint="restore the earlier certificate and its key: they never expire. Or run `grail "
            f"operator init{folder.home_option}` again, which puts tls.pem on a new card",
        )


def run_operator(
    folder: OperatorFolder, options: RunOptions, notify: Callable[[str], None]
) -> None:
    """Run the operator until a signal stops it. Raises `GrailError` if it cannot start."""
    overrides = _read_setting_overrides(options.settings)
    is_emulated = folder.read_config().emulated
    if not is_emulated and not {"socket", "calls", "store", "key"} <= overrides.keys():
        raise InvalidInput(
            "an operator on AWS Nitro needs the settings socket, calls, store and key",
            hint="specify their file with --settings (docs/how-to/aws-nitro.md)",
        )
    with folder.hold_lock(), contextlib.ExitStack() as stack:
        charter = asyncio.run(_accept_charter_and_check_node(folder, options, notify))
        settings, exchange = (
            _prepare_host_settings(folder, charter),
            NoticeExchange(folder, options.inputs.cards),
        )
        loops: list[BackgroundLoop] = [exchange.fetch_keys]
        if is_emulated:
            hardware = emulated.EmulatedHardware(folder, charter)
            settings |= stack.enter_context(hardware.prepare_devices())
            loops.append(hardware.run)
        if isinstance(public := overrides.get("public"), dict):
            overrides["public"] = settings["public"] | public
        folder.save_json("host.json", settings | overrides)
        host_settings = folder.read_host_settings()
        check_certificate(folder, host_settings)
        host = HostProcess(host_settings, folder / "host.json", peers=exchange.peers)
        endpoint = host.api.make_cbor_endpoint(
            notices.ROUTE,
            "The notices of this operator and of the other members.",
            exchange.handle_notices_request,
            callers=Callers.ANYBODY,
            max_bytes=2 * MAX_NOTICE,
        )
        notify(
            f"{folder.read_card().name} is starting. To see what is missing, run: "
            f"grail operator status{folder.home_option}"
        )
        loops.append(partial(exchange.run, host.enclave, host.node))
        loops.append(partial(exchange.watch_takeover, host.enclave, host.peers, host.host.copier))
        # The server raises the signal that stopped it again. The enclave must be stopped first.
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        if host.serve([endpoint], loops):
            raise Unavailable(
                f"the host could not start at {host_settings.address}, port {host_settings.port}",
                hint="the log above says why. For another port: "
                f"grail operator init --listen PORT{folder.home_option}",
            )
