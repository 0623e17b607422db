"""The warnings for a call that would show who makes it, or reveal a secret."""

from __future__ import annotations

from grail.calls.user_warnings import PrivacyWarning as PrivacyWarning  # noqa: PLC0414 -- exports it


def describe_foreign_note(label: str) -> PrivacyWarning:
    """Return the risk of a call `label` that has got a note that was derived for another app."""
    return PrivacyWarning(
        f"{label}: the note was derived for another app. A search of this app's notes will not "
        "find it, and its hashes link your calls in both apps: use wallet.note(app, n) with "
        "this app, or a new grail.Note()"
    )


def describe_reused_seal(label: str, coin_class: str) -> PrivacyWarning:
    """Return the risk of a call `label` that has got a seal that a coin of `coin_class` stores."""
    return PrivacyWarning(
        f"{label}: another {coin_class} has the same sealed secret. Revealing the secret for "
        "one of the two reveals it for both: use a new grail.Secret(...)"
    )


def format_coin_leak(*, pays_in: bool, pays_others: bool, avoids_coins: bool = True) -> str:
    """Return why a private call spends a coin of its wallet, and what to do."""
    if not (avoids_coins or pays_in or pays_others):
        return (
            "spends a coin of this wallet for its fee. Everybody can see whose coin that is. A "
            "payout of sats pays the fee instead if the wallet has no coins, or if the app "
            "declares its Merkle path as grail.Private[..]"
        )
    reason = "pays out too few sats for its fee"
    if pays_others:
        reason = "cannot take its fee out of a payment with `to=`"
    elif pays_in:
        reason = "takes a payment from the sender"
    return (
        f"{reason}, so it spends a coin of this wallet. Everybody can see whose coin that is: use "
        "a new wallet, with sats that do not come from yours"
    )


ADDRESS_LEAK = (
    "pays an address that the chain has seen before. Everybody can see that this call and the "
    "earlier transaction belong together: use a new wallet for each call, which needs no coins"
)


SHARED_TRANSACTION_LEAK = (
    "shares its transaction with a coin of this wallet, which the fee or another step needs. "
    "Everybody can see whose coin that is: send the private call by itself"
)


def describe_leak(label: str, leak: str) -> PrivacyWarning:
    """Return the risk for one of the texts above, or for the result of `format_coin_leak`."""
    return PrivacyWarning(f"{label} is a private call, but it {leak}")
