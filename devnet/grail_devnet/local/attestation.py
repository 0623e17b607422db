"""Emulated security modules, which sign attestation documents, for enclaves in this process.

No files are hashed here: all enclaves attest to the same invented build. The modules are for
testing how enclaves use attestation documents, links and heartbeats.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, datetime

from grail.protocol.attestation import pcr
from grail.protocol.attestation.root import Root
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import Configuration
from grail_devnet.aws.nsm_authority import Authority
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_enclave.system.nsm import Module

IMAGE = (b"\x01" * 48, b"\x02" * 48, b"\x03" * 48)
"""PCR0, PCR1 and PCR2 of the only build that a local network accepts."""


@dataclass(frozen=True)
class Attestation:
    """The certificate authority of all security modules in a network."""

    authority: Authority = field(default_factory=lambda: Authority.draw(datetime.now(UTC)))

    def terms(self) -> Attesting:
        """Return the settings by which enclaves check each other's documents."""
        return Attesting(Root.from_pem(self.authority.root_pem).sha256, (IMAGE,))

    def module(self, configuration: Configuration, pcr0: bytes = IMAGE[0]) -> Module:
        """Return the security module of an enclave with this configuration and measurement."""
        pcrs = dict(enumerate(IMAGE))
        pcrs[0] = pcr0
        pcrs[pcr.CONFIGURATION] = pcr.measured(configuration.to_json().encode())
        return Module(EmulatedModule.draw(self.authority, pcrs).answer)
