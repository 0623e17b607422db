"""Explains an app's rejection to a user of the web UI, who has no traceback."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.tracing.rule_lines import find_failed_line
from grail.display import format_amount
from grail.display.amounts import append_units_note, has_units_hint
from grail.display.key_figures import abbreviate_token
from grail.errors import GrailError, RefusalKind, Unsatisfied
from grail.wallet.rejected_amounts import get_amount_hint
from grail.web.error_texts import SOURCE_ATTRIBUTE
from grail.zk.location import make_unsatisfied_error


@contextmanager
def explain_rejections(app: AsyncDeployedApp) -> Iterator[None]:
    """Add the app's source line to a rejection, and reword its hint for the app's user."""
    try:
        yield
    except GrailError as exc:
        rejection = exc if isinstance(exc, Unsatisfied) else exc.__cause__  # a quote wraps it
        if isinstance(rejection, Unsatisfied):
            vars(exc)[SOURCE_ATTRIBUTE] = find_failed_line(
                app.session.store, app.description, rejection
            )
            if rejection.kind is RefusalKind.UNDERFLOW:
                _reword_underflow(app, exc, rejection)
                if amounts := get_amount_hint(rejection):
                    exc.hint = f"{amounts}; {exc.hint}"
                if has_units_hint(rejection):
                    exc.hint = append_units_note(exc.hint)
        raise


def _reword_underflow(app: AsyncDeployedApp, error: GrailError, rejection: Unsatisfied) -> None:
    """Explain a subtraction below zero, with its operands unless they are secret."""
    error.hint = "try another amount"
    if len(rejection.values) != 2:
        return
    chain = app.get_chain_state()
    available, requested = rejection.values.values()
    message = f"the difference is below zero, since the app takes {requested:,} from {available:,}"
    error.args = make_unsatisfied_error(message, rejection.file, rejection.line, {}).args
    assert chain.pool is not None
    holds = app.make_decoder(chain).decode_coin(chain.pool).holds
    if reserves := [
        format_amount(n, abbreviate_token(holds.denominations.get_denomination(token)))
        for token, n in holds.items()
        if n == available
    ]:
        error.hint = f"ask for less: {app.name} holds only {' and '.join(reserves)}"
