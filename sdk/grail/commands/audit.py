"""`grail app audit`: searches for transactions that break the promises of an app."""

from __future__ import annotations

from typing import Annotated

import typer

from grail.commands.app import Source
from grail.commands.app import verbs as app
from grail.commands.class_file import loaded, prints_apart
from grail.commands.shared_options import example, show
from grail.commands.terminal import LOCAL, Json

Seed = Annotated[int, typer.Option("--seed", min=0, help="Another seed tries other transactions.")]

Effort = Annotated[
    int,
    typer.Option("--effort", min=1, help="Search this many times as long."),
]


@app.command(epilog=example("app audit jar.py:Jar", LOCAL))
def audit(source: Source, *, seed: Seed = 1, effort: Effort = 1, as_json: Json = False) -> None:
    """Search for broken promises of an app.

    The audit searches for transactions that break a promise: first with all rules, then with one
    rule removed at a time. Each method with @grail.invariant is a promise, and a few more promises
    apply to every app. No network is needed. Exit code 1: a promise is broken, or a rule can be
    removed without breaking a promise.
    """
    with prints_apart():
        found = loaded(source).audit(seed=seed, effort=effort)
    show(found, as_json=as_json)
    if not found.passed:
        raise typer.Exit(1)
