"""The connection of a test to a devnet that somebody else started: `--grail-network=NAME`."""

from __future__ import annotations

from grail.apps.shipped import compile_shipped_apps
from grail.calls.sync_calls import Portal
from grail.connection.connection import Connection, check_history
from grail.errors import NotOnThisNetwork
from grail.payments.session import Session
from grail.protocol.charms.history import HistoryKind


def make_guest_error(call: str) -> NotOnThisNetwork:
    """Return the error for a call that could harm the devnet's other users."""
    return NotOnThisNetwork(
        f"{call} could undo or disturb the work of others on a running devnet",
        hint="let pytest start its own devnet: --grail-network=devnet",
    )


class GuestConnection(Connection):
    """A connection that only adds to the chain.

    It cannot save, revert or reorganise its devnet, or reach the devnet's processes.
    """

    def _is_own_network(self) -> bool:
        return True  # a mint only adds a peg-in and blocks, as every test may

    def _make_unsupported_error(self, call: str) -> NotOnThisNetwork:
        if call in ("without", "corrupt"):  # no devnet has these
            return super()._make_unsupported_error(call)
        return make_guest_error(f"net.{call}")

    def _check_call_supported(self, call: str) -> None:
        if call == "reorg":
            raise self._make_unsupported_error(call)
        super()._check_call_supported(call)

    def connect(self, *, history: HistoryKind = "full") -> Connection:
        """Return another connection with the same wallets and the same restrictions."""
        check_history(history)
        portal = Portal()
        try:
            file = self.session.file
            session = portal.call(
                Session.open, file, compile_shipped_apps(), history, self.session.store
            )
        except BaseException:
            portal.close()
            raise
        other = GuestConnection(session, portal, shown=False, funds=self.funds)
        other.allows_mint = self.allows_mint
        return other
