"""Dry-runs a route's trades at untrusted exchanges.

A quote only runs an exchange's rules, for nobody in particular. A decoy can show the best quote and
still refuse the user, pay an owner without an address, or have a key that verifies no proof.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from weakref import WeakKeyDictionary

import anyio

from grail.bitcoin.script import p2tr
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges.markets import build_current_market, build_swap_call
from grail.client.exchanges.budget import SearchBudget
from grail.client.exchanges.market import Fill, Quotes
from grail.client.exchanges.paths import Hop, PathQuote
from grail.client.guards.payees import check_payees
from grail.crypto.schnorr import NUMS
from grail.draft.app_call import draft_app_calls
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import GrailError, InvalidInput, Unavailable
from grail.payments.keys import files
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.fact_list import Name
from grail.user_input.quantities import SLIPPAGE
from grail.wallet.payee import map_scripts_to_names

CONSTRAINT_BUDGET = 300_000
"""The constraints of the decoys that one search rehearses. Each counts as at least
`MIN_CONSTRAINTS`."""

MIN_CONSTRAINTS = 10_000

_proof_results: WeakKeyDictionary[Session, dict[tuple[tuple[bytes, str], ...], bool]] = (
    WeakKeyDictionary()
)
"""Whether proofs verify, by the vk and the circuit of each action of a trade."""


class DryRuns:
    """The dry runs of one search.

    `skip_warning` says which better path was left out though the user may be able to take it.
    """

    def __init__(
        self, session: Session, apps: Mapping[Contract, AsyncDeployedApp], budget: SearchBudget
    ) -> None:
        self._session = session
        self._apps = apps
        self._budget = budget
        self._constraints_left = CONSTRAINT_BUDGET
        self._skip_reason = ""
        self.skip_warning = ""

    async def find_best_working_path(
        self, markets: Sequence[Quotes], search: Callable[[Sequence[Quotes]], Awaitable[PathQuote]]
    ) -> PathQuote:
        """The best path that passes, or else the best of all: its swap then says what fails.

        `search` raises `InvalidInput` if there is no path.
        """
        best_quote = quote = await search(markets)
        while (decoy := await self._find_decoy(quote)) is not None:
            markets = [market for market in markets if market.contract != decoy]
            if self._constraints_left <= 0 and any(map(self._budget.is_limited, markets)):
                markets = [market for market in markets if not self._budget.is_limited(market)]
                self._skip_reason = (
                    self._skip_reason or "Too many exchanges without a name have failed"
                )
            try:
                quote = await search(markets)
            except InvalidInput:
                return best_quote
        if self._skip_reason:
            self.skip_warning = (
                f"{self._skip_reason}, so this may not be the best route: "
                "list the exchanges that you trust in among=."
            )
        return quote

    async def _find_decoy(self, quote: PathQuote) -> Contract | None:
        """Find an untrusted exchange on the path at which a local wallet cannot trade."""
        for hop, fill in zip(quote.hops, quote.fills, strict=True):
            if self._budget.is_limited(hop.market) and not await self._can_execute_trade(hop, fill):
                return hop.market.contract
        return None

    async def _can_execute_trade(self, hop: Hop, fill: Fill) -> bool:
        try:
            with self._budget.charge_measurement([hop.market]):
                built = self._draft_trade(hop, fill)
        except Exception:  # noqa: BLE001 -- the exchange's author has written what this follows
            self._constraints_left -= MIN_CONSTRAINTS
            if {
                self._is_quote_honored(hop, fill, sender) for sender in self._list_sender_scripts()
            } == {True, False}:
                self._record_skip_reason(hop, "not to every wallet on this machine")
            return False
        results = _proof_results.setdefault(self._session, {})
        keys = tuple((act.contract.vk, act.action) for act in built.acts)
        if keys not in results:
            try:
                await files.load(self._session, built.acts)
                await anyio.to_thread.run_sync(lambda: built.prove().check())
            except GrailError as exc:
                self._constraints_left -= max(built.constraints, MIN_CONSTRAINTS)
                if isinstance(exc, Unavailable):  # a host may come back
                    self._record_skip_reason(hop, "no host has its keys now")
                else:
                    results[keys] = False
                return False
            results[keys] = True
        return results[keys]

    def _record_skip_reason(self, hop: Hop, reason: str) -> None:
        self._skip_reason = (
            self._skip_reason or f"{hop.market.name} quotes a better price, but {reason}"
        )

    def _list_sender_scripts(self) -> list[bytes]:
        return [*map_scripts_to_names(self._session.store, self._session.network.chain)] or [
            p2tr(NUMS)
        ]

    def _is_quote_honored(self, hop: Hop, fill: Fill, sender: bytes) -> bool:
        market, side = hop
        try:
            with self._budget.charge_measurement([market]):
                sender_market = build_current_market(
                    self._apps[market.contract], sender
                ).select_pair(*market.pair)
                actual = sender_market.sell(side, fill.offered)
        except Exception:  # noqa: BLE001 -- as in `_can_execute_trade`
            return False
        return (
            actual.taken >= fill.taken - fill.taken * SLIPPAGE // 10_000
            and actual.paid <= fill.paid
        )

    def _draft_trade(self, hop: Hop, fill: Fill) -> Assembled:
        """Return the trade's transaction on credit. Raises if a wallet would not get the quote."""
        session = self._session
        market, side = hop
        app = self._apps[market.contract]
        senders = self._list_sender_scripts()
        call = app.prepared(*build_swap_call(app, side, hop.give, fill.offered, market))
        funding = Purse((), senders[0], 1)
        simulated = session.apps.token.simulated
        [planned] = draft_app_calls([call], funding, simulated=simulated, on_credit=True)
        check_payees(planned.built)
        planned.built.check_unproven()
        for sender in senders if Name.SIGNER in planned.outcome.way.reads else ():
            if not self._is_quote_honored(hop, fill, sender):
                raise InvalidInput(f"{market.name} gives a wallet less than it quotes")
        return planned.built
