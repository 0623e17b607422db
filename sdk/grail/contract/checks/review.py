"""Reviews a class that compiles: warns of its doubts, and collects the flaws that stop a deploy."""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterable, Iterator, Sequence

from grail.calls.user_warnings import PrivacyWarning
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.method_cache import MethodCache
from grail.contract.checks import ignored_code, pitfalls, record_writes
from grail.contract.checks.constant_quotients import find_rounded_up_constants
from grail.contract.checks.privacy.annotations import find_unchecked_annotations
from grail.contract.checks.privacy.suspects import find_certain_leaks
from grail.contract.language.doubts import Doubt, Flaw, Leak
from grail.errors import InvalidInput


def review_class(
    layout: Layout,
    runs: pitfalls.Runs,
    dead_rules: Iterable[pitfalls.Finding],
    *,
    doubts: Sequence[Doubt] = (),
    underflows: Collection[Doubt] = (),
    cache: MethodCache | None = None,
) -> list[Flaw]:
    """Warn of all that is only probably a mistake. Returns the flaws, without a warning."""
    app = layout.app
    pitfalls.warn_about_pitfalls(app, runs, doubts, cache=cache)
    pitfalls.issue_warnings(record_writes.find_lost_writes(layout))
    suspects = ignored_code.find_suspect_code(layout.code, underflows, cache)
    issue_doubts(suspect for suspect in suspects if not isinstance(suspect, Flaw))
    pitfalls.issue_warnings(find_rounded_up_constants(layout.code))
    flaws = [
        *map(_to_flaw, dead_rules),
        *(suspect for suspect in suspects if isinstance(suspect, Flaw)),
        *pitfalls.find_swapped_parameters(app),
        *map(_to_flaw, pitfalls.find_swapped_results(app, runs)),
        *find_unchecked_annotations(layout, runs),
        *find_certain_leaks(app, runs),
        *_find_rounded_results(runs),
    ]
    return list(dict.fromkeys(flaws))


def _find_rounded_results(runs: pitfalls.Runs) -> Iterator[Flaw]:
    """A callee's circuit rounds its result down, but its caller's gets the unused quotient."""
    for apps in (call.others for calls in runs.values() for call in calls if call.others):
        for line, method in apps.rounded_results:
            yield Flaw(
                line,
                f"this rounds up a quotient that {method} returns rounded down, so it may charge "
                "one unit more than that result",
                "convert the result, as in tx.pay_in(token, U64(result)); to charge more, let "
                "the callee return ceil_div(a, b)",
            )


def _to_flaw(finding: pitfalls.Finding) -> Flaw:
    line, text = finding
    problem, _, hint = text.rpartition(". Hint: ")
    return Flaw(line, problem, hint)


def issue_doubts(doubts: Iterable[Doubt]) -> None:
    """Issue one warning for each doubt or flaw, at its line."""
    for doubt in doubts:
        category = PrivacyWarning if isinstance(doubt, Leak) else UserWarning
        warnings.warn_explicit(doubt.format_warning(), category, *doubt.line)


def raise_flaws(flaws: Sequence[Flaw]) -> None:
    """Raise `InvalidInput` with the line and the hint of each flaw, if there is one."""
    match flaws:
        case [flaw]:
            raise flaw.make_error()
        case [_, *_]:
            lines = "\n".join(flaw.format_warning() for flaw in flaws)
            raise InvalidInput(lines, hint="follow the hint of each line, and deploy again")
