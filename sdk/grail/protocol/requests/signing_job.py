"""Reads a signing request for the client: what the operators vote on, and what they sign.

Everything is computed from the bytes of the request. The quorum signs the inputs that have no
witness. For each of these inputs, the PSBT has the taproot internal key, which is the operators'
common key, and the Merkle root of the script tree.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from grail.bitcoin.network import Network
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.script import p2tr
from grail.bitcoin.taproot import tweak
from grail.bitcoin.tx import Tx, sighashes
from grail.crypto import schnorr
from grail.errors import Incorrect, InvalidInput, TooLarge
from grail.protocol.charms import spell
from grail.protocol.charms.user_signatures import check_consents
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.rounds.certificates import Proposal, family
from grail.protocol.rounds.messages import MAX_OUTPOINTS
from grail.types import Txid, TxOut


@dataclass(frozen=True)
class SigningJob:
    """A signing request, as the client that collects the signatures needs it.

    - `tx`: the transaction with the users' witnesses.
    - `roots`: for each input that the quorum signs, the Merkle root of the output that it spends.
    """

    proposal: Proposal
    tx: Tx
    prevouts: tuple[TxOut, ...]
    roots: Mapping[int, bytes] = field(repr=False)

    @cached_property
    def digests(self) -> Mapping[int, bytes]:
        """The sighash of each input that the quorum signs (type DEFAULT, key path)."""
        return sighashes(self.tx, self.prevouts, dict.fromkeys(sorted(self.roots)))

    @classmethod
    def read(cls, network: Network, body: bytes) -> SigningJob:
        """Read the bytes of a signing request.

        Raises `DecodeError`, `InvalidInput` or `SpellIncorrect`. Raises `Incorrect` if a user's
        witness is invalid, or if the key and the root of an input do not match the output that it
        spends.
        """
        request = SigningRequest.parse(body)
        psbt = request.read_psbt()
        prevouts = spent_outputs(psbt, request)
        roots = quorum_roots(psbt, prevouts)
        if not roots:
            raise InvalidInput("request: no input is left for the operators to sign")
        tx_spell = spell.parse(psbt.tx)
        proposal = Proposal(
            family(network.id, psbt.tx, len(tx_spell.outs) if tx_spell else len(psbt.tx.outputs)),
            tuple(sorted(psbt.tx.inputs[index].outpoint for index in roots)),
            psbt.tx.txid,
            body,
        )
        # Votes do not cover witnesses. Somebody who forwarded the request may have changed them, so
        # check them here.
        return cls(proposal, witnessed(psbt, prevouts), prevouts, roots)

    def finalised(self, signatures: Mapping[int, bytes]) -> Tx:
        """Return the transaction with the quorum's signatures, which are given by input index."""
        inputs = list(self.tx.inputs)
        for index, signature in signatures.items():
            inputs[index] = replace(inputs[index], witness=(signature,))
        return replace(self.tx, inputs=tuple(inputs))


def quorum_roots(psbt: Psbt, prevouts: Sequence[TxOut]) -> dict[int, bytes]:
    """Return the Merkle root for each input without a witness.

    It is the root of the taproot script tree of the output that the input spends. If the root were
    missing or wrong, the operators' signature would be invalid. Raises `InvalidInput` if a root is
    missing, and `Incorrect` if key and root do not match the output.
    """
    unsigned = [i for i, each in enumerate(psbt.inputs) if not each.final_script_witness]
    if len(unsigned) > MAX_OUTPOINTS:
        raise TooLarge(
            f"request: got {len(unsigned)} inputs without a witness, but operators sign "
            f"{MAX_OUTPOINTS} at most"
        )
    roots = {}
    for index in unsigned:
        key, root = psbt.inputs[index].tap_internal_key, psbt.inputs[index].tap_merkle_root
        if key is None or root is None:
            raise InvalidInput(
                f"request: input {index} has no witness, and no key and Merkle root for the quorum",
                hint="set PSBT_IN_TAP_INTERNAL_KEY and PSBT_IN_TAP_MERKLE_ROOT for each guarded "
                "input",
            )
        if prevouts[index].script != p2tr(schnorr.tweaked_key(key, tweak(key, root))):
            raise Incorrect(
                f"request: input {index}: key and Merkle root do not match the spent output"
            )
        roots[index] = root
    return roots


def witnessed(psbt: Psbt, prevouts: Sequence[TxOut]) -> Tx:
    """Check the PSBT's witnesses as an enclave does, and return the transaction with them.

    Raises `Incorrect` unless each witness is a valid signature of its user.
    """
    tx = psbt.signed_so_far()
    try:
        check_consents(tx, prevouts, [i for i, txin in enumerate(tx.inputs) if txin.witness])
    except Incorrect as exc:
        raise Incorrect(f"a witness is not valid: {exc}") from exc
    return tx


def spent_outputs(psbt: Psbt, request: SigningRequest) -> tuple[TxOut, ...]:
    """Return the output that each input spends, read from its full previous transaction.

    A `witness_utxo` alone is not enough, because no txid covers it. Somebody who forwards a request
    could change the amount in it, and every honest signature would then look false. Raises
    `InvalidInput` if the previous transaction is missing or has another txid, or if the
    `witness_utxo` is another output.
    """
    evidence: dict[Txid, Tx] = {}
    if any(psbt_input.non_witness_utxo is None for psbt_input in psbt.inputs):
        evidence = {item.tx.txid: item.tx for item in request.evidence}
    outputs = []
    for txin, psbt_input in zip(psbt.tx.inputs, psbt.inputs, strict=True):
        outpoint = txin.outpoint
        previous = psbt_input.non_witness_utxo or evidence.get(outpoint.txid)
        if previous is None or previous.txid != outpoint.txid:
            raise InvalidInput(
                f"request: the transaction that made {outpoint} is missing",
                hint="pass the whole transaction as PSBT_IN_NON_WITNESS_UTXO, or in the evidence",
            )
        if outpoint.vout >= len(previous.outputs):
            raise InvalidInput(f"request: {outpoint} does not exist")
        output = previous.outputs[outpoint.vout]
        if psbt_input.witness_utxo not in {None, output}:
            raise InvalidInput(f"request: the witness UTXO given for {outpoint} is not that output")
        outputs.append(output)
    return tuple(outputs)
