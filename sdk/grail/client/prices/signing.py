"""The oracle of a wallet. Its key derives from the wallet's key, so it is never stored."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from grail.bitcoin.network import REGTEST, Chain
from grail.client.prices.records import StandingPrice
from grail.contract.abi.composites import PriceType
from grail.contract.description import Description
from grail.crypto.schnorr import tagged_hash
from grail.errors import InvalidInput, NotOnThisNetwork
from grail.storage.store import WALLETS, Store
from grail.wallet.account import Account

if TYPE_CHECKING:
    from grail.contract.price import SignedPrice, Signer

KEY_PURPOSE = "price oracle"
"""Stands for a class's name in `Account.message_secret`. No class has a space in its name."""


def load_oracle_secret(store: Store, chain: Chain, wallet: str) -> bytes:
    """Return the secret of a stored wallet's oracle. Raises `NotOnThisNetwork`, `InvalidInput`."""
    if chain != REGTEST:
        raise NotOnThisNetwork(
            f"a wallet can be an oracle only on regtest and in simulations, not on {chain.name}: "
            "its standing price would never expire",
            hint="use a grail.Oracle, and pass oracle.sign(app, price) to each call",
        )
    account = Account.find(store, f"{WALLETS}/{wallet}.json", chain)
    if account is None:
        raise InvalidInput(
            f"the oracle's wallet {wallet} is not on this machine",
            hint="use a wallet of this machine, or restore that one: net.restore(name, words)",
        )
    return account.message_secret(KEY_PURPOSE)


def derive_signer(secret: bytes, app: Description) -> Signer:
    """Return a wallet's oracle for an app. If the app needs a group, the wallet plays all three."""
    from grail.contract.price import Price  # it loads the tracer, which most commands do not need

    types = (type_ for method in app.methods.values() for type_ in method.types.values())
    names = {type_.name for type_ in types if isinstance(type_, PriceType)}
    return _derive_signer(secret, is_group=bool(names - {Price.__name__}))


@lru_cache(64)
def _derive_signer(secret: bytes, *, is_group: bool) -> Signer:
    from grail.contract.price import Oracle, OracleGroup

    seeds = [tagged_hash("grail/oracle-key/1", secret + bytes([index])) for index in range(3)]
    return OracleGroup(*map(Oracle, seeds)) if is_group else Oracle(seeds[0])


@lru_cache(64)  # a call is planned several times, and a block may have hundreds of calls
def sign_standing_price(
    secret: bytes, price: StandingPrice, height: int, scope: tuple[int, int], *, names_token: bool
) -> SignedPrice:
    """Sign a price for the app and the network in `scope`. Raises `InvalidInput`."""
    for is_group in (False, True):
        signer = _derive_signer(secret, is_group=is_group)
        if signer.key == price.key:
            return signer.signed(price.value, height, (price.token if names_token else 0, *scope))
    raise InvalidInput(
        f"the wallet {price.wallet} has another key than the oracle that set this price",
        hint="restore the oracle's wallet, and set the price again with it",
    )
