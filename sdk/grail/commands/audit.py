"""`grail app audit`: searches for transactions that break the invariants of an app."""

from __future__ import annotations

from typing import Annotated

import typer

from grail.commands.app import ClassSpec
from grail.commands.app import verbs as app
from grail.commands.class_file import load_app_class, redirect_prints_to_stderr
from grail.commands.shared_options import format_epilog, print_result
from grail.commands.terminal import LOCAL_EXITS, Json
from grail.display.progress import is_interactive

Seed = Annotated[int, typer.Option("--seed", min=0, help="Another seed tries other transactions.")]

Effort = Annotated[
    int,
    typer.Option("--effort", min=1, help="Search this many times as long."),
]


@app.command(epilog=format_epilog("app audit jar.py:Jar", LOCAL_EXITS))
def audit(source: ClassSpec, *, seed: Seed = 1, effort: Effort = 1, as_json: Json = False) -> None:
    """Search for broken invariants of an app.

    The audit searches for transactions that break an invariant: first with all rules, then with one
    rule removed at a time. It checks each method with @grail.invariant, and a few built-in
    invariants. No network is needed. Exit code 1: an invariant is broken, or a rule can be removed
    without breaking one.
    """
    progress = is_interactive() or not as_json  # a program that reads JSON gets nothing beside it
    with redirect_prints_to_stderr():
        report = load_app_class(source).audit(seed=seed, effort=effort, progress=progress)
    print_result(report, as_json=as_json)
    if not report.passed:
        raise typer.Exit(1)
