"""The kinds of calls. A new call may be the repeat of an interrupted call of its own kind.

A program that starts again may compute other arguments, choose another exchange, or make a block
where it made a swap. So a kind is wide: all calls of apps are one kind. A kind is stored with each
pending transaction, and `interrupted_calls` compares them.
"""

from __future__ import annotations

from grail.payments.records import Outgoing

NO_KIND = ""
"""For calls that pay only a fee, or return the wallet's own money, such as a merge or a peg-in."""

APP_CALLS = "apps"
"""Actions, blocks, orders, and deploys that pay more than their fee."""

DEPOSITS = "deposits"

PEG_OUTS = "peg-outs"

_KINDS_BY_OLD_NAME = {
    "deposit": DEPOSITS,
    "peg-out": PEG_OUTS,
    "pool creation": APP_CALLS,
    **dict.fromkeys(
        ["peg-in", "recovery", "fee raise", "token issue", "merge", "tokens set apart", "roster"],
        NO_KIND,
    ),
}
"""By `Outgoing.what`, for the records of 0.16.0 and older."""


def make_payment_kind(payee: bytes) -> str:
    """Return the kind of all payments and transfers to a script."""
    return f"payments to {payee.hex()}"


def find_kinds(job: Outgoing) -> set[str]:
    """Return the kinds of new calls that may repeat this one. There may be none."""
    if job.kind is None:
        return _infer_old_kinds(job) - {NO_KIND}
    return {job.kind} - {NO_KIND}


def _infer_old_kinds(job: Outgoing) -> set[str]:
    """Migrate a record of 0.16.0 or older, which has only its call's name and its transaction."""
    if not job.intent:  # no wallet's call made it
        return set()

    if job.what in ("payment", "transfer"):
        # An intent with a key hides its payee, so the outputs are read.
        scripts = {output.script for output in job.psbt.tx.outputs if output.sats}
        payees = scripts - set(job.accounts) or scripts
        return {make_payment_kind(payee) for payee in payees}

    # Other names begin with an app's name, such as "Bank withdraw". A deploy's record does not show
    # whether it pays into its app.
    if job.what.endswith((" deploy", " preparation")):
        return set()
    return {_KINDS_BY_OLD_NAME.get(job.what, APP_CALLS)}
