"""The balances of owners whose keys this machine does not have."""

from __future__ import annotations

from grail.client.holdings import Holdings
from grail.payments.session import Session
from grail.wallet.coins import Balance
from grail.wallet.named_values import label_owner


async def read_owner_balance(session: Session, script: bytes, owner: str) -> Holdings:
    """Return what a script holds, under the name or address `owner`."""
    ledger = session.ledger
    ledger.watch_scripts([script])
    await session.refresh()
    coins = ledger.coins(script)
    next_height = ledger.height + 1
    immature = [coin for coin in coins if coin.mature_at > next_height]
    balance = Balance.of(coin for coin in coins if coin.mature_at <= next_height)
    unchecked = ledger.unchecked(script)
    return Holdings(
        str(label_owner(owner)),
        balance,
        {app: session.labels.show(app) for app in (*balance.tokens, *balance.nfts, *unchecked)},
        unchecked,
        names=session.labels,
        immature=sum(coin.sats for coin in immature),
        mature_at=max((coin.mature_at for coin in immature), default=0),
    )
