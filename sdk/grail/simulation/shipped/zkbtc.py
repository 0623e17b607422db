"""zkBTC in a simulation: deposits, peg-ins, peg-outs and recoveries.

Each call drafts the chain's own transaction for a toy network, and books its amounts. So the
refusals are the chain's, and so is a fee that comes out of the amount itself. Nothing is proved.
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass, field, replace
from functools import cache, lru_cache
from hashlib import sha256
from typing import Any, NamedTuple, cast

from grail.apps.zkbtc.deploy import zkbtc_contract
from grail.apps.zkbtc.deposit import MAX_FEE, Deposit
from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.apps.zkbtc.rules import ZkBtc
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import REGTEST, Network
from grail.client.deposits import (
    PendingDeposit,
    check_deposit_size,
    make_deposit_table,
    make_missing_deposit_error,
)
from grail.contract.compiler import CompiledApp, compile_app
from grail.crypto.schnorr import KeyPair
from grail.display import Listed, amount
from grail.display.user_input import limit, whole
from grail.draft.assembled import Context
from grail.draft.draft import CARRIER, Purse
from grail.draft.escrow import DEFAULT_RECOVERY_DELAY, draft_take_back
from grail.draft.fee_limit import FeeLimit, check_worth
from grail.payments.hints import RECOVERY
from grail.payments.status import CONFIRMED, UNKNOWN, UNSPENT, WAITING, LiveStatus, TxStatus
from grail.protocol.charms.roster_record import Epoch, Record
from grail.simulation.arguments import Owned
from grail.simulation.changes import Effect, Flow, balances_after, commit
from grail.simulation.log import Row
from grail.simulation.once import paid_once
from grail.simulation.receipts import SimulatedPayment
from grail.simulation.world import ADDRESS, SATS_NUMBER, ZKBTC, Deposited, World
from grail.types import OutPoint, Txid, TxOut, XOnlyKey
from grail.wallet import fee_rates
from grail.wallet.coins import Coin
from grail.wallet.names import DEPOSIT_OF


class _Toy(NamedTuple):
    """Stands for the account of a simulated wallet. Anybody can compute its key."""

    name: str
    internal_key: XOnlyKey

    @property
    def script(self) -> bytes:
        return b"\x51\x20" + bytes(self.internal_key)


def _toy(name: str) -> _Toy:
    return _Toy(name, KeyPair(sha256(f"{ADDRESS}{name}".encode()).digest()).public)


@cache
def _app() -> CompiledApp:
    return compile_app(ZkBtc)


@lru_cache(maxsize=16)
def _toy_network(network_id: bytes) -> tuple[Network, Record]:
    network, key = Network(REGTEST, OutPoint(Txid(network_id), 0)), _toy("").internal_key
    first = Epoch(Roster.of(0, [key], 1, key), 0)
    return network, Record(zkbtc_contract(network, _app()), (first,))


def _context(world: World) -> Context:
    return Context(*_toy_network(world.directory.network_id), world.height + 1)


def _rate(asked: int | None) -> int:
    rate = limit(asked, "sat/vB")
    if rate is None:
        return fee_rates.FEE_RATE
    fee_rates.check(rate, fee_rates.lowest(0), fee_rates.MOST, fee_rates.FEE_RATE)
    return rate


def _new_coin(sats: int, script: bytes, height: int) -> Coin:
    return Coin(OutPoint(Txid(secrets.token_bytes(32)), 0), TxOut(sats, script), height=height)


@dataclass(frozen=True, repr=False)
class SimulatedDeposit(PendingDeposit):
    """A deposit in a simulation. Its outpoint is made up."""

    _owner: str = field(default="", kw_only=True)
    _sent_at: tuple[int, int] = field(default=(0, 0), kw_only=True, compare=False)

    @property
    def address(self) -> str:
        """A name that no network takes as an address."""
        return f"{ADDRESS}{self._owner}{DEPOSIT_OF}"


def _pending(world: World, made: Deposited) -> SimulatedDeposit:
    """Return a deposit as it is now."""
    toy, coin = _toy(world.directory.owners[made.owner]), made.coin
    terms = {"max_fee": made.max_fee, "delay": made.delay}
    deposit = Deposit.of(_context(world), toy.script, toy.internal_key, **terms)
    coin = coin if (coin.height or 0) <= world.height else replace(coin, height=None)
    sent_at = made.coin.height or 0, 0
    return SimulatedDeposit(deposit, coin, world.height, _owner=toy.name, _sent_at=sent_at)


def _unspent(world: World, pending: PendingDeposit) -> Deposited:
    """Raises `InvalidInput` for anything but an unspent deposit of this simulation."""
    pending.check_network(_context(world).network)
    made = world.deposits.get(pending.coin.outpoint)
    if made is None or made.end is not None:
        raise make_missing_deposit_error(
            pending.coin.outpoint, made.end.txid if made and made.end else None
        )
    return made


class ZkbtcCalls(Owned):
    """The calls of a simulated wallet that turn sats into zkBTC, and back."""

    name: str

    def _book(self, step: Row, flows: list[Flow], effects: list[Effect]) -> None:
        world = self.simulation.world
        balances = balances_after(world, flows, lambda: str(step[0]))
        commit(world, (step[0], world.height, self.number, *step[1:]), balances, effects)

    def _followed(self, pending: SimulatedDeposit) -> SimulatedDeposit:
        """Let a deposit show its present state."""
        at, needed = pending.coin.outpoint, pending.deposit.context.network.k

        def paid() -> TxStatus:
            world = self.simulation.world
            made = world.deposits.get(at)
            depth = world.height + 1 - made.coin.height if made else 0
            state = CONFIRMED if depth else WAITING if made else UNKNOWN
            return TxStatus(at.txid, state, depth, needed=needed, height=world.height)

        def spent() -> TxStatus:
            made = self.simulation.world.deposits.get(at)
            return (made and made.end) or TxStatus(at.txid, UNSPENT)

        return replace(pending, outlook=LiveStatus(paid), spent=LiveStatus(spent))

    def deposit(
        self,
        sats: int,
        *,
        max_fee: int = MAX_FEE,
        delay: int = DEFAULT_RECOVERY_DELAY,
        fee_rate: int | None = None,
        fee_limit: int | None = None,
        once: str | None = None,
    ) -> PendingDeposit:
        """Pay sats to a deposit of this wallet, as `Wallet.deposit` does."""
        _rate(fee_rate), limit(fee_limit)
        sats, max_fee, delay = whole(sats), whole(max_fee), whole(delay, "blocks")
        world, toy = self.simulation.world, _toy(self.name)
        context = _context(world)
        deposit = Deposit.of(context, toy.script, toy.internal_key, max_fee=max_fee, delay=delay)

        def pay() -> SimulatedDeposit:
            flows = [(self.number, SATS_NUMBER, -sats)]
            balances_after(world, flows, lambda: "deposit")
            check_deposit_size(deposit, sats, _app(), fee_rates.FEE_RATE)
            coin = _new_coin(sats, deposit.script, context.height)
            made = Deposited(self.number, coin, max_fee, delay)
            step = "deposit", coin.outpoint, sats, max_fee, delay
            self._book(step, flows, [(world.deposits.__setitem__, (coin.outpoint, made))])
            return _pending(world, made)

        paid = paid_once(self, once, ("deposit", sats, max_fee, delay), pay)
        now = _pending(world, world.deposits[paid.coin.outpoint])
        return self._followed(replace(now, earlier=paid.earlier))

    def deposits(self) -> Listed[PendingDeposit]:
        """The wallet's deposits that are still unspent: not yet zkBTC, and not taken back."""
        world = self.simulation.world
        own = (each for each in world.deposits.values() if each.owner == self.number)
        return make_deposit_table(
            self._followed(_pending(world, each)) for each in own if each.end is None
        )

    def _end(self, made: Deposited, why: str) -> Effect:
        end = TxStatus(Txid(secrets.token_bytes(32)), CONFIRMED, why=why)
        deposits = self.simulation.world.deposits
        return deposits.__setitem__, (made.coin.outpoint, made._replace(end=end))

    def peg_in(
        self, pending: PendingDeposit, *, fee_rate: int | None = None, once: str | None = None
    ) -> SimulatedPayment:
        """Turn a deposit into zkBTC, as `Wallet.peg_in` does. The deposit pays the chain's fee."""
        world, rate = self.simulation.world, _rate(fee_rate)
        PendingDeposit.check(pending)

        def pay() -> SimulatedPayment:
            now = _pending(world, made := _unspent(world, pending))
            now.check_served(world.height + 1)
            kept = draft_peg_in(now.deposit.context, _app(), now.deposit, now.coin, rate)
            output = kept.tx.outputs[0]
            vault = (*world.vault, _new_coin(output.sats, output.script, world.height + 1))
            effects = [self._end(made, "served"), (setattr, (world, "vault", vault))]
            flows = [(made.owner, ZKBTC.fe, output.sats)]
            self._book(("peg-in", now.coin.outpoint, rate), flows, effects)
            owner = world.directory.owners[made.owner]
            return SimulatedPayment("peg-in", f"{owner} gets {amount(output.sats, 'zkBTC')}")

        return paid_once(self, once, ("peg-in", pending.coin.outpoint), pay)

    def recover(
        self,
        pending: PendingDeposit,
        *,
        fee_rate: int | None = None,
        fee_limit: int | None = None,
        once: str | None = None,
    ) -> SimulatedPayment:
        """Take back a deposit after its delay, as `Wallet.recover` does, less the chain's fee."""
        world, rate, fee_limit = self.simulation.world, _rate(fee_rate), limit(fee_limit)
        PendingDeposit.check(pending)

        def pay() -> SimulatedPayment:
            now, toy = _pending(world, made := _unspent(world, pending)), _toy(self.name)
            purse = Purse((), toy.script, rate)
            built = draft_take_back(now.deposit.context, now.escrow, purse, cast(Any, toy))
            check_worth("taking back a deposit", now.sats, built.fee, fee_limit)
            FeeLimit(fee_limit, now.sats).check(built.fee, built.vsize)
            sats, step = now.sats - built.fee, (RECOVERY, now.coin.outpoint, rate, fee_limit)
            self._book(step, [(self.number, SATS_NUMBER, sats)], [self._end(made, "")])
            return SimulatedPayment(RECOVERY, f"{self.name} gets {amount(sats)}")

        return paid_once(self, once, (RECOVERY, pending.coin.outpoint), pay)

    def peg_out(
        self,
        units: int,
        to: Any = None,
        *,
        fee_rate: int | None = None,
        fee_limit: int | None = None,
        once: str | None = None,
    ) -> SimulatedPayment:
        """Burn zkBTC for as many sats, less the chain's fee, as `Wallet.peg_out` does."""
        world, rate, fee_limit = self.simulation.world, _rate(fee_rate), limit(fee_limit)
        units, owner = whole(units), self.number if to is None else world.owner(to)

        def pay() -> SimulatedPayment:
            burned, context = (self.number, ZKBTC.fe, -units), _context(world)
            balances_after(world, [burned], lambda: "peg-out")
            own, name = _toy(self.name).script, world.directory.owners[owner]
            held = {context.zkbtc.token: world.balances[self.number].get(ZKBTC.fe, 0)}
            purse = Purse([replace(_new_coin(CARRIER, own, 0), charms=held)], own, rate)
            script = _toy(name).script if name in world.wallets else world.script(to)
            built = draft_peg_out(context, _app(), world.vault, purse, burn=units, pay_to=script)
            check_worth("a peg-out", units, built.fee, fee_limit)
            FeeLimit(fee_limit, units).check(built.fee, built.vsize)
            taken = [each.coin for each in built.spends if each.guarded]
            spent, left = {c.outpoint for c in taken}, sum(c.sats for c in taken) - units
            rest = [_new_coin(left, taken[0].output.script, context.height)] if left else []
            vault = (*(coin for coin in world.vault if coin.outpoint not in spent), *rest)
            sats, step = units - built.fee, ("peg-out", units, owner, rate, fee_limit)
            effects: list[Effect] = [(setattr, (world, "vault", vault))]
            self._book(step, [burned, (owner, SATS_NUMBER, sats)], effects)
            return SimulatedPayment("peg-out", f"{name} gets {amount(sats)}")

        return paid_once(self, once, ("peg-out", units, owner), pay)
