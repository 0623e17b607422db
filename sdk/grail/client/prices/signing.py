"""The oracle of a wallet. Its key derives from the wallet's key, so it is never stored."""

from __future__ import annotations

from typing import TYPE_CHECKING

from grail.bitcoin.network import REGTEST, Chain
from grail.client.prices.records import StandingPrice
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.composites import PriceType
from grail.errors import InvalidInput, NotOnThisNetwork
from grail.runtime.web_wording import add_web_wording
from grail.storage.store import WALLETS, Store
from grail.wallet.account import Account
from grail.wallet.oracle_cache import OracleCache

if TYPE_CHECKING:
    from grail.contract.execution.price import SignedPrice, Signer

KEY_PURPOSE = "price oracle"
"""Stands for a class's name in `Account.derive_message_secret`. No class's name has a space."""

_SIGNED_PRICE_HINT = add_web_wording(
    "use a grail.Oracle, and pass oracle.sign(app, price) to each call",
    web="paste a price that the oracle has signed into each call",
)


def load_oracle_secret(store: Store, chain: Chain, wallet: str) -> bytes:
    """Return the secret of a stored wallet's oracle. Raises `NotOnThisNetwork`, `InvalidInput`."""
    if chain != REGTEST:
        raise NotOnThisNetwork(
            f"a wallet can be an oracle only on regtest and in simulations, not on {chain.name}: "
            "its standing price would never expire",
            hint=_SIGNED_PRICE_HINT,
        )
    account = Account.find(store, f"{WALLETS}/{wallet}.json", chain)
    if account is None:
        raise InvalidInput(
            f"the oracle's wallet {wallet} is not on this machine",
            hint="use a wallet of this machine, or restore that one: net.restore(name, words)",
        )
    return account.derive_message_secret(KEY_PURPOSE)


def derive_signer(cache: OracleCache, secret: bytes, app: Description) -> Signer:
    """Return a wallet's oracle for an app. If the app needs a group, the wallet plays all three."""
    # This loads the tracer, which most commands do not need.
    from grail.contract.execution.price import Price

    types = (type_ for method in app.methods.values() for type_ in method.types.values())
    names = {type_.name for type_ in types if isinstance(type_, PriceType)}
    return cache.derive_signer(secret, is_group=bool(names - {Price.__name__}))


def sign_standing_price(
    cache: OracleCache,
    secret: bytes,
    price: StandingPrice,
    height: int,
    scope: tuple[int, int],
    *,
    names_token: bool,
) -> SignedPrice:
    """Sign a price for the app and the network in `scope`. Raises `InvalidInput`."""
    for is_group in (False, True):
        signer = cache.derive_signer(secret, is_group=is_group)
        if signer.key == price.key:
            token = price.token if names_token else 0
            return cache.sign_price(signer, price.value, height, (token, *scope))
    raise InvalidInput(
        f"the wallet {price.wallet} has a different key from the oracle that set this price",
        hint="restore the oracle's wallet, and set the price again with it",
    )
