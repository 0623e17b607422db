"""Warns of code that compiles to what Python says, but hardly to what its author means."""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from grail.calls.user_warnings import PrivacyWarning
from grail.contract import source
from grail.contract.checks import branch_advice, revealing_rules
from grail.contract.held import Pooled, code_of, parameters
from grail.contract.interfaces.signatures import annotated_shape, offered_by
from grail.contract.language.doubts import Doubt
from grail.contract.reflection.instructions import summary
from grail.contract.traced.call import TracedCall
from grail.contract.traced.payments import cancelled
from grail.protocol.charms.fact_list import Name
from grail.zk import location

Finding = tuple[tuple[str, int], str]


def warn(
    app: type[Pooled], runs: Mapping[str, Sequence[TracedCall]], doubts: Sequence[Doubt] = ()
) -> None:
    """Issue one `UserWarning` for each pitfall, at its line. `runs` has all actions' paths."""
    open_ = [
        (d.line, f"{d.what}. No check found a wrong rule. To be sure: {d.instead}") for d in doubts
    ]
    report([*_where(app), *_payments(runs), *_payees(runs), *swapped_names(app), *open_])
    report(find_swapped_results(app, runs))
    report(revealing_rules.findings(app, runs), PrivacyWarning)


def report(findings: Iterable[Finding], category: type[Warning] = UserWarning) -> None:
    """Issue one warning for each finding, at its line."""
    for (file, line), text in dict.fromkeys(findings):
        warnings.warn_explicit(f"{location.place(file, line)}: {text}", category, file, line)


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


def _payees(runs: Mapping[str, Sequence[TracedCall]]) -> Iterator[Finding]:
    for call in (call for calls in runs.values() for call in calls):
        sender: Any = call.sender if call.payees and Name.SIGNER in call.known else None
        for owner, line in call.payees:
            if sender is None or owner.terms != sender.field.terms:
                text = (
                    "belongs_to tells whom an order pays, not who has placed it: anybody can place "
                    "one that pays this owner. To let only him act, compare him with tx.sender"
                )
                yield line, text


def swapped_names(app: type[Pooled]) -> Iterator[Finding]:
    """Yield the actions that have a parameter of their interface in another place."""
    for name, signature in offered_by(app).items():
        method, declared = getattr(app, name), [*signature.parameters]
        own = [parameter for parameter, _ in parameters(method, app)]
        if swapped := [
            (a, b) for a, b in zip(own, declared, strict=True) if a != b and a in declared
        ]:
            code, (gets, sent) = inspect.unwrap(method).__code__, swapped[0]
            text = (
                f"{app.__name__}.{name} takes ({', '.join(own)}), but its interface declares "
                f"({', '.join(declared)}). Other apps pass arguments by position, so their {sent} "
                f"arrives as {gets}. List the parameters in the interface's order"
            )
            yield (code.co_filename, code.co_firstlineno), text


def find_swapped_results(
    app: type[Pooled], runs: Mapping[str, Sequence[TracedCall]]
) -> Iterator[Finding]:
    """Yield the actions that have a named result of their interface in another place.

    An action without `runs` is judged by its annotation.
    """
    for name, signature in offered_by(app).items():
        code = inspect.unwrap(getattr(app, name)).__code__
        returned = [call.returned_type for call in runs.get(name, ())]
        for shape in (annotated_shape(app, name), *returned):
            if text := signature.explain_swapped_results(app, shape):
                yield (code.co_filename, code.co_firstlineno), text
