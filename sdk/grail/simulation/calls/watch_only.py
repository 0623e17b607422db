"""Watch-only wallets in a simulation, so that a program with a signer runs unchanged.

A call is first tried on a copy of the world. Its PSBT is a stand-in that spends a made-up coin, so
its signature is of no use on any chain. The signature is verified, and then the call runs.
"""

from __future__ import annotations

import copy
import inspect
import warnings
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial, wraps
from hashlib import sha256
from typing import Any

from grail.bitcoin.network import REGTEST
from grail.bitcoin.psbt import Psbt, PsbtInput, PsbtOutput
from grail.bitcoin.tx import Tx, TxIn
from grail.calls.block_hooks import pause_hooks
from grail.calls.user_warnings import MaxWarning, warn
from grail.client.orders.terms import OrderTerms
from grail.connection.preparer import Preparer
from grail.display import format_amount
from grail.draft.draft import CARRIER
from grail.errors import GrailError, InvalidInput, Refused
from grail.payments import owner_psbt
from grail.payments.prepared_call import PreparedCall, SignatureNeeded, add_warning
from grail.payments.preparing import make_burn_error
from grail.payments.receipt import Receipt
from grail.payments.submitting import PREPARE_AGAIN_HINT
from grail.protocol.charms.app import script_fe
from grail.simulation.calls.orders import complete_max_order
from grail.simulation.calls.together import watch_own_call
from grail.simulation.engine.once import mark_as_repeat
from grail.simulation.engine.world import SATS_NUMBER, World
from grail.simulation.receipts import SimulatedPayment
from grail.simulation.wallet import SimulatedWallet
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.account import (
    SHARED_ADDRESS_WARNING,
    Signer,
    WatchOnlyAccount,
    check_signer,
)
from grail.wallet.descriptors import OwnerKey

_SIGNED_CALLS = (
    *("pay", "deposit", "recover", "peg_out", "issue", "transfer", "create_pool", "swap"),
    *("add_liquidity", "remove_liquidity", "deploy", "use", "place", "take_back"),
    *("collect_fees", "adapt"),
)


@dataclass(frozen=True)
class _Prepared:
    """A call that waits for its signature. `log_lengths` has those of the apps that it uses."""

    name: str
    psbt: Psbt
    run: Callable[[], Any]
    log_lengths: Mapping[bytes, int]


@dataclass
class OutsideOwner:
    """A watch-only wallet's key and calls. Copies and pickles of a simulation lack the calls."""

    key: OwnerKey
    is_shared: bool
    signer: Signer | None = None
    prepared: dict[Txid, _Prepared] = field(default_factory=dict)
    sent: dict[Txid, tuple[int, Receipt]] = field(default_factory=dict)
    orders: dict[object, tuple[OrderTerms, PreparedCall]] = field(default_factory=dict)
    """The first terms and the PSBT of each order for a desk, by its identity and its key."""

    def copy(self) -> OutsideOwner:
        """Return the owner for a copy of the simulation."""
        return OutsideOwner(self.key, self.is_shared, self.signer)

    def __reduce__(self) -> tuple[Any, ...]:
        return OutsideOwner, (self.key, self.is_shared)


def import_wallet(
    simulation: Any, name: str, descriptor: str | bytes, signer: Signer | None, *, shared: bool
) -> SimulatedWallet:
    """Make a watch-only wallet in a simulation, from a descriptor or a public key.

    The wallet gets no sats, and no block passes. See `Connection.import_wallet`.
    """
    check_signer(signer)
    account = WatchOnlyAccount.from_descriptor(name, descriptor, REGTEST, shared=shared)
    owners: dict[str, OutsideOwner] = simulation.outside_owners
    owner = owners.get(name, OutsideOwner(account.owner, shared))
    forked = simulation.world.directory.scripts.get(name) == account.script
    is_taken = name in simulation.world.wallets and name not in owners and not forked
    if is_taken or (owner.key.key, owner.is_shared) != (account.internal_key, shared):
        raise InvalidInput(
            f"another wallet is called {name!r} here, with another key", hint="choose another name"
        )
    if shared:
        warnings.warn(SHARED_ADDRESS_WARNING.format(name=name), stacklevel=3)
    owner.key = owner.key.updated_by(account.owner)
    owner.signer = signer
    owners[name] = owner
    return open_wallet(simulation, name)


def open_wallet(simulation: Any, name: str) -> SimulatedWallet:
    """Return an imported wallet. After a revert, this makes it a part of the world again."""
    world = simulation.world
    directory = world.directory
    wallet = WatchOnlyWallet(
        simulation, name, directory.get_address(name), directory.get_script(name)
    )
    directory.owners[wallet.number] = name
    world.wallets[name] = wallet.number
    return wallet


class WatchOnlyWallet(SimulatedWallet):
    """A simulated wallet whose calls need the signature of another program."""

    _ignores_signer = False

    def __reduce__(self) -> Any:
        return WatchOnlyWallet, (self.simulation, self.name, self.address, self.script)

    def __deepcopy__(self, memo: Any) -> WatchOnlyWallet:
        simulation = copy.deepcopy(self.simulation, memo)
        return WatchOnlyWallet(simulation, self.name, self.address, self.script)

    @property
    def _owner(self) -> OutsideOwner:
        simulation: Any = self.simulation
        owner: OutsideOwner = simulation.outside_owners[self.name]
        return owner

    @property
    def _account(self) -> WatchOnlyAccount:
        return WatchOnlyAccount(self.name, self._owner.key, REGTEST, shared=self._owner.is_shared)

    @property
    def _with_key(self) -> SimulatedWallet:
        return SimulatedWallet(self.simulation, self.name, self.address, self.script)

    @property
    def prepare(self) -> Preparer:
        """The wallet's calls, which return a PSBT for `submit` and send nothing."""
        wallet = WatchOnlyWallet(self.simulation, self.name, self.address, self.script)
        wallet._ignores_signer = True
        return Preparer(lambda: wallet)

    def submit(self, psbt: str | bytes) -> Receipt:
        """Run the call of a signed PSBT in the simulation. A repeat returns the first receipt."""
        signed = owner_psbt.read_signed_psbt(psbt)
        owner, txid = self._owner, signed.tx.txid
        if txid in owner.sent and owner.sent[txid][0] <= self._world.count:  # else it was undone
            repeat: Receipt = mark_as_repeat(owner.sent[txid][1])
            return repeat
        with watch_own_call(self, "submit"):
            self._send(signed)
            return owner.sent[txid][1]

    def together(self, **options: Any) -> Any:
        """Begin an atomic transaction of several calls, which needs the owner's signature.

        See `Wallet.together`.
        """
        block = self._with_key.together(**options)
        send = type(block).send
        block.send = partial(
            self._sign_and_run, "together", partial(send, block), lambda: send(copy.copy(block))
        )
        return block

    def give_up(self, **options: object) -> Any:
        """Forget the prepared calls."""
        self._owner.prepared.clear()
        return super().give_up(**options)

    def note(self, *_: Any) -> Any:
        """Raises `InvalidInput`."""
        self._account.note_secret()

    def public_key(self, *_: Any, **_fields: Any) -> Any:
        """Raises `InvalidInput`."""
        self._account.derive_message_secret()

    sign = set_price = public_key

    def _sign_and_run(
        self,
        name: str,
        run: Callable[[], Any],
        rehearse: Callable[[], object],
        once: object = None,
        order: OrderTerms | None = None,
    ) -> Any:
        before = self._world
        self.simulation.world = after = before.copy()
        try:
            with pause_hooks(), warnings.catch_warnings(record=True) as remainders:
                warnings.simplefilter("ignore")  # `run` gives them
                warnings.simplefilter("always", MaxWarning)
                rehearse()
        finally:
            self.simulation.world = before
        if after.count == before.count:  # a repeat of a call with a key
            return run()
        if order is None:
            prepared = self._prepare(name, run, after, once)
        else:
            prepared = self._prepare_order(order, run, after, once)
        remainder = " ".join(str(warning.message) for warning in remainders)
        if remainder:
            warn(MaxWarning(remainder))
            prepared = add_warning(prepared, remainder)
        signer = None if self._ignores_signer else self._owner.signer
        if signer is None:
            raise SignatureNeeded.of(self.name, prepared)
        if inspect.iscoroutinefunction(signer):
            raise InvalidInput("a simulation cannot await a signer", hint="use a plain function")
        signed = owner_psbt.read_signed_psbt(signer(prepared.psbt))
        if str(signed.tx.txid) != prepared.txid:
            raise owner_psbt.make_unknown_psbt_error(signed)
        try:
            self._check_not_overtaken(self._owner.prepared[signed.tx.txid])
        except Refused:
            return self._sign_and_run(name, run, rehearse, once)
        return self._send(signed)

    def _prepare_order(
        self, order: OrderTerms, run: Callable[[], Any], after: World, once: object
    ) -> PreparedCall:
        """Prepare an order for a desk. Until it is sent or expires, a repeat gets the same PSBT."""
        owner, height = self._owner, self._world.height
        key = *order.identity, once

        def forget_and_run() -> Any:
            if key in owner.orders and owner.orders[key][0] is order:
                del owner.orders[key]  # also if it has expired, since the user is then told so
            return run()

        first = owner.orders.pop(key, None)
        if first is not None and Txid.from_hex(first[1].txid) in owner.prepared:
            if error := order.find_outdated_limit_error(first[0].least):
                owner.orders[key] = first
                raise error
            order, prepared = first
            order.check_not_expired(height)
        else:
            prepared = self._prepare("place", forget_and_run, after, (key, order.encode()))
        owner.orders[key] = order, prepared
        return order.annotate(prepared, height)

    def _prepare(
        self, name: str, run: Callable[[], Any], after: World, once: object
    ) -> PreparedCall:
        before, owner, account = self._world, self._owner, self._account
        log_lengths = {
            key: len(state.log)
            for key, state in before.apps.items()
            if len(after.apps[key].log) != len(state.log)
        }
        changes = _subtract_balances(after, before)
        _check_burns_no_tokens(self.simulation, account, changes)
        # As on a chain, a repeat of an unchanged call gives the same transaction.
        identity = name, once, changes, log_lengths, len(owner.sent), self.network_id
        if not changes or log_lengths or name in ("place", "deposit"):
            identity += (len(owner.prepared),)  # type: ignore[assignment]  # balances say too little
        coin = TxOut(2 * CARRIER, account.script)
        outpoint = OutPoint(Txid(sha256(repr(identity).encode()).digest()), 0)
        tx = Tx(2, (TxIn(outpoint),), (TxOut(CARRIER, account.script),), 0)
        psbt_input = owner_psbt.describe_own_input(account, PsbtInput(witness_utxo=coin))
        psbt = Psbt(tx, (psbt_input,), (PsbtOutput(),))
        owner.prepared[tx.txid] = _Prepared(name, psbt, run, log_lengths)
        own = changes.get(self.number, {})
        rows = [
            (label, ", ".join(texts))
            for label, sign in (("you pay", -1), ("you get", 1))
            if (
                texts := [
                    format_amount(abs(n), after.get_denomination(t))
                    for t, n in own.items()
                    if n * sign > 0
                ]
            )
        ]
        gets = {"sats" if t == SATS_NUMBER else after.format_token(t): n for t, n in own.items()}
        summary = f"{name}: {'; '.join(map(' '.join, rows))}".removesuffix(": ")
        rows.append(("miners' fee", format_amount(0)))
        return PreparedCall(psbt.to_base64(), (0,), str(tx.txid), summary, 0, gets, tuple(rows))

    def _send(self, signed: Psbt) -> Any:
        owner, txid = self._owner, signed.tx.txid
        if (prepared := owner.prepared.get(txid)) is None:
            raise owner_psbt.make_unknown_psbt_error(signed)
        owner_psbt.extract_witnesses(prepared.psbt, signed)
        self._check_not_overtaken(prepared)
        sent_at = self._world.height + 1, self._world.count
        result = prepared.run()
        receipt = result
        if not isinstance(result, Receipt):
            receipt = SimulatedPayment(prepared.name, _sent_at=sent_at)
        owner.sent[txid] = sent_at[1] + 1, receipt
        del owner.prepared[txid]
        return result

    def _check_not_overtaken(self, prepared: _Prepared) -> None:
        apps = self._world.apps
        for key, length in prepared.log_lengths.items():
            if key not in apps or len(apps[key].log) != length:
                message = "the prepared call is out of date: its app has been used since"
                raise Refused("InputSpent", message, hint=PREPARE_AGAIN_HINT)


def _check_burns_no_tokens(
    simulation: Any, account: WatchOnlyAccount, changes: Mapping[int, Mapping[int, int]]
) -> None:
    """Raise `InvalidInput` if tokens go to an address of the owner's wallet program."""
    payees = {
        owner
        for owner, gains in changes.items()
        if any(units > 0 and token != SATS_NUMBER for token, units in gains.items())
    }
    payees -= {*simulation.world.wallets.values()}
    for name, owner in simulation.outside_owners.items():
        if owner.is_shared:
            payees.discard(
                script_fe(WatchOnlyAccount(name, owner.key, REGTEST, shared=True).script)
            )
    if account.is_shared or not payees:
        return
    if not payees.isdisjoint(map(script_fe, account.owner.iter_receiving_scripts())):
        raise make_burn_error()


def _subtract_balances(after: World, before: World) -> dict[int, dict[int, int]]:
    """Return the changes of all owners' balances, by owner and token."""
    changes = {}
    for owner, holdings in after.balances.items():
        if holdings != (old := before.balances.get(owner, {})):
            difference = Counter(holdings)
            difference.subtract(old)
            changes[owner] = {token: units for token, units in difference.items() if units}
    return changes


def _require_signature(name: str) -> Callable[..., Any]:
    method = getattr(SimulatedWallet, name)

    @wraps(method)
    def call(self: WatchOnlyWallet, /, *args: object, **kwargs: Any) -> Any:
        signed_wallet = self._with_key

        def rehearse() -> None:
            signed_wallet._signed_balances = dict(self._world.balances.get(self.number, {}))  # noqa: SLF001
            method(self._with_key, *args, **kwargs)

        order = next((arg for arg in (*args, kwargs.get("app")) if type(arg) is OrderTerms), None)
        if order is not None and not order.request.amount_in:
            # The owner signs an amount and a limit, so "max" must not be quoted again afterwards.
            with suppress(GrailError):  # the rehearsal raises it, unless the call is a repeat
                order = complete_max_order(signed_wallet, order)
                args, kwargs = (order, *args[1:]), {k: v for k, v in kwargs.items() if k != "app"}
        run = partial(method, signed_wallet, *args, **kwargs)
        if order is not None:
            order = order.with_place_arguments(None, {}, kwargs.get("delay"))
        with watch_own_call(self, method.__name__, args):
            return self._sign_and_run(name, run, rehearse, kwargs.get("once"), order)

    return call


for _name in _SIGNED_CALLS:
    setattr(WatchOnlyWallet, _name, _require_signature(_name))
