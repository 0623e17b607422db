"""An index of broadcast transactions by the transactions that they replace.

A replacement's record stays for ever, and each refresh needs the status of every recent attempt
that lost a race. Without the index, a refresh would cost the product of the two counts.
"""

from __future__ import annotations

from collections import UserDict
from collections.abc import Mapping

from grail.payments.records import Sent
from grail.types import Txid


class SentRecords(UserDict[Txid, Sent]):
    """Records by their txids."""

    def __init__(self, records: Mapping[Txid, Sent]) -> None:
        self._replacers: dict[Txid, set[Txid]] = {}
        super().__init__(records)

    def __setitem__(self, txid: Txid, record: Sent) -> None:
        for replaced in record.replaces:
            self._replacers.setdefault(replaced, set()).add(txid)
        super().__setitem__(txid, record)

    def find_replacers(self, txid: Txid) -> list[Sent]:
        """Return the records that replace a transaction, with the same payment, or with another."""
        # The index may name records that were deleted or rewritten since.
        records = map(self.data.get, tuple(self._replacers.get(txid, ())))
        return [each for each in records if each and txid in each.replaces]


def index_records(records: Mapping[Txid, Sent]) -> SentRecords:
    """Return the records with an index, which is built only if they have none."""
    return records if isinstance(records, SentRecords) else SentRecords(records)
