"""The owners of `net.balances`, and the balances of those whose keys this machine lacks."""

from __future__ import annotations

from collections.abc import Iterable

from grail.client.holdings import Holdings
from grail.connection.blocking_wallet import Wallet
from grail.errors import WrongArguments
from grail.payments.session import Session
from grail.user_input.short_repr import format_input
from grail.wallet.coins import Balance
from grail.wallet.named_values import label_owner
from grail.wallet.seed_words import is_possible_mnemonic


def list_owners(arguments: Iterable[object]) -> list[Wallet | str]:
    """Read wallets, names and addresses, alone or in lists. Raises `WrongArguments`."""
    owners = []
    for argument in arguments:
        group: Iterable[object] = [argument]
        if isinstance(argument, Iterable) and not isinstance(argument, str | bytes):
            group = argument
        for owner in group:
            if not isinstance(owner, Wallet | str):
                may_be_secret = is_possible_mnemonic(owner)
                shown = type(owner).__name__ if may_be_secret else format_input(owner, 40)
                raise WrongArguments(
                    f"wallet name: got {shown}",
                    hint="write net.balances(alice, bob). For a token, use wallet.balance(token); "
                    "for an app, app.state.holds",
                )
            owners.append(owner)
    return owners


async def read_owner_balance(session: Session, script: bytes, owner: str) -> Holdings:
    """Return what a script holds, under the name or address `owner`."""
    ledger = session.ledger
    ledger.watch_scripts([script])
    await session.refresh()
    coins = ledger.list_coins(script)
    next_height = ledger.height + 1
    immature = [coin for coin in coins if coin.mature_at > next_height]
    balance = Balance.of(coin for coin in coins if coin.mature_at <= next_height)
    unchecked = ledger.count_unchecked_units(script)
    return Holdings(
        str(label_owner(owner)),
        balance,
        {
            app: session.labels.format_token(app)
            for app in (*balance.tokens, *balance.nfts, *unchecked)
        },
        unchecked,
        names=session.labels,
        immature=sum(coin.sats for coin in immature),
        mature_at=max((coin.mature_at for coin in immature), default=0),
    )
