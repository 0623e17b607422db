"""`grail app audit`: searches for transactions that break the invariants of an app."""

from __future__ import annotations

import inspect
from functools import partial
from typing import Annotated

import typer

from grail.commands.app import ClassSpec
from grail.commands.app import verbs as app
from grail.commands.class_file import load_app_class, redirect_prints_to_stderr
from grail.commands.shared_options import format_epilog, print_result
from grail.commands.terminal import LOCAL_EXITS, Json
from grail.display.progress import is_interactive
from grail.errors import InvalidInput

Seed = Annotated[int, typer.Option("--seed", min=0, help="The seed for the random transactions.")]

Effort = Annotated[
    int,
    typer.Option("--effort", min=1, help="Multiply the search time by this factor."),
]

Quick = Annotated[bool, typer.Option("--quick", help="Skip the slow test of each rule.")]

Strict = Annotated[
    bool, typer.Option("--strict/--no-strict", help="Fail if the app may lose money.")
]

Deploy = Annotated[
    list[str] | None,
    typer.Option(
        "--deploy",
        metavar="NAME=VALUE",
        help="Deploy with this field or argument of start, instead of a random one. Repeatable.",
    ),
]


@app.command(epilog=format_epilog("app audit jar.py --quick", LOCAL_EXITS))
def audit(
    source: ClassSpec,
    *,
    seed: Seed = 1,
    effort: Effort = 1,
    quick: Quick = False,
    strict: Strict = True,
    deploy: Deploy = None,
    as_json: Json = False,
) -> None:
    """Fuzz an app for losses and broken invariants.

    The audit checks each method with @grail.invariant, and built-in invariants: first with all
    rules, then with one rule removed at a time. No network is needed. Exit code 1: an invariant is
    broken, the app may lose money, an action never works, or no invariant covers a rule.
    """
    from grail.auditing.report import audit as audit_class  # slow to import

    arguments = dict(map(_split_assignment, deploy or ()))
    progress = is_interactive() or not as_json  # a program that reads JSON gets nothing beside it
    with redirect_prints_to_stderr():
        app_class = load_app_class(source)
        # The app may have an action or a field named `audit`, which hides the class method.
        is_hidden = not inspect.ismethod(app_class.audit)
        run_audit = partial(audit_class, app_class) if is_hidden else app_class.audit
        report = run_audit(
            seed=seed,
            effort=effort,
            progress=progress,
            quick=quick,
            strict=strict,
            deploy=arguments,
        )
    print_result(report, as_json=as_json)
    if not report.passed:
        raise typer.Exit(1)


def _split_assignment(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise InvalidInput(
            f"--deploy: got {text[:60]!r}, expected NAME=VALUE", hint="write --deploy fee=30"
        )
    return name, value
