"""The attestation document that an enclave makes for any caller's nonce (the frame `attest`).

    nonce      = H("grail/attest/nonce/1", the caller's nonce)
    public_key = null
    user_data  = H("grail/attestation/challenge/1", NET || configuration digest || Schnorr key)

The caller chooses none of the three fields, and both tags serve this purpose alone. So the document
passes for no link, no sealing key, no reader of the keystore and no call of a key service.
"""

from __future__ import annotations

from typing import Final

from grail.crypto.schnorr import tagged_hash
from grail.errors import AttestationInvalid
from grail.protocol.attestation.attested import Attested
from grail.protocol.attestation.user_data import Claim
from grail.protocol.attestation.verifier import Policy, answered

NONCE: Final = "grail/attest/nonce/1"
CHALLENGE: Final = "grail/attestation/challenge/1"


def document_fields(nonce: bytes, claim: Claim) -> tuple[bytes, None, bytes]:
    """Return the `nonce`, `public_key` and `user_data` of the document for a caller's nonce."""
    identity = claim.network + claim.configuration + bytes(claim.key)
    return tagged_hash(NONCE, nonce), None, tagged_hash(CHALLENGE, identity)


def verified(raw: bytes, nonce: bytes, policy: Policy, claim: Claim) -> Attested:
    """Verify an enclave's answer to the frame `attest`. Raises `AttestationInvalid`.

    The caller must have drawn `nonce` at random, and must not use it again.
    """
    tagged, _, expected = document_fields(nonce, claim)
    document = answered(raw, tagged, policy)
    if document.user_data != expected:
        raise AttestationInvalid(
            "CommitmentWrong",
            "user_data commits to another key, configuration, network or purpose",
            got="null" if document.user_data is None else document.user_data[:32].hex(),
            expected=expected.hex(),
            hint="the host has passed on the document of another enclave",
        )
    return document
