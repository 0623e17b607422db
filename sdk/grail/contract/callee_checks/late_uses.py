"""Finds the amounts that an app pays or stores, and that a callee's late payment would change.

The class is traced once more. After each call, a new wire, the *probe*, is added to each balance:
it stands for a payment that the author may expect to have arrived. An amount uses a token if the
witness program computes it from that probe, from the first balance, or from `tx.collect`.
"""
# ruff: noqa: SLF001 -- the public names of a run belong to the app's author

from __future__ import annotations

import inspect
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, cast

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.other_apps.rules import PendingAction
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.swaps import TRADE_SIGNATURE
from grail.contract.app_class.utxo_classes import (
    SATS,
    TokenRef,
    elements_of,
    get_coin_units,
    get_fields,
)
from grail.contract.callee_checks.field_values import FieldPath
from grail.contract.callee_checks.fixed_owners import list_fixed_owner_fields
from grail.contract.compiled import description
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.declarations.chosen_tokens import Chosen
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.datatypes.own_tokens import identity
from grail.contract.datatypes.values import Id, Number, Owner, Token
from grail.contract.execution.branches import TrialFacts
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.interfaces import OpenApps
from grail.contract.execution.traced.other_apps import CompiledClass
from grail.contract.pipeline.callees import Linker
from grail.contract.pipeline.traced_app import TracedApp
from grail.protocol.charms.fact_list import IN, OWN, Fact, FieldRef, Name
from grail.zk.circuit import Field
from grail.zk.data_flow import DataFlow
from grail.zk.gadgets.integers import UInt
from grail.zk.program import Op

type Line = tuple[str, int]


class InterfacePayment(NamedTuple):
    """A call through an interface, whose callee may pay `to=` the app.

    The app is its sender if `is_sender`, and is among its arguments at `self_positions`. With
    `may_be_stored`, it may be any owner that the callee has stored.
    """

    callee: FieldPath
    signature: str
    self_positions: tuple[int, ...]
    is_sender: bool
    may_be_stored: bool = False


class LatePayment(NamedTuple):
    """A `call` that may pay `to=` the app, in the action at `line`.

    `token` is what it pays, unless the callee is not known.
    """

    line: Line
    call: str
    token: FieldPath | InterfacePayment


class AmountSite(NamedTuple):
    """Where an action pays or stores an amount, and how a message names that amount."""

    line: Line
    label: str = "this amount"


class LateUse(NamedTuple):
    """An amount at `site` that depends on a `balance`, on a path with a late `payment`."""

    site: AmountSite
    balance: FieldPath
    payment: LatePayment


class BalanceDifference(NamedTuple):
    """An amount at `site` that is what a `balance` gains in a `call` through an interface.

    Unless that token is among the `bounds`, the difference is 0 in the circuit. `callee` is empty
    if a call chooses the app, or an action can replace it.
    """

    site: AmountSite
    balance: FieldPath
    call: str
    callee: FieldPath
    signature: str
    bounds: tuple[FieldPath, ...]


class LateFlows(NamedTuple):
    """A class's late payments and their uses, and the tokens that any of its actions collects.

    `stored_payee_uses` are differences of balances around a call of an app field, each with a
    payment of that call to a stored owner. That owner may become the app after its deploy.
    """

    payments: tuple[LatePayment, ...] = ()
    uses: tuple[LateUse, ...] = ()
    collected: frozenset[FieldPath] = frozenset()
    differences: tuple[BalanceDifference, ...] = ()
    stored_payee_uses: tuple[LateUse, ...] = ()


class _ProbedApps(OpenApps):
    """Adds probes to the caller's balances after each call."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.probes = defaultdict[TokenRef, list[Field]](list)
        self.probed_calls = list[Any]()
        """For each of a token's probes, the call through an interface, or the app field's name."""

    def execute_action(self, action: object) -> object:
        result = super().execute_action(action)
        self._add_probes()
        self.probed_calls.append(cast(PendingAction, action).field)
        return result

    def invoke(self, action: object, pay: object, get: object) -> object:
        result = super().invoke(action, pay, get)
        self._add_probes()
        self.probed_calls.append(self.invoked[-1])
        return result

    def _add_probes(self) -> None:
        units = get_coin_units(self._call.main_utxo)
        for ref in (*self._call._layout.refs, SATS):
            probe = self._circuit.hint(Op.MUL, Field.constant(0), Field.constant(0))
            self.probes[ref].append(probe)
            balance = units[ref].uint
            units[ref] = Number(UInt(balance.field + probe, balance.bound))


def add_probes(link: Linker) -> Linker:
    """Return a `Linker` whose traces have probes."""

    def link_with_probes(layout: Layout) -> Mapping[str, CompiledClass]:
        classes = link(layout)
        if layout.open_apps is not None:
            layout.open_apps = partial(_ProbedApps, *cast(Any, layout.open_apps).args)
        return classes

    return link_with_probes


def find_late_flows(traced: TracedApp) -> LateFlows:
    """Analyze a trace with probes. The result has no repeats."""
    methods = traced.action_paths.values()
    paths = [_PathAnalysis(*path) for paths in methods for path in paths if isinstance(path, tuple)]
    self_fields = {name for path in paths for name in path.list_fields_holding_self()}
    payments = (payment for path in paths for payment in path.iter_payments(self_fields))
    uses = (use for path in paths for use in path.iter_uses(self_fields))
    collected = frozenset(token for path in paths for token in path.list_collected_tokens())
    assigned_fields = {name for path in paths for name in path.list_assigned_app_values()}
    differences = (each for path in paths for each in path.iter_differences(assigned_fields))
    stored_payee_uses = (use for path in paths for use in path.iter_stored_payee_uses())
    return LateFlows(
        tuple(dict.fromkeys(payments)),
        tuple(dict.fromkeys(uses)),
        collected,
        tuple(dict.fromkeys(differences)),
        tuple(dict.fromkeys(stored_payee_uses)),
    )


def _walk_runs(run: TracedCall, route: FieldPath = ()) -> Iterator[tuple[FieldPath, TracedCall]]:
    """Yield a run and those of its callees, each with the app fields that lead to its app."""
    yield route, run
    for name, app_field in cast(OpenApps, run.others)._fields.items() if run.others else ():
        if app_field.called is not None:
            yield from _walk_runs(app_field.called[1], (*route, name))


def _list_interface_calls(run: TracedCall) -> Sequence[Any]:
    return run.others.invoked if isinstance(run.others, OpenApps) else ()


class _PathAnalysis:
    """One execution path. Two values are known to be equal if they are in the same register."""

    def __init__(self, call: TracedCall, trial: TrialFacts) -> None:
        self._call = call
        self._trial = trial
        self._register = trial.circuit.register
        self._runs = dict(_walk_runs(call))

    def _find_fact(self, run: TracedCall, name: Name, *arguments: Any) -> set[int]:
        """Return the register of a fact, or nothing if the run has not read it."""
        value = run._known.get(Fact(name, arguments))
        if isinstance(value, Id):
            value = value.field
        return {self._register(value)} if isinstance(value, Field) else set()

    def _find_field(self, run: TracedCall, name: str) -> set[int]:
        return self._find_fact(run, Name.STATE, IN, 0, 0, run._layout.main_kind.index(name))

    def _find_own_id(self, name: str) -> set[int]:
        own = self._call._own.get(name)
        return set() if own is None else {self._register(own.field)}

    def list_fields_holding_self(self) -> list[str]:
        """Return the main UTXO's fields in which this path leaves the app's own address."""
        address = self._find_own_id(identity.ADDRESS)
        return [
            name
            for name, value in vars(self._call.main_utxo).items()
            if isinstance(value, Owner) and self._register(value.field) in address
        ]

    def list_assigned_app_values(self) -> list[str]:
        """Return the main UTXO's fields behind an interface that an action's path may change."""
        return [
            name
            for name, value in vars(self._call.main_utxo).items()
            if isinstance(value, AppId)
            and not self._call._deploys
            and self._register(value.field) not in self._find_field(self._call, name)
        ]

    def list_collected_tokens(self) -> list[FieldPath]:
        """Return the tokens that this path passes to `tx.collect`."""
        facts = (fact for fact in self._call._known if fact.number == Name.RECEIVED)
        return [(_name_token(self._call, next(iter(fact.args), SATS)),) for fact in facts]

    def _find_own_addresses(self, self_fields: Collection[str]) -> set[int]:
        selves = self._find_own_id(identity.ADDRESS)
        for name in self_fields:
            selves |= self._find_field(self._call, name)
        for route, run in self._runs.items():
            if len(route) == 1:
                selves |= self._find_fact(run, Name.SIGNER, 0)
        return selves

    def iter_payments(self, self_fields: Collection[str]) -> Iterator[LatePayment]:
        """Yield the late payments on this path. `self_fields` may hold the app's own address."""
        for call, token in self._iter_late_payments(self._find_own_addresses(self_fields)):
            yield LatePayment(self._locate_action(), call, token)

    def _locate_action(self) -> Line:
        code = inspect.unwrap(self._call.method).__code__
        return code.co_filename, code.co_firstlineno

    def iter_uses(self, self_fields: Collection[str]) -> Iterator[LateUse]:
        """Yield the amounts that miss a payment of `iter_payments`.

        A treasury stores balances and what it collects, so of the stored values only a difference
        of balances counts: no later call corrects it.
        """
        if not (payments := list(self.iter_payments(self_fields))):
            return
        selves = self._find_own_addresses(self_fields)
        flow = self._build_data_flow()
        balances = self._list_balance_sources()
        for site, amount in self._iter_user_payouts(flow, selves):
            sources = flow.find_sources(self._register(amount))
            for balance in (name for name in balances if balances[name] & sources):
                yield from (LateUse(site, balance, payment) for payment in payments)
        for site, value in self._iter_stored_values():
            for balance, _ in self._iter_measured_calls(flow, value):
                yield from (LateUse(site, balance, payment) for payment in payments)

    def iter_differences(self, assigned_fields: Collection[str]) -> Iterator[BalanceDifference]:
        """Yield the amounts that depend on a token only by its probes after interface calls."""
        if not _list_interface_calls(self._call):
            return
        paths = self._map_field_paths()
        for site, balance, measured_calls in self._iter_measured_amounts(self._build_data_flow()):
            calls = [call for call in measured_calls if not isinstance(call, str)]
            bounds = tuple(token for call in calls for token in self._list_bounds(call, paths))
            for call in calls:
                if call.data.signature == TRADE_SIGNATURE:  # it moves only its two tokens
                    continue
                callee = paths.get(self._register(call.app), ())
                is_fixed = len(callee) == 1 and callee[0] not in assigned_fields
                yield BalanceDifference(
                    site,
                    balance,
                    call.data.what,
                    callee if is_fixed else (),
                    call.data.signature,
                    bounds,
                )

    def iter_stored_payee_uses(self) -> Iterator[LateUse]:
        """Yield the differences of balances around a call of an app field that pays such owners."""
        if len(self._runs) == 1:  # the path calls no app field
            return
        flow = self._build_data_flow()
        for site, balance, calls in self._iter_measured_amounts(flow):
            for field in (call for call in calls if isinstance(call, str)):
                for call, token in self._iter_stored_payments(flow, field):
                    yield LateUse(site, balance, LatePayment(self._locate_action(), call, token))

    def _iter_stored_payments(
        self, flow: DataFlow, field: str
    ) -> Iterator[tuple[str, FieldPath | InterfacePayment]]:
        """Yield what the call of an app field may pay to a stored owner, at any depth."""
        paths = self._map_field_paths()
        stored_inputs = set(self._trial.circuit.operations.inputs) - self._find_settled_owners()
        for route, run in self._runs.items():
            if route[:1] != (field,):
                continue

            label = ".".join((*route, run.method_name))
            for (payee, _), token in zip(run.paid, run.payment_tokens, strict=True):
                if stored_inputs & flow.find_sources(self._register(payee.field)):
                    yield label, self._find_token_path(route, token, paths)

            for call in _list_interface_calls(run):
                signature = call.data.signature
                if callee := paths.get(self._register(call.app)):
                    payment = InterfacePayment(
                        callee, signature, (), is_sender=False, may_be_stored=True
                    )
                    yield call.data.what, payment

    def _find_settled_owners(self) -> set[int]:
        """Return the registers of the owners that no other transaction can turn into the app.

        The user chooses some. The others are the apps in this call, and fields that never change.
        """
        registers = self._find_user_inputs()
        for run in self._runs.values():
            registers |= self._find_fact(run, Name.SIGNER, 0)
            registers |= {self._register(own.field) for own in run._own.values()}
            for name in list_fixed_owner_fields(run._layout.app):
                registers |= self._find_field(run, name)
        return registers

    def _iter_measured_amounts(
        self, flow: DataFlow
    ) -> Iterator[tuple[AmountSite, FieldPath, list[Any]]]:
        """Yield each paid or stored difference of a balance, with the calls within it."""
        payouts = self._iter_user_payouts(flow, self._find_own_addresses(()))
        for site, amount in (*payouts, *self._iter_stored_values()):
            for balance, calls in self._iter_measured_calls(flow, amount):
                yield site, balance, calls

    def _iter_measured_calls(
        self, flow: DataFlow, value: Field
    ) -> Iterator[tuple[FieldPath, list[Any]]]:
        """Yield each balance of which a value uses only a difference, and the calls within that."""
        apps = cast(_ProbedApps, self._call.others)
        sources = flow.find_sources(self._register(value))
        for ref, probes in apps.probes.items():
            pairs = zip(probes, apps.probed_calls, strict=True)
            calls = [call for probe, call in pairs if self._register(probe) in sources]
            if calls and not sources & self._find_balance_inputs(ref):
                yield (_name_token(self._call, ref),), calls

    def _list_bounds(self, call: Any, paths: Mapping[int, FieldPath]) -> list[FieldPath]:
        tokens = [paths.get(self._register(token), ()) for token, _ in call.flows]
        return [*tokens, (description.SATS,)] if call.data.has_sats else tokens

    def _iter_late_payments(
        self, selves: Collection[int]
    ) -> Iterator[tuple[str, FieldPath | InterfacePayment]]:
        paths = self._map_field_paths()
        for route, run in self._runs.items():
            label = ".".join((*route, run.method_name))
            for (payee, _), token in zip(run.paid, run.payment_tokens, strict=True):
                if not route or self._register(payee.field) not in selves:
                    continue
                yield label, self._find_token_path(route, token, paths)
            for call in _list_interface_calls(run):
                arguments = call.preimage[1 : 1 + len(call.data.arguments)]
                positions = [
                    i for i, each in enumerate(arguments) if self._register(each) in selves
                ]
                if callee := paths.get(self._register(call.app)):
                    payment = InterfacePayment(
                        callee, call.data.signature, (*positions,), not route
                    )
                    yield call.data.what, payment

    def _find_token_path(
        self, route: FieldPath, token: object, paths: Mapping[int, FieldPath]
    ) -> FieldPath:
        """Return the path of a token that the callee at `route` pays; empty if it is unknown."""
        if isinstance(token, Chosen):
            register = self._register(Field(dict(token.wires), self._trial.circuit))
            return paths.get(register, ())
        return (*route, _name_token(self._runs[route], token))

    def _map_field_paths(self) -> dict[int, FieldPath]:
        """Return the path of each field that holds a token or an app, by its register."""
        paths = dict.fromkeys(self._find_own_id(identity.TOKEN), cast(FieldPath, (identity.TOKEN,)))
        for route, run in self._runs.items():
            for name, type_ in get_fields(run._layout.app).items():
                if issubclass(type_, Token | AppId):
                    paths |= dict.fromkeys(self._find_field(run, name), (*route, name))
        return paths

    def _build_data_flow(self) -> DataFlow:
        """What a callee behind an interface gives and returns depends on its arguments."""
        dependencies: dict[int, list[int]] = {}
        for run in self._runs.values():
            for call in _list_interface_calls(run):
                end = 1 + len(call.data.arguments)
                arguments = list(map(self._register, call.preimage[1:end]))
                outputs = [*call.preimage[end:], call.sats, *(units for _, units in call.flows)]
                for output in outputs:
                    if not output.is_constant:
                        dependencies[self._register(output)] = arguments
        return DataFlow(self._trial.circuit.operations, dependencies)

    def _list_balance_sources(self) -> dict[FieldPath, set[int]]:
        call = self._call
        balances: dict[FieldPath, set[int]] = {}
        for ref, probes in cast(_ProbedApps, call.others).probes.items():
            registers = set(map(self._register, probes))
            balances[_name_token(call, ref),] = registers | self._find_balance_inputs(ref)
        return balances

    def _find_balance_inputs(self, ref: TokenRef) -> set[int]:
        """Return the registers of a token's first balance, and of its `tx.collect`."""
        name, refs = (Name.SATS, ()) if ref is SATS else (Name.UNITS, (ref,))
        first_balance = self._find_fact(self._call, name, IN, 0, 0, *refs)
        return first_balance | self._find_fact(self._call, Name.RECEIVED, *refs)

    def _iter_user_payouts(
        self, flow: DataFlow, selves: Collection[int]
    ) -> Iterator[tuple[AmountSite, Field]]:
        """Yield what the sender gets, and what any app pays to an owner whom the call names."""
        net_amounts = defaultdict[tuple[Line, object], Field](lambda: Field.constant(0))
        for line, account, sign, amount in self._call.sender_amounts:
            net_amounts[line, account] += amount.element * sign  # `tx.leave` has both signs
        payouts = {
            (line, account) for line, account, sign, _ in self._call.sender_amounts if sign < 0
        }
        for (line, account), net_amount in net_amounts.items():
            if (line, account) in payouts:
                yield AmountSite(line), net_amount
        user_inputs = self._find_user_inputs()
        for run in self._runs.values():
            for (payee, units), line in zip(run.paid, run.payment_lines, strict=True):
                register = self._register(payee.field)
                if register not in selves and user_inputs & flow.find_sources(register):
                    amounts = (*units.values(), *units.others.values())
                    yield from ((AmountSite(line), amount.element) for amount in amounts)

    def _iter_stored_values(self) -> Iterator[tuple[AmountSite, Field]]:
        """Yield what the action writes into maps, and the fields of the coins that it leaves."""
        action_line = self._locate_action()
        for entry in self._call.recorder.published:
            if isinstance(entry.shape, MapShape):
                site = AmountSite(action_line, f"a value in `{entry.shape.name}`")
                yield from ((site, number) for number in entry.numbers)
        for coin in self._call.live:
            site = AmountSite(action_line, f"a field of `{type(coin).__name__}`")
            yield from ((site, element) for element in elements_of(coin))

    def _find_user_inputs(self) -> set[int]:
        """Return the registers of the sender, the arguments, and the fields of coin arguments."""
        names = [name for name, _ in iter_parameters(self._call.method, self._call._layout.app)]
        registers = set()
        for key, register in zip(
            self._trial.inputs, self._trial.circuit.operations.inputs, strict=True
        ):
            if isinstance(key, str):
                is_users = key.startswith(tuple(names))
            else:
                is_users = isinstance(key, Fact) and (
                    key.number == Name.SIGNER or (key.number == Name.STATE and key.args[1] != 0)
                )
            if is_users:
                registers.add(register)
        return registers


def _name_token(run: TracedCall, ref: object) -> str:
    if isinstance(ref, FieldRef):
        return run._layout.main_kind.fields[ref.field][0]
    return identity.TOKEN if ref == OWN else description.SATS
