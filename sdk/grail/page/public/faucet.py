"""The bounded faucet of a public web UI on regtest (threat V6)."""

from __future__ import annotations

import threading
from dataclasses import replace
from typing import Protocol

from grail.errors import InsufficientFunds, Unavailable
from grail.page.public import limits
from grail.payments.receipt import Receipt
from grail.payments.session import Session


class FaucetConnection(Protocol):
    """What the faucet uses of the author's connection."""

    session: Session

    def faucet(self, to: str, sats: int, *, once: str | None = None) -> Receipt:
        """Pay, and mine a block."""

    def _faucet_without_block(self, to: str, sats: int, *, once: str | None = None) -> Receipt: ...


class Faucet:
    """Pays `sats` from the author's faucet, once to each address.

    Keys are free, so it mines no block, unless the network has one for every transaction.
    """

    def __init__(self, connection: FaucetConnection, sats: int) -> None:
        self.sats = sats
        self._connection = connection
        self._receipts: dict[str, Receipt] = {}
        self._attempts = 0
        self._lock = threading.Lock()

    def pay(self, address: str) -> Receipt:
        """Pay a visitor, or return the earlier receipt. Raises `Unavailable` if it is used up."""
        used_up = Unavailable("the faucet is used up", hint="ask the site's author for sats")
        with self._lock:
            # The connection would not pay again either, but with automine it mines each time.
            if address in self._receipts:
                return replace(self._receipts[address], earlier=True)
            if self._attempts >= limits.MAX_FAUCET_PAYMENTS:
                raise used_up
            key = f"{address}-{self.sats}"  # it is stored, so a restart does not pay again
            self._attempts += 1  # a call that fails may have paid
            connection = self._connection
            has_automine = connection.session.automine
            pay = connection.faucet if has_automine else connection._faucet_without_block  # noqa: SLF001
            try:
                self._receipts[address] = pay(address, self.sats, once=key)
            except InsufficientFunds as exc:
                raise used_up from exc
            return self._receipts[address]
