"""Warns of code that compiles to what Python says, but hardly to what its author means."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Mapping, Sequence

from grail.contract import source
from grail.contract.checks import branch_advice
from grail.contract.held import Pooled, code_of
from grail.contract.language.doubts import Doubt
from grail.contract.reflection.instructions import summary
from grail.contract.traced.call import TracedCall
from grail.contract.traced.payments import cancelled
from grail.zk import location

Finding = tuple[tuple[str, int], str]


def warn(
    app: type[Pooled], runs: Mapping[str, Sequence[TracedCall]], doubts: Sequence[Doubt] = ()
) -> None:
    """Issue one `UserWarning` for each pitfall, at its line. `runs` has all actions' paths."""
    open_ = [
        (d.line, f"{d.what}. No check found a wrong rule. To be sure: {d.instead}") for d in doubts
    ]
    for (file, line), text in dict.fromkeys([*_where(app), *_payments(runs), *open_]):
        warnings.warn_explicit(f"{location.place(file, line)}: {text}", UserWarning, file, line)


def _where(app: type[Pooled]) -> Iterator[Finding]:
    for function in code_of(app).functions:
        if "where" in summary(function.__code__).names:
            tree = source.tree_of(function)
            for line, text in branch_advice.unguarded(tree) if tree else ():
                yield (function.__code__.co_filename, line), text


def _payments(runs: Mapping[str, Sequence[TracedCall]]) -> Iterator[Finding]:
    for name, calls in runs.items():
        for paid, back in (pair for call in calls for pair in cancelled(call.moves)):
            text = (
                f"{name} gives this payment back at {location.place(*back.line)}. Only the sum is "
                "paid, so a sender who holds none of it can call the action. To require a holding, "
                "lock it in a guarded coin with tx.open(..), and return it in another action"
            )
            yield paid.line, text
