"""Checks a written amount whose parameter states no token, by the tokens that its call moves."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress

from grail.calls.user_warnings import warn
from grail.client.arguments.amount_checks import WrittenAmount
from grail.client.arguments.app_arguments import Arguments
from grail.client.guards.leaf_values import iter_input_leaves, replace_input_leaves
from grail.display.amounts import format_amount
from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.app import App
from grail.wallet.amount_reader import Asset
from grail.wallet.names import Labels

Move = tuple[Asset, str, int]
"""An asset, a label for the party whose balance changes, and the change in units."""

SENDER = "sender"

_FAR_MORE = 2
"""A move of more than this multiple of an amount is not that amount with a fee."""

MoveSums = Mapping[tuple[Asset, str], int]

TrialRunner = Callable[[Mapping[str, int]], Iterable[Move]]
"""Runs a call with other private inputs, and sends nothing. Raises `GrailError`."""


def check_moved_tokens(
    labels: Labels, arguments: Arguments, moves: Sequence[Move], run_trial: TrialRunner
) -> None:
    """Run a call again with each written amount changed, and see which tokens follow it.

    Raises `InvalidInput` if another token follows one for one, or nearly so as with a fee, and the
    amount's own does not; or if far more of its own token moves. Warns in doubtful cases: see
    `_list_suspects`.
    """
    columns: dict[object, list[WrittenAmount]] = {}
    for written in arguments.amounts:
        columns.setdefault((written.column, written.assets), []).append(written)
    moved = _sum_moves(moves)
    warnings = []
    are_all_confirmed = True
    for column in columns.values():
        first = column[0]
        steps = {written.path: abs(written.units) // 8 + 1 for written in column}
        step = sum(steps.values())
        changes = _measure_changes(arguments, steps, moved, run_trial)
        if changes is None:
            # The app may accept only whole lots. Such a large step shows only gross mistakes.
            steps = {written.path: abs(written.units) for written in column}
            step = sum(steps.values())
            changes = {
                key: units
                for key, units in (
                    _measure_changes(arguments, steps, moved, run_trial) or {}
                ).items()
                if key[0] in first.assets and min(units, abs(moved[key])) > _FAR_MORE * step
            }
        own_changes = [units for (asset, _), units in changes.items() if asset in first.assets]
        is_confirmed = any(abs(units - step) <= 1 for units in own_changes)  # the app may round
        are_all_confirmed &= is_confirmed
        exact = [key for key, units in changes.items() if units == step]
        if is_confirmed:
            suspects = _list_second_payments(labels, first, exact, moved)
        else:
            suspects = exact or _list_suspects(first, step, changes)
        if suspects:
            total = sum(written.units for written in column)
            excessive = [
                move
                for move in suspects
                if move[0] in first.assets and abs(moved[move]) > _FAR_MORE * abs(total)
            ]
            key = max(excessive or suspects, key=lambda move: move[1] == SENDER and moved[move] < 0)
            message = (
                f"{first.column}: got {_format_asset(labels, total, first.assets[-1])}, "
                f"but the call moves {_format_asset(labels, abs(moved[key]), key[0])}"
            )
            hint = f"{_format_token_hint(first.units)}, or declare its token with grail.AmountOf"
            if is_confirmed:
                hint = "use a separate parameter for each token; if this is right, pass an integer"
            elif excessive or any(_is_near(changes[suspect], step) for suspect in suspects):
                raise InvalidInput(message, hint=hint).with_code("wrong_token")
            warnings.append(f"{message}: {hint}")
    if not are_all_confirmed:  # also if the app accepts no other number, so that trials fail
        numbers = arguments.flatten().values()
        equality_warnings = _check_equal_numbers(labels, arguments.amounts, numbers, moves)
        warnings = warnings or equality_warnings
    for warning in warnings:
        warn(UserWarning(warning))


def _is_near(change: int, step: int) -> bool:
    """Whether a move follows an amount one for one, apart from a fee of up to a quarter."""
    return 4 * abs(change - step) <= step


def _list_suspects(written: WrittenAmount, step: int, changes: MoveSums) -> list[tuple[Asset, str]]:
    """Return the moves that cast doubt on an amount which nothing follows one for one."""
    own = [key for key in changes if key[0] in written.assets]
    near = [key for key, units in changes.items() if _is_near(units, step)]
    if any(key in own for key in near):
        return []
    # A maximum may move less than itself, but a number that moves far more counts something else.
    return near or [key for key in own or changes if not own or changes[key] > _FAR_MORE * step]


def _list_second_payments(
    labels: Labels, written: WrittenAmount, exact: Sequence[tuple[Asset, str]], moved: MoveSums
) -> list[tuple[Asset, str]]:
    """Return where the sender pays an amount's number again, in a token with other decimals."""
    paid = [key for key in exact if key[1] == SENDER and moved[key] < 0]
    if not any(asset in written.assets for asset, _ in paid):
        return []
    decimals = labels.decimals.get(written.token)
    return [key for key in paid if labels.decimals.get(key[0] or labels.zkbtc) != decimals]


def _measure_changes(
    arguments: Arguments,
    steps: Mapping[str, int],
    moved: MoveSums,
    run_trial: TrialRunner,
) -> dict[tuple[Asset, str], int] | None:
    """Return the moves that change if inputs fall by `steps`, or else rise; and by how much.

    Returns None if the app accepts neither.
    """
    leaves = [*iter_input_leaves(arguments.types, arguments.private)]
    for sign in (-1, 1):
        numbers = arguments.flatten()
        for path, step in steps.items():
            numbers[path] += sign * step
        if any(numbers[leaf.path] >> leaf.type.bits for leaf in leaves if leaf.path in steps):
            continue  # out of range
        with suppress(GrailError):
            inputs = replace_input_leaves(arguments.types, arguments.private, numbers)
            changes = _sum_moves(run_trial(inputs))
            changes.subtract(moved)
            return {key: abs(units) for key, units in changes.items() if units}
    return None


def _sum_moves(moves: Iterable[Move]) -> Counter[tuple[Asset, str]]:
    sums = Counter[tuple[Asset, str]]()
    for asset, party, units in moves:
        sums[asset, party] += units
    return sums


def _format_asset(labels: Labels, units: int, asset: Asset) -> str:
    return format_amount(units, "sats" if asset is None else labels.get_denomination(asset))


def _check_equal_numbers(
    labels: Labels,
    amounts: Sequence[WrittenAmount],
    inputs: Collection[int],
    moves: Iterable[Move],
) -> list[str]:
    """Raise `InvalidInput` if a call moves an amount's number of another token, and not its token.

    If it moves the amount's token too, as a swap does, the numbers may be equal by chance. This
    then returns a warning, unless the decimals differ and no move of that token is near the amount.
    `inputs` has all numbers of the call.
    """
    moved = {(asset or labels.zkbtc, abs(units)) for asset, _, units in moves if units}
    warnings = []
    _check_column_totals(labels, amounts, inputs, moved)
    totals = Counter[App]()
    for written in amounts:
        totals[written.token] += written.units
    sums = [WrittenAmount("the sum of the amounts", n, token) for token, n in totals.items()]
    for label, units, token, *_ in [*amounts, *sums] if len(sums) < len(amounts) else amounts:
        others = [other for other, number in moved if number == abs(units)]
        if not others or token in others or (token, abs(totals[token])) in moved:
            continue
        # An order of "100 USD" for "100 EUR" moves no EUR, and another argument explains the USD.
        equal_amounts = sum((each.units, each.token) == (units, token) for each in amounts)
        if sum(number == units for number in inputs) > equal_amounts:
            continue
        message = (
            f"{label}: got {_format_moved(labels, units, token)}, "
            f"but the call moves {_format_moved(labels, abs(units), min(others))}"
        )
        hint = _format_token_hint(units)
        decimals = labels.decimals
        is_rescaled = all(decimals.get(other) != decimals.get(token) for other in others)
        own_moves = [number for other, number in moved if other == token]
        # A withdrawal of "100 USD" may burn as many shares, and pay 99 USD after a fee.
        is_near = any(abs(units) <= 2 * number <= 4 * abs(units) for number in own_moves)
        if not own_moves or (is_rescaled and not is_near):
            raise InvalidInput(message, hint=hint).with_code("wrong_token")
        warnings.append(f"{message}: {hint}")
    return warnings


def _check_column_totals(
    labels: Labels,
    amounts: Sequence[WrittenAmount],
    inputs: Collection[int],
    moved: Collection[tuple[App, int]],
) -> None:
    """Raise `InvalidInput` if an amount's token does not move, but its list's sum of another."""
    moved_tokens = {token for token, _ in moved}
    for label, units, token, total, *_ in amounts:
        if not units or token in moved_tokens or total in inputs:
            continue
        others = [other for other, number in moved if number == abs(total)]
        if others and any(candidate in labels.decimals for candidate in (token, *others)):
            raise InvalidInput(
                f"{label}: got {_format_moved(labels, units, token)}, but the call moves the "
                f"list's sum as {_format_moved(labels, abs(total), min(others))}",
                hint=_format_token_hint(units),
            ).with_code("wrong_token")


def _format_token_hint(units: int) -> str:
    return f'specify the token of this amount; if it is right, write "{units} units"'


def _format_moved(labels: Labels, units: int, token: App) -> str:
    return format_amount(units, "sats" if token == labels.zkbtc else labels.get_denomination(token))
