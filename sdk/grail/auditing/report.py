"""Runs the stages of an audit and builds its report, for `app.audit()`.

The audit fuzzes the app for broken invariants, then looks for losses, and then tests what happens
without each rule.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from grail.auditing import collecting, locked_funds, losses, thief
from grail.auditing.computed_limits import try_computed_limits
from grail.auditing.counterexamples import (
    format_lock,
    format_loss,
    format_skimming,
    format_theft,
    format_violation,
    summarize_step,
)
from grail.auditing.evidence import Evidence
from grail.auditing.examples import ExampleCalls
from grail.auditing.intent_hints import has_own_invariants, list_intent_hints
from grail.auditing.mutants import MutantSearch
from grail.auditing.overrides import get_own_action, names_actions, write_override
from grail.auditing.proposals import propose_invariants
from grail.auditing.redemptions import explain_share_loss
from grail.auditing.redundancy import RedundancyFinder
from grail.auditing.sandwich import SandwichThief, plan_sandwich
from grail.auditing.scope import Scope
from grail.auditing.search import GAMES, SEEDS, Search
from grail.auditing.swap_thief import SwapAttack
from grail.auditing.theft_code import TheftPlan, TheftScript, plan_theft
from grail.auditing.violations import Violation
from grail.contract.app_class.call import DEPLOY, check_asserts
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.audit.circuits import Circuits
from grail.contract.audit.other_apps import ChainOfApps, create_mutant_chain
from grail.contract.audit.results import NOTHING, Alarm, Audit, Finding, RedundantRule
from grail.contract.audit.rules import Rule, find_rules
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    SearchNode,
)
from grail.contract.audit.vacuity.checker import VacuityChecker, issue_warnings
from grail.contract.audit.vacuity.definitions import find_ignored_invariants
from grail.contract.checks.edited_source import warn_if_source_differs
from grail.contract.datatypes.abi.types import prefix_errors
from grail.contract.datatypes.declarations.invariants import (
    explain_skipped_invariants,
    has_invariant,
)
from grail.contract.execution import syntax
from grail.display import format_amount
from grail.display.amounts import NO_DECIMALS
from grail.display.notebook import print_status_line
from grail.display.progress import is_interactive, open_progress_bar
from grail.errors import InvalidInput
from grail.user_input.quantities import read_integer

FURTHER_SEEDS = 2
"""Number of seeds that are tried after a broken invariant, for each unit of effort."""


def audit(
    app: type[MainUtxo],
    *,
    seed: int = 1,
    effort: int = 1,
    progress: bool = True,
    quick: bool = False,
    strict: bool = True,
    deploy: Mapping[str, object] | None = None,
    examples: ExampleCalls = (),
) -> Audit:
    """Audit an app: see `PooledApp.audit`. It tries 6 * `effort` seeds, from `seed` upwards.

    Raises `InvalidInput` if nobody can deploy the app, or if the app uses unsupported Python.
    """
    with prefix_errors("effort"):
        effort = read_integer(effort, "times")
    if effort < 1:
        raise InvalidInput(
            f"effort: got {effort}, expected 1 or more",
            hint="use 1, or 3 to search 3 times as long",
        )
    check_asserts()
    warn_if_source_differs(app)
    syntax.check_app(app)
    search = Search(app, seed, deploy, examples)
    rules = [] if quick else find_rules(app)
    seeds = range(seed, seed + SEEDS * effort)
    title = f"audit {app.__name__}"

    def log_status(text: str) -> None:
        if progress and not is_interactive():  # a log shows no progress bar
            print_status_line(f"{title}: {text}")

    with open_progress_bar(title, GAMES * len(seeds) + len(rules), shown=progress) as advance:
        report = _run_stages(search, rules, seeds, advance, log_status)
        locks = _find_locks(search, seeds)
    has_invariants = has_own_invariants(app)
    children = tuple(child.__name__ for child in search.chain.plain.children)
    proposals = () if has_invariants else tuple(propose_invariants(search.chain, search.accepted))
    checker = VacuityChecker(search.chain)
    checker.observe_calls(search.accepted)
    for steps in search.checker.failed_sequences:
        checker.observe_sequence(steps)
    warnings = issue_warnings(
        [*find_ignored_invariants(search.chain.layout), *checker.list_doubts()]
    )
    skipped = explain_skipped_invariants(app)

    failed_checks = [alarm.name for alarm in (*report.all_broken, *report.losses, *locks)]
    scope = Scope(search, failed_checks, checker.list_doubtful_invariants())
    checked = scope.describe_checks()
    not_checked = (
        *search.describe_rejected_examples(),
        *scope.describe_gaps(has_tested_rules=bool(rules and report)),
    )

    # A broken invariant has cut the search short. An override must fit the calls of the next
    # audit too, which will try all seeds.
    if report.all_broken and any(_needs_exempt_actions(app, name) for name in failed_checks):
        search.collect_more_calls(seeds[len(_select_further_seeds(seeds)) :])

    return replace(
        report,
        losses=tuple(_add_hints(alarm, search, seed) for alarm in report.losses),
        all_broken=tuple(_add_hints(alarm, search, seed) for alarm in report.all_broken),
        locks=tuple(_add_hints(alarm, search, seed) for alarm in locks),
        has_invariants=has_invariants,
        proposals=proposals,
        left_out=children,
        warnings=warnings,
        skipped=skipped,
        checked=checked,
        not_checked=not_checked,
        quick=quick,
        strict=strict,
    )


def _run_stages(
    search: Search,
    rules: list[Rule],
    seeds: range,
    advance: Callable[[str], object],
    log_status: Callable[[str], None],
) -> Audit:
    circuits = Circuits(search.chain)
    first = _find_broken_invariant(search, circuits, seeds, advance)
    actions = tuple(search.count_calls())
    report = Audit(search.app.__name__, search.count, "", (), (), (), actions=actions)
    findings: list[Finding] = []
    if not first:
        report = _add_losses(report, search, circuits, seeds[0])
        status = f"no invariant is broken in {search.count:,} transactions"
        if report.losses:
            status = "it may lose money"
        if rules:
            log_status(f"{status}; now testing each rule")
        mutants = MutantSearch(search)
        for rule in rules:
            advance(f"{status}; testing line {rule.line}")
            outcome = _test_rule(mutants, rule, seeds[0])
            if isinstance(outcome, Violation):
                first = _describe_violation(search, circuits, outcome)
                break
            findings.append(outcome)
    errors = circuits.list_compile_errors((DEPLOY, *search.generator.actions))
    report = replace(report, _compile_errors=errors)
    if first:
        status = f"{first.name} is broken; looking for others"
        log_status(status)
        advance(status)
        further_seeds = _select_further_seeds(seeds)
        report = _build_failure_report(report, search, circuits, first, further_seeds)
        # A search that failed early has enough states only now.
        return report if report.losses else _add_losses(report, search, circuits, seeds[0])
    unused = *errors, *search.list_unused_actions()
    report = replace(report, unused=unused, findings=tuple(findings))
    report = _separate_redundant_rules(report, search, seeds)
    # If the complete app may lose money, a loss without a rule says nothing about that rule.
    return report if report.losses else _test_rules_for_losses(report, search, circuits, seeds[0])


def _select_further_seeds(seeds: range) -> range:
    """Return the seeds that are tried after a broken invariant."""
    return seeds[: FURTHER_SEEDS * len(seeds) // SEEDS]


def _needs_exempt_actions(app: type[MainUtxo], name: str) -> bool:
    """Return whether the report prints an override of a failed check that names actions."""
    return names_actions(name) and not has_invariant(app, name)


def _add_losses(report: Audit, search: Search, circuits: Circuits, seed: int) -> Audit:
    finder = losses.LossFinder(search, search.chain, seed)
    alarms = (_describe_loss(search, circuits, loss) for loss in finder.find_losses())
    return replace(report, losses=tuple(alarms))


def _find_locks(search: Search, seeds: range) -> list[Alarm]:
    name = locked_funds.INVARIANT_NAME
    if has_invariant(search.app, name) or not locked_funds.can_search_for_locks(search):
        return []
    finder = locked_funds.LockFinder(search, search.chain, seeds[0])
    lock = finder.find_lock(GAMES * len(seeds))
    if finder.has_tested_funds:
        search.evidence.attempted_checks.add(name)
    if lock is None:
        return []

    lines = format_lock(search.chain, lock)
    action = lock.moves[-1].step.action
    return [Alarm(name, locked_funds.INVARIANT_TEXT, lines, actions=(action,))]


def _test_rules_for_losses(report: Audit, search: Search, circuits: Circuits, seed: int) -> Audit:
    """Return the report in which a rule also counts as needed if it prevents a loss."""
    findings = []
    for finding in report.findings:
        outcome = (
            finding if finding.noticed else _find_loss_without_rule(search, finding.rule, seed)
        )
        if isinstance(outcome, losses.Loss):
            return replace(report, losses=(_describe_loss(search, circuits, outcome),))
        findings.append(outcome)
    return replace(report, findings=tuple(findings))


def _find_loss_without_rule(search: Search, rule: Rule, seed: int) -> Finding | losses.Loss:
    """Return what is lost without a rule, or a loss that needs no rule to be removed."""
    for codes in rule.without:
        chain = create_mutant_chain(search.chain, codes)
        finder = losses.LossFinder(search, chain, seed)
        if action := finder.find_missing_payout():
            return Finding(rule, f"{action} pays nobody")
        if loss := next(finder.find_losses(), None):
            complete = losses.LossFinder(search, search.chain, seed)
            real_loss = complete.confirm_loss(loss.name, [move.step for move in loss.moves])
            lines = format_loss(chain, loss)
            return real_loss or Finding(rule, lines[-1], losses.DESCRIPTIONS[loss.name], lines)
        for lock in locked_funds.LockFinder(search, chain, seed).find_unpaid_reserves():
            known = locked_funds.LockFinder(search, search.chain, seed).find_unpaid_reserves()
            if all(each.token != lock.token for each in known):
                lines = format_lock(chain, lock)
                return Finding(rule, lines[-1], locked_funds.INVARIANT_TEXT, lines)
    return Finding(rule, NOTHING)


def _test_rule(mutants: MutantSearch, rule: Rule, seed: int) -> Finding | Violation:
    """Return what happens without a rule, or a violation that needs no rule to be removed."""
    outcome = mutants.search_without_rule(rule)
    if not outcome:
        return _check_thefts_without_rule(mutants.search, rule, seed)
    if isinstance(outcome, Violation):
        exemptions = set(mutants.checker.used_exemptions)
        violation = mutants.checker.find_violation(mutants.chain, outcome.steps)
        if violation:
            return violation
        if mutants.checker.used_exemptions != exemptions:  # the complete app does the same
            return _test_rule(mutants, rule, seed)
    return _build_finding(mutants.chain, rule, outcome)


def _separate_redundant_rules(report: Audit, search: Search, seeds: range) -> Audit:
    unneeded = [finding.rule for finding in report.unnoticed]
    if not unneeded:
        return report
    findings = {finding.rule: finding for finding in report.findings}
    finder = RedundancyFinder(search, seeds, list(findings))
    # Of two equal rules, the later one is the redundant one.
    reasons = {rule: finder.explain_rule(rule) for rule in reversed(unneeded)}
    redundant = []
    not_reached = []
    for rule in unneeded:
        if rule in finder.unreached_rules:
            reason = "other checks rejected the calls that would test it"
            not_reached.append(RedundantRule(rule.file, rule.line, rule.text, reason))
            del findings[rule]
        elif reasons[rule]:
            redundant.append(RedundantRule(rule.file, rule.line, rule.text, reasons[rule]))
            del findings[rule]
        elif joined := finder.join_implied_rules(rule):
            outcome = _test_rule(MutantSearch(search), joined, seeds[0])
            if isinstance(outcome, Finding):
                findings[rule] = replace(outcome, rule=rule)
    return replace(
        report,
        findings=tuple(findings.values()),
        redundant=tuple(redundant),
        not_reached=tuple(not_reached),
    )


def _describe_violation(search: Search, circuits: Circuits, violation: Violation) -> Alarm:
    invariant = violation.invariant
    counterexample = tuple(format_violation(search.chain, violation))
    mismatch = circuits.find_mismatch(zip(violation.steps, violation.results, strict=True))
    cause = ""
    if invariant.name == "shares_keep_their_worth" and not hasattr(search.app, invariant.name):
        cause = explain_share_loss(search.chain, violation.steps, violation.results)
    return Alarm(
        invariant.name,
        invariant.says,
        counterexample,
        mismatch,
        raised=invariant.raised,
        actions=(get_own_action(violation.steps[-1].action),),
        cause=cause,
    )


def _describe_loss(search: Search, circuits: Circuits, loss: losses.Loss) -> Alarm:
    counterexample = format_loss(search.chain, loss)
    mismatch = circuits.find_mismatch((move.step, move.result) for move in loss.moves)
    description = losses.DESCRIPTIONS[loss.name]
    actions = tuple(loss.list_paying_actions())
    return Alarm(
        loss.name, description, counterexample, mismatch, actions=actions, cause=loss.suggest_fix()
    )


def _add_hints(alarm: Alarm, search: Search, seed: int) -> Alarm:
    if not (hints := list_intent_hints(search.app, alarm.name)):
        return alarm
    declaration = write_override(search, alarm.name, alarm.actions, seed)
    return replace(alarm, hints=hints, declaration=declaration)


def _find_broken_invariant(
    search: Search,
    circuits: Circuits,
    seeds: range,
    advance: Callable[[str], object],
    known_names: Collection[str] = (),
) -> Alarm | None:
    """Search with all rules in place, for a broken invariant not in `known_names`."""
    chain = search.chain
    for seed in seeds:
        search.begin(seed)
        for violation in search.play():
            advance("fuzzing")
            if violation:
                return _describe_violation(search, circuits, violation)
    if thief.INVARIANT_NAME not in known_names and (
        plan := _find_theft_plan(search, chain, seeds[0])
    ):
        counterexample = tuple(format_theft(chain, plan))
        code = str(TheftScript(search.generator, plan)) if plan.theft.has_program else ""
        mismatch = circuits.find_mismatch(
            (m.step, m.result) for m in (*plan.theft.setup, *plan.theft.moves)
        )
        return Alarm(
            thief.INVARIANT_NAME,
            thief.INVARIANT_TEXT,
            counterexample,
            mismatch,
            theft=code,
            cause=plan.theft.hint,
        )
    is_new = collecting.INVARIANT_NAME not in known_names
    nodes = _list_nodes(search)
    if is_new and (skim := collecting.find_skimming(chain, seeds[0], nodes, search.evidence)):
        mismatch = circuits.find_mismatch((move.step, move.result) for move in skim.moves)
        return Alarm(
            collecting.INVARIANT_NAME,
            collecting.INVARIANT_TEXT,
            format_skimming(chain, skim),
            mismatch,
        )
    violation = (
        search.try_earlier_arguments()
        or search.try_round_trips()
        or try_computed_limits(search, seeds.start)
    )
    if violation:
        return _describe_violation(search, circuits, violation)
    if losses.UNPAID in known_names:
        return None
    unpaid = losses.LossFinder(search, chain, seeds[0]).find_unpaid_trade()
    return _describe_loss(search, circuits, unpaid) if unpaid else None


def _build_failure_report(
    report: Audit, search: Search, circuits: Circuits, first: Alarm, seeds: range
) -> Audit:
    """Return the report of an app that breaks an invariant, after a search for others."""
    broken: dict[str, Alarm] = {}
    last: Alarm | None = first
    while last:
        broken[last.name] = last
        search.skip_invariant(last.name)
        last = _find_broken_invariant(search, circuits, seeds, lambda _: None, broken)
    return replace(
        report,
        broken=first.says,
        counterexample=first.counterexample,
        promise="" if hasattr(search.app, first.name) else first.name,
        raised=first.raised,
        theft=next((each.theft for each in broken.values() if each.theft), ""),
        doubt=first.doubt,
        all_broken=tuple(broken.values()),
    )


def _list_nodes(search: Search) -> list[SearchNode]:
    return [node for calls in search.accepted.values() for node, _ in calls]


def _find_theft_plan(search: Search, chain: AuditChain, seed: int) -> TheftPlan | None:
    """Return a theft beside a pool, from a state that the search has reached, or None."""
    # What the thief can do to a mutant says nothing about the checks of the complete app.
    evidence = search.evidence if chain is search.chain else Evidence(chain)
    nodes = _list_nodes(search)

    if chain.others:
        sandwich_thief = SandwichThief(chain, seed)
        theft = next(sandwich_thief.find_thefts(nodes), None)
        if sandwich_thief.has_attacked:
            evidence.attempted_checks.add(thief.INVARIANT_NAME)
        if theft:
            return plan_sandwich(theft)

    if isinstance(chain, ChainOfApps) and search.evidence.swaps:
        attack = SwapAttack(search, chain, seed)
        theft = attack.find_theft()
        evidence.sandwiched_actions.update(attack.attack_counts)
        if attack.attack_counts:
            evidence.attempted_checks.add(thief.INVARIANT_NAME)
        if theft:
            return plan_sandwich(theft)

    price_thief = thief.PriceThief(chain, seed)
    plans = map(plan_theft, price_thief.find_thefts(nodes))
    plan = next(filter(None, plans), None)
    if price_thief.has_attacked:
        evidence.attempted_checks.add(thief.INVARIANT_NAME)
    return plan


def _check_thefts_without_rule(search: Search, rule: Rule, seed: int) -> Finding:
    """Return the finding for a rule that no invariant needs: it may prevent a theft."""
    for codes in rule.without:
        chain = create_mutant_chain(search.chain, codes)
        if plan := _find_theft_plan(search, chain, seed):
            gain = format_amount(plan.profit, NO_DECIMALS.get_denomination(chain.units[plan.money]))
            gains = f"zoe gains {gain}"
            return Finding(rule, gains, thief.INVARIANT_TEXT, tuple(format_theft(chain, plan)))
        if skim := collecting.find_skimming(chain, seed, _list_nodes(search)):
            gain = format_amount(skim.gain, NO_DECIMALS.get_denomination(chain.units[skim.at]))
            gains = f"zoe gains {gain}"
            return Finding(rule, gains, collecting.INVARIANT_TEXT, format_skimming(chain, skim))
    return Finding(rule, NOTHING)


def _build_finding(chain: AuditChain, rule: Rule, missed: Violation | str) -> Finding:
    if not isinstance(missed, Violation):
        return Finding(rule, missed)
    step = missed.steps[-1]
    result = missed.results[-1]
    summary = summarize_step(chain, step, result)
    return Finding(rule, summary, missed.invariant.says, tuple(format_violation(chain, missed)))
