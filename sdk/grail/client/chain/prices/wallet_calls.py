"""`wallet.set_price` on a chain."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from grail.client.chain.apps.main_versions import iter_main_versions
from grail.client.chain.apps.wallet_messages import require_deployed_app
from grail.client.chain.prices.feeds import TEACHER
from grail.client.prices.records import PriceChange, encode_changes, make_file_name
from grail.payments.send import Payer


async def set_price(self: Payer, app: object, *prices: str) -> None:
    """Set standing prices of an app whose oracle is this wallet (docs/how-to/oracles.md).

    From then on, a call that omits a parameter with a `PriceOf` gets the price, freshly signed.
    This sends no transaction and mines no block. A price that was signed earlier stays valid for
    as many blocks as the app's `within=` allows.

    A price with more digits than the app stores is rounded to the nearest, by at most 0.01 %.

    Sets all of the prices, or none. Raises `InvalidInput`, and `NotOnThisNetwork` on any chain
    but regtest.
    """
    deployed = require_deployed_app(self, app).bind_to_wallet(self)
    feed = deployed.reader.prices
    session = self.session
    await session.refresh()
    actions = sum(1 for _ in iter_main_versions(deployed))
    height = session.ledger.height
    with session.store.hold_lock():
        standing = feed.plan_change(self.account.name, prices)
        own_prices = tuple(price for price in standing if price.wallet != TEACHER)
        change = PriceChange(actions, height, own_prices)
        # A reorganisation may have removed actions and blocks, and the changes must stay sorted.
        earlier = [
            PriceChange(min(old.actions, actions), min(old.height, height), old.prices)
            for old in feed.list_changes()
        ]
        raw = encode_changes([*earlier, change])
        session.store.write(make_file_name(deployed.contract), raw, lasting=True)
