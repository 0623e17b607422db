"""Where a local operator keeps its key and its votes while its enclave is down."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput
from grail_enclave.state.records import Records

if TYPE_CHECKING:
    from grail_enclave.system.nsm import Module

Rows = Mapping[bytes, bytes]
RowChanges = Mapping[bytes, bytes | None]
"""New values by name. None deletes a row."""


@dataclass(frozen=True)
class EnclaveInputs:
    """What an enclave starts with. `restored` says whether an earlier enclave had the key."""

    key: KeyPair
    records: Records
    restored: bool
    module: Module | None = None


class EnclaveStore(Protocol):
    """The records of one operator."""

    rows: dict[bytes, bytes]
    """The records as they are stored."""

    async def open(self, pcr0: bytes | None = None) -> EnclaveInputs:
        """Load the key and the records for a new enclave. `pcr0` replaces its measurement."""

    async def write(self, changes: RowChanges) -> None:
        """Store the records that the running enclave has changed."""

    async def restore(self, rows: Rows) -> None:
        """Replace all rows with those of a snapshot."""


class UnsealedStore:
    """Keeps the key and the records in memory, unencrypted: sealing needs attestation."""

    def __init__(self, secret: bytes) -> None:
        self.rows: dict[bytes, bytes] = {}
        self._key = KeyPair(secret)

    async def open(self, pcr0: bytes | None = None) -> EnclaveInputs:
        """Load the key and the records for a new enclave. Raises `InvalidInput` for a `pcr0`."""
        if pcr0 is not None:
            raise InvalidInput(
                "got pcr0, but the enclaves of this network have no measurement",
                hint="use grail.local(attested=True)",
            )
        return EnclaveInputs(self._key, Records(self.rows), restored=bool(self.rows))

    async def write(self, changes: RowChanges) -> None:
        """Store the records that the running enclave has changed."""
        apply_changes(self.rows, changes)

    async def restore(self, rows: Rows) -> None:
        """Replace all rows with those of a snapshot."""
        self.rows = dict(rows)


def apply_changes(rows: dict[bytes, bytes], changes: RowChanges) -> None:
    """Write and delete rows in place."""
    for name, value in changes.items():
        if value is None:
            rows.pop(name, None)
        else:
            rows[name] = value
