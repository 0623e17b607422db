"""The sealed store of an attested local operator.

The enclave's own code seals and opens the records, with a data key from the emulated key service.
Only the host is replaced: it keeps the encrypted rows in memory.
"""

from __future__ import annotations

import socket
from datetime import UTC, datetime
from typing import Any

from grail.errors import Unavailable
from grail.protocol.requests.configuration import Configuration
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.aws.kms_service import InProcessKms
from grail_devnet.local.attestation import IMAGE, Attestation
from grail_devnet.local.enclave_store import EnclaveInputs, RowChanges, Rows, apply_changes
from grail_enclave.sealed.sealed_start import Start, started
from grail_enclave.state.records import Records
from grail_enclave.system import host_calls


class SealedStore:
    """Encrypted records that only an enclave with the network's measurement can open."""

    def __init__(
        self, name: str, secret: bytes, configuration: Configuration, attestation: Attestation
    ) -> None:
        self.rows: dict[bytes, bytes] = {}
        self._configuration = configuration
        self._attestation = attestation
        self._module = attestation.module(configuration)
        self._host = _InProcessHost(self.rows, name, attestation)
        self._first_secret: bytes | None = secret
        self._start: Start | None = None

    async def open(self, pcr0: bytes | None = None) -> EnclaveInputs:
        """Unseal the key and the records for a new enclave. `pcr0` replaces its measurement.

        Raises `Unavailable` if the key service rejects it, and `DecodeError` for changed rows.
        """
        module = self._module
        if pcr0 is not None:
            module = self._attestation.module(self._configuration, pcr0)
        start = await started(self._host, self._configuration, module, self._take_first_secret)
        self._start = start
        # Snapshots copy an enclave with its records, so it cannot share them with the writer.
        records = Records(dict(start.records.items()))
        return EnclaveInputs(start.key, records, start.restored, module)

    def _take_first_secret(self) -> bytes:
        """Return the operator's secret key once. From then on, only the sealed rows have it."""
        secret = self._first_secret
        if secret is None:
            raise Unavailable(
                "the sealed store is empty, so the operator's key is lost",
                hint="revert to a snapshot, or start a new network",
            )
        self._first_secret = None
        return secret

    async def write(self, changes: RowChanges) -> None:
        """Seal and store the records that the running enclave has changed."""
        assert self._start is not None
        for name, value in changes.items():
            if value is None:
                self._start.records.delete(name)
            else:
                self._start.records.put(name, value)
        await self._start.keeper.keep()

    async def restore(self, rows: Rows) -> None:
        """Replace all rows with those of a snapshot."""
        if rows == self.rows:
            return
        self.rows.clear()
        self.rows.update(rows)
        await self.open()  # the writer keeps a checksum of all rows, which is now outdated


class _InProcessHost(host_calls.HostClient):
    """Answers an enclave's calls for storage and for the key service, without a socket."""

    def __init__(self, rows: dict[bytes, bytes], name: str, attestation: Attestation) -> None:
        self._rows = rows
        self._staged: dict[bytes, bytes | None] = {}
        self._kms_key = KmsKey.generate(name, [IMAGE[0].hex()])
        self._kms = InProcessKms(attestation.authority, self._kms_key)
        self._root_pem = attestation.authority.root_pem.decode()

    async def ask(self, kind: str, body: Any = None) -> Any:
        """Answer one of the calls that `host_calls` defines."""
        match kind:
            case host_calls.ACCESS:
                return self._build_key_access().fields()
            case host_calls.OPEN:
                return 0  # a local operator never has two enclaves, so none needs to be fenced off
            case host_calls.READ:
                return [[name, value] for name, value in sorted(self._rows.items()) if name > body]
            case host_calls.WRITE:
                _opening, changes = body
                apply_changes(self._rows, dict(changes))
            case host_calls.STAGE:
                _opening, _is_first, changes = body
                self._staged.update(changes)
            case host_calls.COMMIT:
                apply_changes(self._rows, self._staged)
                self._staged.clear()
            case _:
                raise Unavailable(f"host: unknown call {kind!r}")
        return None

    def _build_key_access(self) -> host_calls.KeyAccess:
        key = self._kms_key
        date = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
        return host_calls.KeyAccess(key.arn, key.identity, key.secret, "", date, self._root_pem)

    def tunnel(self, arn: str, seconds: float) -> socket.socket:  # noqa: ARG002 -- there is one key
        """Return a connection to the key service."""
        return self._kms.connect(seconds)
