"""An enclave in this process, measured with one changed file, that tries to join the operators."""

from __future__ import annotations

from dataclasses import replace

from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput
from grail.protocol.requests.configuration import Configuration
from grail_devnet.local.attestation import Attestation, measure_sources, read_enclave_sources
from grail_devnet.local.operators import EnclaveHere, EnclavesHere, LocalOperator
from grail_devnet.network.impostor_link import ADDED_LINE, CHANGED, TurnedAway, dial_as_impostor
from grail_enclave.enclave import Enclave


async def run_impostor(
    attestation: Attestation, configuration: Configuration, operator: LocalOperator, changed: str
) -> TurnedAway:
    """Measure the code with a comment added to the file `changed`, and let it dial an operator."""
    sources = read_enclave_sources()
    if changed not in sources:
        raise InvalidInput(
            f"got {changed!r:.80}, expected a source file of the enclave",
            hint=f"for example: {CHANGED}",
        )
    sources[changed] += ADDED_LINE
    pcr0 = measure_sources(sources)
    module = attestation.module(configuration, pcr0)
    enclave = Enclave(configuration, KeyPair.generate(), module=module)
    impostor = replace(operator, line=EnclaveHere(enclave))
    return await dial_as_impostor(EnclavesHere([impostor, operator]), operator.name, changed, pcr0)
