"""Reads the steps of `grail app together` from the shell."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from grail.client.together.step_references import (
    STEP_REFERENCE,
    get_referenced_step,
    match_reference,
    resolve_reference,
    takes_reference,
)
from grail.commands.amounts import read_token_amount, report_bare_numbers, split_token_amount
from grail.commands.console import split_words
from grail.commands.map_arguments import parse_arguments_with_notes
from grail.commands.shared_options import open_app
from grail.display import format_amount
from grail.display.amounts import get_denominations
from grail.errors import GrailError, InvalidInput
from grail.user_input.quantities import keep_unit

if TYPE_CHECKING:
    from grail.client.async_app import Preview
    from grail.client.together.block import Together
    from grail.connection.connection import Connection
    from grail.contract.compiled.description import Method

QUOTING_HINT = 'put each step in quotes: "POOL swap 1000 yes"'


def add_steps(net: Connection, together: Together, steps: Sequence[str]) -> None:
    """Add each step, given as APP ACTION and the action's arguments. Raises `InvalidInput`."""
    try:
        _add_each_step(net, together, steps)
    except GrailError as error:
        together.inner._name_earlier_payments(error)  # noqa: SLF001 -- a `with` block does this
        raise


def _add_each_step(net: Connection, together: Together, steps: Sequence[str]) -> None:
    previews: list[Preview] = []
    for step in steps:
        try:
            app_name, name, *words = split_words(step)
        except ValueError:
            raise InvalidInput(
                f"got {step[:60]!r}, expected APP ACTION, then the action's arguments",
                hint=QUOTING_HINT,
            ) from None
        deployed_app = open_app(net, app_name)
        action = deployed_app.action(name)
        method = action.method
        values, keywords = parse_arguments_with_notes(
            net, deployed_app, method, words, STEP_REFERENCE
        )
        for index, (parameter, value) in enumerate(zip(method.parameters, values, strict=False)):
            values[index] = _resolve_step_reference(method, parameter, value, previews)
        keywords = {
            key: _resolve_step_reference(method, key, value, previews)
            for key, value in keywords.items()
        }
        previews.append(together.use(action(*values, **keywords)))


def _resolve_step_reference(
    method: Method, parameter: str, value: object, previews: Sequence[Preview]
) -> object:
    """The amount that a value such as `step1.GOLD` stands for; any other value as it is."""
    reference = match_reference(value)
    if reference is None or not takes_reference(method, parameter):
        return value
    gets = get_referenced_step(reference, previews).gets
    token = get_denominations(gets).get_denomination(reference["token"])
    if token.decimals and reference["plus"]:
        report_bare_numbers([f"{value} adds units: {format_amount(int(reference['plus']), token)}"])
    return resolve_reference(reference, previews)


def split_token_limit(text: str) -> tuple[str, str]:
    """As `split_token_amount`, but the amount may be negative. Raises `InvalidInput`."""
    token, number = split_token_amount(text.replace(":-", ":", 1))
    return token, f"-{number.lstrip('-')}" if ":-" in text else number


def read_token_limits(net: Connection, texts: Sequence[tuple[str, str]]) -> dict[str, int | str]:
    """Resolve the results of `split_token_limit`. The strictest limit of each token counts."""
    amounts = ((*read_token_amount(net, name, text), text) for name, text in texts)
    ascending = sorted(amounts, key=lambda amount: amount[1])
    return {token: keep_unit(text, units) for token, units, text in ascending}
