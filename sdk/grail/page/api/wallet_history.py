"""The API's endpoint for a wallet's history."""

from __future__ import annotations

from msgspec import Struct

from grail.client.transactions.listing import ListedTransaction
from grail.page.api.apps import Newest
from grail.page.api.values import Amount, Change, Decimals, open_local_wallet, to_json_value
from grail.web.api import ApiCall


class WalletTransaction(Struct):
    """A transaction that paid a wallet or spent its coins. `height` is null if unconfirmed.

    `balance_change` counts the fee and the sats in token outputs. `fee` is null if it is unknown.
    `action` and `summary` are text for people.
    """

    txid: str
    height: int | None
    confirmations: int
    action: str
    summary: str
    fee: Amount | None
    vsize: int
    balance_change: dict[str, Change]
    decimals: Decimals = {}


async def get_wallet_history(call: ApiCall, query: Newest) -> list[WalletTransaction]:
    """A wallet's newest transactions, the oldest first."""
    wallet = open_local_wallet(call.session, call.path_params["wallet"])
    return [_to_api_transaction(tx) for tx in await wallet.history(query.limit)]


def _to_api_transaction(tx: ListedTransaction) -> WalletTransaction:
    amounts = {"fee": to_json_value(tx.fee), "balance_change": to_json_value(tx.balance_change)}
    return WalletTransaction(**tx.as_dict() | amounts)
