"""Runs a sample call as Python and on a method's circuits, with results that can be compared."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple, cast

from grail.contract.abi.results import Results, leaves, result_type
from grail.contract.abi.scalars import I64
from grail.contract.any_token import refusals
from grail.contract.bytes32.halves import parameter_of, stored_fields
from grail.contract.call import DEPLOY
from grail.contract.checks.draws import Hint, NoSample
from grail.contract.checks.samples import Route, Sample, SampledApp, Strangers
from grail.contract.debug import of_python
from grail.contract.debug.of_circuit import CircuitCall
from grail.contract.debug.recorded import Effects
from grail.contract.declarations.list_parameters import ListType
from grail.contract.description import ExecutionPath, FactKey, Method, Outcome
from grail.contract.held import CARRIER, coin_field, own_tokens_of
from grail.contract.maps.tree import Tree
from grail.contract.maps.witness import OfOther
from grail.contract.other_apps.links import Child, Invoke, Request, Use
from grail.contract.own_tokens import identity
from grail.contract.plain.app import PlainApp
from grail.contract.plain.around import Found
from grail.contract.plain.call import PlainCall
from grail.contract.plain.coins import ESCROW, Coin
from grail.contract.plain.refusal import TOO_MUCH, Refusal
from grail.contract.values import BIAS
from grail.errors import AmountTooLarge
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, Name, pool_facts
from grail.zk.r1cs import MODULUS
from grail.zk.refusal_kinds import is_reentry

Ending = dict[str, Any]
"""What a call comes to, by subject. A refusal has only the subject `REFUSED`."""

REFUSED = "the call is refused"

_BY_OUTPUTS = TOO_MUCH, refusals.NO_SUCH, refusals.OWN_SHARES
"""The refusals that only an app's own outputs show, and so not the circuit of its caller."""

_fact = lru_cache(4096)(Fact)


class PythonRun(NamedTuple):
    """A call as Python. `shape` is the way in which it ends: the refusing rule, or what changes."""

    ending: Ending
    shape: object
    lines: Sequence[tuple[str, int]] = ()
    """For a refusal, its line and those of the calls that led there."""
    hint: Hint | None = None


class CircuitRun(NamedTuple):
    """A call on circuits: the last run, and the constraint of the rule or fork that refuses."""

    ending: Ending
    outcome: Outcome | None
    failed: int | None = None
    message: str = ""


def by_python(app: SampledApp, method: Method, sample: Sample) -> PythonRun:
    """Run a sample. Raises `NoSample` if no circuit decides it, and any error of the method."""
    plain, (pool, arguments, maps, height, sender, around) = app.plain, sample
    given = [arguments[each] for each in plain.methods[method.name].types]
    try:
        tx = plain.run(method.name, pool, given, maps, height=height, sender=sender, around=around)
    except Refusal as refusal:
        if is_reentry(refusal.message) or (refusal.callers and refusal.message in _BY_OUTPUTS):
            raise NoSample(refusal.message) from None
        return _refused(refusal)
    effects = of_python.accepted(tx).effects
    assert effects is not None
    _, fields, holds = effects.after[0]
    pairs = zip((*fields, *holds), (*pool.fields, *pool.holds), strict=False)
    parts = effects.after, effects.paid, effects.events, effects.escrows, tx.called, *effects.writes
    is_true = effects.answer is not None and bool(effects.answer[1])
    shape = *(new != old for new, old in pairs), *map(len, parts), is_true
    return PythonRun(_ending(plain, method, effects) | _calls_in_python(app, sample, tx), shape)


def _refused(refusal: Refusal) -> PythonRun:
    steps, place = refusal.steps, refusal.place
    lines = [place, *((step.tb_frame.f_code.co_filename, step.tb_lineno) for step in steps)]
    sides = [*map(int, refusal.compared[::2] if refusal.compared else refusal.values.values())]
    shape = (
        place,
        refusal.message[-12:],
        *(step.tb_lasti for step in steps),
    )  # it may begin with an id
    return PythonRun(
        {REFUSED: True}, shape, lines, (sides[0], sides[1]) if len(sides) == 2 else None
    )


def by_circuit(app: SampledApp, method: Method, sample: Sample) -> CircuitRun:
    """Run a sample that has run as Python, with the answers that unknown callees gave there."""
    inputs, ways = _Inputs(app, method, sample), method.ways
    outcome = failed = None
    while way := next((each for each in ways if isinstance(each, ExecutionPath)), None):
        outcome, failed = way.run(inputs.facts, inputs.private, inputs.trees[()], inputs)
        if failed is None or failed >= way.own:
            return CircuitRun(inputs.ending(outcome), outcome)
        if failed not in way.questions:
            return CircuitRun({REFUSED: True}, outcome, failed, way.claim_at(failed).message)
        at = way.questions.index(failed)
        answers = *way.answers[:at], not way.answers[at]
        ways = tuple(each for each in ways if each.answers[: at + 1] == answers)
    message = next((each.message for each in ways if not isinstance(each, ExecutionPath)), "")
    return CircuitRun({REFUSED: True}, outcome, failed, message)


class _Inputs:
    """A sample as the inputs of trials. It is also their `description.Others`."""

    def __init__(self, app: SampledApp, method: Method, sample: Sample) -> None:
        self._app, self._method, self._sample = app, method, sample
        self._strangers = cast(Strangers, sample.around.beyond)
        self._apps = {each.route: each for each in app.all()}
        self._found: dict[Route, Found] = {
            (): Found(app.plain, sample.pool, sample.maps, (0, 0), sample.around)
        }
        for each in self._apps.values():
            below = self._found[each.route].around.apps
            self._found |= {other.route: below[name] for name, other in each.apps.items()}
        self.trees = {route: self._trees(route) for route in ((), *method.routes)}
        self.private: dict[str, int] = {}
        self._of_others: dict[tuple[bool, ...], tuple[dict[FactKey, int], list[OfOther]]] = {}
        coins = [coin for pair in sample.arguments.items() for coin in self._argument(*pair)]
        self.facts = self._facts((), [each for each in coins if each.kind != ESCROW])
        if orders := [each for each in coins if each.kind == ESCROW]:
            row = [len(orders)]
            for _, terms, (_, *units, sats) in orders:
                row += 1, CARRIER + sats, 0, *(n for each in units for n in (each, 0)), *terms
            rows = Fact(Name.ROWS, app.described.tokens)
            self.facts |= {(rows, at): number for at, number in enumerate(row)}

    def _argument(self, name: str, given: Any) -> Sequence[Coin]:
        """Add an argument's private inputs, or return its coins."""
        app = self._app
        if isinstance(hint := app.plain.methods[self._method.name].types.get(name), ListType):
            self.private |= hint.inputs(name, given)
        elif isinstance(given, int):
            self.private[name] = given
        elif isinstance(given, dict):
            self.private |= {f"{name}.{part}": number for part, number in given.items()}
        elif of := app.apps and coin_field(app.plain.layout.app, hint):
            kind = app.apps[of].described.coins[given.kind]
            pairs = zip(kind.fields, stored_fields(kind.means, given.fields), strict=True)
            self.private |= {f"{name}.{field}": number for (field, _), number in pairs}
        else:
            return [given] if isinstance(given, Coin) else [*given]
        return []

    def _trees(self, route: Route) -> list[Tree]:
        trees = [*map(Tree, self._apps[route].described.maps)]
        for tree, entries in zip(trees, self._found[route].maps, strict=True):
            for key, value in entries.items():
                tree.put(key, value)
        return trees

    def _facts(self, route: Route, coins: Sequence[Coin]) -> dict[FactKey, int]:
        app, found, sample = self._apps[route], self._found[route], self._sample
        plain, described, refs = app.plain, app.described, (OWN, *app.described.tokens)
        side = OUT if self._method.name == DEPLOY and not route else IN  # a deploy takes no pool
        facts: dict[FactKey, int] = {
            _fact(Name.SELF, ()): 0,
            _fact(Name.NET, ()): 0,
            _fact(Name.FRESH, ()): 1,
            _fact(Name.HEIGHT, ()): sample.height,
            _fact(Name.SIGNER, (0,)): self._apps[route[:-1]].owner if route else sample.sender,
        }
        pool = dict(zip(plain.kinds[0].names, found.pool.fields, strict=True))
        is_proven = any(getattr(way, "action", "") for way in self._method.ways)
        for tree in self.trees[route]:  # hashing a root takes longer than a trial
            pool |= {tree.shape.root_field: tree.root if is_proven else 1}
            pool |= {tree.shape.size_field: len(tree.entries)}
        seen = Counter[int]()
        for coin in (found.pool._replace(fields=tuple(pool.values())), *coins):
            kind, fields, (*units, sats) = coin
            at, held = (side, kind, seen[kind]), plain.amounts.others(coin)
            seen[kind] += 1
            stored = enumerate(stored_fields(described.coins[kind].means, fields))
            facts |= {_fact(Name.STATE, (*at, i)): number for i, number in stored}
            facts |= {_fact(Name.UNITS, (*at, r)): n for r, n in zip(refs, units, strict=False)}
            tokens = app.token, *(found.pool.fields[i] for i in plain.token_fields)
            held |= zip(tokens, units, strict=False)
            facts |= {f: held.get(t, 0) for f, t in plain.amounts.facts(*at[1:], fields).items()}
            facts[_fact(Name.SATS, at)] = CARRIER + sats
        own = {identity.ADDRESS: app.owner, identity.TOKEN: app.token}
        facts |= {_fact(Name.STATE, (side, 0, 0, i)): own[n] for n, i in described.identity.items()}
        waiting = zip([(), *zip(refs, strict=True)], found.around.waiting.values(), strict=False)
        return facts | {_fact(Name.RECEIVED, ref): sum(units) for ref, units in waiting}

    def __call__(self, way: ExecutionPath, /) -> tuple[Mapping[FactKey, int], Sequence[OfOther]]:
        """Return the facts and the maps of the other apps of a trial."""
        if way.answers not in self._of_others:
            uses, children = way.links.uses, (n for n in way.links.requests if isinstance(n, Child))
            maps = [OfOther(use.prefix, use.accesses, self.trees[use.route]) for use in uses]
            for each in children:
                trees = [Tree(of.shape) for of in self._child(each).app.maps]
                maps.append(OfOther(each.prefix, each.accesses, trees))
            facts = {key: n for use in uses for key, n in self._facts_of(use).items()}
            self._of_others[way.answers] = facts, maps
        return self._of_others[way.answers]

    def _facts_of(self, use: Use) -> dict[FactKey, int]:
        facts = self._facts(use.route, [self._sample.arguments[name] for name in use.coins])
        if use.method:
            return {(_below(use.route, fact), 0): number for fact, number in facts.items()}
        bundle = self._apps[use.route].described.compiled.bundle
        read = pool_facts(bundle.kinds[0])
        link = _below(use.route[:-1], Fact(Name.READ, (use.route[-1], bundle.class_id, len(read))))
        return {(link, at): facts.get(fact, 0) for at, fact in enumerate(read)}

    def _child(self, request: Child) -> Found:
        factory = self._apps[request.route]
        name, _ = factory.described.children[request.child]
        rules = (each for of, each in factory.plain.children.items() if of.__name__ == name)
        return self._strangers.children.get(name) or self._strangers.child(next(rules))

    def answer(self, request: Invoke | Child, outcome: Outcome, /) -> Mapping[str, int]:
        """Return the private inputs that answer a request as it was answered in Python."""
        if isinstance(request, Child):
            inputs = dict(zip(("token", "owner"), self._child(request).around[:2], strict=True))
        elif (number := _invokes(outcome.way).index(request)) < len(self._strangers.calls):
            results, gets = self._strangers.calls[number][-1]
            tokens = enumerate(map(outcome.value, request.tokens))
            inputs = {"sats": gets.get(None, 0), **{f"units{i}": gets.get(t, 0) for i, t in tokens}}
            inputs |= {f"result{at}": number for at, number in enumerate(results)}
        else:
            inputs = {}
        return {request.prefix + name: number % MODULUS for name, number in inputs.items()}

    def ending(self, outcome: Outcome) -> Ending:
        """Return the ending of a call that has passed all rules."""
        app, method, trees = self._app, self._method, self.trees[()]
        try:
            call = CircuitCall(app.described, method, self.facts, self.private, trees, app=None)
            effects = call.accepted(outcome).effects
        except AmountTooLarge:
            return {REFUSED: True}
        if outcome.uncounted(0 if app.described.holds_own else app.token):
            return {REFUSED: True}
        assert effects is not None
        ending = _ending(app.plain, method, effects)
        for name, other in app.apps.items():
            for use in (each for each in outcome.way.calls if each.route == other.route):
                ending |= _call(app, name, use.method, _passed(outcome, use))
        for each in outcome.way.links.requests:
            if isinstance(each, Child) and not each.route:
                ending[f"the new {app.described.children[each.child][0]}"] = _passed(outcome, each)
        invoked = _invokes(outcome.way)
        calls = [(outcome.value(each.app), *_passed(outcome, each).values()) for each in invoked]
        return ending | {"the calls through interfaces": calls}


@lru_cache(4096)
def _below(route: Route, fact: Fact) -> Fact:
    """Return the name that a trial gives a fact of the callee at the end of a route."""
    for at in reversed(route):
        fact = Fact(Name.CALL, (at, str(fact)))
    return fact


def _invokes(way: ExecutionPath) -> list[Invoke]:
    return [each for each in way.links.requests if isinstance(each, Invoke)]


def _passed(outcome: Outcome, use: Use | Request) -> dict[str, int]:
    return _whole((name, outcome.value(terms)) for name, terms in use.arguments)


def _whole(inputs: Iterable[tuple[str, int]]) -> dict[str, int]:
    """Join the pieces of long values, of which the highest comes first."""
    whole: dict[str, int] = {}
    for piece, number in inputs:
        name = parameter_of(piece)
        whole[name] = (whole.get(name, 0) << 128) + number
    return whole


def _call(app: SampledApp, field: str, action: str, inputs: Mapping[str, int]) -> Ending:
    """Only a circuit calls a minter whose supply stays. The supply is a field, and so compared."""
    is_minter = field in own_tokens_of(app.plain.layout.app)
    return {} if is_minter else {f"the call of {field}": (action, inputs)}


def _calls_in_python(app: SampledApp, sample: Sample, tx: PlainCall) -> Ending:
    ending: Ending = {}
    for field, _, run in tx.called:
        plain, action, pool, given = run.inputs
        inputs: dict[str, int] = {}
        for (name, hint), value in zip(plain.methods[action].types.items(), given, strict=True):
            if isinstance(hint, ListType):
                inputs |= _whole(hint.inputs(name, value).items())
            elif isinstance(value, Mapping):
                inputs |= {f"{name}.{part}": number for part, number in value.items()}
            elif isinstance(value, int):
                inputs[name] = value
        if field:
            ending |= _call(app, field, action, inputs)
        else:
            fields = zip(plain.kinds[0].names, pool.fields, strict=True)
            inputs |= {name: n for name, n in fields if name not in plain.kinds[0].defaults}
            ending[f"the new {plain.layout.app.__name__}"] = inputs
    calls = cast(Strangers, sample.around.beyond).calls
    return ending | {"the calls through interfaces": [(n, *r.arguments) for n, r, _ in calls]}


def _ending(plain: PlainApp, method: Method, effects: Effects) -> Ending:
    ending: Ending = {"the result": effects.answer and _result(*effects.answer)}
    if not method.is_action:
        return ending
    of_trees = {name for each in plain.maps for name in each.of.fields}
    for at, (kind, fields, holds) in enumerate(effects.after):
        of, names = f" of coin {at}" * bool(at), plain.kinds[kind].names
        pairs = zip(names, fields, strict=False)  # the circuit's pool also has the journal
        ending |= {f"the field {name}{of}": n for name, n in pairs if name not in of_trees}
        ending[f"the holdings{of}"] = tuple(holds)
    for each, writes in zip(plain.maps, effects.writes, strict=True):
        ending[f"the writes to {each.name}"] = dict(writes)
    ending["the payouts"] = [tuple(left[2]) for _, left in effects.escrows]
    events = [(shape.name, tuple(row)) for shape, row in effects.events]
    return ending | {
        "the payments": [*effects.paid],
        "the supply": effects.minted,
        "events": events,
    }


def _result(text: str, number: int) -> object:
    """Return the values of a result. One that is signed on any merged side is an `I64` on all."""
    type_ = result_type(text)
    pairs: Iterable[tuple[object, int]] = [(type_, number)]
    if isinstance(type_, Results):
        pairs = zip(leaves(type_.parts), type_.numbers(number), strict=True)
    return [(n - BIAS * (each is I64)) % MODULUS for each, n in pairs]
