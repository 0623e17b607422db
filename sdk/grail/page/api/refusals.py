"""Explains an app's refusal to a user of the page, who has no traceback."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from grail.client.async_app import AsyncDeployedApp
from grail.client.tracing.rule_lines import find_failed_line
from grail.display import amount
from grail.errors import GrailError, RefusalKind, Unsatisfied
from grail.page.names import short
from grail.web.api import SOURCE
from grail.zk.location import unsatisfied


@contextmanager
def explained(app: AsyncDeployedApp) -> Iterator[None]:
    """Add the app's line to a refusal. Advice for the app's author becomes advice for its user."""
    try:
        yield
    except GrailError as exc:
        refusal = exc if isinstance(exc, Unsatisfied) else exc.__cause__  # a quote wraps it
        if isinstance(refusal, Unsatisfied):
            vars(exc)[SOURCE] = find_failed_line(app.session.store, app.description, refusal)
            if refusal.kind is RefusalKind.UNDERFLOW:
                _reword(app, exc, refusal)
        raise


def _reword(app: AsyncDeployedApp, error: GrailError, refusal: Unsatisfied) -> None:
    """Explain a subtraction below zero. A refusal has its operands, unless they are secret."""
    error.hint = "try another amount"
    if len(refusal.values) != 2:
        return
    chain, (there, taken) = app.now(), refusal.values.values()
    said = f"the difference is below zero, since the app takes {taken:,} from {there:,}"
    error.args = unsatisfied(said, refusal.file, refusal.line, {}).args
    assert chain.pool is not None
    holds = app.views(chain).of(chain.pool).holds
    if reserves := [amount(n, short(token)) for token, n in holds.items() if n == there]:
        error.hint = f"ask for less: {app.name} holds only {' and '.join(reserves)}"
