"""Escrows, such as orders: coins that an app may take on their owner's terms.

This module makes escrows, finds them on the chain, and takes them back. To make an escrow, the
owner pays to an address that depends on the app's contract, the owner and the terms
(docs/internals/protocol.md, section 1). This needs no proof and no operator. The address does not
reveal the terms, so the next output of the transaction publishes them. Anybody who wants to settle
the escrow (have the app spend it) reads the terms there.
"""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from grail import codec
from grail.bitcoin import addresses, script, sizes
from grail.bitcoin.addresses import Roster
from grail.bitcoin.taproot import TaprootOutput
from grail.bitcoin.tx import Tx
from grail.contract.app_class.utxo_classes import SATS, Sats
from grail.draft.assembled import Assembled, Context, Spend
from grail.draft.draft import CARRIER, Draft, Purse
from grail.draft.fee_limit import build_at_rate
from grail.errors import DecodeError, InvalidInput, SpellIncorrect
from grail.protocol.charms.app import App, Contract, script_fe
from grail.protocol.charms.public_inputs import Row, read_inputs
from grail.types import OutPoint, TxOut, XOnlyKey
from grail.wallet import tx_filter
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger

TERMS_PREFIX = tx_filter.ESCROW_MARKER
"""The first bytes of the output that publishes an escrow's terms."""

DEFAULT_RECOVERY_DELAY = 1_008
"""Default number of blocks after which an owner can take back an escrow: a week."""

SERVICE_MARGIN = 36
"""Operators stop settling an escrow this many blocks before its owner can take it back
(docs/internals/protocol.md, section 12)."""


@dataclass(frozen=True)
class Terms:
    """The terms of an escrow: its owner, and numbers that the app reads.

    With `user_key`, the owner can take back the escrow `delay` blocks after it was confirmed.
    """

    owner_script: bytes
    numbers: tuple[int, ...]
    delay: int
    user_key: XOnlyKey

    def __post_init__(self) -> None:
        check_delay(self.delay)

    @classmethod
    def of(cls, account: Account, *numbers: int, delay: int = DEFAULT_RECOVERY_DELAY) -> Terms:
        """Return the terms for an escrow of this account.

        A number that identifies the owner (see `compute_owner_mark`) is put before `numbers`.
        Raises `InvalidInput` if the delay is out of range.
        """
        return cls(
            account.script,
            (compute_owner_mark(account.script), *numbers),
            delay,
            account.internal_key,
        )

    def output(self, context: Context, contract: Contract, roster: Roster) -> TaprootOutput:
        """Return the escrow's taproot output, guarded by the operators in `roster`."""
        eid = addresses.escrow_id(context.network, bytes(contract), self.owner_script, self.numbers)
        return addresses.escrow(roster, eid, self.delay, self.user_key)

    def find_output(
        self, context: Context, contract: Contract, output: TxOut
    ) -> TaprootOutput | None:
        """Return the escrow with these terms that an output pays, under any roster; or None."""
        with suppress(InvalidInput):  # the key is not on the curve
            for roster in context.record.rosters:
                if (
                    escrow := self.output(context, contract, roster)
                ).script_pubkey == output.script:
                    return escrow
        return None

    def row(self, input_index: int, output_index: int) -> Row:
        """Return the entry by which a transaction declares that it settles such an escrow."""
        return Row(
            input_index,
            output_index,
            self.owner_script,
            self.numbers,
            self.delay,
            self.user_key,
        )

    def note(self) -> bytes:
        """Return the script of the output that publishes the terms."""
        fields = [self.owner_script, list(self.numbers), self.delay, bytes(self.user_key)]
        return script.op_return(TERMS_PREFIX, codec.encode(fields))

    @classmethod
    def from_op_return(cls, op_return: bytes) -> Terms | None:
        """Read the terms from a script of `note`. Returns None for any other script."""
        if not op_return.startswith(script.op_return(TERMS_PREFIX)):
            return None
        try:
            _, _, push = script.read(op_return)
            row = codec.decode(push.data or b"")
            if not isinstance(row, list):
                return None
            [parsed_row] = read_inputs([[], [[0, 0, *row]], [], []]).rows
        except (ValueError, DecodeError, SpellIncorrect):
            return None
        return cls(parsed_row.owner_script, parsed_row.terms, parsed_row.n, parsed_row.user_key)


def check_delay(delay: int) -> None:
    """Raise `InvalidInput` unless an escrow can have this delay in blocks."""
    minimum = addresses.MIN_RECOVERY
    maximum = addresses.MAX_RECOVERY
    if not minimum <= delay <= maximum:
        raise InvalidInput(f"delay of {delay} blocks, expected {minimum} to {maximum}")


def compute_owner_mark(owner_script: bytes) -> int:
    """Return the 64 bits that identify the owner in an escrow's terms."""
    return script_fe(owner_script) & ((1 << 64) - 1)


@dataclass(frozen=True)
class OpenEscrow:
    """An escrow that is neither settled nor taken back."""

    coin: Coin
    terms: Terms
    output: TaprootOutput

    @property
    def take_back_at(self) -> int | None:
        """The first height at which the owner can take it back, or None while it is unconfirmed."""
        return None if self.coin.height is None else self.coin.height + self.terms.delay

    def is_served(self, height: int) -> bool:
        """Whether operators still settle this escrow at this height."""
        return self.take_back_at is not None and height + SERVICE_MARGIN <= self.take_back_at


def draft_escrow(
    context: Context,
    contract: Contract,
    funding: Purse,
    terms: Terms,
    holding: Mapping[App | Sats, int],
) -> Assembled:
    """Return the transaction that makes an escrow.

    `holding` has the units and sats to put into the escrow. `CARRIER` sats are added to them.
    Raises `InvalidInput` or `InsufficientFunds`.
    """
    draft = Draft(context)
    units = {app: amount for app, amount in holding.items() if isinstance(app, App)}
    for app, amount in units.items():
        draft.spend_units(funding, app, amount)
    output = terms.output(context, contract, context.roster)
    draft.pay(output.script_pubkey, CARRIER + holding.get(SATS, 0), units)
    draft.pay(terms.note(), 0)
    draft.finish(funding)
    return draft.assemble()


def iter_open_escrows(
    context: Context,
    contract: Contract,
    tokens: set[App],
    term_count: int,
    ledger: Ledger,
    *,
    other_contracts: Iterable[Contract] = (),
    among: Iterable[OutPoint] | None = None,
) -> Iterator[OpenEscrow]:
    """Yield an app's open escrows that hold only `tokens` and have `term_count` numbers.

    An escrow that the operators would not pay out is left out, since it would stop each action that
    takes it. They pay no guarded address of a contract in the transaction, such as the
    `other_contracts`. With `among`, only those outpoints are read.
    """
    tx_contracts = {
        contract,
        context.record.zkbtc,
        *(token.contract for token in tokens),
        *other_contracts,
    }
    guarded_scripts = {
        guarded_script
        for tx_contract in tx_contracts
        for guarded_script in context.record.guarded(tx_contract, context.network)
    }
    if among is None:
        coins = {coin.outpoint: coin for token in tokens for coin in ledger.holders(token)}
    else:
        coins = {
            coin.outpoint: coin for coin in map(ledger.get_coin, among) if coin and coin.charms
        }
    for outpoint, coin in sorted(coins.items()):
        tx = ledger.get_seen_tx(outpoint.txid)
        terms = None if tx is None else _read_published_terms(tx, outpoint.vout)
        if terms is None or len(terms.numbers) != term_count or not coin.charms.keys() <= tokens:
            continue
        if (
            terms.numbers[0] != compute_owner_mark(terms.owner_script)
            or terms.owner_script in guarded_scripts
        ):
            continue
        if coin.sats < CARRIER or not script.is_payable(TxOut(CARRIER, terms.owner_script)):
            continue
        if (output := terms.find_output(context, contract, coin.output)) is not None:
            yield OpenEscrow(coin, terms, output)


def iter_owned_escrows(
    context: Context, ledger: Ledger, owner_script: bytes
) -> Iterator[tuple[Contract, Coin]]:
    """Yield an owner's open escrows with tokens, each with the app that it waits for."""
    contracts = ledger.list_contracts()
    coins = {coin.outpoint: coin for each in contracts for coin in ledger.holders(each.token)}
    for outpoint, coin in coins.items():
        tx = ledger.get_seen_tx(outpoint.txid)
        terms = None if tx is None else _read_published_terms(tx, outpoint.vout)
        if terms is None or terms.owner_script != owner_script:
            continue
        for contract in contracts:
            if terms.find_output(context, contract, coin.output) is not None:
                yield contract, coin
                break


def _read_published_terms(tx: Tx, vout: int) -> Terms | None:
    return Terms.from_op_return(tx.outputs[vout + 1].script) if vout + 1 < len(tx.outputs) else None


def draft_take_back(
    context: Context, escrow: OpenEscrow, funding: Purse, account: Account
) -> Assembled:
    """Return the transaction that gives an escrow back to its owner.

    It needs no operator and no proof. The escrow pays the fee if it has no tokens. Otherwise the
    purse pays the fee. Raises `InvalidInput` before `take_back_at` or for another owner's escrow,
    and `InsufficientFunds` if the fee cannot be paid.
    """
    coin = escrow.coin
    terms = escrow.terms
    unlock_height = escrow.take_back_at
    if account.internal_key != terms.user_key:
        raise InvalidInput(f"wallet {account.name!r} does not hold the escrow's recovery key")
    if unlock_height is None or context.height < unlock_height:
        height_text = "" if unlock_height is None else f" from height {unlock_height:,},"
        raise InvalidInput(
            f"the escrow can be taken back{height_text} {terms.delay:,} blocks after its "
            f"confirmation; the next block is {context.height:,}",
            hint=f"wait until then; the operators may settle it until {SERVICE_MARGIN} blocks "
            "before that",
        )
    leaf = escrow.output.leaf(addresses.RECOVERY)

    def build_with_fee(fee: int) -> Assembled:
        draft = Draft(context)
        witness = context.pad_witness(account.script, sizes.recovery_witness(leaf))
        draft.spends.append(Spend(coin, witness, sequence=terms.delay, recovery=leaf))
        if coin.charms:
            draft.finish(funding)
        else:
            draft.pay(funding.keep_at, coin.sats - fee)
        return draft.assemble()

    return build_with_fee(0) if coin.charms else build_at_rate(build_with_fee, funding.rate)
