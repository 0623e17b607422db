"""Emulated security modules, which sign attestation documents, for enclaves in this process.

PCR0 is a hash of the source files of `grail_enclave`. There is no image, so PCR1 and PCR2 are
placeholders. The modules are for testing how enclaves use documents, links and heartbeats.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from importlib.resources import files
from pathlib import Path

from grail.protocol.attestation import pcr
from grail.protocol.attestation.root import Root
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import Configuration
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_enclave.system.nsm import Module


def read_enclave_sources() -> dict[str, bytes]:
    """Return the source files of `grail_enclave`, by their paths in a devnet's image."""
    package = Path(str(files("grail_enclave")))
    return {
        f"app/{file.relative_to(package.parent).as_posix()}": file.read_bytes()
        for file in package.rglob("*.py")
    }


def measure_sources(sources: Mapping[str, bytes]) -> bytes:
    """Return PCR0 for these files. It covers the path and the content of each."""
    entries = (
        name.encode() + b"\0" + hashlib.sha384(content).digest()
        for name, content in sorted(sources.items())
    )
    return pcr.measured(b"".join(entries))


IMAGE = (measure_sources(read_enclave_sources()), b"\x02" * 48, b"\x03" * 48)
"""PCR0, PCR1 and PCR2 of the only build that a local network accepts."""


@dataclass(frozen=True)
class Attestation:
    """The certificate authority of all security modules in a network."""

    authority: Authority = field(default_factory=lambda: Authority.generate(datetime.now(UTC)))

    def terms(self) -> Attesting:
        """Return the settings by which enclaves check each other's documents."""
        return Attesting(Root.from_pem(self.authority.root_pem).sha256, (IMAGE,))

    def module(self, configuration: Configuration, pcr0: bytes = IMAGE[0]) -> Module:
        """Return the security module of an enclave with this configuration and measurement."""
        pcrs = dict(enumerate(IMAGE))
        pcrs[0] = pcr0
        pcrs[pcr.CONFIGURATION] = pcr.measured(configuration.to_json().encode())
        return Module(EmulatedModule.generate(self.authority, pcrs).answer)
