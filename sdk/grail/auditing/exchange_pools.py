"""A chain on which `tx.swap` reaches real pools, in which users can also trade directly.

In the search, each `grail.Exchange` is a stand-in without a price. Here a `Pool` answers for it.
The app still stores and takes the stand-ins' ids, so the search's steps run unchanged, whether an
exchange comes from a field, a map or an argument. There is one pool for each *route*: a stand-in
and a pair of tokens.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from grail.apps.pool.rules import DEFAULT_FEE, Pool
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.swaps import OTHER_TOKENS
from grail.contract.audit.named_values import OWNERS, NamedId
from grail.contract.audit.other_apps import ChainOfApps
from grail.contract.audit.steps import (
    AuditState,
    OtherDeployment,
    OtherState,
    ScriptedReply,
    StepInput,
    StepRejected,
    StepResult,
)
from grail.contract.audit.unknown_apps import is_swap
from grail.contract.execution.plain.around import (
    AppResolver,
    CallContext,
    CalleeStub,
    InterfaceCall,
    InterfaceReply,
    InterfaceRequest,
    ResolvedApp,
)
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.running import get_plain_call

FIRST_POOL_TOKEN = 7_001
"""The first number for the pools' own tokens. No other id of an audit is near it."""


class SwapRoute(NamedTuple):
    """The id of an exchange, and two tokens that it trades, in ascending order."""

    exchange: int
    tokens: tuple[int, ...]

    @classmethod
    def from_request(cls, exchange: int, request: InterfaceRequest) -> SwapRoute:
        """Return the route of a `tx.swap` at this exchange."""
        give, _, get = request.arguments
        return cls(exchange, tuple(sorted((give, get))))


def iter_routes(calls: Sequence[InterfaceCall]) -> Iterator[SwapRoute]:
    """Yield the route of each swap among an action's calls through interfaces."""
    for call in calls:
        if is_swap(call.request):
            yield SwapRoute.from_request(call.callee, call.request)


def create_pool_chain(name: str, index: int, tokens: Sequence[NamedId]) -> ChainOfApps:
    """Return the chain of a pool for two tokens. Pools that exist together differ in `index`."""
    return ChainOfApps(Pool, None, tokens, NamedId(FIRST_POOL_TOKEN + index, name))


def plan_pool(chain: ChainOfApps, reserves: Sequence[int]) -> OtherDeployment:
    """Return the deployment of a pool with these reserves, in the order of its tokens."""
    asset_a, asset_b = chain.tokens
    a, b = reserves
    arguments = {"asset_a": asset_a, "asset_b": asset_b, "fee": DEFAULT_FEE, "a": a, "b": b}

    deployment = OtherDeployment(chain.token, chain.token.name)
    deployment.chain = chain
    deployment.step = StepInput(OWNERS[0], DEPLOY, arguments)
    return deployment


class ChainWithPools(ChainOfApps):
    """An app's chain with further pools. A pool is in `AuditState.others`, under its own name."""

    def __init__(self, base: ChainOfApps, pools: Mapping[SwapRoute, OtherDeployment]) -> None:
        """`base` may be a mutant's chain."""
        # Share all that the base has prepared. A new chain would be slow, and lack the mutation.
        vars(self).update(vars(base))
        self._base = base
        self.pools = pools
        self.pool_names = [pool.name for pool in pools.values()]
        self.others = {**base.others, **{pool.name: [pool.chain] for pool in pools.values()}}

    def build_initial_state(self, step: StepInput) -> AuditState:
        """Deploy the pools too, and return the state in which `start` runs."""
        state = self._base.build_initial_state(step)
        others = dict(state.others)
        for pool in self.pools.values():
            others[pool.name] = OtherState(pool.chain, pool.chain.execute(pool.step, None).state)
        state.others = others
        return state

    def build_context(
        self, state: AuditState, replies: Sequence[ScriptedReply] = (), /
    ) -> CallContext:
        """Return a context in which the pools answer swaps. They are no app fields."""
        fields = {name: state.others[name] for name in self._base.others}
        context = super().build_context(replace(state, others=fields), replies)
        assert context.resolver is not None  # an app that swaps has one
        return context._replace(resolver=_PoolResolver(self, state, context.resolver))

    def execute_swap(
        self, exchange: int, request: InterfaceRequest, state: AuditState
    ) -> tuple[OtherDeployment, StepResult]:
        """Return the pool of a swap, and the result of its side. Raises `Refusal`."""
        pool = self.pools.get(SwapRoute.from_request(exchange, request))
        if pool is None:
            raise Refusal(OTHER_TOKENS)

        give, amount, _ = request.arguments
        arguments = {"amount": amount, "a_to_b": int(give == pool.chain.tokens[0])}
        step = StepInput(self.owner, "swap", arguments)
        try:
            return pool, pool.chain.execute(step, state.other(pool.name).state)
        except StepRejected as exc:
            raise Refusal(exc.message) from None

    def _settle_call(
        self, step: StepInput, sender: NamedId, state: AuditState, tx: PlainCall
    ) -> StepResult:
        result = super()._settle_call(step, sender, state, tx)

        # The resolver has only told the app what it gets. Now the pools change too.
        for call in tx.interface_calls:
            if is_swap(call.request):
                pool, swap = self.execute_swap(call.callee, call.request, state)
                after = OtherState(pool.chain, swap.state)
                result.state.others = {**result.state.others, pool.name: after}
        return result


class _PoolResolver(NamedTuple):
    """Sends swaps to the pools as they are in `state`, and all other calls to the stand-ins."""

    chain: ChainWithPools
    state: AuditState
    stand_ins: AppResolver

    def find(self, token: int, /) -> CalleeStub | None:
        stand_in: Any = self.stand_ins.find(token)
        return stand_in and partial(self._reply, token, stand_in)

    def child(self, app: Any, /) -> ResolvedApp:
        return self.stand_ins.child(app)

    def _reply(
        self, callee: int, stand_in: CalleeStub, request: InterfaceRequest
    ) -> InterfaceReply:
        if not is_swap(request):
            return stand_in(request)

        earlier_routes = iter_routes(get_plain_call().interface_calls)
        if SwapRoute.from_request(callee, request) in earlier_routes:
            raise Refusal("an action can use each exchange only once")

        pool, swap = self.chain.execute_swap(callee, request, self.state)
        _shares, units_a, units_b, _sats = swap.gets[self.chain.owner]
        asset_a, asset_b = map(int, pool.chain.tokens)
        return InterfaceReply((), {asset_a: units_a, asset_b: units_b})
