"""Four searches for a false proof of `grail.verify`.

python tests/campaigns/false_proofs.py mutants COUNT FILE:CLASS...
python tests/campaigns/false_proofs.py circuits FILE:CLASS...
python tests/campaigns/false_proofs.py methods FIRST_SEED COUNT
python tests/campaigns/false_proofs.py expressions FIRST_SEED COUNT
"""

import ast
import sys
from collections import Counter
from contextlib import suppress
from pathlib import Path
from random import Random

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests" / "support"), str(ROOT / "examples" / "apps")]

from generators import random_records
from generators.map_forms import MAP_HEAD, REMOVING_HEAD
from generators.method_writer import Writer
from generators.random_expressions import expressions
from generators.random_methods import FAMILIES
from generators.wide_forms import WIDE_HEAD, WideWriter
from reference_models.two_meanings import HEAD, app_of
from sample_apps.proved_apps import induction, module_of, proved

from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.circuits import Circuits
from grail.contract.audit.invariant import list_invariants
from grail.contract.audit.steps import AuditState, StepRejected
from grail.contract.datatypes.values import Condition, Number
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.refusal import AMOUNT_OVERFLOW
from grail.errors import InvalidInput, Unsatisfied
from grail.verification import counterexamples, samples, stored
from grail.verification.induction import HEIGHT
from grail.verification.paths import Unreadable
from grail.verification.smt import solver
from grail.verification.smt import terms as t


def random_steps(chain, seed, games, turns):
    """Yield (state, deed, result) for the calls of the audit's players that succeed."""
    players = StepGenerator(chain, Random(seed))
    for _ in range(games):
        with suppress(StepRejected):
            state = chain.execute(players.choose_deployment(), None).state
            for turn in range(turns):
                deed = players.choose_step(state) if turn else players.choose_first_prices(state)
                with suppress(StepRejected):
                    done = chain.execute(deed, state)
                    players.successes[deed.action] += 1
                    yield state, deed, done
                    state = done.state


# ---- mutants

SWAPS = {
    ast.Add: [ast.Sub],
    ast.Sub: [ast.Add],
    ast.Mult: [ast.Add],
    ast.FloorDiv: [ast.Mod],
    ast.Lt: [ast.LtE, ast.Gt],
    ast.LtE: [ast.Lt, ast.GtE],
    ast.Gt: [ast.GtE, ast.Lt],
    ast.GtE: [ast.Gt, ast.LtE],
    ast.Eq: [ast.NotEq],
    ast.NotEq: [ast.Eq],
    ast.In: [ast.NotIn],
    ast.NotIn: [ast.In],
    ast.And: [ast.Or],
    ast.Or: [ast.And],
}


def _changes(node):
    """Yield (attribute, new value) for each mutation of a node."""

    def near(value):
        return (ast.BinOp(value, op(), ast.Constant(1)) for op in (ast.Add, ast.Sub))

    yield from (("op", new()) for new in SWAPS.get(type(getattr(node, "op", None)), ()))
    if isinstance(node, ast.Compare):
        yield from (("ops", [new(), *node.ops[1:]]) for new in SWAPS.get(type(node.ops[0]), ()))
    if isinstance(node, ast.Constant) and type(node.value) is int:
        yield "value", node.value + 1
    if isinstance(node, ast.AugAssign):
        yield from (("value", each) for each in near(node.value))
    if isinstance(node, ast.BinOp) and type(node.op) in SWAPS:
        yield from (("left", each) for each in near(node.left))
    if isinstance(node, ast.Call) and ast.unparse(node.func) in {"tx.pay_in", "tx.pay_out"}:
        yield from (("args", [node.args[0], each, *node.args[2:]]) for each in near(node.args[1]))
    for at, line in enumerate(node.body) if isinstance(node, ast.FunctionDef | ast.If) else ():
        if ast.unparse(line).startswith(("tx.", "self.", "assert ", "raise ")):
            yield "body", [*node.body[:at], ast.Pass(), *node.body[at + 1 :]]


def mutations(source):
    """Yield each change of a class's methods, apart from its invariants."""
    file, name = source.split(":")
    tree = ast.parse(Path(file).read_text())
    [app] = [each for each in tree.body if getattr(each, "name", "") == name]
    for method in (each for each in app.body if isinstance(each, ast.FunctionDef)):
        if "invariant" not in "".join(map(ast.unparse, method.decorator_list)):
            yield from (
                (tree, name, n, *change) for n in ast.walk(method) for change in _changes(n)
            )


def mutants(sources, most, seed=1):
    """Count mutants. Fails if an invariant is proved, and random calls break it."""
    counts, every = Counter(), [each for source in sources for each in mutations(source)]
    for tree, name, node, attribute, new in Random(seed).sample(every, len(every)):
        if counts["mutants"] == most:
            break
        old = getattr(node, attribute)
        setattr(node, attribute, new)
        text = ast.unparse(tree)
        setattr(node, attribute, old)
        proof = induction(app := getattr(module_of(text), name))
        chain, broken = proof.model.chain, set()
        own = [each for each in list_invariants(app) if each.name in proof.invariants]
        for played in random_steps(chain, seed, games=8, turns=30):
            step = counterexamples.build_plain_step(chain, *played)
            broken |= {
                each.name for each in own if each.name not in broken and each.find_failure(step)
            }
        counts.update({"mutants": 1, "broken": bool(broken), "broken invariants": len(broken)})
        if broken:
            proof.invariants = [*proof.state_invariants, *sorted(broken)]
            assert not broken & proved(proof), text
    return counts


# ---- both sides of each rule, in the circuits


def state_of(proof, example):
    """Return the state of a solver's example."""
    model, chain, pool = proof.model, proof.model.chain, proof.present.main_utxo
    cells = {
        (term.data, tuple(example[each] for each in term.args)): value
        for term, value in example.items()
        if term.op == "apply"
    }

    def rows(name):
        has, *columns = (table := proof.state.tables[name]).columns
        for key in (key for (column, key), there in cells.items() if column is has and there):
            pairs = zip(columns, table.missing, strict=True)
            yield iter(key), iter([cells.get((each, key), zero.data) for each, zero in pairs])

    def coin(kind, row, **known):
        fields = {name: stored.unflatten(type_, row) for name, type_ in model.types[kind].items()}
        return Coin(kind, tuple((fields | known).get(n, 0) for n in chain.names[kind]), (*row,))

    def numbers(types, row):
        return tuple(stored.unflatten(each, row) for each in types)

    kinds = range(1, len(model.classes))
    return AuditState(
        example.get(HEIGHT, 0),
        coin(0, (each.data if each.op == "int" else example.get(each, 0) for each in pool.cells)),
        tuple(coin(kind, row, serial=next(key)) for kind in kinds for key, row in rows(kind)),
        maps=[
            {numbers(of.keys, key): numbers(of.values, row) for key, row in rows(name)}
            for name, of in model.maps.items()
        ],
    )


def _edge(fact):
    """Return the values for which a comparison only just holds."""
    if fact.op == "not" and fact.args[0].op == "<=":
        return t.equal(t.sub(*fact.args[0].args), t.ONE)
    return t.equal(*fact.args) if fact.op == "<=" else fact


def _examples(facts):
    """Yield values that only just pass each rule, and ones that only just fail it."""
    for at, fact in enumerate(facts):
        for side in fact, t.not_(fact):
            tries = [_edge(side), *facts[at + 1 :]], [side]
            answers = (solver.solve([*facts[:at], *each]).example for each in tries)
            if example := next(filter(None, answers), None):
                yield example


OUTSIDE_CIRCUITS = (
    "there is no ",
    "would pay NOBODY",
    "no token has so many units",
    " twice",
    AMOUNT_OVERFLOW,
)


def in_circuits(app):
    """Count the solver's inputs. Fails if a circuit allows one, and the model differs."""
    proof, counts, seen = induction(app, []), Counter(), set()
    chain = proof.model.chain
    circuits = Circuits(chain)
    for way in (way for action in proof.actions for way in proof.step_paths(action, True)):
        for example in _examples(way.path.facts) if way.step.tx else ():
            try:
                state = state_of(proof, example)
                deed = counterexamples.concretize_call(way.step.tx, example, state.height)
            except (InvalidInput, ValueError):
                counts["no argument of a wallet"] += 1
                continue
            if (key := repr((state, deed))) in seen:
                continue
            seen.add(key)
            state.net_flows = {deed.sender: (2**64, *chain.zero_amounts[1:])}
            try:
                outcome, done = circuits._run_circuit(deed, state), chain.execute(deed, state)
            except Unsatisfied:
                counts["refused"] += 1
            except StepRejected as refusal:
                if not any(each in refusal.message for each in OUTSIDE_CIRCUITS):
                    raise
                counts["no transaction"] += 1
            else:
                assert circuits._has_same_effects(outcome, deed, state, done), key
                [*samples.evaluate_invariants(proof, state, deed, done)]
                counts["allowed"] += 1
    return counts


# ---- random methods


def random_app(seed):
    if seed % 16 == 3:
        module = random_records.module_of(seed, has_enums=seed % 64 == 35)
        return module.App, module.text
    writer = WideWriter(Random(seed)) if seed % 4 == 2 else Writer(Random(seed), FAMILIES)
    text, head = writer.method(), WIDE_HEAD if seed % 4 == 2 else HEAD
    head = (
        REMOVING_HEAD if "removals" in writer.used else MAP_HEAD if "maps" in writer.used else head
    )
    return app_of(head + text), text


def small_steps(chain, random, count):
    """As `random_steps`, but each from a new state with coins and small numbers."""
    players = StepGenerator(chain, random)
    first = state = chain.execute(players.choose_deployment(), None).state

    def coin(kind, known):
        fields = (
            known[name] if name in known else random.randrange(2 if type_ is Condition else 50)
            for name, type_ in chain.types[kind].items()
        )
        return Coin(kind, (*fields,), (0, *(random.randrange(10**6) for _ in chain.units[1:])))

    for _ in range(count):
        pairs = zip(chain.types[0].items(), state.main_utxo.fields, strict=True)
        pool = coin(
            0, {name: n for (name, type_), n in pairs if type_ is not Number} | {"opened": 2}
        )
        coins = [coin(1, {"serial": n, "owner": 100 + n}) for n in (1, 2) if chain.types[1:]]
        state = AuditState(first.height, pool, (*coins,), maps=state.maps)
        deed = players.choose_call(next(iter(players.actions)), state)
        most = random.choice((3, 50, 2**128))
        deed.args = {n: v % most if type(v) is int and v > 0 else v for n, v in deed.args.items()}
        with suppress(StepRejected):
            yield state, deed, (done := chain.execute(deed, state))
            state = done.state


def methods(seeds):
    """Count random methods and their calls. Fails if the model differs from plain Python."""
    counts = Counter()
    for seed in seeds:
        app, text = random_app(seed)
        with suppress(InvalidInput, Unreadable, ZeroDivisionError):
            proof = induction(app, [])
            for state, deed, done in small_steps(proof.model.chain, Random(seed), 16):
                try:
                    [*samples.evaluate_invariants(proof, state, deed, done)]
                except samples.ModelMismatch as error:
                    raise AssertionError(f"seed {seed}: {deed} in {state}\n{text}") from error
                counts["calls"] += bool(deed.action) and not proof.unreadable
            counts.update(
                [why.partition("cannot")[2] for why in proof.unreadable.values()] or ["read"]
            )
    return counts


def class_of(source):
    file, name = source.split(":")
    return getattr(module_of(Path(file).read_text()), name)


if __name__ == "__main__":
    match sys.argv[1:]:
        case "mutants", most, *sources:
            print(mutants(sources, int(most)))
        case "circuits", *sources:
            for each in sources:
                print(each, in_circuits(class_of(each)), flush=True)
        case "expressions", first, count:
            for seed in range(int(first), int(first) + int(count)):
                print(seed, *expressions(seed))
        case "methods", first, count:
            print(methods(range(int(first), int(first) + int(count))))
