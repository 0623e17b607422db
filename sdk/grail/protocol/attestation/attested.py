"""Verifies that an attestation document is genuine. `verifier` checks if its build is accepted.

The cheapest checks run first (threat A18): size and form, the pinned (trusted) root certificate,
the document's signature, and then the signatures of the certificates. Nothing is returned or cached
until all checks have passed (threat A20).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Any, Final

from grail.errors import AttestationInvalid
from grail.protocol.attestation.cose import Signed
from grail.protocol.attestation.document import PCR_BYTES, Document
from grail.protocol.attestation.root import Root

MEASURED: Final = (0, 1, 2)
"""Indexes of the PCRs that every document must have. These are hashes of the image, the kernel with
its boot ramdisk, and the application."""

ISOLATED = "AWS Nitro Enclaves"
EMULATED = "emulated, no isolation"


@dataclass(frozen=True, slots=True)
class Attested(Document):
    """The values of an attestation document that was verified under the pinned root.

    Nobody has checked yet whether the PCRs are those of an accepted build.

    - `chain`: the common names of the certificates, from the root down.
    - `debug`: whether the enclave runs in debug mode. Its console can then be read, and its PCRs
      are zero.
    """

    chain: tuple[str, ...]
    root: Root
    debug: bool

    @property
    def kind(self) -> str:
        """The maker of the document: AWS hardware, or the emulated security module of a devnet."""
        return ISOLATED if self.root.is_aws else EMULATED

    def as_dict(self) -> dict[str, Any]:
        """Return plain values that can be written as JSON. Bytes become hexadecimal text."""
        return {
            "holds": True,
            "kind": self.kind,
            "debug": self.debug,
            "module_id": self.module_id,
            "time": self.time.isoformat(timespec="milliseconds"),
            "timestamp_ms": self.timestamp,
            "root_sha256": self.root.sha256.hex(),
            "chain": list(self.chain),
            "pcrs": {str(index): pcr.hex() for index, pcr in sorted(self.pcrs.items())},
            **{
                name: None if value is None else value.hex()
                for name, value in (
                    ("public_key", self.public_key),
                    ("user_data", self.user_data),
                    ("nonce", self.nonce),
                )
            },
        }

    def __str__(self) -> str:
        mode = "debug mode: PCRs prove nothing, its console can be read" if self.debug else "no"
        zero = bytes(PCR_BYTES)
        lines = [
            "the document is valid at the time that it states",
            f"kind        {self.kind}",
            f"debug       {mode}",
            f"module      {self.module_id}",
            f"time        {self.time:%Y-%m-%d %H:%M:%S} UTC",
            f"root        sha256 {self.root.sha256.hex()}",
            *(f"            {name}" for name in self.chain),
        ]
        for index, pcr in sorted(self.pcrs.items()):
            if index in MEASURED or pcr != zero:
                lines.append(f"{f'PCR{index}':11} {pcr.hex()}")
        for name in ("public_key", "user_data", "nonce"):
            value: bytes | None = getattr(self, name)
            lines.append(f"{name:11} {'none' if value is None else value.hex() or 'empty'}")
        return "\n".join(lines)


def attested(raw: bytes, root: Root, *, allow_debug: bool = False) -> Attested:
    """Verify a document under `root`, for the time that the document states.

    The caller must also check the PCRs, the nonce and `user_data`. `allow_debug` accepts the zero
    PCRs of debug mode: use it only to display a document. Raises `AttestationInvalid`.
    """
    from grail.protocol.attestation.chain import Chain

    signed = Signed.parse(raw)
    document = Document.parse(signed.payload)
    chain = Chain.read(document.cabundle, document.certificate, root)
    signed.check(chain.leaf.key)
    names = chain.check(document.time)
    debug = _is_debug_mode(document.pcrs)
    if debug and not allow_debug:
        raise AttestationInvalid(
            "DebugMode",
            "PCR0, PCR1 or PCR2 is zero: in debug mode the enclave's console can be read",
            got="zeros",
            expected="a measurement",
            hint="start the enclave without --debug-mode, or pass --allow-debug to see the "
            "document anyway",
        )
    values = {each.name: getattr(document, each.name) for each in fields(document)}
    return Attested(**values, chain=names, root=root, debug=debug)


def _is_debug_mode(pcrs: Mapping[int, bytes]) -> bool:
    missing = [index for index in MEASURED if index not in pcrs]
    if missing:
        raise AttestationInvalid(
            "PcrMissing", f"PCR{missing[0]} is not in the document", expected="PCR0, PCR1 and PCR2"
        )
    return any(not any(pcrs[index]) for index in MEASURED)
