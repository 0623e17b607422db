"""What enclaves seal is nowhere else: the test opens their stores by the files of the key service."""

from __future__ import annotations

import base64
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from adversaries.written_secrets import forms

from grail.codec import decode
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.devnet import Devnet
from grail_enclave.group.group_key import SHARES
from grail_enclave.sealed.sealed_start import IDENTITY, _build_kms_context
from grail_enclave.sealed.sealing import KEY, MAX_SEALED, SealedKey, Sealing
from grail_host.storage.record_store import open_store

pytestmark = [pytest.mark.devnet, pytest.mark.usefixtures("state")]


def sealed(net: Devnet, operator: str) -> tuple[bytes, dict[bytes, bytes]]:
    """The data key of an operator's store, and its records."""
    store = open_store(str(net.folder.get_store_path(operator)), durable=False)
    rows = dict(store.read_page(b"", MAX_SEALED))
    store.close()
    network, known = net.configuration.network.id, SealedKey.parse(rows[KEY])
    asked = {
        "CiphertextBlob": base64.b64encode(known.wrapped),
        "EncryptionContext": _build_kms_context(network, known.operator),
    }
    (key,) = KmsKey.load_operator_keys(net.folder.kms, operator)
    data_key = base64.b64decode(key._decrypt_data_key(asked, None)["Plaintext"])
    return data_key, Sealing(network, known.operator, data_key).decrypt_rows(rows.items())


def secrets_of(net: Devnet, operator: str) -> Iterator[bytes]:
    """What only an enclave may have: its key, its shares of the group's key, its store's key."""
    data_key, records = sealed(net, operator)
    yield data_key
    yield records[IDENTITY]
    for name, raw in records.items():
        if name.startswith(SHARES):
            _terms, shares = decode(raw)
            yield from (secret for _seat, secret, _group in shares)


def where(net: Devnet, secrets: list[bytes]) -> set[str]:
    """The files, arguments and environments in which one of them stands, in any form."""
    wanted = [form for secret in secrets for form in forms(secret)]
    builds = {path for build in net.folder.builds for path in build.rglob("*")}
    files = [path for path in net.folder.path.rglob("*") if path.is_file() and path not in builds]
    for process in net.processes():
        files += [Path(f"/proc/{process.pid}") / name for name in ("cmdline", "environ")]
    found = set()
    for path in files:
        with suppress(FileNotFoundError):  # the node's own files come and go
            raw = path.read_bytes()
            if any(form in raw for form in wanted):
                found.add(path.name)
    return found


def test_A15_D10_no_secret_of_an_enclave_is_in_clear_in_what_a_devnet_leaves(
    devnet: Devnet,
) -> None:
    secrets = [*secrets_of(devnet, "operator-01"), *secrets_of(devnet, "operator-02")]
    assert len(set(secrets)) == len(secrets) >= 6
    assert {len(secret) for secret in secrets} == {32}
    planted = devnet.folder.path / "logs" / "planted"
    planted.write_text(f"the key is {secrets[1].hex()}")
    assert where(devnet, secrets) == {"planted"}
    planted.unlink()
