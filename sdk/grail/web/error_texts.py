"""Builds the web UI's texts for errors and warnings, from their codes and details.

The SDK's own messages are for developers: they name Python's arguments, shell commands and smallest
units. Programs get those through the JSON API. The web UI shows the texts of this module.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from msgspec import Struct, structs

from grail.display import format_amount
from grail.display.amounts import BTC, NO_DECIMALS, UNITS_NOTE, Denomination, has_units_hint
from grail.display.key_figures import abbreviate_hashes, abbreviate_token, format_field_label
from grail.errors import (
    GrailError,
    InsufficientFunds,
    LimitMissed,
    QuorumNotReached,
    Refused,
    RuleBroken,
    Unavailable,
    Unsatisfied,
)
from grail.payments.pending_actions import AlreadyPaid
from grail.quorum.readiness import HALTED_HINT, HALTED_REASON, HALTED_RULE
from grail.wallet.coins import Balance, Coin
from grail.wallet.names import Labels
from grail.wallet.rejected_amounts import get_amount_hint
from grail.web.hints import omit_code, select_page_hint
from grail.zk.location import format_location
from grail.zk.refusal_kinds import is_price_age_message

SOURCE_ATTRIBUTE: Final = "app_source"
"""The attribute of an error that has the line of an app's code."""

ONLY_AUTHOR_MINES: Final = "Only the site's author can mine blocks, by hand or on a timer"
"""What a visitor on regtest is told when something waits for a block."""

NETWORK_DOWN: Final = "The site's network is not responding."

_RULE_TITLE = "Rejected by a rule of the app"
_PREVIEW_AGAIN = "check the new preview, and send it if you accept it"

_SOURCE_LOCATION = re.compile(r"(?:[\w.-]+\.py:|Cell In\[\d+\], line )\d+: ")
"""Finds a result of `grail.zk.location.format_location` before a rule's message."""

_ZERO_RESULT = ": got 0, expected other than 0"
"""The end of a quote's rejection if an amount has been rounded down to nothing."""

_HINTS: Final = {
    "limit_missed": "check the new result, or allow more slippage",
    "conflict": "send the form again",
    "coins_in_use": "wait until your other call has ended, and send the form again",
    "crossed_limit": "set a limit near the current price. To sell at once, use Swap",
    "unfair_price": "trade a smaller amount",
    "costly_exit": "if rounding causes this, add more. Otherwise, avoid this pool",
    "deposit_impact": "add less",
    "removal_loss": "remove more at once, since pools pay whole units",
    "deposit_shrunk": _PREVIEW_AGAIN,
    "price_moved": f"wait until the price has settled, or {_PREVIEW_AGAIN}",
    "amounts_mismatch": "enter only one amount: the other one follows from the pool's price",
    "other_amount_too_large": "enter an amount of each token, at the market's price",
    "unconfirmed_price": "enter an amount of each token, at the market's price",
    "no_exit": "check the pool's price, or avoid this pool",
    "privacy_leak": "preview it again, and read the warning",
    "funds_at_risk": "preview it again, and read the warning",
}
"""The advice for each code that needs no values."""


class ErrorText(Struct, omit_defaults=True):
    """An error as the web UI shows it. Visitors get no operators' `rule` and no `source` line."""

    title: str
    message: str
    hint: str = ""
    rule: str = ""
    source: str = ""


@dataclass(frozen=True)
class ErrorReader:
    """Who reads a text. A visitor has no shell, and cannot change an app or the network.

    `labels` is None if the network cannot be opened. `reserved` has the amounts that the pending
    calls of the acting wallet hold, as text.
    """

    is_visitor: bool
    labels: Labels | None = None
    in_btc: bool = False
    is_regtest: bool = False
    is_in_process: bool = False
    reserved: str = ""

    def get_unit(self, token: str) -> Denomination:
        """Return the unit in which the reader's view counts the token with this name."""
        tokens = self.labels.denominations if self.labels else NO_DECIMALS
        if token != "zkBTC" or not self.in_btc:  # noqa: S105 -- not a password
            return abbreviate_token(tokens.get_denomination(token))
        is_name_taken = self.labels and self.labels.get_known_app(BTC.name)
        return tokens.with_btc().get_denomination(token) if is_name_taken else BTC

    def format_amount(self, units: int | str, token: str) -> str:
        """Format smallest units as the reader's view counts them."""
        return format_amount(int(units), self.get_unit(token))

    def format_coins(self, coins: Iterable[Coin]) -> str:
        """Format the tokens and the spendable sats of some coins."""
        assert self.labels is not None
        balance = Balance.of(coins)
        amounts = {
            self.labels.format_token(token): units for token, units in balance.tokens.items()
        }
        amounts["sats"] = balance.sats
        return " and ".join(self.format_amount(n, token) for token, n in amounts.items() if n)

    def format_details(self, details: Mapping[str, str], *names: str) -> list[str]:
        """Format these details, which count the detail `token`."""
        return [self.format_amount(details[name], details["token"]) for name in names]

    def rename_zkbtc(self, sdk_text: str) -> str:
        """Give the view's unit to the amounts that the SDK has formatted without a view."""
        if not self.in_btc:
            return sdk_text
        return sdk_text.replace("BTC of zkBTC", self.get_unit("zkBTC").symbol)

    def advise_waiting(self, next_step: str) -> str:
        """Return the advice to wait for a block."""
        advice = f"wait for a block, and then {next_step}"
        return f"{advice}. {ONLY_AUTHOR_MINES}" if self.is_visitor and self.is_regtest else advice


def describe_error(error: GrailError, reader: ErrorReader) -> ErrorText:
    """Return an error's text. One without a code or details keeps its own message."""
    if reader.is_visitor and (reader.labels is None or _is_node_failure(error)):
        hint = "try again later. If your call then appears under Pending calls, finish it there"
        return ErrorText("Network unavailable", NETWORK_DOWN, hint)
    text = _select_text(error, reader)
    return structs.replace(
        text, message=reader.rename_zkbtc(text.message), hint=reader.rename_zkbtc(text.hint)
    )


def format_error_line(error: GrailError, *, is_visitor: bool) -> str:
    """Return an error's message and hint, for a notice inside a view."""
    text = _describe_any(error, ErrorReader(is_visitor))
    return "; ".join(filter(None, (text.message, text.hint)))


def _select_text(error: GrailError, reader: ErrorReader) -> ErrorText:
    text = _describe_any(error, reader)
    if "paid_units" in error.details:  # the other texts say that nothing was paid
        hint = select_page_hint(
            error.hint, is_visitor=reader.is_visitor, is_in_process=reader.is_in_process
        )
        return ErrorText("Partly done", text.message, abbreviate_hashes(hint), text.rule)
    rejection = error if isinstance(error, Unsatisfied) else error.__cause__  # a quote wraps it
    if isinstance(rejection, Unsatisfied):
        text = _describe_rejection(error, rejection, reader, text)
        if error is not rejection and str(rejection).endswith(_ZERO_RESULT):
            message = text.message.removesuffix(_ZERO_RESULT)
            text = structs.replace(text, message=message, hint="try a larger amount")
    elif describe := _DESCRIBERS.get(error.error_code):
        text = describe(error, reader, text)
    return text


def _is_node_failure(error: GrailError) -> bool:
    return isinstance(error, Unavailable) and error.is_node


def _describe_any(error: GrailError, reader: ErrorReader) -> ErrorText:
    title, message, rule = "Not done", str(error), ""
    if isinstance(error, Refused | RuleBroken):
        message = message.removeprefix(f"{error.rule}: ").removeprefix("LimitMissed: ")
        rule = "" if reader.is_visitor or isinstance(error, LimitMissed) else error.rule
    if isinstance(error, LimitMissed):
        title = "Not done: the result is now worse than the one you saw"
    elif isinstance(error, QuorumNotReached):
        title = "Not signed by enough operators"
    elif isinstance(error, Refused):
        title = "Rejected"
    elif isinstance(error, AlreadyPaid):
        title = "Too late to cancel"
    hint = _HINTS.get(error.error_code) or select_page_hint(
        error.hint, is_visitor=reader.is_visitor, is_in_process=reader.is_in_process
    )
    source = "" if reader.is_visitor else vars(error).get(SOURCE_ATTRIBUTE, "")
    message = message.removeprefix("not sent: ")
    if location := _SOURCE_LOCATION.search(message):
        message = _SOURCE_LOCATION.sub("", message)
        source = "" if reader.is_visitor else source or location[0].removesuffix(": ")
    if reader.is_visitor and (plain_message := omit_code(message)) != message:
        message = plain_message or "The site cannot do this"
        hint = hint or "check the form. If this persists, tell the site's author"
    return ErrorText(title, abbreviate_hashes(message), abbreviate_hashes(hint), rule, source)


def _describe_rejection(
    error: GrailError, rejection: Unsatisfied, reader: ErrorReader, text: ErrorText
) -> ErrorText:
    """The app's author gets the line and the advice on its code. A visitor gets neither."""
    if not reader.is_visitor:
        return structs.replace(text, title=_RULE_TITLE)
    amounts = get_amount_hint(rejection)
    message = str(rejection).removeprefix(f"{format_location(rejection.file, rejection.line)}: ")
    hint = ""
    if rejection.error_code == "underflow":
        message = "This takes more than is available"
        hint = "try a smaller amount"
    elif rejection.error_code == "insufficient_balance":
        message = "The app does not hold enough to pay this"
        hint = "ask for less"
    elif is_price_age_message(message):
        message = "The oracle's price is too old"
        hint = "send the form again. If this persists, tell the site's author"
    elif rejection.stated and (amounts or error is not rejection):
        message = rejection.stated[0]
    elif has_units_hint(rejection):
        message += f" ({UNITS_NOTE})"
    return ErrorText(_RULE_TITLE, f"{message}: {amounts}" if amounts else message, hint)


def _describe_shortfall(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    assert isinstance(error, InsufficientFunds)
    details = {**error.details, "token": error.token}
    if "unconfirmed" not in details:  # as for a position, or for the vault
        return structs.replace(text, hint=text.hint or "get some of this token first")
    unconfirmed = int(details["unconfirmed"])
    if "needed" in details:
        available, needed = reader.format_details(details, "available", "needed")
        message = f"This needs {needed}, but the wallet can spend only {available}."
    elif error.missing is None:
        message = "The wallet can spend no sats for the miners' fee."
    else:
        message = f"This needs {format_amount(error.missing)} more, including the miners' fee."
    if unconfirmed:
        message += f" Another {reader.format_amount(unconfirmed, error.token)} wait for a block."
    if reader.reserved:
        message += f" Pending calls have reserved {reader.reserved}."
        hint = "retry or cancel those under Pending calls, or use a smaller amount"
    elif unconfirmed and unconfirmed >= (error.missing or 0):
        hint = reader.advise_waiting("send the form again")
    elif details.keys() & {"has_old_coins", "unchecked", "immature"}:
        hint = text.hint
    elif error.token != "sats":  # noqa: S105 -- not a password
        hint = "use a smaller amount, or get more of this token first"
    else:
        place_name = "Wallet, and then Fund" if reader.is_visitor else "the wallet's view"
        hint = f"use a smaller amount, or get more sats: open {place_name}"
    return ErrorText("Not done: insufficient funds", message, hint)


def _describe_missed_limit(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    details = error.details
    if details.get("token") == "sats" and "direction" not in details:  # slippage would not help
        text = structs.replace(text, hint="check the fee and the sats on the new card, and send it")
    if "minimum" in details:
        current, limit = reader.format_details(details, "current", "minimum")
        message = f"You would now get {current}, below your minimum of {limit}."
    elif "maximum" in details:
        current, limit = reader.format_details(details, "current", "maximum")
        message = f"You would now pay {current}, above your maximum of {limit}."
    elif "direction" in details:
        current, quoted = reader.format_details(details, "current", "quoted")
        party = details.get("receiver") or "You"
        message = f"{party} would now {details['direction']} {current}, instead of {quoted}."
    else:
        return text
    return structs.replace(text, message=message)


def _describe_deadline(error: GrailError, _reader: ErrorReader, text: ErrorText) -> ErrorText:
    if "psbt_deadline" not in error.details:
        return ErrorText("Not done: the deadline has passed", text.message, text.hint)
    message = f"It was valid until block {int(error.details['psbt_deadline']):,}."
    return ErrorText("Not done: the PSBT has expired", message, text.hint)


def _describe_unfair_price(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    details = error.details
    if "fair_out" not in details:
        return text
    paid = reader.format_amount(details["amount_in"], details["token_in"])
    got = reader.format_amount(details["amount_out"], details["token_out"])
    fair = reader.format_amount(details["fair_out"], details["token_out"])
    loss = f"{int(details['loss_bps']) / 100:g} %"
    message = f"{paid} would get only {got}, instead of {fair} at a fair price: a loss of {loss}."
    return ErrorText("Not done: the price is very bad", message, text.hint)


def _describe_no_route(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    details = error.details
    [size] = reader.format_details(details, "amount")
    other = reader.get_unit(details["other_token"]).symbol
    trade = f"{size} for {other}" if details["direction"] == "get" else f"any {other} for {size}"
    hint = "try another amount, or another token"
    if details["needs_block"] == "True":
        hint = reader.advise_waiting("try again")
    return ErrorText(text.title, f"No pool gives {trade} now.", hint)


def _describe_needed_amount(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    symbol = reader.get_unit(error.details["token"]).symbol
    return structs.replace(text, hint=f"enter an amount of {symbol}")


def _describe_small_peg_out(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    fee = format_amount(int(error.details["fee"]))
    minimum = reader.format_amount(error.details["minimum"], "zkBTC")
    message = f"This amount is too small for the miners' fee of {fee}."
    return ErrorText(text.title, message, f"peg out {minimum} or more")


def _describe_short_vault(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    maximum = int(error.details["maximum"])
    message = f"A theft has left only {format_amount(maximum)} in the vault that backs zkBTC."
    hint = f"peg out {reader.format_amount(maximum, 'zkBTC')} instead" if maximum else text.hint
    return ErrorText(text.title, message, hint)


def _describe_narrow_range(error: GrailError, _reader: ErrorReader, text: ErrorText) -> ErrorText:
    example = error.details.get("example")
    hint = f"widen the range, as in {example}" if example else "widen the range"
    return ErrorText(text.title, "The pool rounds both ends of this range to the same price.", hint)


def _describe_missing_arguments(
    error: GrailError, _reader: ErrorReader, text: ErrorText
) -> ErrorText:
    labels = ", ".join(map(format_field_label, error.details["names"].split()))
    hint = "fill in each field. If a list offers nothing, another action must create it first"
    return ErrorText(text.title, f"The form has no value for: {labels}.", hint)


def _describe_unknown_wallet(_error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    if not reader.is_visitor:
        return text
    hint = "paste the receiver's address: they find it under Wallet, and then Fund"
    return ErrorText(text.title, f"{text.message}. Other visitors have only addresses.", hint)


def _describe_reused_key(_error: GrailError, _reader: ErrorReader, text: ErrorText) -> ErrorText:
    message = "This form has already sent a call with other input. Nothing was paid now."
    hint = "check that call under Pending calls or Unanswered calls before you send another"
    return ErrorText(text.title, message, hint)


def _describe_conflict(_error: GrailError, _reader: ErrorReader, text: ErrorText) -> ErrorText:
    message = "Other calls or new blocks came first on every attempt."
    return ErrorText("Not done", message, text.hint, text.rule)


def _describe_full_chain(_error: GrailError, reader: ErrorReader, _text: ErrorText) -> ErrorText:
    hint = reader.advise_waiting("send the unchanged form again: it pays only once")
    return ErrorText("Not done yet", "This call needs a new block first.", hint)


def _describe_missing_quorum(error: GrailError, reader: ErrorReader, text: ErrorText) -> ErrorText:
    assert isinstance(error, QuorumNotReached)
    if error.rule == HALTED_RULE:
        advice = "tell the site's author" if reader.is_visitor else HALTED_HINT
        hint = f"a retry does not help: {advice}"
        return structs.replace(text, message=f"The {HALTED_REASON}.", hint=hint)
    if reader.is_in_process and not reader.is_visitor:  # a devnet's own hint knows what is stopped
        return structs.replace(
            text, hint=f"if any are stopped, start them under Operators; {text.hint}"
        )
    if not reader.is_visitor:
        return text
    return structs.replace(text, message="Too few of the network's operators can sign this now.")


_DESCRIBERS: Final[Mapping[str, Callable[[GrailError, ErrorReader, ErrorText], ErrorText]]] = {
    "insufficient_funds": _describe_shortfall,
    "limit_missed": _describe_missed_limit,
    "deadline_passed": _describe_deadline,
    "unfair_price": _describe_unfair_price,
    "no_route": _describe_no_route,
    "amount_needed": _describe_needed_amount,
    "peg_out_too_small": _describe_small_peg_out,
    "vault_short": _describe_short_vault,
    "range_too_narrow": _describe_narrow_range,
    "missing_arguments": _describe_missing_arguments,
    "unknown_wallet": _describe_unknown_wallet,
    "key_reused": _describe_reused_key,
    "conflict": _describe_conflict,
    "chain_full": _describe_full_chain,
    "quorum_not_reached": _describe_missing_quorum,
}

_WARNINGS: Final = {
    "low_minimum": (
        "Your minimum of {} is far below the {} that this gives now. Somebody who trades first may "
        "keep the difference. Check your limit."
    ),
    "high_maximum": (
        "Your maximum of {} is far above the {} that this costs now. Somebody who trades first may "
        "keep the difference. Check your limit."
    ),
    "high_minimum": (
        "Your minimum is {}, but this gives {} now. Nobody fills the order until the price is more "
        "than twice as good."
    ),
}


def describe_warning(warning: Warning, reader: ErrorReader) -> str:
    """Return a warning's text. One without a code keeps its own message."""
    details = vars(warning).get("details", {})
    if template := _WARNINGS.get(details.get("code")):
        return template.format(*reader.format_details(details, "limit", "quote"))
    message = reader.rename_zkbtc(str(warning))
    return (omit_code(message) or message) if reader.is_visitor else message
