"""Measures the configuration into PCR16, so that attestation documents prove which file is used.

A PCR is a hash register of the security module. The enclave's image has no configuration, so its
hash is the same for all networks. The configuration is measured separately (threat A13). In a
devnet, the launcher measures the file before it starts the enclave. On Nitro, the enclave itself
extends the PCR and then locks it, because documents contain only locked PCRs.
"""

from __future__ import annotations

import hmac

from grail.errors import InvalidInput
from grail.protocol.attestation.pcr import CONFIGURATION, digest, measured
from grail_enclave.system.nsm import Module


def bind(module: Module, configuration: bytes) -> None:
    """Extend PCR16 with this configuration and lock the PCR. If it was locked, only check it.

    Raises `InvalidInput` if PCR16 has the hash of another configuration, and `Unavailable` if the
    module does not answer.
    """
    expected = measured(configuration)
    locked = CONFIGURATION in module.describe().locked
    if locked:
        actual = module.pcr(CONFIGURATION)
    else:
        actual = module.extend(CONFIGURATION, digest(configuration))
    if not hmac.compare_digest(actual, expected):
        raise InvalidInput(
            f"configuration: PCR{CONFIGURATION} of the security module measures another file",
            hint="the file was changed after it was measured: start with the measured file",
        )
    if not locked:
        module.lock(CONFIGURATION)
