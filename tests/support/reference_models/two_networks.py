"""Compares two results member by member, and finds their members by introspection."""

from __future__ import annotations

import inspect
import re
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import is_dataclass

import pandas as pd

import grail
from grail.apps.pool.quotes import PoolPort, PoolState
from grail.apps.zkbtc.deposit import Deposit
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.async_app import AppAction, Preview
from grail.client.deployed_app import DeployedApp
from grail.client.deposits import PendingDeposit
from grail.client.exchanges.market import Fill, Quotes
from grail.client.guards.trade_limits import Quoted
from grail.client.holdings import Holdings
from grail.client.results.app_history import AppEvent, History
from grail.client.results.reserves import Reserves
from grail.client.together.block import TogetherPreview
from grail.client.together.receipts import StepReceipt
from grail.client.together.routes import Route
from grail.client.together.swap_steps import SwapPreview
from grail.contract.datatypes.abi.scalars import Digest
from grail.display import Renderable
from grail.draft.escrow import OpenEscrow
from grail.errors import GrailError, NotOnThisNetwork
from grail.payments.receipt import Receipt, Receipts
from grail.payments.status import LiveStatus
from grail.types import OutPoint, Txid
from grail.views.pools import PoolView
from grail.views.views import Balances
from grail.wallet.coins import Balance, Coin
from grail.wallet.names import Labels

ROLES = {
    "receipt": (Receipt, Receipts, StepReceipt),
    "preview": (Preview, TogetherPreview, SwapPreview),
    "history": (History, AppEvent),
    "balance": (Holdings, Balances),
    "books": (Reserves,),
    "pool": (PoolView,),
    "route": (Route,),
    "deposit": (PendingDeposit,),
}
"""What the manual calls each class of results. Any other class goes by its name."""

OPAQUE = (
    *(grail.App, grail.Contract, Digest, grail.Note, Txid, OutPoint),  # each network has its own
    *(
        Balance,
        Coin,
        CoinHandle,
        Deposit,
        OpenEscrow,
        PoolPort,
        PoolState,
        Fill,
        Quotes,
        Quoted,
        Labels,
        LiveStatus,
    ),
)
"""Ids, and the machinery behind results. Both networks must give an instance of the class."""

ID = re.compile(r"signed:\S+|[0-9a-f]{64}|bcrt1\w+|simulated:\w+")

RECORDS = "as_dict", "to_frame", "columns", "held", "table", "steps"
"""The members whose keys count as members too: `as_dict()["fee"]` is `receipt.fee`."""

WALLETS = "alice", "bob"

LACKING = "not on this network"


def members(thing):
    """The public names of an object, without those that it has as a plain list or mapping."""
    plain = [base for base in (list, dict, tuple, Mapping, AbstractSet) if isinstance(thing, base)]
    inherited = {name for base in plain + [list] * isinstance(thing, History) for name in dir(base)}
    hidden_from_tab = {"outlook"}.intersection(object.__dir__(thing))
    names = {*dir(thing), *hidden_from_tab}
    return {name for name in names if not name.startswith("_")} - inherited


def outcome(call):
    """What a call returns; or the type of its error, with the line that a refusal names."""
    try:
        return call()
    except NotOnThisNetwork:
        return LACKING
    except (GrailError, AttributeError) as error:
        return Raised(type(error).__name__, getattr(error, "line", None))


def _without_ids(values):
    """Number the keys that are ids, in the order of their values."""
    ids = sorted((value for key, value in values.items() if ID.search(str(key))), key=str)
    named = {str(key): value for key, value in values.items() if not ID.search(str(key))}
    return named | {f"#{at}": value for at, value in enumerate(ids)}


class Raised(tuple):
    __slots__ = ()

    def __new__(cls, *facts):
        return super().__new__(cls, facts)


class Comparison:
    """Collects `differences`: two values under each name such as `receipt.fee`.

    `arguments` has those of the results' methods, by such names. A method that needs arguments and
    has none there is a difference, so that none is forgotten.
    """

    def __init__(self, arguments):
        self.arguments, self.differences = arguments, {}
        self._depth = 0

    def compare(self, ours, real, name):
        """Compare a simulation's value with a chain's."""
        if isinstance(real, pd.DataFrame) and isinstance(ours, pd.DataFrame):
            ours, real = ours.to_dict("list"), real.to_dict("list")
        if isinstance(real, AppAction):
            real = real.name
        if isinstance(real, grail.Wallet | DeployedApp | grail.Connection):
            self._same(getattr(ours, "name", ours), real.name, name)
        elif isinstance(real, OPAQUE) and isinstance(ours, type(real)):
            pass
        elif isinstance(ours, Raised) or isinstance(real, Raised) or ours is LACKING:
            self._same(ours, real, name)
        elif isinstance(real, Renderable) or is_dataclass(real):
            self._results(ours, real, name)
        else:
            self._plain(ours, real, name)

    def _same(self, ours, real, name):
        if isinstance(ours, str) and isinstance(real, str):
            ours, real = ID.sub("#", ours), ID.sub("#", real)
        if ours != real and not (ours != ours and real != real):  # noqa: PLR0124 -- NaN
            self.differences.setdefault(name, (ours, real))

    def _plain(self, ours, real, name):
        if isinstance(real, Mapping) and isinstance(ours, Mapping):
            ours, real = map(_without_ids, (ours, real))
            is_record = name.rpartition(".")[2] in RECORDS
            for key in {**ours, **real}:
                part = f"{name.partition('.')[0]}.{key}" if is_record else name
                if name.startswith("balance.") and key in WALLETS:  # of `net.balances()`
                    part = name
                self.compare(ours.get(key, LACKING), real.get(key, LACKING), part)
        elif all(isinstance(v, Sequence) and not isinstance(v, str | bytes) for v in (ours, real)):
            self._same(len(ours), len(real), name)
            for pair in zip(ours, real, strict=False):
                self.compare(*pair, name)
        elif isinstance(real, AbstractSet):
            self._same(len(ours), len(real), name)
        else:
            self._same(ours, real, name)

    def _results(self, ours, real, name):
        role = next((r for r, kinds in ROLES.items() if isinstance(real, kinds)), None)
        is_alike = isinstance(ours, ROLES[role] if role else type(real))
        self._same(type(real).__name__ if is_alike else ours, type(real).__name__, name)
        if not is_alike or self._depth > 3:
            return
        if isinstance(ours, Renderable):
            assert str(ours)
            assert ours._repr_html_()
        self._depth += 1
        if isinstance(real, Sequence | Mapping | AbstractSet):
            self._plain(ours, real, name)
        for member in sorted(members(ours) | members(real)):
            part = f"{role or type(real).__name__}.{member}"
            self.compare(self._read(ours, member, part), self._read(real, member, part), part)
        self._depth -= 1

    def _read(self, result, member, name):
        value = outcome(lambda: getattr(result, member))
        if not inspect.isroutine(value):
            return value
        given = self.arguments.get(name, ())
        if given is None or getattr(value, "__self__", None) is not result:  # or a constructor
            return None
        try:
            inspect.signature(value).bind(*given)
        except TypeError:
            self.differences.setdefault(name, "give it arguments")
            return None
        return outcome(lambda: value(*given))
