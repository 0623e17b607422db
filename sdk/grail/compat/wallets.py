"""Old names of sessions, wallets and their calls of apps."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self, TypeVar, cast

from grail.apps.shipped import shipped
from grail.apps.zkbtc.deposit import Deposit
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import Chain
from grail.bitcoin.tx import Tx, verify_inputs
from grail.calls import open_payments
from grail.calls.sync_calls import Portal
from grail.client import app_escrows
from grail.client.app_coins import CoinView
from grail.client.async_app import AsyncDeployedApp
from grail.client.deployed_app import DeployedApp
from grail.client.deposits import check_deposit_size
from grail.client.wallet import AsyncWallet
from grail.compat import payments
from grail.compat.drafts import guard
from grail.compat.pools import compiled
from grail.contract.circuits.compiler import CompiledApp
from grail.display.progress import Step
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import ANY_USUAL, FeeLimit
from grail.errors import GrailError, InvalidInput
from grail.node.node import Node
from grail.payments import ancestor_fees, fee_raise
from grail.payments.apps import Apps
from grail.payments.outbox import Outbox
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, OutgoingFolder, Sent, request_of
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.history import HistoryKind
from grail.protocol.requests.configuration import Configuration
from grail.storage.network_file import NetworkFile
from grail.storage.store import WALLETS, DiskStore, Store
from grail.types import OutPoint, Txid, TxOut
from grail.views import views
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger
from grail.wallet.named_values import Gets
from grail.wallet.names import Labels
from grail.wallet.payee import wallet_names

T = TypeVar("T")

DUST_ROOM, FEE_RATE, HALF = 1_000, 2, 5_000


def _silent(_: str) -> None:
    """Show no progress."""


# ---- sessions


class OldSession(Session):
    """Old members of `Session`."""

    @property
    def transport(self) -> Any:
        """The hosts of all operators, in the order of the network's file."""
        return self.ranked([operator.key for operator in self.file.operators])

    async def begun(
        self, script: bytes, intent: bytes, step: Step = _silent, *, exclusive: bool = False
    ) -> tuple[Outgoing, Receipt] | None:
        """Finish an earlier call with this intent, if there is one."""
        del exclusive  # no request expires with its roster any more
        return await payments.OldSession.finish_earlier(cast("Any", self), script, intent, step)

    def forget(self, txid: Txid) -> None:
        """Stop sending a transaction that another one has replaced."""
        self.unfinished.drop(txid)
        self.outbox.drop(txid)

    def overtaken(self, tx: Tx) -> bool:
        """Whether another transaction spends one of its inputs."""
        return bool({self.ledger.spender(txin.outpoint) for txin in tx.inputs} - {None, tx.txid})

    async def submit_signed(
        self,
        what: str,
        built: Assembled,
        tx: Tx,
        *accounts: Account,
        fee_limit: FeeLimit = ANY_USUAL,
    ) -> Receipt:
        """Publish a transaction that has all its signatures."""
        fee_limit.check(built.fee, built.vsize)
        verify_inputs(tx, built.spent_outputs)
        scripts = tuple(account.script for account in accounts)
        return await self.submit(Outgoing(what, request_of(tx), built.fee, accounts=scripts))

    async def published(self, what: str, built: Assembled, tx: Tx) -> Receipt:
        """Publish a transaction that needs no operator."""
        sent = Sent(what, tx, built.fee, self.ledger.height)
        proving = round(built.proving_seconds * 1e6)
        spent = built.spent_outputs
        return await OldSession.publish_own(self, sent, spent, built.constraints, proving)

    async def publish_own(
        self, sent: Sent, prevouts: Sequence[TxOut], constraints: int = 0, proving: int = 0
    ) -> Receipt:
        """Check, store and publish a signed transaction. `proving` is in microseconds."""
        verify_inputs(sent.tx, prevouts)
        request = request_of(sent.tx)
        return await self.submit(Outgoing(sent.what, request, sent.fee, constraints, proving))

    def vault_of(self, roster: Roster) -> list[Coin]:
        """The vault's coins. All rosters with a group key guard the same ones."""
        script = guard(self.context(), self.zkbtc, roster).script_pubkey
        return [coin for coin in self.usable(script) if not coin.charms]

    def vault_for(self, sats: int) -> list[Coin]:
        """The vault's coins from which to choose `sats`: all of them."""
        del sats
        return self.vault()


async def complete(
    session: Session,
    what: str,
    assembled: Assembled,
    *accounts: Account,
    step: Step = _silent,
    intent: bytes = b"",
    taken: int = 0,
    units_received: int = 0,
    fee_limit: FeeLimit = ANY_USUAL,
    give_up: bool = False,
) -> Receipt:
    """Prove, sign and publish a transaction. A receipt now reads from it what the user got."""
    del taken, units_received
    return await session.complete(
        what, assembled, *accounts, step=step, intent=intent, fee_limit=fee_limit, give_up=give_up
    )


class FirstApps:
    """The project's own apps."""

    zkbtc = property(lambda _: shipped().zkbtc)
    token = property(lambda _: shipped().token)
    pool = property(lambda _: compiled(shipped().pool))

    def all(self) -> tuple[CompiledApp, ...]:
        """All three apps."""
        return self.zkbtc, self.token, self.pool


def all_apps(apps: Apps) -> tuple[CompiledApp, ...]:
    """The project's own apps, with their circuits."""
    return apps.zkbtc, apps.token, compiled(apps.pool), compiled(apps.first_pool)


class FirstSession(Session):
    """A session that is opened as in the first release. It connects to the hosts by itself."""

    def __init__(
        self,
        network: NetworkFile,
        configuration: Configuration,
        node: Node,
        transport: object,
        apps: object = None,
        **options: Any,
    ) -> None:
        del transport, apps
        super().__init__(network, configuration, node, shipped(), **options)

    @classmethod
    async def open(cls, network: NetworkFile, history: HistoryKind = "full") -> Self:  # type: ignore[override]
        """Open a running network."""
        return await super().open(network, shipped(), history)


def _store_above(folder: Path, name: str) -> Store:
    if folder.name != name:
        raise InvalidInput(f"got the folder {folder}, expected the folder {name} of a network")
    return DiskStore.open(folder.parent)


class FirstOutbox(Outbox):
    """The published transactions in a network's folder `sent`."""

    def __init__(self, folder: Path) -> None:
        super().__init__(_store_above(folder, "sent"))


class FirstUnfinishedFolder(OutgoingFolder):
    """The transactions in a network's folder `unfinished`."""

    def __init__(self, folder: Path) -> None:
        super().__init__(_store_above(folder, "unfinished"))


def apps(
    zkbtc: CompiledApp, token: CompiledApp, pool: CompiledApp, first_pool: CompiledApp
) -> dict[str, Any]:
    """The arguments of `Apps`."""
    pools = {
        "pool": pool.bundle,
        "pool_about": shipped().pool_about,
        "first_pool": first_pool.bundle,
    }
    return {"zkbtc": zkbtc, "token": token, **pools}


def unfinished(*args: Any, taken: int, **named: Any) -> dict[str, Any]:
    """The arguments of `Outgoing`."""
    return {**dict(zip(Outgoing.__match_args__, args, strict=False)), **named} | {
        "units_received": taken
    }


async def raise_fee(
    session: Session, account: Account, txid: Txid, rate: int, by: Any = None, **options: Any
) -> Receipt:
    """Make an unconfirmed transaction pay `rate` sat/vB."""
    return await fee_raise.raise_fee(session, account, txid, rate, by=by, **options)


async def built(
    ledger: Ledger, build: Callable[[Purse], Assembled], purse: Purse, fee_limit: FeeLimit
) -> Assembled:
    """Build a transaction that also pays what its unconfirmed ancestors underpay."""
    return await ancestor_fees.built(ledger, build, purse, fee_limit, -1)


# ---- rosters: a change of roster no longer moves any coin


@dataclass(frozen=True, slots=True)
class Guarded:
    """A guarded output, with its contract and the epoch that guards it."""

    contract: Contract
    epoch: int
    coin: Coin


def guarded(session: Session) -> list[Guarded]:
    """Every guarded output, except that of the Grail NFT."""
    ledger, epoch = session.ledger, session.context().roster.epoch
    return [
        Guarded(contract, epoch, coin)
        for contract in ledger.contracts()
        for coin in ledger.at(ledger.record.guarded(contract, session.network).keys())
        if session.zkbtc.nft not in coin.charms
    ]


def left_behind(session: Session) -> list[Guarded]:
    """The outputs that only an older roster guards: none, since all rosters have one key."""
    del session
    return []


async def move_all(session: Session, account: Account, most: int) -> Sequence[Receipt]:
    """Move what older rosters guard, as `wallet.move` does."""
    return await AsyncWallet(session, account, shown=False).move(most)


# ---- wallets


def wallet(session: Session, account: Account, labels: Labels, *, shown: bool) -> dict[str, Any]:
    """The arguments of `AsyncWallet`. It uses the session's names."""
    del labels
    return {"session": session, "account": account, "shown": shown}


def labels(folder: Path, zkbtc: App) -> dict[str, Any]:
    """The arguments of `Labels`."""
    return {"store": DiskStore.open(folder), "zkbtc": zkbtc}


def terms(path: Path) -> dict[str, Any]:
    """The arguments of the `Terms` of deposits."""
    return {"store": _store_above(path.parent, WALLETS), "wallet": path.stem}


def check_worthwhile(session: Session, deposit: Deposit, sats: int) -> None:
    """Raise `InvalidInput` if a deposit of this size could not pay the fee of its peg-in."""
    check_deposit_size(deposit, sats, session.apps.zkbtc, session.rate)


def accounts(store: Store, chain: Chain) -> Iterator[Account]:
    """The wallets of this machine, except those whose files are damaged."""
    for name in wallet_names(store):
        with suppress(GrailError):
            if found := Account.find(store, f"{WALLETS}/{name}.json", chain):
                yield found


async def made(wallet: AsyncWallet, receipt: Receipt, app: CompiledApp, name: str | None) -> App:
    """The token of the contract that a transaction created."""
    return await wallet.made(receipt, app.vk, name)


async def pool_view(session: Session, labels: Labels, contract: Contract) -> Any:
    """The present state of a pool, with the session's names."""
    del labels
    return await views.pool_view(session, contract)


async def spell_view(session: Session, labels: Labels, txid: Txid) -> Any:
    """The spell of a transaction, with the session's names."""
    del labels
    return await views.spell_view(session, txid)


def _blocking(app: AsyncDeployedApp) -> DeployedApp:
    return DeployedApp(app, cast("Portal", None))  # the callers below read only `inner`


async def place(
    app: AsyncDeployedApp,
    wallet: AsyncWallet,
    holding: Mapping[Any, int],
    numbers: Mapping[str, Any],
    *,
    delay: int,
    fee_limit: int | None,
) -> Receipt:
    """Place an order for an app."""
    options = {"delay": delay, "fee_limit": fee_limit, **numbers}
    return await app_escrows.place(wallet, _blocking(app), holding, **options)


async def take_back(
    app: AsyncDeployedApp, wallet: AsyncWallet, outpoint: OutPoint, *, fee_limit: int | None
) -> Receipt:
    """Take back an order that no action has answered."""
    placed = CoinView("order", {}, Gets(), outpoint)
    return await app_escrows.take_back(wallet, _blocking(app), placed, fee_limit=fee_limit)


# ---- blocking calls


def if_unheard(keep: Callable[[], object]) -> None:
    """Call `keep` if the running call ends, and its caller does not get the result."""
    if answer := open_payments._CURRENT_CALL.get():  # noqa: SLF001 -- this was a function of that module
        answer.on_call_end(lambda: answer.acknowledged or keep())


def iterate(portal: Portal, values: AsyncIterator[T]) -> Iterator[T]:
    """The values of an async iterator, each by one blocking call."""

    async def following() -> list[T]:
        async for value in values:
            return [value]
        return []

    while found := portal.call(following):
        yield found[0]
