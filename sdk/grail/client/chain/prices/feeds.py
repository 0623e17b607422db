"""The standing prices of an app on a chain. Programs that share wallets share these too."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from grail.client.prices.records import (
    PriceChange,
    StandingPrice,
    decode_changes,
    make_file_name,
)
from grail.client.prices.signing import derive_signer, load_oracle_secret, sign_standing_price
from grail.contract.compiled.description import Description
from grail.errors import InvalidInput, Unavailable, escaped
from grail.payments.session import Session
from grail.payments.teacher_apps import SharedPrice
from grail.protocol.charms.app import Contract, fe

if TYPE_CHECKING:
    from grail.contract.execution.price import Signer

TEACHER = "@teacher"
"""Stands for the wallet of a price that `grail devnet share` signs. No wallet has such a name."""


class StoredPrices:
    """The `FeedBackend` of an app on a chain."""

    def __init__(self, session: Session, get_contract: Callable[[], Contract]) -> None:
        """A deploy's handle learns its contract late, so this takes a function."""
        self._session = session
        self._get_contract = get_contract
        self._decoded: tuple[bytes | None, Sequence[PriceChange]] = None, ()

    def list_changes(self) -> Sequence[PriceChange]:
        """Return the price changes in this machine's store, the oldest first.

        The file is read each time, because another program may write it.
        """
        store = self._session.store
        name = make_file_name(self._get_contract())
        raw = store.read(name)
        if raw != self._decoded[0]:
            self._decoded = raw, () if raw is None else decode_changes(raw, store.format_path(name))
        return self._decoded[1]

    def read_standing(self) -> Sequence[StandingPrice]:
        """Return the teacher's shared prices, then those that this machine set last."""
        changes = self.list_changes()
        own_prices = changes[-1].prices if changes else ()
        try:
            shared = self._list_shared_prices()
        except Unavailable:
            if own_prices:
                return own_prices
            raise
        teacher_prices = (
            StandingPrice(price.base, price.quote, price.value, price.token, TEACHER, price.key)
            for price in shared
        )
        return *teacher_prices, *own_prices

    def _list_shared_prices(self) -> Sequence[SharedPrice]:
        apps = self._session.teacher_apps
        app = bytes(self._get_contract()).hex()
        if problem := apps.problems.get(app) or apps.problems.get(""):
            raise Unavailable(
                f"the teacher's prices are unknown: {escaped(problem):.200}",
                hint="try again, or tell the teacher",
            )
        return apps.prices.get(app, ())

    def derive_signer(self, wallet: str, app: Description) -> Signer:
        """Return a wallet's oracle signer for an app, through the session's cache."""
        return derive_signer(self._session.oracle_cache, self._derive_secret(wallet), app)

    def _derive_secret(self, wallet: str) -> bytes:
        return load_oracle_secret(self._session.store, self._session.network.chain, wallet)

    def sign(self, price: StandingPrice, *, names_token: bool) -> Mapping[str, int]:
        """Return a price signed for this feed's height, or the teacher's already signed price."""
        if price.wallet == TEACHER:
            for shared in self._list_shared_prices():
                if (shared.base, shared.quote) == price.pair and shared.names_token == names_token:
                    return shared.parts
            raise InvalidInput(
                "your class and the teacher's differ in the names_token of a PriceOf",
                hint="use the teacher's class",
            )
        session = self._session
        scope = self._get_contract().fe, fe(session.network.id)
        secret = self._derive_secret(price.wallet)
        return sign_standing_price(
            session.oracle_cache, secret, price, self._get_height(), scope, names_token=names_token
        )

    def _get_height(self) -> int:
        return self._session.ledger.height


class PricesAtHeight(StoredPrices):
    """Signs prices for a state at `height`: the current ones, unless `past` is specified."""

    def __init__(
        self,
        session: Session,
        contract: Contract,
        height: int,
        past: Sequence[StandingPrice] | None = None,
    ) -> None:
        super().__init__(session, lambda: contract)
        self._height = height
        self._past = past

    def read_standing(self) -> Sequence[StandingPrice]:
        """Return the past prices that this object has, or else those that were set last."""
        return super().read_standing() if self._past is None else self._past

    def _get_height(self) -> int:
        return self._height
