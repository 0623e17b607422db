"""Runs a sample call as Python and on a method's circuits, with results that can be compared."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple, cast

from grail.contract.app_class.any_token import rejections
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.other_apps.links import Child, Invoke, Request, Use
from grail.contract.app_class.utxo_classes import CARRIER, find_app_field_for_coin, get_own_tokens
from grail.contract.checks.draws import ComparisonHint, NoSample
from grail.contract.checks.samples import MockAppResolver, Route, Sample, SampledApp
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath, FactKey, Outcome
from grail.contract.datatypes.abi.results import Results, iter_leaves, parse_result_type
from grail.contract.datatypes.abi.scalars import I64
from grail.contract.datatypes.bytes32.halves import split_field_values, strip_piece_suffix
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.datatypes.maps.witness import OtherAppAccesses
from grail.contract.datatypes.own_tokens import identity
from grail.contract.datatypes.values import BIAS
from grail.contract.execution.debug import python_records
from grail.contract.execution.debug.circuit_records import CircuitCallRecorder
from grail.contract.execution.debug.recorded import Effects
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.around import ResolvedApp
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.coins import ESCROW, Coin
from grail.contract.execution.plain.refusal import AMOUNT_OVERFLOW, Refusal
from grail.contract.language.failed_operation import BELOW_ZERO
from grail.errors import AmountTooLarge
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, Name, pool_facts
from grail.zk.r1cs import MODULUS
from grail.zk.refusal_kinds import is_reentry_message

SampleResult = dict[str, Any]
"""What a call comes to, by subject. A refusal has only the subject `REJECTED`."""

REJECTED = "the call is refused"

_OUTPUT_REJECTIONS = AMOUNT_OVERFLOW, rejections.NO_SUCH_TOKEN, rejections.OWN_SHARES
"""The refusals that only an app's own outputs show, and so not the circuit of its caller."""

_MESSAGE_END = 12

_make_fact = lru_cache(4096)(Fact)


class PythonRun(NamedTuple):
    """A call run as Python. `shape` classifies its result: the failed rule, or what changes."""

    result: SampleResult
    shape: object
    lines: Sequence[tuple[str, int]] = ()
    """For a refusal, its line and those of the calls that led there."""
    hint: ComparisonHint | None = None

    @property
    def is_underflow(self) -> bool:
        """Whether a negative unsigned difference has rejected the call."""
        return isinstance(self.shape, tuple) and BELOW_ZERO[-_MESSAGE_END:] in self.shape


class CircuitRun(NamedTuple):
    """A call run on circuits: the last run, and the constraint of the rule or fork that failed."""

    result: SampleResult
    outcome: Outcome | None
    failed_constraint: int | None = None
    message: str = ""


def run_as_python(
    app: SampledApp,
    method: Method,
    sample: Sample,
    on_underflow: Callable[[int], int | None] | None = None,
) -> PythonRun:
    """Run a sample. Raises `NoSample` if no circuit decides it, and any error of the method."""
    plain = app.plain
    pool, arguments, maps, height, sender, context = sample
    values = [arguments[name] for name in plain.methods[method.name].types]
    try:
        tx = plain.run(
            method.name,
            pool,
            values,
            maps,
            height=height,
            sender=sender,
            around=context,
            on_underflow=on_underflow,
        )
    except Refusal as rejection:
        is_callee_output_rejected = rejection.callers and rejection.message in _OUTPUT_REJECTIONS
        if is_reentry_message(rejection.message) or is_callee_output_rejected:
            raise NoSample(rejection.message) from None
        return _summarize_rejection(rejection)
    if on_underflow is not None and _has_negative_output(tx):
        raise NoSample("a result or an event is negative")  # no declared type would reject it
    effects = python_records.record_acceptance(tx).effects
    assert effects is not None
    shape = _classify_acceptance(pool, tx, effects)
    result = _summarize_effects(plain, method, effects)
    result |= _summarize_python_calls(app, sample, tx)
    return PythonRun(result, shape)


def _has_negative_output(tx: PlainCall) -> bool:
    numbers = [int(leaf) for leaf in iter_leaves((tx.answer,)) if isinstance(leaf, int)]
    for shape, row in tx.events:
        cells = zip(shape.columns, row, strict=True)
        numbers += (n - BIAS for column, n in cells if column.means == I64.name)
    return any(number < 0 for number in numbers)


def _classify_acceptance(main_utxo: Coin, tx: PlainCall, effects: Effects) -> tuple[int, ...]:
    """Return what a call changes, without the amounts, so that similar calls compare equal."""
    _, fields, holdings = effects.main_utxo_after
    new_values = (*fields, *holdings)
    old_values = (*main_utxo.fields, *main_utxo.holds)
    changes = [new != old for new, old in zip(new_values, old_values, strict=False)]
    parts = effects.after, effects.paid, effects.events, effects.escrows, tx.called, *effects.writes
    returns_nonzero = effects.answer is not None and bool(effects.answer[1])
    return *changes, *map(len, parts), returns_nonzero


def _summarize_rejection(rejection: Refusal) -> PythonRun:
    steps = rejection.steps
    place = rejection.place
    call_lines = [(step.tb_frame.f_code.co_filename, step.tb_lineno) for step in steps]
    operands = rejection.compared[::2] if rejection.compared else rejection.values.values()
    sides = list(map(int, operands))
    hint = (sides[0], sides[1]) if len(sides) == 2 else None
    # A message may begin with an id, which differs from sample to sample.
    message_end = rejection.message[-_MESSAGE_END:]
    instruction_offsets = [step.tb_lasti for step in steps]
    shape = (place, message_end, *instruction_offsets)
    return PythonRun({REJECTED: True}, shape, [place, *call_lines], hint)


def run_on_circuits(app: SampledApp, method: Method, sample: Sample) -> CircuitRun:
    """Run a sample on the circuits, reusing the callees' results from its Python run."""
    inputs = _CircuitInputs(app, method, sample)
    paths = method.paths
    outcome: Outcome | None = None
    failed_constraint: int | None = None
    while path := _find_execution_path(paths):
        outcome, failed_constraint = path.run(
            inputs.facts, inputs.private, inputs.trees[()], inputs
        )
        if failed_constraint is None or failed_constraint >= path.own:
            return CircuitRun(inputs.summarize_outcome(outcome), outcome)
        if failed_constraint not in path.branch_constraints:
            message = path.find_claim(failed_constraint).message
            return CircuitRun({REJECTED: True}, outcome, failed_constraint, message)
        # A branch condition failed, not a rule: the sample takes the other side of that branch.
        index = path.branch_constraints.index(failed_constraint)
        answers = *path.answers[:index], not path.answers[index]
        paths = tuple(candidate for candidate in paths if candidate.answers[: index + 1] == answers)
    # Any path that remains always fails, so it has no circuit to run.
    messages = (failing.message for failing in paths if not isinstance(failing, ExecutionPath))
    return CircuitRun({REJECTED: True}, outcome, failed_constraint, next(messages, ""))


def _find_execution_path(paths: Iterable[object]) -> ExecutionPath | None:
    """Return the first path that has a circuit."""
    for path in paths:
        if isinstance(path, ExecutionPath):
            return path
    return None


class _CircuitInputs:
    """A sample converted to the inputs of trial circuits. Also supplies those of other apps."""

    def __init__(self, app: SampledApp, method: Method, sample: Sample) -> None:
        self._app = app
        self._method = method
        self._sample = sample
        self._mock_resolver = cast(MockAppResolver, sample.context.resolver)
        self._apps = {sampled_app.route: sampled_app for sampled_app in app.all()}
        self._resolved_apps: dict[Route, ResolvedApp] = {
            (): ResolvedApp(app.plain, sample.main_utxo, sample.maps, (0, 0), sample.context)
        }
        for sampled_app in self._apps.values():
            callees = self._resolved_apps[sampled_app.route].around.apps
            for name, other in sampled_app.apps.items():
                self._resolved_apps[other.route] = callees[name]
        self.trees = {route: self._build_trees(route) for route in ((), *method.routes)}
        self.private: dict[str, int] = {}
        self._other_app_inputs: dict[
            tuple[bool, ...], tuple[dict[FactKey, int], list[OtherAppAccesses]]
        ] = {}
        coins: list[Coin] = []
        for name, value in sample.arguments.items():
            coins.extend(self._add_argument(name, value))
        guarded_coins = [coin for coin in coins if coin.kind != ESCROW]
        orders = [coin for coin in coins if coin.kind == ESCROW]
        self.facts = self._build_facts((), guarded_coins)
        if orders:
            self._add_order_facts(orders)

    def _add_order_facts(self, orders: Sequence[Coin]) -> None:
        """Add the `ROWS` fact: the number of orders, then one row for each."""
        numbers = [len(orders)]
        for order in orders:
            _, *units, sats = order.holds
            numbers.extend((1, CARRIER + sats, 0))
            for amount in units:
                numbers.extend((amount, 0))
            numbers.extend(order.fields)
        rows_fact = Fact(Name.ROWS, self._app.description.tokens)
        for index, number in enumerate(numbers):
            self.facts[rows_fact, index] = number

    def _add_argument(self, name: str, value: Any) -> Sequence[Coin]:
        """Add an argument's private inputs, or return its coins."""
        app = self._app
        hint = app.plain.methods[self._method.name].types.get(name)
        if isinstance(hint, ListType):
            self.private |= hint.build_private_inputs(name, value)
        elif isinstance(value, int):
            self.private[name] = value
        elif isinstance(value, dict):
            self.private |= {f"{name}.{part}": number for part, number in value.items()}
        elif app_field := app.apps and find_app_field_for_coin(app.plain.layout.app, hint):
            kind = app.apps[app_field].description.coins[value.kind]
            pairs = zip(kind.fields, split_field_values(kind.means, value.fields), strict=True)
            self.private |= {f"{name}.{field}": number for (field, _), number in pairs}
        else:
            return [value] if isinstance(value, Coin) else list(value)
        return []

    def _build_trees(self, route: Route) -> list[Tree]:
        trees = [Tree(shape) for shape in self._apps[route].description.maps]
        for tree, entries in zip(trees, self._resolved_apps[route].maps, strict=True):
            for key, value in entries.items():
                tree.put(key, value)
        return trees

    def _build_facts(self, route: Route, coins: Sequence[Coin]) -> dict[FactKey, int]:
        """Return the facts of the app at `route`, in a call that spends these guarded coins."""
        app = self._apps[route]
        side = OUT if self._method.name == DEPLOY and not route else IN  # a deploy takes no pool
        # A callee's sender is the app that calls it.
        sender = self._apps[route[:-1]].owner if route else self._sample.sender
        facts: dict[FactKey, int] = {
            _make_fact(Name.SELF, ()): 0,
            _make_fact(Name.NET, ()): 0,
            _make_fact(Name.FRESH, ()): 1,
            _make_fact(Name.HEIGHT, ()): self._sample.height,
            _make_fact(Name.SIGNER, (0,)): sender,
        }
        kind_counts = Counter[int]()
        for coin in (self._build_main_utxo(route), *coins):
            position = (side, coin.kind, kind_counts[coin.kind])
            kind_counts[coin.kind] += 1
            facts |= self._build_coin_facts(route, coin, position)

        own_ids = {identity.ADDRESS: app.owner, identity.TOKEN: app.token}
        for name, index in app.description.identity.items():
            facts[_make_fact(Name.STATE, (side, 0, 0, index))] = own_ids[name]

        # Payments in sats come first, and their fact names no token.
        token_arguments = [(ref,) for ref in (OWN, *app.description.tokens)]
        pending_payments = self._resolved_apps[route].around.waiting.values()
        for arguments, amounts in zip([(), *token_arguments], pending_payments, strict=False):
            facts[_make_fact(Name.RECEIVED, arguments)] = sum(amounts)
        return facts

    def _build_main_utxo(self, route: Route) -> Coin:
        """Return an app's main UTXO, with the root and size of each map filled in."""
        main_utxo: Coin = self._resolved_apps[route].main_utxo
        names = self._apps[route].plain.main_kind.names
        fields = dict(zip(names, main_utxo.fields, strict=True))
        is_proven = any(getattr(path, "action", "") for path in self._method.paths)
        for tree in self.trees[route]:
            # Hashing a root takes longer than running a trial, so a trial gets a placeholder.
            fields[tree.shape.root_field] = tree.root if is_proven else 1
            fields[tree.shape.size_field] = len(tree.entries)
        return main_utxo._replace(fields=tuple(fields.values()))

    def _build_coin_facts(
        self, route: Route, coin: Coin, position: tuple[int, int, int]
    ) -> dict[FactKey, int]:
        """Return a coin's fields and balances. `position` is its side, kind and index."""
        app = self._apps[route]
        *units, sats = coin.holds
        balances = app.plain.amounts.get_other_balances(coin)
        facts: dict[FactKey, int] = {}
        stored_values = split_field_values(app.description.coins[coin.kind].means, coin.fields)
        for index, number in enumerate(stored_values):
            facts[_make_fact(Name.STATE, (*position, index))] = number
        refs = (OWN, *app.description.tokens)
        for ref, amount in zip(refs, units, strict=False):
            facts[_make_fact(Name.UNITS, (*position, ref))] = amount

        # A token that the coin's own field names may also be one of the app's.
        main_fields = self._resolved_apps[route].main_utxo.fields
        field_tokens = [main_fields[index] for index in app.plain.token_fields]
        balances.update(zip((app.token, *field_tokens), units, strict=False))
        for fact, token in app.plain.amounts.facts(*position[1:], coin.fields).items():
            facts[fact] = balances.get(token, 0)
        facts[_make_fact(Name.SATS, position)] = CARRIER + sats
        return facts

    def __call__(
        self, path: ExecutionPath, /
    ) -> tuple[Mapping[FactKey, int], Sequence[OtherAppAccesses]]:
        """Return the facts and the maps of the other apps of a trial."""
        if path.answers not in self._other_app_inputs:
            uses = path.links.uses
            children = (n for n in path.links.requests if isinstance(n, Child))
            maps = [
                OtherAppAccesses(use.prefix, use.accesses, self.trees[use.route]) for use in uses
            ]
            for child in children:
                trees = [Tree(child_map.shape) for child_map in self._resolve_child(child).app.maps]
                maps.append(OtherAppAccesses(child.prefix, child.accesses, trees))
            facts: dict[FactKey, int] = {}
            for use in uses:
                facts |= self._build_other_app_facts(use)
            self._other_app_inputs[path.answers] = facts, maps
        return self._other_app_inputs[path.answers]

    def _build_other_app_facts(self, use: Use) -> dict[FactKey, int]:
        coins = [self._sample.arguments[name] for name in use.coins]
        facts = self._build_facts(use.route, coins)
        if use.method:
            return {
                (_qualify_callee_fact(use.route, fact), 0): number for fact, number in facts.items()
            }
        bundle = self._apps[use.route].description.compiled.bundle
        read_facts = pool_facts(bundle.main_kind)
        read = Fact(Name.READ, (use.route[-1], bundle.class_id, len(read_facts)))
        link = _qualify_callee_fact(use.route[:-1], read)
        return {(link, index): facts.get(fact, 0) for index, fact in enumerate(read_facts)}

    def _resolve_child(self, request: Child) -> ResolvedApp:
        factory = self._apps[request.route]
        name, _ = factory.description.children[request.child]
        candidates = (
            plain_app
            for child_class, plain_app in factory.plain.children.items()
            if child_class.__name__ == name
        )
        return self._mock_resolver.children.get(name) or self._mock_resolver.child(next(candidates))

    def answer(self, request: Invoke | Child, outcome: Outcome, /) -> Mapping[str, int]:
        """Return the private inputs that answer a request as it was answered in Python."""
        if isinstance(request, Child):
            token, owner = self._resolve_child(request).around[:2]
            inputs = {"token": token, "owner": owner}
        else:
            inputs = self._replay_interface_call(request, outcome)
        return {request.prefix + name: number % MODULUS for name, number in inputs.items()}

    def _replay_interface_call(self, request: Invoke, outcome: Outcome) -> dict[str, int]:
        """Return the mock callee's reply as inputs, or none if Python did not make this call."""
        call_index = _list_interface_calls(outcome.way).index(request)
        if call_index >= len(self._mock_resolver.calls):
            return {}
        _, _, reply = self._mock_resolver.calls[call_index]
        inputs = {"sats": reply.gets.get(None, 0)}
        for index, token in enumerate(request.tokens):
            inputs[f"units{index}"] = reply.gets.get(outcome.evaluate_terms(token), 0)
        for index, number in enumerate(reply.results):
            inputs[f"result{index}"] = number
        return inputs

    def summarize_outcome(self, outcome: Outcome) -> SampleResult:
        """Return the comparable result of a call that has passed all rules."""
        app = self._app
        method = self._method
        trees = self.trees[()]
        try:
            call = CircuitCallRecorder(
                app.description, method, self.facts, self.private, trees, app=None
            )
            effects = call.record_acceptance(outcome).effects
        except AmountTooLarge:
            return {REJECTED: True}
        if outcome.explain_unholdable_token(0 if app.description.holds_own else app.token):
            return {REJECTED: True}
        assert effects is not None
        result = _summarize_effects(app.plain, method, effects)
        return result | _summarize_circuit_calls(app, outcome)


def _summarize_circuit_calls(app: SampledApp, outcome: Outcome) -> SampleResult:
    """Describe the calls of other apps, under the same subjects as `_summarize_python_calls`."""
    result: SampleResult = {}
    for name, other in app.apps.items():
        for use in outcome.way.calls:
            if use.route == other.route:
                arguments = _evaluate_arguments(outcome, use)
                result |= _summarize_app_call(app, name, use.method, arguments)
    for request in outcome.way.links.requests:
        if isinstance(request, Child) and not request.route:
            class_name, _ = app.description.children[request.child]
            result[f"the new {class_name}"] = _evaluate_arguments(outcome, request)
    interface_calls = []
    for call in _list_interface_calls(outcome.way):
        callee = outcome.evaluate_terms(call.app)
        arguments = _evaluate_arguments(outcome, call)
        interface_calls.append((callee, *arguments.values()))
    result["the calls through interfaces"] = interface_calls
    return result


@lru_cache(4096)
def _qualify_callee_fact(route: Route, fact: Fact) -> Fact:
    """Return the name that a trial gives a fact of the callee at the end of a route."""
    for field_index in reversed(route):
        fact = Fact(Name.CALL, (field_index, str(fact)))
    return fact


def _list_interface_calls(path: ExecutionPath) -> list[Invoke]:
    return [request for request in path.links.requests if isinstance(request, Invoke)]


def _evaluate_arguments(outcome: Outcome, use: Use | Request) -> dict[str, int]:
    return _join_limbs((name, outcome.evaluate_terms(terms)) for name, terms in use.arguments)


def _join_limbs(inputs: Iterable[tuple[str, int]]) -> dict[str, int]:
    """Join the 128-bit limbs of long values. The most significant limb comes first."""
    values: dict[str, int] = {}
    for limb_name, number in inputs:
        name = strip_piece_suffix(limb_name)
        values[name] = (values.get(name, 0) << 128) + number
    return values


def _summarize_app_call(
    app: SampledApp, field: str, action: str, inputs: Mapping[str, int]
) -> SampleResult:
    """Describe a call of another app. For a minter, only the supply field is compared."""
    is_minter = field in get_own_tokens(app.plain.layout.app)
    return {} if is_minter else {f"the call of {field}": (action, inputs)}


def _summarize_python_calls(app: SampledApp, sample: Sample, tx: PlainCall) -> SampleResult:
    result: SampleResult = {}
    for field, _, run in tx.called:
        plain, action, main_utxo, arguments = run.inputs
        inputs: dict[str, int] = {}
        for (name, hint), value in zip(plain.methods[action].types.items(), arguments, strict=True):
            if isinstance(hint, ListType):
                inputs |= _join_limbs(hint.build_private_inputs(name, value).items())
            elif isinstance(value, Mapping):
                inputs |= {f"{name}.{part}": number for part, number in value.items()}
            elif isinstance(value, int):
                inputs[name] = value
        if field:
            result |= _summarize_app_call(app, field, action, inputs)
        else:
            fields = zip(plain.main_kind.names, main_utxo.fields, strict=True)
            inputs |= {name: n for name, n in fields if name not in plain.main_kind.defaults}
            result[f"the new {plain.layout.app.__name__}"] = inputs
    calls = cast(MockAppResolver, sample.context.resolver).calls
    interface_calls = [(callee, *request.arguments) for callee, request, _ in calls]
    result["the calls through interfaces"] = interface_calls
    return result


def _summarize_effects(plain: PlainApp, method: Method, effects: Effects) -> SampleResult:
    result: SampleResult = {"the result": effects.answer and _decode_result(*effects.answer)}
    if not method.is_action:
        return result
    map_fields = {name for map_field in plain.maps for name in map_field.of.fields}
    for index, (kind, fields, holdings) in enumerate(effects.after):
        suffix = f" of coin {index}" if index else ""
        names = plain.kinds[kind].names
        pairs = zip(names, fields, strict=False)  # the circuit's pool also has the journal
        for name, number in pairs:
            if name not in map_fields:
                result[f"the field {name}{suffix}"] = number
        result[f"the holdings{suffix}"] = tuple(holdings)
    for map_field, writes in zip(plain.maps, effects.writes, strict=True):
        result[f"the writes to {map_field.name}"] = dict(writes)
    result["the payouts"] = [tuple(payout[2]) for _, payout in effects.escrows]
    result["the payments"] = list(effects.paid)
    result["the supply"] = effects.minted
    result["events"] = [(shape.name, tuple(row)) for shape, row in effects.events]
    return result


def _decode_result(type_name: str, number: int) -> object:
    """Return the values of a result. One that is signed on any merged side is an `I64` on all."""
    type_ = parse_result_type(type_name)
    pairs: Iterable[tuple[object, int]] = [(type_, number)]
    if isinstance(type_, Results):
        pairs = zip(iter_leaves(type_.parts), type_.numbers(number), strict=True)
    values = []
    for leaf_type, stored_number in pairs:
        bias = BIAS if leaf_type is I64 else 0
        values.append((stored_number - bias) % MODULUS)
    return values
