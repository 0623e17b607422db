"""Decides if a call would reveal a secret, or show who makes a private call."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import NamedTuple

from grail.calls.user_warnings import PrivacyWarning
from grail.client.guards.leaf_values import collect_numbers
from grail.contract.compiled.description import Description
from grail.contract.compiled.private_calls import CallerPrivacy
from grail.contract.datatypes.abi.scalars import SEAL
from grail.contract.datatypes.abi.types import Leaf
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract

_ADDRESS_LEAK = (
    "pays an address that the chain has seen before. Everybody can see that this call and the "
    "earlier transaction belong together: use a new wallet for each call, which needs no coins"
)

_SHARED_TRANSACTION_LEAK = (
    "shares its transaction with a coin of this wallet, which the fee or another step needs. "
    "Everybody can see whose coin that is: send the private call by itself"
)


class SecretArguments(NamedTuple):
    """The arguments of a call of `app`. Its notes were derived for the `note_apps`."""

    app: Contract
    leaves: Iterable[Leaf]
    note_apps: Collection[bytes]


class PrivateCall(NamedTuple):
    """What the transaction of a call shows, if its action is meant to hide the `caller`.

    - `reads_hash_key`: whether it finds an entry under a hash, which an earlier call has written.
    - `spends_coin`: whether the transaction spends a coin of the sender.
    - `accepts_other_secrets`: whether it has the same result with other secrets, and so has none.

    The two functions are slow, so they run only if the answer matters.
    """

    caller: CallerPrivacy
    pays_in: bool
    pays_others: bool
    reads_hash_key: bool
    spends_coin: bool
    shares_transaction: bool
    pays_used_address: Callable[[], bool]
    accepts_other_secrets: Callable[[], bool]


def iter_secret_leaks(
    label: str,
    description: Description,
    arguments: SecretArguments,
    stores_seal: Callable[[int, int], bool],
) -> Iterator[PrivacyWarning]:
    """Yield a risk for another app's note, and for a seal that the app has already.

    `stores_seal` tells whether a coin of a kind has a seal.
    """
    if any(app != bytes(arguments.app) for app in arguments.note_apps):
        yield PrivacyWarning(
            f"{label}: the note was derived for another app. A search of this app's notes will not "
            "find it, and its hashes link your calls in both apps: use wallet.note(app, n) with "
            "this app, or a new grail.Note()"
        )
    seals = collect_numbers(arguments.leaves, SEAL)
    for kind, coin_class in enumerate(description.coins):
        if any(stores_seal(kind, seal) for seal in seals):
            yield PrivacyWarning(
                f"{label}: another {coin_class.name} has the same sealed secret. Revealing the "
                "secret for one of the two reveals it for both: use a new grail.Secret(...)"
            )


def iter_caller_leaks(label: str, call: PrivateCall) -> Iterator[PrivacyWarning]:
    """Yield a risk if a private call spends a user's coin, or pays an address that is in use."""
    if _is_deposit(call):
        return
    if call.spends_coin:
        leak = _SHARED_TRANSACTION_LEAK if call.shares_transaction else _format_coin_leak(call)
    elif call.pays_used_address():
        leak = _ADDRESS_LEAK
    else:
        return
    if _proves_secret(call):
        yield PrivacyWarning(f"{label} is a private call, but it {leak}")


def check_step_is_not_private(label: str, call: PrivateCall | None) -> None:
    """Raise `InvalidInput` for a private call among steps that need stages."""
    if call is not None and not _is_deposit(call) and _proves_secret(call):
        raise InvalidInput(
            f"{label} is a private call, but an app has a second action in this transaction. "
            "Everybody could link the call to the other steps, and to a coin of this wallet",
            hint=f"send {label} in a separate transaction",
        ).with_code("privacy_leak")


def _is_deposit(call: PrivateCall) -> bool:
    """A deposit has no earlier call to hide."""
    return call.pays_in and not (call.caller.has_private_path or call.reads_hash_key)


def _proves_secret(call: PrivateCall) -> bool:
    return call.reads_hash_key or not call.accepts_other_secrets()


def _format_coin_leak(call: PrivateCall) -> str:
    """Return why a private call spends a coin of its wallet, and what to do."""
    if not (call.caller.avoids_coins or call.pays_in or call.pays_others):
        return (
            "spends a coin of this wallet for its fee. Everybody can see whose coin that is. A "
            "payout of sats pays the fee instead if the wallet has no coins, or if the app "
            "declares its Merkle path as grail.Private[..]"
        )
    reason = "pays out too few sats for its fee"
    if call.pays_others:
        reason = "cannot take its fee out of a payment with `to=`"
    elif call.pays_in:
        reason = "takes a payment from the sender"
    return (
        f"{reason}, so it spends a coin of this wallet. Everybody can see whose coin that is: use "
        "a new wallet, with sats that do not come from yours"
    )
