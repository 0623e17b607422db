"""Writes the settings of the operators' hosts, which `grail_host.runtime.settings` reads."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

from grail.storage.network_file import NetworkFile
from grail.storage.private_files import write_private
from grail_devnet.aws import kms_service as key_service
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.bootstrap.zones import name_replicas
from grail_devnet.network.state import StateFolder

Peers = Sequence[Mapping[str, str]]


def write_settings(
    folder: StateFolder,
    name: str,
    zones: Sequence[str],
    url: str,
    *,
    token: str,
    node: tuple[str, Path],
    peers: Peers,
) -> None:
    """Write the settings of an operator's hosts. The operator has a host in each of its zones.

    All hosts of the operator use the same `url`. `token` is the token that wallets send. `node` is
    the URL of the Bitcoin node, and the path of the node's cookie.
    """

    def build_key_settings(key: KmsKey) -> dict[str, str]:
        return {
            "arn": key.arn,
            "credentials": str(folder.get_credentials_path(name)),
            "server": key_service.read_address(folder.kms),
            "root": str(folder.root),
        }

    *earlier_keys, key = KmsKey.load_operator_keys(folder.kms, name)
    for zone, machine in name_replicas(name, zones).items():
        settings = {
            "socket": str(folder.get_socket_path(machine)),
            "port": int(url.rpartition(":")[2]),
            "token": token,
            "tokens": [folder.hosts_token()],
            "node": {"url": node[0], "cookie": str(node[1])},
            "configuration": str(folder.configuration),
            "peers": peers,
            "journal": str(folder.journal(machine)),
            "bundles": [str(folder.bundle)],
            "cut": str(folder.cut(name)),
            "apps": str(folder.apps(machine)),
            "files": str(folder.files),
            "calls": str(folder.calls(machine)),
            "store": str(folder.get_store_path(name)),
            "key": build_key_settings(key),
            "earlier_keys": [build_key_settings(old_key) for old_key in earlier_keys],
            "zone": zone if len(zones) > 1 else "",
        }
        write_private(folder.host(machine), json.dumps(settings, indent=1).encode())


def tell_hosts(file: NetworkFile) -> None:
    """Write the addresses and enclave keys of all operators into the settings of all hosts.

    With these keys, no operator can pretend to be another operator.
    """
    folder = StateFolder(file.folder)
    peer_token = folder.hosts_token()
    peers = [{"url": o.url, "token": peer_token, "key": str(o.key)} for o in file.operators]
    for operator in file.operators:
        write_settings(
            folder,
            operator.name,
            operator.zones,
            operator.url,
            token=file.token,
            node=(file.node_url, file.node_cookie),
            peers=peers,
        )
