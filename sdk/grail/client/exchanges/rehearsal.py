"""Rehearses a route's trades at strangers' exchanges.

A quote only runs an exchange's rules, for nobody in particular. A decoy can show the best quote and
still refuse the user, pay an owner without an address, or have a key that verifies no proof.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from weakref import WeakKeyDictionary

import anyio

from grail.bitcoin.script import p2tr
from grail.client.apps.payees import check_payees
from grail.client.async_app import AsyncDeployedApp
from grail.client.exchanges.budget import Budget
from grail.client.exchanges.market import Fill, Market
from grail.client.exchanges.on_chain import call_of, market_of
from grail.client.exchanges.paths import Hop, PathQuote
from grail.crypto.schnorr import NUMS
from grail.display.user_input import SLIPPAGE
from grail.draft.app_call import draft_app_calls
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.payments.keys import files
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.fact_list import Name
from grail.wallet.payee import scripts

ROOM = 300_000
"""The constraints of the decoys that one search rehearses. Each counts as at least `SMALLEST`."""

SMALLEST = 10_000

_proves: WeakKeyDictionary[Session, dict[tuple[tuple[bytes, str], ...], bool]] = WeakKeyDictionary()
"""Whether proofs verify, by the vk and the circuit of each action of a trade."""


class Rehearsals:
    """The rehearsals of one search.

    `passed_over` says which better path was left out though the user may be able to take it.
    """

    def __init__(
        self, session: Session, apps: Mapping[Contract, AsyncDeployedApp], budget: Budget
    ) -> None:
        self._session, self._apps, self._budget = session, apps, budget
        self._room, self._doubt, self.passed_over = ROOM, "", ""

    async def best(
        self, markets: Sequence[Market], search: Callable[[Sequence[Market]], PathQuote]
    ) -> PathQuote:
        """The best path that passes, or else the best of all: its swap then says what fails.

        `search` raises `InvalidInput` if there is no path.
        """
        first = found = search(markets)
        while (decoy := await self._decoy(found)) is not None:
            markets = [each for each in markets if each.contract != decoy]
            if self._room <= 0 and any(map(self._budget.limits, markets)):
                markets = [each for each in markets if not self._budget.limits(each)]
                self._doubt = self._doubt or "Too many exchanges without a name have failed"
            try:
                found = search(markets)
            except InvalidInput:
                return first
        if self._doubt:
            self.passed_over = (
                f"{self._doubt}, so this may not be the best route: list the exchanges that you "
                "trust in among=."
            )
        return found

    async def _decoy(self, quote: PathQuote) -> Contract | None:
        """A stranger's exchange on the path, at which a wallet of this machine cannot trade."""
        for hop, fill in zip(quote.hops, quote.fills, strict=True):
            if self._budget.limits(hop.market) and not await self._works(hop, fill):
                return hop.market.contract
        return None

    async def _works(self, hop: Hop, fill: Fill) -> bool:
        try:
            with self._budget.measuring([hop.market]):
                built = self._drafted(hop, fill)
        except Exception:  # noqa: BLE001 -- the exchange's author has written what this follows
            self._room -= SMALLEST
            if {self._gets_quote(hop, fill, each) for each in self._senders()} == {True, False}:
                self._note(hop, "not to every wallet of this machine")
            return False
        known = _proves.setdefault(self._session, {})
        keys = tuple((act.contract.vk, act.action) for act in built.acts)
        if keys not in known:
            try:
                await files.load(self._session, built.acts)
                await anyio.to_thread.run_sync(lambda: built.prove().check())
            except GrailError as exc:
                self._room -= max(built.constraints, SMALLEST)
                if isinstance(exc, Unavailable):  # a host may come back
                    self._note(hop, "no host has its keys now")
                else:
                    known[keys] = False
                return False
            known[keys] = True
        return known[keys]

    def _note(self, hop: Hop, but: str) -> None:
        self._doubt = self._doubt or f"{hop.market.name} quotes a better price, but {but}"

    def _senders(self) -> list[bytes]:
        return [*scripts(self._session.store, self._session.network.chain)] or [p2tr(NUMS)]

    def _gets_quote(self, hop: Hop, fill: Fill, sender: bytes) -> bool:
        market, side = hop
        try:
            with self._budget.measuring([market]):
                own = market_of(self._apps[market.contract], sender).between(*market.pair)
                got = own.sell(side, fill.offered)
        except Exception:  # noqa: BLE001 -- as in `_works`
            return False
        return got.taken >= fill.taken - fill.taken * SLIPPAGE // 10_000 and got.paid <= fill.paid

    def _drafted(self, hop: Hop, fill: Fill) -> Assembled:
        """Return the trade's transaction on credit. Raises if a wallet would not get the quote."""
        session, (market, side) = self._session, hop
        app, senders = self._apps[market.contract], self._senders()
        call = app.prepared(*call_of(app, side, hop.give, fill.offered, market))
        purse, simulated = Purse((), senders[0], 1), session.apps.token.simulated
        [planned] = draft_app_calls([call], purse, simulated=simulated, on_credit=True)
        check_payees(planned.built)
        planned.built.check_unproven()
        for sender in senders if Name.SIGNER in planned.outcome.way.reads else ():
            if not self._gets_quote(hop, fill, sender):
                raise InvalidInput(f"{market.name} gives a wallet less than it quotes")
        return planned.built
