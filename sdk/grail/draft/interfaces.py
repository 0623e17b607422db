"""Drafts an app's calls through interfaces, and its deploys of children.

The caller's circuit says which app it calls, and with what. So a wallet runs that circuit up to
the call, then runs the callee, and gives the caller the answer as private inputs.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, NamedTuple, NoReturn, cast

from grail.contract.app_class import swaps
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces import rules
from grail.contract.app_class.other_apps.links import SALT, Child, Invoke, hash_signature
from grail.contract.compiled.adapters import looks_like_adapter
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.description_checks.sales import list_swap_sales
from grail.contract.compiled.execution_paths import ExecutionPath, FactKey, Outcome
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.maps.witness import OtherAppAccesses
from grail.contract.execution.plain.around import (
    CallContext,
    InterfaceReply,
    ReplayResolver,
    ResolvedApp,
)
from grail.crypto.poseidon import poseidon
from grail.draft import other_apps
from grail.errors import InvalidInput, Unsatisfied, escaped
from grail.protocol.charms.app import App, Contract, fe, identity_of, script_fe
from grail.protocol.charms.fact_list import EXTERNAL_ARGS
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.types import OutPoint
from grail.wallet.coins import Coin
from grail.zk.location import format_location, make_unsatisfied_error
from grail.zk.r1cs import MODULUS


class Opener(NamedTuple):
    """Opens the apps that are chosen at run time. Each function returns an `AppOnChain`.

    - `app`: the app whose token has a number; None if there is no such app.
    - `child`: the app with a new contract, given its factory and its index among the children.
    """

    app: Callable[[int], Any]
    child: Callable[[Description, int, Contract], Any]


@dataclass(frozen=True)
class Transit:
    """An app's position in the call tree of the transaction that is being drafted.

    - `origin`: the transaction's first input, from which children get their ids.
    - `new`: the tokens of the children so far, by their numbers.
    - `callers`: the apps above this one. `is_invoked` says that the last calls it by `invoke`.
    - `tried`: what each call through an interface has given, or None while it runs.
    """

    origin: OutPoint
    salt: int = field(default_factory=lambda: secrets.randbits(250), repr=False)
    new: dict[int, App] = field(default_factory=dict)
    callers: tuple[Contract, ...] = ()
    is_invoked: bool = False
    tried: dict[object, DryRunResult | None] = field(default_factory=dict, repr=False)

    @classmethod
    def from_origin(cls, origin: OutPoint, seed: bytes | None) -> Transit:
        """Return the root of a call tree. Its salt reaches the txid, so a seed must decide it."""
        if seed is None:
            return cls(origin)
        return cls(origin, fe(b"seeded salt" + seed + str(origin).encode()))

    def salt_for(self, callee: Contract) -> int:
        """Return the salt of one call. Its callee may publish it, so it must reveal no other."""
        return fe(b"salt" + self.salt.to_bytes(32) + bytes(callee))

    def below(self, *callers: Contract, is_invoked: bool = False) -> Transit:
        """Return the position of an app that is reached through these further callers."""
        return replace(self, callers=(*self.callers, *callers), is_invoked=is_invoked)


class Callee(NamedTuple):
    """An `AppOnChain`, the method to call on it, and that method's private inputs.

    For a call through an interface, `hashed` has the start of what the call's hash covers.
    """

    app: Any
    method: Method
    private: Mapping[str, int]
    hashed: Sequence[int] = ()


DryRunResult = tuple[Outcome, Mapping[App | None, int]]
"""A callee's outcome, and what it releases. None stands for sats."""

DryRunner = Callable[[Callee, bytes], DryRunResult]
"""Runs a callee for a sender."""


def resolve_callee(app: Any, request: Invoke | Child, outcome: Outcome) -> Callee:
    """Return the app, method and inputs that a request calls. Raises `Unsatisfied`."""
    route = request.route
    transit = app.transit
    *outer_callers, caller = (
        other_apps.follow_route(app, route[:depth]) for depth in range(len(route) + 1)
    )
    position = transit.below(*(calling_app.contract for calling_app in (*outer_callers, caller)))
    arguments = other_apps.evaluate_arguments(outcome, request)
    if isinstance(request, Child):
        child = _open_child(app, request).within(position)
        return Callee(child, child.description.get_method(DEPLOY), arguments)
    token_number = outcome.evaluate_terms(request.app)
    if any(token_number == contract.token.fe for contract in position.callers):
        _reject_call(
            app, outcome, request, rules.REENTRY.format(app.shown(app.tokens[token_number]))
        )
    if (callee := app.opener.app(token_number)) is None:
        _reject_call(app, outcome, request, rules.NO_APP.format(request.what))
    method = callee.description.offers.get(request.signature)
    if method is None or len(method.parameters) != len(arguments):
        name = app.shown(callee.contract.token)
        _reject_call(app, outcome, request, rules.NO_ACTION.format(name, request.signature))
    salt = transit.salt_for(callee.contract)
    private = dict(zip(method.parameters, arguments.values(), strict=True)) | {SALT: salt}
    elements = (outcome.evaluate_terms(terms) for _, terms in request.arguments)
    hash_prefix = hash_signature(request.signature), salt, *elements
    return Callee(callee.within(replace(position, is_invoked=True)), method, private, hash_prefix)


def _open_child(app: Any, request: Child) -> Any:
    factory = other_apps.follow_route(app, request.route).description
    vks = factory.compiled.bundle.children
    if not 0 <= request.child < len(vks):
        raise other_apps.make_contradiction_error(factory.name)
    contract = Contract(identity_of(app.transit.origin), vks[request.child])
    app.transit.new[contract.token.fe] = contract.token
    return app.opener.child(factory, request.child, contract)


def _reject_call(app: Any, outcome: Outcome, request: Invoke, message: str) -> NoReturn:
    path = outcome.way
    claim = path.find_claim(request.first)
    error = make_unsatisfied_error(escaped(message), claim.file, claim.line, {})
    error.ending = path.action.partition(".")[0], path.answers, claim.first
    raise path.add_call_stack(error, request.first, partial(reword_adapter_rule, app))


def reword_adapter_rule(app: Any, rule: str) -> str:
    """Return a rule of an `AppOnChain`, or a call's label. An adapter's speak of its exchange."""
    if not (app.peers and looks_like_adapter(app.description)):
        return rule
    [exchange] = app.peers.values()
    name = app.shown(exchange.contract.token)
    if rule == swaps.OTHER_TOKENS and exchange.description.trades is not None:
        return swaps.format_other_tokens(name, [*name_traded_tokens(exchange, name).values()])
    methods = (*exchange.description.methods, "before")
    labels = {f"{swaps.EXCHANGE_FIELD}.{method}": f"{name}.{method}" for method in methods}
    return labels.get(rule, rule)


def name_traded_tokens(exchange: Any, name: str) -> dict[int, str]:
    """Return the names of the tokens in the `Trades` of an `AppOnChain`, by their numbers."""
    sales = list_swap_sales(exchange.description, name)
    numbers = (sale.token(exchange.pool_fields, exchange.contract.token.fe) for sale in sales)
    return {number: str(exchange.name_token(number) or "an unknown token") for number in numbers}


def compute_call_hash_args(hash_prefix: Sequence[int], outcome: Outcome) -> tuple[int, ...]:
    """Return the args with the hash of an external action's call; zeros if a user calls it."""
    if not outcome.way.links.offers:
        return ()
    call_hash = (
        poseidon([*hash_prefix, *map(outcome.evaluate_terms, outcome.way.results)])
        if hash_prefix
        else 0
    )
    return tuple(call_hash >> 64 * index & (1 << 64) - 1 for index in range(EXTERNAL_ARGS))


class DraftAppResolver:
    """Supplies a call's inputs from other apps, and records them in `met` for a trace."""

    def __init__(self, app: Any, foreign: Mapping[str, Coin], dry_run: DryRunner) -> None:
        self._app = app
        self._foreign = foreign
        self._dry_run = dry_run
        self.met = ReplayResolver({}, {})

    def __call__(
        self, path: ExecutionPath
    ) -> tuple[Mapping[FactKey, int], Sequence[OtherAppAccesses]]:
        """Return the facts and the maps of the apps in the fields, and the maps of children."""
        facts, maps = other_apps.collect_facts_and_maps(self._app, self._foreign, path)
        for request in path.links.requests:
            if isinstance(request, Child) and request.accesses:
                child = _open_child(self._app, request).description
                other_apps.check_map_accesses(child, request.accesses, self._app.description.name)
                maps = [
                    *maps,
                    OtherAppAccesses(request.prefix, request.accesses, [*map(Tree, child.maps)]),
                ]
        return facts, maps

    def answer(self, request: Invoke | Child, outcome: Outcome) -> dict[str, int]:
        """Return the private inputs that answer a request. Raises `Unsatisfied`."""
        callee = resolve_callee(self._app, request, outcome)
        inputs = (
            self._make_child_inputs(callee.app)
            if isinstance(request, Child)
            else self._make_invoke_inputs(request, outcome, callee)
        )
        return {request.prefix + name: number % MODULUS for name, number in inputs.items()}

    def _make_child_inputs(self, child: Any) -> dict[str, int]:
        token = child.contract.token.fe
        owner = script_fe(child.script)
        scope = child.contract.fe, fe(child.context.network.id)
        context = CallContext(token, owner, {}, {})
        self.met.children[child.description.name] = ResolvedApp(None, None, (), scope, context)
        return {"token": token, "owner": owner}

    def _dry_run_cached(self, callee: Callee, sender: bytes) -> DryRunResult:
        """Run a callee only once, or the work would double with each app in a chain of calls."""
        app = callee.app
        transit = callee.app.transit
        key = app.contract, transit.callers, callee.method.name, *callee.private.values()
        if (result := transit.tried.get(key)) is None:
            if len(transit.tried) + 1 >= MAX_CONTRACTS:
                raise InvalidInput(
                    f"the call reaches more than {MAX_CONTRACTS} apps, "
                    "which no transaction can hold",
                    hint="use an app that calls fewer other apps",
                )
            transit.tried[key] = None
            result = transit.tried[key] = self._dry_run(callee, sender)
        return cast(DryRunResult, result)

    def _make_invoke_inputs(
        self, request: Invoke, outcome: Outcome, callee: Callee
    ) -> dict[str, int]:
        app = self._app
        path = outcome.way
        try:
            callee_outcome, released = self._dry_run_cached(
                callee, other_apps.follow_route(app, request.route).script
            )
        except Unsatisfied as exc:
            if exc.stated[:1] == (swaps.OTHER_TOKENS,):
                exc.hint = swaps.OTHER_TOKENS_HINT
            claim = path.find_claim(request.first)
            location = (
                f"at {format_location(claim.file, claim.line)}"
                if claim.file
                else f"as {request.what}"
            )
            exc.args = (f"{exc.args[0]}; called {escaped(location)}", *exc.args[1:])
            reword = partial(reword_adapter_rule, app)
            raise path.add_call_stack(exc, request.first, reword) from None
        tokens = [*map(outcome.evaluate_terms, request.tokens)]
        gets = {
            None if token is None else token.fe: units for token, units in released.items() if units
        }
        for token in (token for token, units in released.items() if units):
            if not (request.has_sats if token is None else token.fe in tokens):
                token_name = "sats" if token is None else app.shown(token)
                _reject_call(
                    app, outcome, request, rules.UNBOUNDED.format(request.what, token_name)
                )
        results = [*map(callee_outcome.evaluate_terms, callee_outcome.way.results)]
        if len(callee.hashed) + len(results) > 16:
            raise other_apps.make_contradiction_error(callee.app.description.name)
        self.met.apps[callee.app.contract.token.fe] = lambda _: InterfaceReply(results, gets)
        inputs = {SALT: callee.private[SALT], "sats": gets.get(None, 0)}
        inputs |= {f"units{index}": gets.get(token, 0) for index, token in enumerate(tokens)}
        return inputs | {f"result{index}": number for index, number in enumerate(results)}
