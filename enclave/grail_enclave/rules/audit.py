"""Checks whole histories, and raises an alarm if a quorum signed an incorrect transaction.

When an enclave checks a signing request, it trusts earlier transactions that a quorum signed, and
skips their ancestors. Later, its host sends it these ancestors, and the enclave checks each of them
(docs/internals/protocol.md, section 11). If a quorum signed an incorrect transaction, the signers'
enclaves are broken, or their keys are stolen. This enclave then signs nothing but a change of the
roster (list of operators), which the operators need to move to a mended build.
"""

from __future__ import annotations

from typing import Final

from grail.errors import Refused
from grail.protocol.charms.rules import CheckedTx
from grail.protocol.requests.evidence import HistoryPart, SigningRequest
from grail.types import OutPoint, Txid
from grail_enclave.rules.history import History
from grail_enclave.state.records import Records
from grail_enclave.state.trusted_chain import TrustedState

ALARM: Final = b"alarm"
"""Name of the stored record with the txid of the transaction that caused the alarm."""


class Audit:
    """Checks histories in full.

    `alarm` is the first transaction that was found incorrect although a quorum signed it. It is
    stored in the enclave's records, so that no host can clear the alarm by a restart. It lasts
    as long as the operator's key.
    """

    def __init__(self, records: Records) -> None:
        self._records = records
        stored = records.get(ALARM)
        self.alarm = None if stored is None else Txid(stored)

    def check(self, part: HistoryPart, trusted: TrustedState) -> int:
        """Check the transactions that come with a Merkle proof, and return their number.

        The results are cached for later calls and requests. Raises `Refused` HistoryMissing,
        HistoryInvalid, NotConfirmed or PrevoutMismatch. Results from before the error are kept. If
        a quorum signed an incorrect transaction, nothing is raised, and the alarm is set.
        """
        history = History.of_part(part, trusted, anchored=False)
        try:
            history.resolve(part.judged)
        except Refused:
            if not history.contradicted:
                raise
        if self.alarm is None and history.contradicted:
            self.alarm = history.contradicted[0]
            self._records.put(ALARM, bytes(self.alarm))
        return sum(txid in history.judged for txid in part.judged)

    def check_request(self, request: SigningRequest, nft: OutPoint | None) -> None:
        """After an alarm, raise `Refused` AnchorContradicted unless the request spends `nft`.

        `nft` is the outpoint of the Grail NFT, the coin that holds the roster.
        """
        if self.alarm is not None and nft not in [
            i.outpoint for i in request.read_psbt().tx.inputs
        ]:
            self.require_no_alarm()

    def check_effects(self, checked: CheckedTx) -> None:
        """After an alarm, raise `Refused` AnchorContradicted unless only the roster changes.

        The transaction may spend no other guarded coin, and no other token or state. Those could
        come from the incorrect transaction, and the quorum's signature would vouch for them.
        """
        charm_count = sum(len(prevout.charms) for prevout in checked.prevouts)
        if checked.named is None or len(checked.quorum_inputs) != 1 or charm_count != 1:
            self.require_no_alarm()

    def require_no_alarm(self) -> None:
        """Raise `Refused` AnchorContradicted if there is an alarm."""
        if self.alarm is not None:
            raise Refused(
                "AnchorContradicted",
                "a full check found that a quorum signed an incorrect transaction",
                got=str(self.alarm),
                expected="a correct history",
                hint="replace this operator by a change of the roster, which it still signs",
            )
