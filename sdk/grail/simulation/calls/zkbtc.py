"""zkBTC in a simulation: deposits, peg-ins, peg-outs and recoveries.

Each call drafts the chain's own transaction for a toy network, and books its amounts. So the
refusals are the chain's, and so is a fee that comes out of the amount itself. Nothing is proved.
"""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import secrets
from dataclasses import dataclass, field, replace
from functools import cache, lru_cache
from hashlib import sha256
from typing import Any, NamedTuple, cast

from grail.apps.zkbtc.deploy import zkbtc_contract
from grail.apps.zkbtc.deposit import MAX_FEE, Deposit
from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.apps.zkbtc.peg_out_parts import check_total_fee, draft_parts, make_psbt_size_error
from grail.apps.zkbtc.rules import ZkBtc
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import REGTEST, Network
from grail.client.arguments.call_options import SendOptions
from grail.client.deposits import (
    PendingDeposit,
    check_deposit_size,
    make_deposit_table,
    make_missing_deposit_error,
)
from grail.client.results.peg_out_results import PegOutPreview
from grail.contract.circuits.compiler import CompiledApp, compile_app
from grail.crypto.schnorr import KeyPair
from grail.display import Listed, format_amount
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import CARRIER, Purse
from grail.draft.escrow import DEFAULT_RECOVERY_DELAY, draft_take_back
from grail.draft.fee_limit import FeeLimit, check_worth
from grail.payments.hints import RECOVERY
from grail.payments.status import CONFIRMED, UNKNOWN, UNSPENT, WAITING, LiveStatus, TxStatus
from grail.protocol.charms.roster_record import Epoch, Record
from grail.simulation.calls.options import resolve_fee_rate
from grail.simulation.calls.whole_balance import resolve_units
from grail.simulation.engine.arguments import Owned
from grail.simulation.engine.changes import (
    BalanceChange,
    Effect,
    commit_transaction,
    compute_balances,
)
from grail.simulation.engine.log import Row
from grail.simulation.engine.once import pay_once
from grail.simulation.engine.world import ADDRESS_PREFIX, SATS_NUMBER, Deposited, World
from grail.simulation.receipts import SimulatedPayment
from grail.types import OutPoint, Txid, TxOut, XOnlyKey
from grail.user_input.quantities import MAX, is_max_word, read_integer
from grail.wallet import fee_rates
from grail.wallet.amount_reader import convert_amount, read_units
from grail.wallet.coins import Coin
from grail.wallet.names import DEPOSIT_OF


class _ToyAccount(NamedTuple):
    """Stands for the account of a simulated wallet. Anybody can compute its key."""

    name: str
    internal_key: XOnlyKey

    @property
    def script(self) -> bytes:
        return b"\x51\x20" + bytes(self.internal_key)


def _make_toy_account(name: str) -> _ToyAccount:
    return _ToyAccount(name, KeyPair(sha256(f"{ADDRESS_PREFIX}{name}".encode()).digest()).public)


@cache
def _compile_zkbtc() -> CompiledApp:
    return compile_app(ZkBtc)


@lru_cache(maxsize=16)
def _make_toy_network(network_id: bytes) -> tuple[Network, Record]:
    network = Network(REGTEST, OutPoint(Txid(network_id), 0))
    key = _make_toy_account("").internal_key
    first_epoch = Epoch(Roster.of(0, [key], 1, key), 0)
    return network, Record(zkbtc_contract(network, _compile_zkbtc()), (first_epoch,))


def _make_draft_context(world: World) -> Context:
    return Context(*_make_toy_network(world.directory.network_id), world.height + 1)


def _make_coin(sats: int, script: bytes, height: int) -> Coin:
    return Coin(OutPoint(Txid(secrets.token_bytes(32)), 0), TxOut(sats, script), height=height)


def make_vault_coin(world: World, sats: int) -> Coin:
    """Return a coin for the vault that comes from no deposit."""
    context = _make_draft_context(world)
    return _make_coin(sats, context.get_guarded_address(context.zkbtc).script_pubkey, world.height)


@dataclass(frozen=True, repr=False)
class SimulatedDeposit(PendingDeposit):
    """A deposit in a simulation. Its outpoint is made up."""

    _owner: str = field(default="", kw_only=True)
    _sent_at: tuple[int, int] = field(default=(0, 0), kw_only=True, compare=False)

    @property
    def address(self) -> str:
        """A name that no network takes as an address."""
        return f"{ADDRESS_PREFIX}{self._owner}{DEPOSIT_OF}"


def _view_deposit(world: World, record: Deposited) -> SimulatedDeposit:
    """Return a deposit as it is now."""
    account = _make_toy_account(world.directory.owners[record.owner])
    coin = record.coin
    terms = {"max_fee": record.max_fee, "delay": record.delay}
    deposit = Deposit.of(_make_draft_context(world), account.script, account.internal_key, **terms)
    coin = coin if (coin.height or 0) <= world.height else replace(coin, height=None)
    sent_at = record.coin.height or 0, 0
    return SimulatedDeposit(deposit, coin, world.height, _owner=account.name, _sent_at=sent_at)


def _get_unspent_deposit(world: World, pending: PendingDeposit) -> Deposited:
    """Return the record of an unspent deposit of this simulation. Raises `InvalidInput`."""
    pending.check_network(_make_draft_context(world).network)
    record = world.deposits.get(pending.coin.outpoint)
    if record is None or record.end is not None:
        raise make_missing_deposit_error(
            pending.coin.outpoint, record.end.txid if record and record.end else None
        )
    return record


class ZkbtcCalls(Owned):
    """The calls of a simulated wallet that turn sats into zkBTC, and back."""

    name: str

    def _commit_zkbtc_step(
        self, step: Row, flows: list[BalanceChange], effects: list[Effect]
    ) -> None:
        world = self.simulation.world
        kind, *arguments = step
        balances = compute_balances(world, flows, lambda: str(kind))
        commit_transaction(world, (kind, world.height, self.number, *arguments), balances, effects)

    def _attach_live_status(self, pending: SimulatedDeposit) -> SimulatedDeposit:
        """Let a deposit show its present state."""
        outpoint = pending.coin.outpoint
        final_depth = pending.deposit.context.network.k

        def get_deposit_status() -> TxStatus:
            world = self.simulation.world
            record = world.deposits.get(outpoint)
            depth = world.height + 1 - record.coin.height if record else 0
            state = CONFIRMED if depth else WAITING if record else UNKNOWN
            return TxStatus(outpoint.txid, state, depth, needed=final_depth, height=world.height)

        def get_spend_status() -> TxStatus:
            record = self.simulation.world.deposits.get(outpoint)
            return (record and record.end) or TxStatus(outpoint.txid, UNSPENT)

        return replace(
            pending, outlook=LiveStatus(get_deposit_status), spent=LiveStatus(get_spend_status)
        )

    def deposit(
        self,
        sats: int | str,
        *,
        max_fee: int = MAX_FEE,
        delay: int = DEFAULT_RECOVERY_DELAY,
        fee_rate: int | None = None,
        fee_limit: int | None = None,
        once: str | None = None,
    ) -> PendingDeposit:
        """Pay sats to a deposit of this wallet, as `Wallet.deposit` does."""
        resolve_fee_rate(SendOptions.read(once, fee_rate, fee_limit).fee_rate)
        sats = read_units(self.simulation.world.labels, sats, None)
        max_fee = read_integer(max_fee)
        delay = read_integer(delay, "blocks")
        world = self.simulation.world
        account = _make_toy_account(self.name)
        context = _make_draft_context(world)
        deposit = Deposit.of(
            context, account.script, account.internal_key, max_fee=max_fee, delay=delay
        )

        def pay() -> SimulatedDeposit:
            flows = [(self.number, SATS_NUMBER, -sats)]
            compute_balances(world, flows, lambda: "deposit")
            check_deposit_size(deposit, sats, _compile_zkbtc(), fee_rates.FEE_RATE)
            coin = _make_coin(sats, deposit.script, context.height)
            record = Deposited(self.number, coin, max_fee, delay)
            step = "deposit", coin.outpoint, sats, max_fee, delay
            self._commit_zkbtc_step(
                step, flows, [(world.deposits.__setitem__, (coin.outpoint, record))]
            )
            return _view_deposit(world, record)

        result = pay_once(self, once, ("deposit", sats, max_fee, delay), pay)
        current = _view_deposit(world, world.deposits[result.coin.outpoint])
        return self._attach_live_status(replace(current, earlier=result.earlier))

    def deposits(self) -> Listed[PendingDeposit]:
        """The wallet's deposits that are still unspent: not yet zkBTC, and not taken back."""
        world = self.simulation.world
        own_records = (record for record in world.deposits.values() if record.owner == self.number)
        return make_deposit_table(
            self._attach_live_status(_view_deposit(world, record))
            for record in own_records
            if record.end is None
        )

    def _make_spend_effect(self, record: Deposited, reason: str) -> Effect:
        status = TxStatus(Txid(secrets.token_bytes(32)), CONFIRMED, why=reason)
        deposits = self.simulation.world.deposits
        return deposits.__setitem__, (record.coin.outpoint, record._replace(end=status))

    def peg_in(
        self, pending: PendingDeposit, *, fee_rate: int | None = None, once: str | None = None
    ) -> SimulatedPayment:
        """Turn a deposit into zkBTC, as `Wallet.peg_in` does. The deposit pays the chain's fee."""
        world = self.simulation.world
        rate = resolve_fee_rate(fee_rate)
        PendingDeposit.check(pending)

        def pay() -> SimulatedPayment:
            current = _view_deposit(world, record := _get_unspent_deposit(world, pending))
            current.check_served(world.height + 1)
            assembled = draft_peg_in(
                current.deposit.context, _compile_zkbtc(), current.deposit, current.coin, rate
            )
            output = assembled.tx.outputs[0]
            vault = (*world.vault, _make_coin(output.sats, output.script, world.height + 1))
            effects = [
                self._make_spend_effect(record, "served"),
                (setattr, (world, "vault", vault)),
            ]
            flows = [(record.owner, world.directory.zkbtc.fe, output.sats)]
            self._commit_zkbtc_step(("peg-in", current.coin.outpoint, rate), flows, effects)
            owner = world.directory.owners[record.owner]
            return SimulatedPayment("peg-in", f"{owner} gets {format_amount(output.sats, 'zkBTC')}")

        return pay_once(self, once, ("peg-in", pending.coin.outpoint), pay)

    def recover(
        self,
        pending: PendingDeposit,
        *,
        fee_rate: int | None = None,
        fee_limit: int | None = None,
        once: str | None = None,
    ) -> SimulatedPayment:
        """Take back a deposit after its delay, as `Wallet.recover` does, less the chain's fee."""
        world = self.simulation.world
        rate = resolve_fee_rate(fee_rate)
        fee_limit = SendOptions.read(once, fee_rate, fee_limit).fee_limit
        PendingDeposit.check(pending)

        def pay() -> SimulatedPayment:
            current = _view_deposit(world, record := _get_unspent_deposit(world, pending))
            account = _make_toy_account(self.name)
            funding = Purse((), account.script, rate)
            assembled = draft_take_back(
                current.deposit.context, current.escrow, funding, cast(Any, account)
            )
            check_worth("taking back a deposit", current.sats, assembled.fee, fee_limit)
            FeeLimit(fee_limit, current.sats).check(assembled.fee, assembled.vsize)
            sats = current.sats - assembled.fee
            step = (RECOVERY, current.coin.outpoint, rate, fee_limit)
            self._commit_zkbtc_step(
                step, [(self.number, SATS_NUMBER, sats)], [self._make_spend_effect(record, "")]
            )
            return SimulatedPayment(RECOVERY, f"{self.name} gets {format_amount(sats)}")

        return pay_once(self, once, (RECOVERY, pending.coin.outpoint), pay)

    def peg_out(
        self,
        units: int | str,
        to: Any = None,
        *,
        fee_rate: int | None = None,
        fee_limit: int | None = None,
        once: str | None = None,
        patience: float | None = None,
    ) -> SimulatedPayment:
        """Burn zkBTC for as many sats, less the chain's fee, as `Wallet.peg_out` does."""
        world = self.simulation.world
        rate = resolve_fee_rate(fee_rate)
        fee_limit = SendOptions.read(once, fee_rate, fee_limit, patience).fee_limit
        size = self._read_zkbtc(units)
        owner = self.number if to is None else world.owner(to)

        def pay() -> SimulatedPayment:
            token = world.directory.zkbtc
            units = resolve_units(self, size, token.fe)
            parts = self._draft_peg_out(units, to, rate)
            if len(parts) > 1 and self.name in self.simulation.outside_owners:
                raise make_psbt_size_error(world.vault, self._make_zkbtc_purse(rate), token, units)
            check_total_fee(parts, units, fee_limit)
            vault_inputs = [spend.coin for part in parts for spend in part.spends if spend.guarded]
            spent = {c.outpoint for c in vault_inputs}
            change_sats = sum(c.sats for c in vault_inputs) - units
            change_coins = (
                [_make_coin(change_sats, vault_inputs[0].output.script, parts[0].context.height)]
                if change_sats
                else []
            )
            vault = (*(coin for coin in world.vault if coin.outpoint not in spent), *change_coins)
            sats = units - sum(part.fee for part in parts)
            step = ("peg-out", units, owner, rate, fee_limit)
            effects: list[Effect] = [(setattr, (world, "vault", vault))]
            flows = [(self.number, token.fe, -units), (owner, SATS_NUMBER, sats)]
            self._commit_zkbtc_step(step, flows, effects)
            return SimulatedPayment(
                "peg-out", f"{world.directory.owners[owner]} gets {format_amount(sats)}"
            )

        return pay_once(self, once, ("peg-out", size, owner), pay)

    def preview_peg_out(
        self, units: int | str, to: Any = None, *, fee_rate: int | None = None
    ) -> PegOutPreview:
        """What `peg_out` would do now, as `Wallet.preview_peg_out` says."""
        burn = resolve_units(
            self, self._read_zkbtc(units), self.simulation.world.directory.zkbtc.fe
        )
        parts = self._draft_peg_out(burn, to, resolve_fee_rate(fee_rate))
        return PegOutPreview.from_drafts(burn, parts)

    def _read_zkbtc(self, units: int | str) -> int | str:
        if is_max_word(units):
            return MAX
        labels = self.simulation.world.labels
        return read_integer(convert_amount(labels, units, labels.zkbtc))

    def _make_zkbtc_purse(self, rate: int) -> Purse:
        """Return one coin with all of this wallet's zkBTC."""
        world = self.simulation.world
        own_script = _make_toy_account(self.name).script
        units = world.balances[self.number].get(world.directory.zkbtc.fe, 0)
        charms = {_make_draft_context(world).zkbtc.token: units}
        return Purse([replace(_make_coin(CARRIER, own_script, 0), charms=charms)], own_script, rate)

    def _draft_peg_out(self, units: int, to: Any, rate: int) -> list[Assembled]:
        world = self.simulation.world
        burn_flow = (self.number, world.directory.zkbtc.fe, -units)
        compute_balances(world, [burn_flow], lambda: "peg-out")
        name = world.directory.owners[self.number if to is None else world.owner(to)]
        if name in world.directory.scripts:  # the fee depends on the type of the address
            script = world.directory.scripts[name]
        elif name in world.wallets:
            script = _make_toy_account(name).script
        else:
            script = world.script(to)
        context = _make_draft_context(world)
        funding = self._make_zkbtc_purse(rate)
        return [
            *draft_parts(context, _compile_zkbtc(), world.vault, funding, burn=units, pay_to=script)
        ]
