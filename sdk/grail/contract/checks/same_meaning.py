"""The compiler's last check: an app's circuits do what its Python does, on sample calls.

The other checks look for known ways in which tracing changes a meaning. This one needs to know
none. Python is quick, so it runs many samples, and the circuits run those that end differently.
"""

from __future__ import annotations

import hashlib
import warnings
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

from grail.contract.abi.results import Results, leaves, result_type
from grail.contract.abi.scalars import I64
from grail.contract.bytes32.halves import stored_fields
from grail.contract.call import DEPLOY
from grail.contract.checks.samples import NoSample, Sample, Samples
from grail.contract.debug import of_python
from grail.contract.debug.of_circuit import CircuitCall
from grail.contract.debug.recorded import Effects
from grail.contract.declarations.list_parameters import ListType
from grail.contract.description import Description, ExecutionPath, FactKey, Method
from grail.contract.held import CARRIER, Pooled, place
from grail.contract.key_cache import Cache
from grail.contract.language.edition import Correction
from grail.contract.maps.tree import Tree
from grail.contract.own_tokens import identity
from grail.contract.plain.app import PlainApp
from grail.contract.plain.coins import Coin
from grail.contract.plain.refusal import Refusal
from grail.contract.values import BIAS
from grail.errors import AmountTooLarge, InvalidInput, Unsatisfied
from grail.protocol.charms.fact_list import IN, OUT, OWN, Fact, Name
from grail.zk.r1cs import MODULUS

SAMPLES = 40
"""Number of samples that Python runs for each method."""

MAX_WORK = 60_000
"""Once the circuits of a method have run this many constraints, they run no further sample."""

Ending = dict[str, Any]
"""What a call comes to, by subject. A refusal has only the subject `REFUSED`."""

Run = tuple[Sample, Ending, bool]
"""A sample, what Python says of it, and whether no earlier sample has ended in this way."""

REFUSED = "the call is refused"


class MeaningDiffers(InvalidInput):
    """A method's circuits do not do what its Python does."""


def check(app: type[Pooled], described: Description) -> None:
    """Raise `MeaningDiffers` if a method's circuits and its Python disagree about a sample call."""
    if not Correction.SAME_MEANING.applies:
        return
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the app's own warnings would tell of made-up calls
        try:
            plain = PlainApp(app)
        except Exception:  # noqa: BLE001 -- such as a constant that refuses to be copied
            return  # the class cannot run as plain Python, so it has one meaning
        samples = Samples(plain, any_token=described.any_token, holds_own=described.holds_own)
        methods = [each for each in described.methods.values() if each.name in plain.methods]
        ran = {each.name: [*_ordered(plain, each, samples)] for each in methods}
    # These circuits may have been compared with these very results before.
    key = hashlib.sha256(repr((described.compiled.bundle.about, ran)).encode()).hexdigest()
    if Cache().load(f"{key}.same") is None:
        for name, runs in ran.items():
            _check_method(plain, described, described.methods[name], runs)
        Cache().store(f"{key}.same", b"")


def _check_method(
    plain: PlainApp, described: Description, method: Method, runs: Iterable[Run]
) -> None:
    paths = [way for way in method.ways if isinstance(way, ExecutionPath)]
    left, work = {way.answers for way in paths}, 0
    for sample, python, is_new in runs:
        if work >= MAX_WORK or not (is_new or left):
            return
        circuit, path = _by_circuit(plain, described, method, sample)
        if circuit != python:
            raise _differs(plain, method, sample, python, circuit)
        left.discard(path)
        work += max((way.own for way in paths), default=0)


def _ordered(plain: PlainApp, method: Method, samples: Samples) -> Iterator[Run]:
    """Yield samples with what Python says: first one for each way to end, then accepted ones."""
    first: dict[object, tuple[Sample, Ending]] = {}
    rest = []
    for _ in range(SAMPLES):
        try:
            sample = samples.call(method.name)
            shape, ending = _by_python(plain, method, sample)
        except NoSample:
            return
        except Exception:  # noqa: BLE001, S112 -- only the circuit can run it, so nothing differs
            continue
        if first.setdefault(shape, (sample, ending))[0] is not sample and REFUSED not in ending:
            rest.append((sample, ending, False))
    accepted = [each for each in first.values() if REFUSED not in each[1]]
    refused = [each for each in first.values() if REFUSED in each[1]]
    for sample, ending in (*accepted[:1], *refused, *accepted[1:]):
        yield sample, ending, True
    yield from rest


def _by_python(plain: PlainApp, method: Method, sample: Sample) -> tuple[object, Ending]:
    """Return the way in which a call ends (the refusing line, or what changes), and its ending."""
    name, pool = method.name, sample.pool
    given = [sample.arguments[each] for each in plain.methods[name].types]
    try:
        tx = plain.run(name, pool, given, sample.maps, height=sample.height, sender=sample.sender)
    except Refusal as refusal:
        return refusal.place, {REFUSED: True}
    effects = of_python.accepted(tx).effects
    assert effects is not None
    _, fields, holds = effects.after[0]
    pairs = zip((*fields, *holds), (*pool.fields, *pool.holds), strict=True)
    counts = map(len, (effects.after, effects.paid, effects.events, *effects.writes))
    is_true = effects.answer is not None and bool(effects.answer[1])
    return (*(new != old for new, old in pairs), *counts, is_true), _ending(plain, method, effects)


def _by_circuit(
    plain: PlainApp, described: Description, method: Method, sample: Sample
) -> tuple[Ending, object]:
    """Return the ending of a call, and the branches of the path that accepts it."""
    pool = dict(zip(plain.kinds[0].names, sample.pool.fields, strict=True))
    trees = [Tree(shape) for shape in described.maps]
    for tree, entries in zip(trees, sample.maps, strict=True):
        for key, value in entries.items():
            tree.put(key, value)
        pool |= {tree.shape.root_field: tree.root, tree.shape.size_field: len(tree.entries)}
    coins, private = [sample.pool._replace(fields=tuple(pool.values()))], dict[str, int]()
    for name, given in sample.arguments.items():
        if isinstance(hint := plain.methods[method.name].types.get(name), ListType):
            private |= hint.inputs(name, given)
        elif isinstance(given, int):
            private[name] = given
        elif isinstance(given, dict):
            private |= {f"{name}.{part}": number for part, number in given.items()}
        else:
            coins += [given] if isinstance(given, Coin) else given
    coins = [
        c._replace(fields=stored_fields(described.coins[c.kind].means, c.fields)) for c in coins
    ]
    facts: dict[FactKey, int] = {Fact(Name.SELF, ()): 0, Fact(Name.NET, ()): 0}
    own = {identity.ADDRESS: plain.own_address, identity.TOKEN: plain.own_token}
    for name, place_ in described.identity.items():
        facts[Fact(Name.STATE, (OUT if method.name == DEPLOY else IN, 0, 0, place_))] = own[name]
    if method.name == DEPLOY:  # it takes no pool, and reads the open fields from the new one
        facts[Fact(Name.FRESH, ())] = 1
        facts |= {Fact(Name.STATE, (OUT, 0, 0, i)): n for i, n in enumerate(coins.pop(0).fields)}
    facts |= {Fact(Name.HEIGHT, ()): sample.height, Fact(Name.SIGNER, (0,)): sample.sender}
    seen = Counter[int]()
    for coin in coins:
        kind, fields, (*units, sats) = coin
        at = IN, kind, seen[kind]
        seen[kind] += 1
        facts |= {Fact(Name.STATE, (*at, i)): number for i, number in enumerate(fields)}
        refs = zip((OWN, *described.tokens), units, strict=False)
        held = plain.amounts.others(coin)
        facts |= {f: held.get(t, 0) for f, t in plain.amounts.facts(*at[1:], fields).items()}
        facts |= {Fact(Name.UNITS, (*at, ref)): number for ref, number in refs}
        facts[Fact(Name.SATS, at)] = CARRIER + sats
    try:
        outcome = method.follow(facts, private, trees=trees)
        call = CircuitCall(described, method, facts, private, trees, app=None).accepted(outcome)
    except (Unsatisfied, AmountTooLarge):
        return {REFUSED: True}, None
    if outcome.uncounted(0):
        return {REFUSED: True}, None
    assert call.effects is not None
    return _ending(plain, method, call.effects), outcome.way.answers


def _ending(plain: PlainApp, method: Method, effects: Effects) -> Ending:
    found: Ending = {"the result": effects.answer and _result(*effects.answer)}
    if not method.is_action:
        return found
    of_trees = {name for each in plain.maps for name in each.of.fields}
    for at, (kind, fields, holds) in enumerate(effects.after):
        of, names = f" of coin {at}" * bool(at), plain.kinds[kind].names
        pairs = zip(names, fields, strict=False)  # the circuit's pool also has the journal
        found |= {f"the field {name}{of}": n for name, n in pairs if name not in of_trees}
        found[f"the holdings{of}"] = tuple(holds)
    for each, writes in zip(plain.maps, effects.writes, strict=True):
        found[f"the writes to {each.name}"] = dict(writes)
    events = [(shape.name, tuple(row)) for shape, row in effects.events]
    return found | {"the payments": [*effects.paid], "the supply": effects.minted, "events": events}


def _result(text: str, number: int) -> object:
    """Return the values of a result. One that is signed on any merged side is an `I64` on all."""
    type_ = result_type(text)
    pairs: Iterable[tuple[object, int]] = [(type_, number)]
    if isinstance(type_, Results):
        pairs = zip(leaves(type_.parts), type_.numbers(number), strict=True)
    return [(n - BIAS * (each is I64)) % MODULUS for each, n in pairs]


def _differs(
    plain: PlainApp, method: Method, sample: Sample, python: Ending, circuit: Ending
) -> InvalidInput:
    if REFUSED in python or REFUSED in circuit:
        accepts, refuses = ("Python", "its circuit")[:: 1 if REFUSED in circuit else -1]
        what = f"{accepts} accepts a call that {refuses} refuses"
    else:
        subject = next(s for s in (*python, *circuit) if python.get(s) != circuit.get(s))
        one, other = (f"{each.get(subject)!r:.80}" for each in (python, circuit))
        what = f"for {subject}, Python computes {one}, and its circuit {other}"
    numbers = dict(zip(plain.kinds[0].names, sample.pool.fields, strict=True)) | {
        name: given for name, given in sample.arguments.items() if isinstance(given, int)
    }
    given = ", ".join(f"{n} = {v:,}" for n, v in numbers.items() if v < 1 << 60 and n[0] != "_")
    return MeaningDiffers(
        f"{place(plain.methods[method.name].function)}: {method.name} would not be compiled as it "
        f"is written: {what}, with {given:.400}",
        hint="a method must give the same result each time, and must not ask what type a value "
        "has: see docs/apps.md for the Python that works. If this one is such a method, the fault "
        "is ours: please report it",
    )
