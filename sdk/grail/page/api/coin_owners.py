"""The coins that an app's methods take, and whose they are."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from grail.client.app_coins import CoinView
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.find_app import find_app
from grail.contract.datatypes.abi.composites import CoinReferenceType, ForeignCoinType
from grail.contract.datatypes.abi.record import Record
from grail.page.api.formatting import format_inline
from grail.protocol.charms.app import script_fe
from grail.types import OutPoint
from grail.wallet.account import Account
from grail.wallet.named_values import OwnerName, label_owner


@dataclass(frozen=True)
class OfferedCoin:
    """A guarded coin or an escrow. `owners` has its `owner`, or else all owners in its fields."""

    view: CoinView
    owners: Mapping[str, OwnerName]

    @classmethod
    def from_view(cls, app: AsyncDeployedApp, view: CoinView) -> OfferedCoin:
        """Find the owners of one of this app's positions."""
        owners = dict(_iter_owners(view.fields))
        if "owner" in owners:
            return cls(view, {"owner": owners["owner"]})
        methods = app.description.methods  # a position also has the results of view methods
        queries = {name for name, method in methods.items() if not method.is_action}
        return cls(
            view,
            {name: owner for name, owner in owners.items() if owner.number and name not in queries},
        )

    @property
    def id(self) -> str:
        """A coin's serial number, or an escrow's outpoint."""
        handle = self.view.handle
        return str(handle if isinstance(handle, OutPoint) else handle.serial)

    @property
    def title(self) -> str:
        """The coin's kind, with its serial number if it has one."""
        return f"{self.view.what} {self.id}" if self.id.isdecimal() else self.view.what

    @property
    def sole_owner(self) -> int | None:
        """The owner's number. None if the coin names nobody, or several parties."""
        numbers = {owner.number for owner in self.owners.values()}
        return numbers.pop() if len(numbers) == 1 else None

    def format_owners(self) -> dict[str, str]:
        """Return the owners' names for people, by field."""
        return {name: format_inline(label_owner(owner)) for name, owner in self.owners.items()}


def _iter_owners(fields: Mapping[str, object], prefix: str = "") -> Iterator[tuple[str, OwnerName]]:
    for name, value in fields.items():
        if isinstance(value, OwnerName):
            yield prefix + name, value
        elif isinstance(value, Record):
            yield from _iter_owners(vars(value), f"{prefix}{name}.")
        elif isinstance(value, list | tuple):
            items = {f"{name}[{index}]": item for index, item in enumerate(value)}
            yield from _iter_owners(items, prefix)


async def list_offered_coins(
    app: AsyncDeployedApp, positions: Sequence[CoinView]
) -> list[OfferedCoin]:
    """Return the app's `positions`, and the coins of other apps that a method takes."""
    coins = [OfferedCoin.from_view(app, view) for view in positions]
    app_fields = {
        type_.field
        for method in app.description.methods.values()
        for type_ in method.types.values()
        if isinstance(type_, ForeignCoinType)
    }
    names = [name for name, _ in app.description.main_utxo.fields]
    for index, peer in app.get_chain_state().peers.items():
        if names[index] in app_fields:
            other = await find_app(app.session, peer.contract)
            for view in await other.positions():
                kind = f"{names[index]}.{view.what}"
                coins.append(OfferedCoin.from_view(other, replace(view, what=kind)))
    return coins


async def describe_third_party_coins(
    app: AsyncDeployedApp, action: str, arguments: Mapping[str, object], sender: Account
) -> list[str]:
    """Return a sentence for each coin among the arguments that is not the sender's alone."""
    chosen = set[tuple[str, str]]()
    for name, type_ in app.description.get_method(action).types.items():
        if isinstance(type_, CoinReferenceType):
            value = arguments.get(name)
            ids = value if isinstance(value, list) else [value]
            chosen.update((type_.what, str(coin_id)) for coin_id in ids)
    if not chosen:
        return []
    sender_number = script_fe(sender.script)
    notices = []
    for coin in await list_offered_coins(app, await app.positions()):
        numbers = {owner.number for owner in coin.owners.values()}
        if (coin.view.what, coin.id) in chosen and numbers - {sender_number}:
            owners = coin.format_owners()
            if "owner" in owners:
                notices.append(f"{coin.title} belongs to {owners['owner']}, not to {sender.name}.")
            else:
                roles = ", ".join(f"{role}: {name}" for role, name in owners.items())
                notices.append(f"{coin.title} names a user other than {sender.name} ({roles}).")
    return [*dict.fromkeys(notices)]
