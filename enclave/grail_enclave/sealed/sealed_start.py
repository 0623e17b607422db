"""Starts an enclave with the key and the records in its operator's encrypted store.

The order of these steps matters:

- This process takes over the store, so that no earlier process can write to it any more.
- It decrypts the records, with the help of the KMS key (a key at the key service) that they name.
- It asks which KMS key to use now, and checks that only accepted enclave builds can use that key.
- If the two KMS keys differ, it encrypts all records again, under the new key.

So an operator can move to the next build with a new KMS key, whose policy names both builds.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from grail.codec import encode
from grail.crypto.schnorr import KeyPair
from grail.errors import DecodeError, InvalidInput
from grail.protocol.attestation.root import Root
from grail.protocol.links.identity import Attestor
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import Configuration
from grail.protocol.roster.state import RosterState
from grail.types import XOnlyKey
from grail.wire import U64, read
from grail_enclave.group.attested_peers import TEXT
from grail_enclave.group.group_key import SHARES
from grail_enclave.group.membership import ROSTERS
from grail_enclave.kms.key_service import KeyService, new_recipient
from grail_enclave.sealed.record_writer import Keeper
from grail_enclave.sealed.sealing import FORMAT, KEY, SealedKey, Sealing
from grail_enclave.state.records import Records
from grail_enclave.system.host_calls import ACCESS, OPEN, READ, HostClient, KeyAccess, Rows
from grail_enclave.system.nsm import Module

IDENTITY: Final = b"identity"
"""Name of the record with the operator's secret key."""

MAX_STORED: Final = 1 << 30
"""Maximum number of bytes in a store. An enclave needs far less."""


@dataclass(frozen=True)
class Start:
    """What an enclave starts with.

    - `restored`: whether the key comes from an earlier process that had a seat among the operators.
    - `opening`: the number that the store gave to this process. Processes with other numbers cannot
      write to the store.
    """

    key: KeyPair
    records: Records
    keeper: Keeper
    restored: bool
    opening: int


async def started(
    line: HostClient, configuration: Configuration, module: Module, draw: Callable[[], bytes]
) -> Start:
    """Open the store, or begin a new one. `draw` generates a new operator's secret key.

    A stored key that never had a seat is replaced, because the members admit a newcomer only with a
    key that its running process generated. Raises `Unavailable`, `InvalidInput` or `DecodeError`.
    """
    attesting = configuration.attesting
    if attesting is None:
        raise InvalidInput(
            "configuration: records are stored only in a network where enclaves are attested"
        )
    network, root = configuration.network.id, Root(attesting.root)
    access = KeyAccess.from_fields(await line.ask(ACCESS, None))
    recipient = new_recipient()
    with KeyService(access, root, line.tunnel, recipient):
        pass  # reach the key service before taking over the store
    opening = read(U64, await line.ask(OPEN), "opening")
    rows = await _read_all_rows(line)
    sealed_key = SealedKey.parse(rows[KEY]) if KEY in rows else None
    restored = None
    if sealed_key is not None:
        old_access = KeyAccess.from_fields(await line.ask(ACCESS, sealed_key.arn))
        with KeyService(old_access, root, line.tunnel, recipient) as service:
            restored = _decrypt_store(rows, network, sealed_key, service, module)
    if restored is None:
        secret = draw()
        key, records = KeyPair(secret), Records()
        records.put(IDENTITY, secret)
    else:
        key, records, sealing = restored
    unsealed: dict[bytes, bytes | None] = {}
    with KeyService(access, root, line.tunnel, recipient) as service:
        service.check(_get_accepted_pcr0s(records, attesting) | {module.pcr(0).hex()})
        if restored is None or sealed_key is None or access.arn != sealed_key.arn:
            data_key, wrapped = service.generate_data_key(
                module, _build_kms_context(network, key.public)
            )
            sealing = Sealing(network, key.public, data_key)
            records.store_again()
            unsealed = dict.fromkeys(rows)
            unsealed[KEY] = encode(SealedKey(FORMAT, key.public, wrapped, access.arn).fields())
    records.count_start()
    writer = Keeper(line, opening, records, sealing, unsealed)
    await writer.keep()
    return Start(key, records, writer, restored is not None, opening)


def _get_accepted_pcr0s(records: Records, attesting: Attesting) -> set[str]:
    """Return the hash (PCR0) of each build that the newest stored list of operators accepts.

    Only these builds and the running build may use the KMS key. This shuts out other builds that
    only this operator chose, or that the quorum no longer accepts (threats K6 and K12).
    """
    text = records.get(TEXT)
    images = attesting.images if text is None else RosterState.parse(text).images
    return {image[0].hex() for image in images}


def _decrypt_store(
    rows: Mapping[bytes, bytes],
    network: bytes,
    sealed_key: SealedKey,
    service: KeyService,
    module: Attestor,
) -> tuple[KeyPair, Records, Sealing] | None:
    """Decrypt the stored key and records. Returns None if the key never had a seat."""
    data_key = service.unwrap_data_key(
        module, sealed_key.wrapped, _build_kms_context(network, sealed_key.operator)
    )
    sealing = Sealing(network, sealed_key.operator, data_key)
    records = Records(sealing.decrypt_rows(rows.items()))
    if not (records.items(SHARES) or records.items(ROSTERS)):
        return None
    key = KeyPair(records.get(IDENTITY) or b"")
    if key.public != sealed_key.operator:
        raise DecodeError("the sealed store: the stored key is another operator's")
    return key, records, sealing


async def _read_all_rows(host: HostClient) -> dict[bytes, bytes]:
    rows: dict[bytes, bytes] = {}
    size, after = 0, b""
    while page := read(Rows, await host.ask(READ, after), "records"):
        size += sum(len(name) + len(value) for name, value in page)
        if page[-1][0] <= after or size > MAX_STORED:
            raise DecodeError(
                f"the host's store: the records are not sorted, or exceed {MAX_STORED} bytes"
            )
        rows.update(page)
        after = page[-1][0]
    return rows


def _build_kms_context(network: bytes, operator: XOnlyKey) -> dict[str, str]:
    """Return the encryption context of a data key. The key service logs it unencrypted."""
    return {"grail:network": network.hex(), "grail:operator": str(operator)}
