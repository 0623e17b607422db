"""A `LiquidityStep` on a real network."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from grail.bitcoin.tx import Tx
from grail.client.app_results import compute_sender_gains
from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.liquidity.calls import check_planned_flows, plan_first_quote
from grail.client.chain.liquidity.providers import read_provider
from grail.client.chain.together.repeated_calls import iter_app_states_before
from grail.client.chain.together.steps import Step
from grail.client.liquidity.provider import Provider
from grail.client.liquidity.results import LiquidityQuote
from grail.client.liquidity.steps import run_now, run_yielding
from grail.client.together.linked import Source
from grail.client.together.liquidity_steps import LiquidityStep
from grail.draft.app_call import Planned
from grail.errors import GrailError


class ChainLiquidityStep:
    """The `StepSizer` of a deposit or a removal by the owner of `script`."""

    provider: Provider
    _quote: LiquidityQuote

    def __init__(self, call: LiquidityStep, app: AsyncDeployedApp, script: bytes) -> None:
        self.call = call
        self._app = app
        self._script = script
        self._sized_at: object = None

    async def plan(self, earlier: Sequence[LiquidityStep | None]) -> Step:
        """Return the step if it passes all guards. See `LiquidityStep.plan`."""
        chain = self._app.now()
        read = partial(read_provider, self._app, self._script)
        self.provider = read(chain=chain)
        plan_request = partial(plan_first_quote, self._app, chain, self.provider, read)
        self._quote = await run_yielding(self.call.plan(self.provider, plan_request, earlier))
        return replace(self._make_step(), sizer=self)

    def plan_repeat(self, tx: Tx) -> Step | None:
        """Return the step as a published transaction had it, or None if that had no such step."""
        app = self._app
        for app_as_found in iter_app_states_before(app, tx):
            with suppress(GrailError):
                provider = read_provider(app, self._script, chain=app_as_found.now())
                gains, _ = compute_sender_gains(app.session, app.contract, tx, self._script)
                gained_shares = gains.get(app.labels.show(app.contract.token), 0)
                self.provider = replace(provider, shares=max(provider.shares - gained_shares, 0))
                self._quote = run_now(self.call.plan_repeat(self.provider))
                return self._make_step()
        return None

    def _make_step(self) -> Step:
        method = self._app.description.method(self._quote.action)
        arguments = self._app.reader.read(method, self._quote.arguments, {})
        return Step(self._app, method, arguments, words=self.call.words)

    def resize(self, read_output: Callable[[Source], int]) -> Arguments:
        """See `StepSizer`."""
        chain = self._app.now()
        linked_amounts = self.call.read_linked_amounts(read_output)
        if (chain, linked_amounts) != self._sized_at:
            provider = read_provider(self._app, self._script, chain=chain)
            self._quote = self.call.resize(provider, linked_amounts)
            self.provider = provider
            self._sized_at = chain, linked_amounts
        return self._make_step().arguments

    def check_plan(self, planned: Planned) -> None:
        """See `StepSizer`."""
        check_planned_flows(self.provider, self._quote, planned)
