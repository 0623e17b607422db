"""Simulates an app together with the apps that its fields name.

Each deployment first deploys these apps. Their token fields get the app's tokens: those of the same
name, and then the others in their order, or sometimes in reverse. Users also call these apps
directly. Such a step's action is called like `pair.sell`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count
from typing import Any, cast

from grail.contract.app_class.interfaces.signatures import uses_app_values
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.other_apps.third_apps import ThirdAppField, list_third_app_fields
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    collect_app_code,
    get_app_fields,
    get_fields,
)
from grail.contract.audit.named_values import (
    APP,
    FIRST_FOREIGN_TOKEN,
    OTHER_TOKENS,
    OWN_TOKEN,
    ZOE,
    ZOES_APP,
    NamedId,
)
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    OtherDeployment,
    OtherState,
    ScriptedReply,
    StepInput,
    StepResult,
)
from grail.contract.audit.unknown_apps import WorstCaseApps, is_swap
from grail.contract.datatypes.values import Token
from grail.contract.execution.plain.around import (
    CallContext,
    InterfaceCall,
    ResolvedApp,
    add_pending_payment,
    remove_collected_payments,
)
from grail.contract.execution.plain.call import PlainCall
from grail.contract.pipeline.pooled_compiler import compile_dependencies
from grail.contract.reflection import traced_code


class CallWithoutPayments(StepInput):
    """A call whose sender shows `tx.collect` none of the payments that wait for the app."""

    __slots__ = ()


def omit_waiting_payments(step: StepInput) -> StepInput:
    """Return the same call by a sender who leaves the waiting payments out."""
    return CallWithoutPayments(step.sender, step.action, step.args, late=step.late)


def create_chain(app: type[MainUtxo], original: AuditChain | None = None) -> AuditChain:
    """Return the chain for an app. See `AuditChain` for `original`."""
    has_others = (
        get_app_fields(app) or collect_app_code(app).uses("collect") or uses_app_values(app)
    )
    return ChainOfApps(app, original) if has_others else AuditChain(app, original)


def create_mutant_chain(original: AuditChain, codes: traced_code.CodeReplacements) -> AuditChain:
    """Return another chain of an app, on which some of its functions have this code."""
    chain = create_chain(original.app, original)
    plain = chain.plain
    copies = chain.plain.code.copies
    for function in codes.keys() & copies.keys():
        copies[function].__code__ = codes[function]
    if shared := {function: codes[function] for function in codes.keys() - copies.keys()}:
        vars(plain)["run"] = traced_code.swap_function_code(shared)(plain.run)
    return chain


def _choose_own_field(third: ThirdAppField) -> str:
    return third.name if third.name in third.own_fields else third.own_fields[0]


def _has_changed(old: AuditState, new: AuditState) -> bool:
    return old.main_utxo is not new.main_utxo or old.waiting != new.waiting


class ChainOfApps(AuditChain):
    """A chain with an app and the apps of its fields. Each of those has such a chain too."""

    def __init__(
        self,
        app: type[MainUtxo],
        original: AuditChain | None = None,
        tokens: Sequence[NamedId] | None = None,
        own: NamedId = OWN_TOKEN,
        numbers: Iterator[int] | None = None,
    ) -> None:
        """`own` is the app's own token. New tokens get the next of the `numbers`."""
        super().__init__(app, original, tokens, own)
        self.plain.divisions.with_other_apps = compile_dependencies
        self._all_tokens = own, *self.tokens, 0
        self.shares = None if own is OWN_TOKEN else own
        self.third_apps = {
            (third.callee, third.name): _choose_own_field(third)
            for third in list_third_app_fields(app)
        }
        numbers = numbers or count(FIRST_FOREIGN_TOKEN)
        self.others = (
            original.others
            if original
            else {f: self._create_field_chains(f, numbers) for f in get_app_fields(app)}
        )

    def _create_field_chains(self, field: str, numbers: Iterator[int]) -> list[AuditChain]:
        """Return the chains of a field's app: one for each order of its tokens."""
        app = get_app_fields(self.app)[field]
        # If this app is itself in a field, its tokens have the names that the outer app gave them.
        own_names = [name for name, type_ in get_fields(self.app).items() if type_ is Token]
        own_tokens = dict(zip([*own_names, *OTHER_TOKENS], self.tokens, strict=False))
        names = [name for name, type_ in get_fields(app).items() if type_ is Token]
        shared_tokens = {
            name: token
            for name, token in own_tokens.items()
            if name not in get_app_fields(self.app)
        }
        free = [token for name, token in shared_tokens.items() if name not in names]
        orders = [free, free[::-1]] if len(free) > 1 else [free]
        chains: list[AuditChain] = []
        for remaining in map(iter, orders):
            tokens = []
            for name in names:
                token = None
                if (field, name) in self.third_apps:
                    token = own_tokens[self.third_apps[field, name]]
                elif name not in get_app_fields(app):  # other apps are never shared
                    token = shared_tokens.get(name) or next(remaining, None)
                tokens.append(token or NamedId(next(numbers), f"{field}.{name}"))
            if Layout(app).any_token:  # users bring it the tokens that this app can have
                more = [*remaining, *(NamedId(next(numbers), f"{field}.{n}") for n in OTHER_TOKENS)]
                tokens += more[: len(OTHER_TOKENS)]
            chain = ChainOfApps(app, None, tokens, own_tokens[field], numbers)
            chains.append(chain)
            chain.named[self.owner] = self.owner
        return chains

    def build_context(
        self, state: AuditState, replies: Sequence[ScriptedReply] = (), /
    ) -> CallContext:
        """Return what the app finds beside its own coins."""
        apps = {}
        for field, (chain, other) in state.others.items():
            context = chain.build_context(other)
            assert context is not None
            apps[field] = ResolvedApp(chain.plain, other.main_utxo, other.maps, (0, 0), context)
        unknown_apps = None
        if self.layout.is_open:
            unknown_apps = WorstCaseApps(self.tokens[-len(OTHER_TOKENS) :], replies)
        return CallContext(self.token, self.owner, state.waiting, apps, unknown_apps)

    def build_initial_state(self, step: StepInput) -> AuditState:
        """Deploy the other apps, and return the state in which `start` runs. Raises `Refusal`."""
        state = super().build_initial_state(step)
        others = {}
        for field in self.others:
            first = step.args[field]
            assert isinstance(first, OtherDeployment)
            others[field] = OtherState(first.chain, first.chain.execute(first.step, None).state)
        state.others = others
        self._share_third_apps(state, others)
        return state

    def _share_third_apps(self, state: AuditState, earlier: Mapping[str, OtherState]) -> None:
        """Give all fields that name one third app its newest state. `earlier` is before a step."""
        others = dict(state.others)
        for (callee, name), own_field in self.third_apps.items():
            old_third, third = (apps[callee].state.others[name] for apps in (earlier, others))
            if _has_changed(old_third.state, third.state):
                others[own_field] = third
        for (callee, name), own_field in self.third_apps.items():
            chain, callee_state = others[callee]
            callee_state = callee_state.copy_at_height(callee_state.height)
            callee_state.others = {**callee_state.others, name: others[own_field]}
            others[callee] = OtherState(chain, callee_state)
        state.others = others

    def execute(self, step: StepInput, state: AuditState | None) -> StepResult:
        """Execute a step on the app, or on another one. Raises `Refusal`."""
        result = self._execute_step(step, state)
        if self.third_apps and state is not None:
            self._share_third_apps(result.state, state.others)
        return result

    def _execute_step(self, step: StepInput, state: AuditState | None) -> StepResult:
        field, _, action = step.action.partition(".")
        if not action and isinstance(step, CallWithoutPayments) and state is not None:
            result = super().execute(step, replace(state, waiting={}))
            for token, payments in state.waiting.items():
                for units in payments:
                    result.state.waiting = add_pending_payment(result.state.waiting, token, units)
            return result
        if not action:
            result = super().execute(step, state)
            for token, units in zip(self._all_tokens, step.incoming, strict=False):
                if units:
                    result.state.waiting = add_pending_payment(result.state.waiting, token, units)
            return result
        assert state is not None
        chain, other = state.other(field)
        result = chain.execute(replace(step, action=action), other)
        after = state.copy_at_height(state.height)
        after.others = {**state.others, field: OtherState(chain, result.state)}
        if result.sent and self.owner is APP:
            after = self._deliver_payments(after, result.sent)
        assert isinstance(chain, ChainOfApps)
        flows = result.other_flows or result.gets[step.sender or 0]
        gets = zip(chain._all_tokens, flows, strict=True)  # noqa: SLF001
        return StepResult(
            after, {}, sent=result.sent, other=result, other_flows=self.order_amounts(dict(gets))
        )

    def _settle_call(
        self, step: StepInput, sender: NamedId, state: AuditState, tx: PlainCall
    ) -> StepResult:
        result = super()._settle_call(step, sender, state, tx)
        result.state.waiting = remove_collected_payments(state.waiting, tx.collected)
        result.sent = tx.payments(self.token)
        result.interface_calls = tx.interface_calls
        for interface_call in tx.interface_calls:
            if interface_call.callee == ZOES_APP:
                self._credit_zoe(interface_call, result)

        for field, _, inner in (call for call in tx.called if call.field):
            chain, other = state.other(field)
            assert isinstance(chain, ChainOfApps)
            inner_step = StepInput(self.owner, inner.inputs[1])
            called = chain._settle_call(inner_step, self.owner, other, inner)  # noqa: SLF001
            result.state.others = {**result.state.others, field: OtherState(chain, called.state)}
            result.sent = [*result.sent, *called.sent]
            for to, token, units in called.sent:
                self._add_flows(cast(Any, result.gets), to, self.order_amounts({token: units}))
        if result.sent and self.owner is APP:
            result.state = self._deliver_payments(result.state, result.sent)
        return result

    def _credit_zoe(self, call: InterfaceCall, result: StepResult) -> None:
        """Add what zoe's own app takes and gives in a call to her flows."""
        takings = {token or 0: -units for token, units in call.reply.gets.items()}

        # Her exchange buys what it must give elsewhere, one for one, and she keeps the rest. An app
        # with an oracle or a pool may know the real price, which one for one would contradict.
        may_know_price = self.keys or self.others
        if is_swap(call.request) and not may_know_price:
            sold_token = call.request.arguments[0]
            takings = {sold_token: sum(takings.values())}

        amounts = self.order_amounts(takings)
        self._add_flows(cast(Any, result.gets), ZOE, amounts)
        self._add_flows(cast(Any, result.state.net_flows), ZOE, amounts)

    def order_amounts(self, units: Mapping[int, int]) -> tuple[int, ...]:
        """Return amounts by token in the order of `Coin.holds`. Other tokens are left out."""
        return tuple(units.get(token, 0) for token in self._all_tokens)

    def _deliver_payments(
        self, state: AuditState, sent: Sequence[tuple[int, int, int]]
    ) -> AuditState:
        """Return a state in which the payments to this app and to the other apps wait."""
        state = state.copy_at_height(state.height)
        for to, token, units in sent:
            if to == self.owner and units:
                state.waiting = add_pending_payment(state.waiting, token, units)
        state.others = {
            field: OtherState(chain, chain._deliver_payments(other, sent))  # noqa: SLF001
            for field, (chain, other) in state.others.items()
            if isinstance(chain, ChainOfApps)
        }
        return state
