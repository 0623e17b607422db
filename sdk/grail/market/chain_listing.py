"""`ChainListing`: an exchange on a chain, which the agents trade by ordinary swaps."""

from __future__ import annotations

from collections.abc import Callable

from grail.client.deployed_app import DeployedApp
from grail.client.exchanges.market import Fill, Quotes
from grail.client.exchanges.paths import POOL_VSIZE, SWAP_VSIZE
from grail.client.exchanges.trade_fees import report_trade_fee
from grail.connection.blocking_wallet import Wallet
from grail.errors import ChainFull, GrailError, InsufficientFunds
from grail.keeper.failures import is_outage
from grail.market.agents import NO_FUNDS, NO_SPACE
from grail.market.chain_venue import ChainVenue
from grail.market.chain_wallets import Funds, read_funds
from grail.market.listing import AGENT_WALLETS, Listing, Role
from grail.market.trade_book import ExecutedSwap
from grail.market.valuation import UNKNOWN_UNITS, PairUnits, add_units
from grail.payments.open_psbts import HOLD_SECONDS

SLIPPAGE_DIVISOR = 1_000
"""If other people are faster, an agent accepts this fraction less than its quote."""

FUNDED_SHARE = 0.1
"""The agents' wallet gets this share of the exchange's value in each token."""

FUNDED_TRADES = 200
"""It gets the miners' fees of so many trades."""


class ChainListing(Listing):
    """An exchange whose agents pay from `wallet`, which `serve` sets with its `keeper_name`."""

    wallet: Wallet
    keeper_name: str

    def __init__(
        self,
        name: str,
        app: DeployedApp,
        quotes: Quotes,
        *,
        base: int,
        price: float,
        fee_rate: int,
        record_swap: Callable[[ExecutedSwap], None],
    ) -> None:
        self.venue = ChainVenue(app, quotes.pair)
        super().__init__(name, base, self.venue, price)
        self._session = app.inner.session
        self._fee_rate = fee_rate
        self._record_swap = record_swap
        self._vbytes = SWAP_VSIZE + POOL_VSIZE
        self._calls_left = 0
        self._skipped_since: float | None = None
        self._has_waited_enough = False

    # ---- when the agents may trade

    @property
    def _max_calls(self) -> int:
        """The agents leave half of an app's calls in a block to people."""
        return max(self._session.configuration.max_unconfirmed // 2, 1)

    def start_block(self, price: float) -> None:
        """Reload the exchange, and reset the limit on calls for a new block.

        A standing price may have changed the quotes, even without a trade.
        """
        self.venue.reload()
        self._calls_left = self._max_calls
        open_psbts = self._session.open_psbts
        since = self._skipped_since
        # Otherwise PSBTs for one state after another could stop the agents for ever.
        self._has_waited_enough = since is not None and open_psbts.clock() - since >= HOLD_SECONDS
        if self._has_waited_enough or not open_psbts.is_waiting_for(self.venue.outpoint):
            self._skipped_since = None
        super().start_block(price)

    def refresh(self) -> None:
        """Read the exchange again from the ledger if it has changed."""
        self.venue.reload(if_changed=True)

    def has_space(self) -> bool:
        """Whether this block can take one more trade within the limit on calls.

        A trade would void a PSBT that somebody is signing, so the agents wait for that too, for up
        to `HOLD_SECONDS`.
        """
        self.venue.reload_outpoint()
        open_psbts = self._session.open_psbts
        if not self._has_waited_enough and open_psbts.is_waiting_for(self.venue.outpoint):
            if self._skipped_since is None:
                self._skipped_since = open_psbts.clock()
            return False
        return self._calls_left > 0 and self.venue.waiting_calls < self._max_calls

    # ---- funds

    def estimate_miners_fee(self, fill: Fill | None) -> int:  # noqa: ARG002
        """Return a trade's fee in sats, at the current fee rate.

        All trades are assumed to have the size of the last one.
        """
        return self._vbytes * self._fee_rate

    def get_funding_wallet(self, role: Role) -> str:  # noqa: ARG002
        """Return the name of the keeper's wallet, which funds the agents of every role."""
        return self.keeper_name

    def count_funds(self, role: Role, side: int) -> float:  # noqa: ARG002
        """Return the usable units of one side's token in the wallet that all agents share."""
        return read_funds(self.wallet, only_usable=True).tokens.get(self.quotes.pair[side], 0)

    def compute_target_funds(self, price: float, start_value: float) -> Funds:
        """Return what the agents' wallet should hold. Values are in units of the quote token."""
        base, quote = self.base, 1 - self.base
        quotes = self.quotes
        value = quotes.reserves[base] * price + quotes.reserves[quote]
        share = FUNDED_SHARE * max(value, start_value)
        sats = FUNDED_TRADES * self._vbytes * max(self._fee_rate, self._session.rate)
        return Funds(sats, {quotes.pair[base]: int(share / price), quotes.pair[quote]: int(share)})

    # ---- trading

    def send(self, role: Role, side: int, fill: Fill) -> str:
        """Send a trade as a swap on the chain, and return why it failed, or "".

        Raises the errors of an outage, after which the keeper waits.
        """
        quotes = self.quotes
        if not fill.taken:
            return "rejected: it buys nothing"
        try:
            receipt = self.wallet.swap(
                quotes.contract,
                quotes.pair[side],
                fill.offered,
                get=quotes.pair[1 - side] if quotes.siblings else None,
                min_out=fill.taken - fill.taken // SLIPPAGE_DIVISOR,
                fee_rate=self._fee_rate or None,
            )
        except ChainFull:
            self._calls_left = 0
            return NO_SPACE
        except InsufficientFunds as error:
            return f"{NO_FUNDS}: {error.args[0]}"
        except GrailError as error:
            if is_outage(error):
                raise
            return f"rejected: {error.args[0]}"
        self._calls_left -= 1
        self._vbytes = receipt.vsize
        paid, taken = receipt.amount_in, receipt.amount_out
        gets = self._order_by_pair(side, -paid, taken)
        to_others = self._measure_payouts(quotes, side, fill)
        fees = add_units(self._compute_fee(quotes, side, paid, taken), to_others, -1)
        gain = add_units((-gets[0], -gets[1]), to_others, -1)
        wallet = AGENT_WALLETS[role]
        self._record_swap(ExecutedSwap(self.name, wallet, gets, gain, fees, receipt.fee))
        self.venue.reload()
        return ""

    def _order_by_pair(self, side: int, of_input: int, of_output: int) -> tuple[int, int]:
        return (of_input, of_output) if side == self.base else (of_output, of_input)

    def _measure_payouts(self, quotes: Quotes, side: int, fill: Fill) -> PairUnits:
        """Return what a quoted trade gives to neither its sender nor the providers."""
        before = quotes.provider_reserves
        after = quotes.get_reserves_after(fill)
        of_input = fill.paid - (after[side] - before[side])
        of_output = before[1 - side] - after[1 - side] - fill.taken
        return self._order_by_pair(side, of_input, of_output)

    def _compute_fee(self, quotes: Quotes, side: int, paid: int, taken: int) -> PairUnits:
        fee = report_trade_fee(quotes, side, paid, taken)
        if fee.is_estimate:
            self.warnings["fee"] = "has unknown fees: open it with a class that declares its fee"
            return UNKNOWN_UNITS
        return self._order_by_pair(side, 0 if fee.output_units else fee.units, fee.output_units)
