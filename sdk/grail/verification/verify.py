"""`verify`: plays the audit's games, checks the model on their calls, proves, and tells stories."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout, suppress
from dataclasses import replace
from io import StringIO
from itertools import chain as chained
from itertools import islice

from grail.contract import syntax
from grail.contract.audit.invariant import Promise, promises
from grail.contract.audit.search import Search
from grail.contract.audit.simulation import Chain, Deed, Moment, Refusal
from grail.contract.audit.vacuity.checker import VacuityChecker, issue_warnings
from grail.contract.audit.vacuity.definitions import find_ignored_invariants
from grail.contract.call import DEPLOY, check_asserts
from grail.contract.held import Layout, Pooled, actions_of, attributes_of, is_invariant
from grail.display.progress import showing
from grail.display.user_input import whole
from grail.errors import GrailError, InvalidInput
from grail.simulation.network import simulate
from grail.verification import samples, stories
from grail.verification.induction import FAILS, GAVE_UP, Failure, Induction, Outcome
from grail.verification.model import Model
from grail.verification.paths import Unreadable
from grail.verification.program import story_of
from grail.verification.report import BROKEN, NOT_DECIDED, PROVED, Verdict, Verdicts
from grail.verification.smt import solver
from grail.verification.smt import terms as t

SAMPLES = 12
"""The number of calls of each action on which the model is checked."""

STORIES = 8
"""The number of the games' stories that are tried for one broken invariant."""

Games = Mapping[str, Sequence[tuple[Moment, Deed]]]
"""The calls that have succeeded, by action."""


def verify(
    app: type[Pooled], *, depth: int = 4, effort: int = 1, progress: bool = True
) -> Verdicts:
    """Prove each `@invariant` of an app's class, or break it, or say why it is not decided.

        report = grail.verify(Exchange)
        assert report.proved, report

    The solver searches for at most `depth` calls that break an invariant; with 0, only the audit's
    random calls do. A higher `effort` gives the solver more and longer tries. `progress` shows a
    bar. docs/proofs.md says what a proof covers.

    Raises `Unavailable` without the extra `verify`, and `InvalidInput` if `app` is no app's class.
    """
    if not isinstance(app, type) or not issubclass(app, Pooled):
        raise InvalidInput(
            f"got a {type(app).__name__}, expected the class of an app",
            hint="write grail.verify(Shop); to compare a deployed app with a class, net.verify_app",
        )
    depth, effort = whole(depth, "calls"), whole(effort, "times")
    for name, number, least in ("depth", depth, 0), ("effort", effort, 1):
        if not least <= number <= 100:
            raise InvalidInput(f"{name}: got {number:,}, expected {least} to 100")
    solver.program()
    check_asserts()
    syntax.check_app(app)
    ignored = issue_warnings(find_ignored_invariants(Layout(app)))
    if not (names := invariants_of(app)):
        return Verdicts(app.__name__, {}, warnings=ignored)
    chain, own = Chain(app), {each.name: each for each in promises(app) if each.name in names}

    def undecided(reason: str) -> Verdicts:
        steps = dict.fromkeys((DEPLOY, *actions_of(app), ""), reason)
        verdicts = {name: Verdict(name, NOT_DECIDED, steps) for name in names}
        return Verdicts(app.__name__, verdicts, warnings=ignored)

    with showing(f"verify {app.__name__}", 1 + 2 * len(names), shown=progress) as step:
        step("sample calls")
        try:
            proof = Induction(Model(chain), names, effort)
            search = Search(app, 1)
            games = played(search)
            count = check_model(proof, own, games)
        except (Unreadable, samples.Differs) as error:
            return undecided(str(error))
        breaches, outcomes, verdicts = _breaches(chain, own, games), proof.prove(step), {}
        for name in names:
            step(name)
            if breaches[name] and not any(outcomes[name].values()):
                return undecided(
                    f"a fault of Grail Pro: a sample call contradicts a proof of {name}"
                )
            verdicts[name] = _verdict(proof, own[name], outcomes[name], breaches[name], depth)
        idle = [each for each in proof.actions if not games.get(each)] + [DEPLOY] * (not games)
        unused = (*(each for each in idle if not proof.can_succeed(each)),)
    return Verdicts(app.__name__, verdicts, unused, count, ignored + _check_vacuity(search, proof))


def _check_vacuity(search: Search, proof: Induction) -> tuple[str, ...]:
    """Warn of invariants that check less than they seem to, and return the messages."""
    checker = VacuityChecker(search.chain)
    checker.observe_calls(search.accepted)
    checker.observe_deploys(stories.solve_deploys(proof))
    for name, used in proof.model.used_names.items():
        checker.add_names(name, used)
    return issue_warnings(checker.list_doubts())


def invariants_of(app: type[Pooled]) -> list[str]:
    """Return the names of an app's invariants, in the order of their lines."""
    return [name for name in attributes_of(app) if is_invariant(getattr(app, name, None))]


def played(search: Search) -> Games:
    """Play one round of the audit's games."""
    search.promises = []
    with suppress(InvalidInput):  # nobody could deploy it
        for _ in search.play():
            pass
    return {action: calls for action, calls in search.accepted.items() if calls}


def check_model(proof: Induction, own: Mapping[str, Promise], games: Games) -> int:
    """Return the number of steps on which the model agrees. Raises `Differs`."""
    chain, count = proof.model.chain, 0
    calls = [each for known in games.values() for each in known[:: -(-len(known) // SAMPLES)]]
    firsts = [moment.story()[0] for moment, _ in calls[:SAMPLES]]
    steps = [(chain.build_initial_state(deed), deed) for deed in firsts]
    steps += [(m.state.at(m.state.height - deed.late), replace(deed, late=0)) for m, deed in calls]
    for state, deed in steps:
        try:
            done = chain.act(deed, state)
            step = stories.step_of(chain, state, deed, done)
            for name, holds in samples.modelled(proof, state, deed, done.state):
                if holds and own[name].broken(step):
                    raise samples.Differs(f"{name} is true only in the model")  # noqa: TRY301
        except Refusal:  # the call needs a payment by another app
            continue
        except samples.Differs as error:
            what = f"a fault of Grail Pro in a sample of {deed.action or 'waiting'}: {error}"
            raise samples.Differs(what) from None
        count += deed.action not in proof.unreadable
    return count


def _breaches(
    chain: Chain, own: Mapping[str, Promise], games: Games
) -> dict[str, list[list[Deed]]]:
    """Return the games' shortest stories that break each invariant."""
    breaches: dict[str, list[list[Deed]]] = {name: [] for name in own}
    for moment, deed in sorted(chained(*games.values()), key=lambda each: each[0].steps):
        with suppress(Refusal):
            step = stories.step_of(chain, moment.state, deed, chain.act(deed, moment.state))
            for name, promise in own.items():
                if len(breaches[name]) < STORIES and promise.broken(step):
                    breaches[name].append([*moment.story(), deed])
    return breaches


def _verdict(
    proof: Induction, promise: Promise, outcome: Outcome, breaches: Sequence[list[Deed]], depth: int
) -> Verdict:
    actions = {action: each.reason if each else PROVED for action, each in outcome.items()}
    if not any(outcome.values()):
        return Verdict(promise.name, PROVED, actions)
    verdict = Verdict(promise.name, NOT_DECIDED, actions)
    failing = [action for action, why in actions.items() if depth and why in {FAILS, GAVE_UP}]
    solved = stories.solved(proof, promise.name, failing, depth)
    broken = _broken(proof.model.chain, promise, verdict, chained(breaches, solved))
    if broken is not None:
        return broken
    if breaches:
        why = "an outdated height, an order or a payment by another app"
        return replace(verdict, note=f"a random call with {why} broke it: run the audit")
    for action, failure in outcome.items():
        if failure and (state := _state(failure)):
            cure = "if no calls lead here, add an invariant that excludes it"
            return replace(
                verdict, state=state, note=f"{action or 'waiting'} fails as below; {cure}"
            )
    return verdict


def _broken(
    chain: Chain, promise: Promise, verdict: Verdict, candidates: Iterable[list[Deed]]
) -> Verdict | None:
    """Return the verdict with a story that plain Python confirms; if possible, a simulation too."""
    confirmed = filter(None, (stories.shortened(chain, promise, each) for each in candidates))
    refused = None
    for deeds in islice(confirmed, STORIES + 2):
        breach = stories.breach(chain, promise, deeds)
        note = breach.says if breach and breach.raised else ""
        with suppress(Unreadable):
            story = story_of(chain, deeds)
            broken = replace(verdict, verdict=BROKEN, story=story, note=note)
            try:
                with redirect_stdout(StringIO()), redirect_stderr(StringIO()):
                    story.replay(simulate())
            except GrailError as error:
                note = f"the class allows these calls, but a simulation stops: {error.args[0]}"
                if refused is None:
                    refused = replace(broken, note=note)
            else:
                return broken
    return refused


def _state(failure: Failure) -> dict[str, int]:
    """Return the fields, entries and arguments for which a step fails."""
    if failure.example is None:
        return {}
    example, state = solver.small_example(failure.facts, failure.example), {}
    used = {each.data for each in t.walk(failure.facts)}
    for term, value in example.items():
        if term.op == "variable" and term.data in used:
            state[term.data] = value
        elif term.op == "apply" and term.data.table and term.data in used:
            state[term.data.name.format(", ".join(str(example[e]) for e in term.args))] = value
    return dict(sorted(state.items()))
