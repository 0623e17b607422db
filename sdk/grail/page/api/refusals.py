"""Explains an app's refusal to a user of the page, who has no traceback."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from grail.client.async_app import AsyncDeployedApp
from grail.client.tracing.rule_lines import line_of
from grail.display import amount
from grail.errors import GrailError, Unsatisfied
from grail.page.names import short
from grail.web.api import SOURCE


@contextmanager
def explained(app: AsyncDeployedApp) -> Iterator[None]:
    """Add the app's line to a refusal. Advice for the app's author becomes advice for its user."""
    try:
        yield
    except GrailError as exc:
        refusal = exc if isinstance(exc, Unsatisfied) else exc.__cause__  # a quote wraps it
        if isinstance(refusal, Unsatisfied):
            vars(exc)[SOURCE] = line_of(app.session.store, app.description, refusal)
            if refusal.hint and "below zero" in str(refusal):
                exc.hint = _too_much(app, *refusal.values.values())
        raise


def _too_much(app: AsyncDeployedApp, *sides: int) -> str:
    """The hint for a subtraction below zero. `sides` are its operands, unless they are secret."""
    if len(sides) != 2:
        return "try another amount"
    chain, (there, taken) = app.now(), sides
    assert chain.pool is not None
    holds = app.views(chain).of(chain.pool).holds
    if reserves := [amount(n, short(token)) for token, n in holds.items() if n == there]:
        return f"ask for less: {app.name} holds only {' and '.join(reserves)}"
    return f"try another amount: the app cannot take {taken:,} from {there:,}"
