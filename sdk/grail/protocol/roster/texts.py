"""Stores roster texts in an enclave: documents that list the operators and the accepted builds.

The chain decides which list of operators (roster) is valid, and has the hash (digest) of each
roster's text. So an enclave can accept a text from anybody, and verify it by its digest.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from typing import Final

from grail.bitcoin.addresses import Roster
from grail.errors import Refused
from grail.protocol.roster.state import RosterState

REMEMBERED: Final = 64
"""Maximum number of texts that are stored in addition to the newest roster's text. Some of them may
belong to rosters that are not on the chain yet."""


class RosterTexts:
    """The rosters on the chain, and the known texts.

    The first roster counts as on the chain even before the transaction that names it.
    """

    def __init__(self, known: Sequence[RosterState] = ()) -> None:
        """`known` has texts that the operator sent to an earlier process."""
        self._rosters: Sequence[Roster] = ()
        self._known: OrderedDict[bytes, RosterState] = OrderedDict(
            (state.digest, state) for state in known
        )
        self._last: RosterState | None = None

    def follow(self, rosters: Sequence[Roster]) -> None:
        """Set the rosters on the chain."""
        self._rosters = tuple(rosters)
        self._update_current_text()

    @property
    def newest(self) -> Roster | None:
        """The newest roster, or None if there is no roster yet."""
        return self._rosters[-1] if self._rosters else None

    @property
    def state(self) -> RosterState | None:
        """The newest roster's text, or an earlier roster's text while the newest is missing."""
        return self._last

    @property
    def lacking(self) -> bytes:
        """The digest of the newest roster's text if this text is missing, else empty."""
        newest = self.newest
        return b"" if newest is None or newest.text in self._known else newest.text

    def of(self, roster: Roster) -> RosterState:
        """Return the text of this roster. Raises `Refused` RosterInvalid if it is missing."""
        state = self._known.get(roster.text)
        if state is None or state.roster != roster:
            raise Refused(
                "RosterInvalid",
                "this enclave does not have the text of this roster",
                got=roster.text.hex(),
                expected="a roster text that the operator has sent to this enclave",
                hint="first send the roster text, with its seats and accepted builds, by "
                "roster/say",
            )
        return state

    def find(self, digest: bytes) -> RosterState | None:
        """Return the text with this digest, or None."""
        return self._known.get(digest)

    def say(self, state: RosterState) -> None:
        """Store a text that this enclave's operator sent.

        The text must belong to a roster on the chain, or to the next roster. Otherwise, this method
        raises `Refused` ViewStale.
        """
        count = len(self._rosters)
        is_on_chain = state.epoch < count and self._rosters[state.epoch].text == state.digest
        if not is_on_chain and state.epoch != count:
            raise Refused(
                "ViewStale",
                "the chain has another roster for this epoch, or has not reached the epoch",
                got=f"a roster of epoch {state.epoch}",
                expected=f"a roster that is on the chain, or a roster of epoch {count}",
            )
        self._store_text(state)

    def take(self, state: RosterState) -> bool:
        """Store a text from another enclave if it is the missing one. Returns True if stored."""
        if state.digest != self.lacking:
            return False
        self._store_text(state)
        return True

    def _store_text(self, state: RosterState) -> None:
        self._known[state.digest] = state
        self._known.move_to_end(state.digest)
        self._update_current_text()
        others = [digest for digest, known in self._known.items() if known is not self._last]
        for digest in others[:-REMEMBERED]:
            del self._known[digest]

    def _update_current_text(self) -> None:
        newest = self.newest
        if newest is not None and newest.text in self._known:
            self._last = self._known[newest.text]
