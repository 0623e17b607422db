"""What a fork remembers about its network. It holds no connection."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from grail.client.liquidity.provider import Deploy, RecentCall
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.stored import Content
from grail.wallet.account import Account


class ForkWarning(UserWarning):
    """A fork lacks a part of its network's state, or may behave differently from the network."""


class Omission(NamedTuple):
    """Why a fork cannot run an app, and what the user can do."""

    reason: str
    hint: str = "use this app on the network"


@dataclass
class ForkSource:
    """The network and the block from which a fork starts. Only `loading.py` changes this.

    - `omitted`: the apps that the fork cannot run, by key.
    - `guarded`: the addresses of all apps and of the vault, as owners.
    - `complete_owners`: the owners whose sats are all known; None if that holds for everybody.
    - `exchange_maps`: the maps of each exchange at the start, for its price history.
    - `exchange_utxos`: the main UTXO of each exchange at the start, for its price at that time.
    - `accounts`: this machine's wallets by name, for notes and messages. A pickle omits them.
    - `deploys`: the deploy of each pool with ranges, for the check of a deposit's price.
    - `recent_calls`: each pool's calls in the last blocks before the start, for the same check.
    - `desks`: the order desks that this machine has chosen for each exchange, the latest first.
    """

    name: str
    height: int
    omitted: dict[bytes, Omission] = field(default_factory=dict)
    guarded: set[int] = field(default_factory=set)
    complete_owners: frozenset[int] | None = None
    exchange_maps: dict[bytes, Mapping[str, Content]] = field(default_factory=dict, repr=False)
    accounts: dict[str, Account] = field(default_factory=dict, repr=False)
    deploys: dict[bytes, Deploy] = field(default_factory=dict, repr=False)
    exchange_utxos: dict[bytes, Coin] = field(default_factory=dict, repr=False)
    recent_calls: dict[bytes, list[RecentCall]] = field(default_factory=dict, repr=False)
    desks: dict[bytes, list[bytes]] = field(default_factory=dict, repr=False)

    def __setstate__(self, state: dict[str, Any]) -> None:
        # An older pickle lacks these.
        names = "deploys", "exchange_utxos", "recent_calls", "desks"
        vars(self).update({name: {} for name in names} | state)

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "accounts": {}}
