"""Uploads an app's proving keys to the operators' hosts, from which other wallets fetch them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import anyio

from grail.contract.circuits.keys.key_file import get_zkey_hashes
from grail.display import Cell, Table
from grail.display.progress import show_transfer_progress
from grail.errors import GrailError
from grail.payments.session import Session
from grail.protocol.charms.bundle import Bundle
from grail.protocol.requests import apps
from grail.quorum import files
from grail.quorum.app_uploads import upload_app
from grail.quorum.transport import HostTransport
from grail.types import Txid

HAS_KEYS = "has the keys"


@dataclass(frozen=True, repr=False)
class SentKeys(Table):
    """What each operator's host did with an app's keys. `hosts` has each result or error."""

    app: str
    hosts: Mapping[str, str]

    @property
    def kept(self) -> int:
        """The number of hosts that have all keys."""
        return sum(result == HAS_KEYS for result in self.hosts.values())

    @property
    def faults(self) -> str:
        """The hosts that lack a key, each with the reason, as one line."""
        return "; ".join(
            f"{name}: {result}" for name, result in self.hosts.items() if result != HAS_KEYS
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values, ready for JSON."""
        return {"app": self.app, "kept": self.kept, "hosts": dict(self.hosts)}

    def _title(self) -> str:
        return f"{self.kept} of {len(self.hosts)} hosts have the proving keys of {self.app}"

    def _head(self) -> Sequence[str]:
        return ("operator", "result")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return list(self.hosts.items())


async def upload_keys(
    session: Session,
    name: str,
    bundle: Bundle,
    txid: Txid,
    zkeys: Mapping[str, bytes],
    *,
    show_progress: bool,
) -> SentKeys:
    """Upload the keys that each host lacks. `txid` names the app. Hosts' errors are returned."""
    keys = session.context().roster.keys
    hosts = session.open_transport(keys)
    results = dict[int, str]()
    by_hash = {digest: zkeys[action] for action, digest in get_zkey_hashes(bundle).items()}
    app_request = apps.keep(
        txid, bundle.serialize(), session.known_apps.get_description(bundle.vk) or b""
    )
    bytes_sent, total = 0, len(keys) * sum(map(len, by_hash.values()))

    def report_progress(size: int) -> None:
        nonlocal bytes_sent
        bytes_sent += size
        progress(bytes_sent, total)

    async def upload_to_host(host: int) -> None:
        try:
            await upload_app(hosts, host, app_request)
            await _upload_missing_keys(hosts, host, bundle.vk, by_hash, report_progress)
            results[host] = HAS_KEYS
        except GrailError as exc:
            results[host] = str(exc)
        except TimeoutError:
            results[host] = "no answer in time"

    with show_transfer_progress(
        f"uploading the proving keys of {name}", visible=show_progress
    ) as progress:
        async with anyio.create_task_group() as group:
            for host in range(len(keys)):
                group.start_soon(upload_to_host, host)
    return SentKeys(
        name,
        {session.file.get_operator_name(key): results[index] for index, key in enumerate(keys)},
    )


async def _upload_missing_keys(
    hosts: HostTransport,
    host: int,
    vk: bytes,
    by_hash: Mapping[bytes, bytes],
    on_progress: Callable[[int], None],
) -> None:
    for digest, raw in by_hash.items():
        if await files.has_file(digest, hosts, host):
            on_progress(len(raw))
        else:
            await files.upload_proving_key(vk, raw, hosts, host, on_progress)
