"""Raises the fee of an unconfirmed transaction, by a child or by a replacement.

A child sends the wallet's own output back to the wallet, with any tokens on it, and pays the fee
for both transactions (CPFP). A child is preferred, because the first transaction stays as it is.
Nodes reject a broadcast above 10,000 sat/vB, which a small child of large ancestors would exceed.
Such a child gets an OP_RETURN as padding. It then passes wherever it is sent again: at a host, at
another wallet's node, or at the signer of a watch-only wallet.

A replacement is the same transaction with a smaller change output (BIP 125). The operators sign it
without a new vote, because their vote does not cover that amount (threat G9). Transactions that
spend outputs of the replaced transaction become invalid. If a payment of only sats has too little
change, its replacement spends more of the wallet's confirmed coins.
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from grail.bitcoin import script
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx, TxIn, verify_inputs
from grail.calls.user_warnings import PrivacyWarning, warn
from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Payment
from grail.draft.fee_limit import ANY_USUAL, SMALL_FEE, FeeLimit
from grail.errors import ChainFull, InsufficientFunds, InvalidInput
from grail.node.cluster_limits import MAX_CLUSTER_VSIZE, has_room
from grail.node.node import MAX_BROADCAST_RATE, MempoolEntry
from grail.payments import coin_selection, hints
from grail.payments.ancestor_fees import measure_cluster, sum_size_and_fees
from grail.payments.block_state import get_output_charms
from grail.payments.operation import make_intent
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, encode_signed_request
from grail.payments.recovery import resume_call
from grail.payments.send import lock_idempotency_key
from grail.payments.session import Session
from grail.payments.status import CONFLICTED, DROPPED, REPLACED, WAITING
from grail.protocol.charms import spell as spells
from grail.protocol.charms.anchor import spent_by_quorum
from grail.protocol.charms.app import NFT, Contract
from grail.protocol.requests.evidence import SigningRequest
from grail.types import OutPoint, Sats, Txid, TxOut
from grail.wallet.account import Account, WatchOnlyAccount
from grail.wallet.coins import Coin, list_plain_coins

OPERATION_NAME = hints.FEE_RAISE

INCREMENT = 1
"""A replacement pays at least this many sat/vB more than the replaced transaction (BIP 125)."""

_MAX_PADDING_OVERHEAD = 32
"""The vB that padding adds beyond its data: the output's header, and its entry in a spell."""

SPEND_GUARDED_OUTPUT_HINT = (
    "spend its guarded output first, with a call of the same app or a peg-out. Then this call "
    "raises the fee of both transactions"
)

LINKED_COINS_LEAK = (
    "{txid} is a private call, but its output is too small for this fee, so the raise also spends "
    "an earlier coin of this wallet. Everybody can see that both have one owner"
)

_LINKED_COINS_HINT = (
    'nothing was sent. Use a lower rate, or wait. To accept this, pass by="child" or --child'
)

By = Literal["child", "replacement"]
"""How to raise a fee."""


async def raise_fee(
    session: Session,
    account: Account,
    txid: Txid,
    rate: int,
    *,
    by: By | None = None,
    fee_limit: FeeLimit = ANY_USUAL,
    once: str | None = None,
) -> Receipt:
    """Make an unconfirmed transaction pay `rate` sat/vB, by a child if the wallet can make one.

    `fee_limit` limits the cost of the raise. If the user has set no limit, an unusual cost gives a
    warning. Raises `InvalidInput` if the fee cannot be raised, `InsufficientFunds`, `Superseded`,
    and the same errors as `Session.complete`.
    """
    intent = make_intent(OPERATION_NAME, [bytes(txid), rate, by], once)
    await lock_idempotency_key(session, account.script, intent)
    if receipt := await resume_call(session, account.script, intent):
        return receipt
    bump = await _FeeBump.from_txid(session, account, txid, rate)
    if (
        by != "replacement"
        and not bump.own_outputs
        and (descendant := _find_own_descendant(session, account, txid))
    ):
        # its child pays for both
        bump = await _FeeBump.from_txid(session, account, descendant, rate)
    bump = replace(bump, fee_limit=fee_limit, intent=intent)
    if by == "child" or (by is None and bump.own_outputs):
        return await bump.send_child(may_link_coins=by == "child")
    return await bump.send_replacement()


def _find_own_descendant(session: Session, account: Account, txid: Txid) -> Txid | None:
    """Return the nearest unconfirmed descendant of a transaction that pays to this wallet."""
    ledger = session.ledger
    lineages = {
        coin.outpoint.txid: ledger.find_unconfirmed_sources([coin.outpoint])
        for coin in ledger.list_coins(account.script)
        if coin.height is None
    }
    descendants = [own_txid for own_txid, ancestors in lineages.items() if txid in ancestors]
    return min(descendants, key=lambda own_txid: len(lineages[own_txid]), default=None)


def newest_use(session: Session, account: Account, app: Contract) -> Txid:
    """Return the newest unconfirmed transaction that calls the app and pays to this wallet.

    A child of that transaction also raises the fee of all earlier uses. Raises `InvalidInput` if
    there is none.
    """
    ledger = session.ledger
    format_name = session.labels.format_token
    unconfirmed = ledger.find_unconfirmed_sources(coin.outpoint for coin in ledger.holders(app.nft))
    own_txids = unconfirmed & {coin.outpoint.txid for coin in ledger.list_coins(account.script)}
    if not own_txids:
        raise InvalidInput(
            f"{len(unconfirmed)} uses of {format_name(app.token)} wait for a block, "
            f"and none of them has an output to wallet {account.name!r}",
            hint="use the app yourself: your call also pays for the earlier uses, as far as "
            "fee_limit= allows"
            if unconfirmed
            else "",
        )
    return max(
        own_txids, key=lambda txid: len(ledger.find_unconfirmed_sources([OutPoint(txid, 0)]))
    )


@dataclass(frozen=True)
class _FeeBump:
    """An unconfirmed transaction whose fee is raised, and its outputs that the wallet owns."""

    session: Session
    account: Account
    tx: Tx
    entry: MempoolEntry
    own_outputs: Sequence[Coin]
    rate: int
    fee_limit: FeeLimit = ANY_USUAL
    intent: bytes = b""

    @classmethod
    async def from_txid(cls, session: Session, account: Account, txid: Txid, rate: int) -> _FeeBump:
        """Look up an unconfirmed transaction. Raises `InvalidInput` or `Superseded`."""
        max_rate = min(session.configuration.max_fee_rate, MAX_BROADCAST_RATE - 1)
        if not 1 <= rate <= max_rate:
            raise InvalidInput(f"fee rate of {rate} sat/vB, expected 1 to {max_rate}")
        status = await session.fetch_tx_status(txid)
        status.check()
        if status.state == DROPPED:
            return cls._from_dropped_tx(session, account, txid, rate)
        if status.state != WAITING:
            reasons = dict.fromkeys((CONFLICTED, REPLACED), f"it was replaced by {status.by}")
            reason = reasons.get(status.state, "it is in a block already")
            raise InvalidInput(f"the fee of {txid} cannot be raised: {reason}", hint=status.why)
        own_outputs = [
            coin for coin in session.ledger.list_coins(account.script) if coin.outpoint.txid == txid
        ]
        tx = await session.ledger.fetch_transaction(txid)
        return cls(
            session, account, tx, await cls._compute_mempool_entry(session, tx), own_outputs, rate
        )

    @staticmethod
    async def _compute_mempool_entry(session: Session, tx: Tx) -> MempoolEntry:
        """Return a transaction's size and fee, both alone and with its unconfirmed ancestors."""
        vsize, fee = await sum_size_and_fees(session.ledger, [tx.txid])
        ancestors = session.ledger.find_unconfirmed_ancestors(tx)
        ancestor_vsize, ancestor_fees = await sum_size_and_fees(session.ledger, ancestors)
        entry = await session.node.getmempoolentry(tx.txid)
        return replace(
            entry,
            vsize=vsize,
            fee=Sats(fee),
            ancestor_vsize=ancestor_vsize + vsize,
            ancestor_fees=Sats(ancestor_fees + fee),
        )

    @classmethod
    def _from_dropped_tx(
        cls, session: Session, account: Account, txid: Txid, rate: int
    ) -> _FeeBump:
        """Look up a transaction that the node dropped. It is sent again together with its child.

        The child can spend only the change output, because the wallet does not know which tokens
        the other outputs hold. Raises `InvalidInput`.
        """
        record = session.outbox.get(txid)
        if record is None:
            raise InvalidInput(
                f"the fee of {txid} cannot be raised: the node dropped it",
                hint="ask the sender to raise the fee: only the sender still has the transaction",
            )
        dropped_parents = session.outbox.dropped_parents(session.ledger, record.tx)
        if dropped_parents:
            raise InvalidInput(
                f"the fee of {txid} cannot be raised: "
                f"its parent {dropped_parents[0].txid} was dropped by the node too",
                hint="raise the fee of the parent first",
            )
        own_outputs = [
            Coin(record.tx.outpoint(index), record.tx.outputs[index])
            for index in _find_change_indexes(record.tx, account.script)
        ]
        # Another dropped payment may spend the change. A child that spends it too would make that
        # payment invalid.
        reserved = session.outbox.held_for_resend(session.ledger)
        free = [coin for coin in own_outputs if coin.outpoint not in reserved]
        if own_outputs and not free:
            raise InvalidInput(
                f"the fee of {txid} cannot be raised: another dropped transaction spends its "
                "change",
                hint="wait: both transactions are sent again when the mempool has space",
            )
        size = record.tx.vsize
        fee = Sats(record.fee)
        entry = MempoolEntry(txid, size, fee, 1, 1, (), (), size, fee)
        return cls(session, account, record.tx, entry, free, rate)

    def _check_fee(self, fee: int, vsize: int) -> None:
        """Raise `InvalidInput` for a fee above the user's own limit.

        Without such a limit, a fee is refused if it is above both `SMALL_FEE` and the amount that
        the transaction pays to others. Other unusual fees give a warning, because people mistake
        the rate for the whole fee.
        """
        payment_sats = self._sum_payments_to_others()
        if self.fee_limit.most is not None:
            self.fee_limit.check(fee, vsize)
        elif payment_sats is not None and fee > max(payment_sats, SMALL_FEE):
            raise InvalidInput(
                f"raising the fee to {self.rate} sat/vB would cost {format_amount(fee)}, and "
                f"{self.tx.txid} pays {format_amount(payment_sats)}",
                hint=f"the rate is for each of {vsize:,} bytes: ask for a lower rate, or allow "
                f"this fee with fee_limit={fee} or --fee-limit",
            )
        elif not self.fee_limit.allows(fee, vsize):
            warnings.warn(
                f"this raise costs {format_amount(fee)}: "
                f"the rate of {self.rate} is for each of {vsize:,} "
                "bytes. fee_limit= or --fee-limit sets the maximum cost",
                stacklevel=2,
            )

    def _sum_payments_to_others(self) -> int | None:
        """Return the sats that the transaction pays to others; None if 0, or if it moves tokens."""
        if spells.parse(self.tx) is not None:
            return None
        return sum(out.sats for out in self.tx.outputs if out.script != self.account.script) or None

    def _list_spare_coins(self) -> list[Coin]:
        """Return the confirmed coins without tokens that no other payment needs."""
        coins = self.session.purse(self.account.script).coins
        free = coin_selection.exclude_at_risk(self.session, coins)
        return list_plain_coins(coin for coin in free if coin.height is not None)

    # ---- by a child

    async def send_child(self, *, may_link_coins: bool) -> Receipt:
        """Send one of the transaction's outputs back to the wallet, and pay the fee for both."""
        if not self.own_outputs:
            raise InvalidInput(
                f"no output of {self.tx.txid} belongs to wallet {self.account.name!r}",
                hint="raise the fee from a wallet that received one of its outputs",
            )
        plain_outputs = list_plain_coins(self.own_outputs)
        parent_output = (
            plain_outputs[0] if plain_outputs else max(self.own_outputs, key=lambda coin: coin.sats)
        )
        current_rate = await self._fetch_effective_fee_rate()
        if current_rate >= self.rate:
            raise InvalidInput(
                f"{self.tx.txid} already pays {current_rate:.1f} sat/vB with its unconfirmed "
                f"parents and children, and you asked for {self.rate}",
                hint="use a higher fee rate",
            )
        # Add only confirmed coins, because another unconfirmed parent would need a fee of its own.
        spare_coins = self._list_spare_coins()
        for count in range(len(spare_coins) + 1):
            child = self._build_child(parent_output, spare_coins[:count])
            if child is not None:
                self._check_fee(child.fee, self.entry.ancestor_vsize + child.vsize)
                if count and (private_txid := self._find_private_ancestor()):
                    leak = LINKED_COINS_LEAK.format(txid=private_txid)
                    if not may_link_coins:
                        raise InvalidInput(leak, hint=_LINKED_COINS_HINT).with_code("privacy_leak")
                    warn(PrivacyWarning(leak))
                hints.notify_of_dropped_conflicts(self.session, self.account.script, child)
                fee_limit = FeeLimit(child.fee)
                return await self.session.complete(
                    OPERATION_NAME, child, self.account, fee_limit=fee_limit, intent=self.intent
                )
        raise InsufficientFunds(
            f"the wallet's {len(spare_coins)} confirmed coins without tokens and its output of "
            f"{format_amount(parent_output.sats)} cannot cover {self.rate} sat/vB for "
            f"{self.entry.ancestor_vsize} vB and for the child transaction",
            hint="add sats to the wallet, or use a lower fee rate",
        )

    def _find_private_ancestor(self) -> Txid | None:
        """Return this transaction or an unconfirmed ancestor, if it is the wallet's private call.

        Such a call pays the wallet, and spends only coins with an app's state.
        """
        session = self.session
        own_script = self.account.script
        ancestors = map(
            session.ledger.get_seen_tx, session.ledger.find_unconfirmed_ancestors(self.tx)
        )
        for tx in (self.tx, *ancestors):
            if tx is not None and any(out.script == own_script for out in tx.outputs):
                input_charms = (get_output_charms(session, txin.outpoint) for txin in tx.inputs)
                if all(any(app.tag == NFT for app in charms) for charms in input_charms):
                    return tx.txid
        return None

    def _build_child(self, parent_output: Coin, extra_coins: Sequence[Coin]) -> Assembled | None:
        """Return the child that spends these coins, or None if they do not cover its fee."""
        dust = script.dust_limit(self.account.script)
        trial = self._assemble_child(parent_output, extra_coins, dust)
        padding = self._compute_padding(trial)
        if padding:
            trial = self._assemble_child(parent_output, extra_coins, dust, padding)

        package_fee = (
            self.rate * (self.entry.ancestor_vsize + trial.vsize) - self.entry.ancestor_fees
        )
        fee = max(package_fee, self.session.rate * trial.vsize)
        change = dust + trial.fee - fee
        if change < dust:
            return None
        return self._assemble_child(parent_output, extra_coins, change, padding)

    def _compute_padding(self, child: Assembled) -> int:
        """Return the bytes that keep a child's own fee rate within `MAX_BROADCAST_RATE`.

        Raises `ChainFull` if the cluster has room for the child, but not for its padding.
        """
        # A child of v vB pays `shortfall + rate * v`, which must be at most the maximum times v.
        shortfall = self.rate * self.entry.ancestor_vsize - self.entry.ancestor_fees
        min_vsize = math.ceil(shortfall / (MAX_BROADCAST_RATE - self.rate))
        if child.vsize >= min_vsize:
            return 0

        cluster = measure_cluster(self.session.ledger, child.tx)
        padded_vsize = min_vsize + _MAX_PADDING_OVERHEAD
        if has_room(cluster, child.vsize) and not has_room(cluster, padded_vsize):
            room = MAX_CLUSTER_VSIZE - cluster.vsize
            vsize = max(room - _MAX_PADDING_OVERHEAD, child.vsize)
            max_fees = self.entry.ancestor_fees + MAX_BROADCAST_RATE * vsize
            max_rate = max_fees // (self.entry.ancestor_vsize + vsize)
            raise ChainFull(
                f"a child that lifts {self.entry.ancestor_vsize:,} vB to {self.rate} sat/vB needs "
                f"{padded_vsize:,} vB, since nodes accept at most {MAX_BROADCAST_RATE:,} sat/vB "
                f"from one transaction, but the cluster has room for {room:,} vB",
                hint=f"use a fee rate of at most {max_rate} sat/vB",
            )
        return min_vsize - child.vsize

    def _assemble_child(
        self, parent_output: Coin, extra_coins: Sequence[Coin], change: int, padding: int = 0
    ) -> Assembled:
        draft = Draft(self.session.context())
        draft.spend(parent_output, *extra_coins)
        if parent_output.charms:
            draft.keep_rest(self.account.script, parent_output.sats)
        if padding:
            draft.pay(script.op_return(bytes(padding)), 0)
        draft.change = Payment(self.account.script, change)
        return draft.assemble()

    async def _fetch_effective_fee_rate(self) -> float:
        """Return the fee rate by which miners select the transaction.

        This is the highest ancestor fee rate of the transaction and its descendants.
        """
        best_rate = self.entry.ancestor_fees / self.entry.ancestor_vsize
        queue = [self.tx.txid]
        seen = set[Txid]()
        while queue:
            for child in self.session.ledger.list_child_txids(queue.pop()):
                if child not in seen:
                    seen.add(child)
                    queue.append(child)
                    entry = await self.session.node.getmempoolentry(child)
                    best_rate = max(best_rate, entry.ancestor_fees / entry.ancestor_vsize)
        return best_rate

    # ---- by a replacement

    async def send_replacement(self) -> Receipt:
        """Replace the transaction by the same one with less change, and sign it again."""
        if isinstance(self.account, WatchOnlyAccount):
            self.account.reject(
                "a replacement", 'raise the fee with a child transaction: by="child"'
            )
        session = self.session
        old_tx = self.tx
        children = set(session.ledger.list_child_txids(old_tx.txid)) | session.outbox.children(
            old_tx.txid
        )
        if children:
            raise InvalidInput(
                f"{len(children)} transactions spend outputs of {old_tx.txid}: a replacement would "
                "undo them",
                hint="raise the fee with a child transaction (CPFP) instead",
            )
        prevouts = await self._fetch_prevouts()
        fee = self.rate * self.entry.vsize
        if fee <= self.entry.fee:
            raise InvalidInput(
                f"{old_tx.txid} pays {format_amount(self.entry.fee)} for "
                f"{self.entry.vsize} vB already",
                hint="use a higher fee rate",
            )
        fee = max(fee, self.entry.fee + INCREMENT * self.entry.vsize)
        change_indexes = _find_change_indexes(old_tx, self.account.script)
        change = (old_tx.outputs[change_indexes[-1]].sats if change_indexes else 0) - (
            fee - self.entry.fee
        )
        is_plain = spells.parse(old_tx) is None and not self._find_quorum_inputs(prevouts)
        if change < script.dust_limit(self.account.script) and is_plain:
            return await self._replace_with_more_inputs(
                prevouts, change_indexes[-1] if change_indexes else len(old_tx.outputs)
            )
        index = self._get_change_index()
        if change < script.dust_limit(self.account.script):
            raise InsufficientFunds(
                f"the change of {format_amount(old_tx.outputs[index].sats)} does not pay "
                f"{fee - self.entry.fee:,} more sats of fee",
                hint="raise the fee with a child transaction (CPFP) instead",
            )
        self._check_fee(fee, self.entry.vsize)
        outputs = list(old_tx.outputs)
        outputs[index] = TxOut(Sats(change), self.account.script)
        unsigned_inputs = tuple(replace(txin, witness=()) for txin in old_tx.inputs)
        new_tx = replace(old_tx, inputs=unsigned_inputs, outputs=tuple(outputs))
        with session.outbox.reserve([txin.outpoint for txin in new_tx.inputs]):
            return await self._sign_and_submit(new_tx, prevouts, fee)

    async def _replace_with_more_inputs(
        self, prevouts: Sequence[TxOut], change_index: int
    ) -> Receipt:
        """Replace a payment by one with more inputs, and with its change at `change_index`."""
        old_tx = self.tx
        own_script = self.account.script
        # BIP 125 allows no new input that is unconfirmed.
        spare_coins = self._list_spare_coins()
        before = old_tx.outputs[:change_index]
        after = old_tx.outputs[change_index + 1 :]
        for count in range(1, len(spare_coins) + 1):
            all_prevouts = (*prevouts, *(coin.output for coin in spare_coins[:count]))
            new_inputs = (
                TxIn(coin.outpoint, witness=old_tx.inputs[0].witness)
                for coin in spare_coins[:count]
            )
            new_tx = replace(old_tx, inputs=(*old_tx.inputs, *new_inputs))
            vsize = replace(new_tx, outputs=(*before, TxOut(Sats(0), own_script), *after)).vsize
            fee = max(self.rate * vsize, self.entry.fee + INCREMENT * vsize)
            change_sats = (
                sum(out.sats for out in all_prevouts)
                - sum(out.sats for out in before + after)
                - fee
            )
            if change_sats >= script.dust_limit(own_script):
                self._check_fee(fee, vsize)
                unsigned_inputs = tuple(replace(txin, witness=()) for txin in new_tx.inputs)
                new_tx = replace(
                    old_tx,
                    inputs=unsigned_inputs,
                    outputs=(*before, TxOut(Sats(change_sats), own_script), *after),
                )
                with self.session.outbox.reserve([txin.outpoint for txin in unsigned_inputs]):
                    return await self._sign_and_submit(new_tx, all_prevouts, fee)
        raise InsufficientFunds(
            f"{old_tx.txid} has too little change for {self.rate} sat/vB, even with the wallet's "
            f"{len(spare_coins)} other confirmed coins without tokens",
            hint="add confirmed sats to the wallet, or ask the receiver to raise the fee",
        )

    async def _sign_and_submit(self, new_tx: Tx, prevouts: Sequence[TxOut], fee: int) -> Receipt:
        quorum_inputs = self._find_quorum_inputs(prevouts[: len(self.tx.inputs)])
        for index in range(len(new_tx.inputs)):
            if index not in quorum_inputs:
                new_tx = self.account.sign(new_tx, prevouts, index)
        if quorum_inputs:
            request = await self._rebuild_signing_request(new_tx, quorum_inputs)
        else:
            verify_inputs(new_tx, prevouts)
            request = encode_signed_request(new_tx)
        scripts = (self.account.script,)
        job = Outgoing(OPERATION_NAME, request, fee, accounts=scripts, intent=self.intent)
        return await self.session.submit(job)

    async def _rebuild_signing_request(self, new_tx: Tx, quorum_inputs: Collection[int]) -> bytes:
        """Return the stored signing request, with the replacement in it."""
        record = self.session.outbox.get(self.tx.txid)
        if record is None or not record.request:
            raise InvalidInput(
                f"the signing request of {self.tx.txid} is not stored here",
                hint="raise the fee with a child transaction, "
                "or on the machine that made this transaction",
            )
        old_request = SigningRequest.parse(record.request)
        unsigned_tx = replace(
            new_tx, inputs=tuple(replace(txin, witness=()) for txin in new_tx.inputs)
        )
        psbt = replace(Psbt.parse(old_request.psbt), tx=unsigned_tx)
        for index, txin in enumerate(new_tx.inputs):
            if index not in quorum_inputs:
                psbt = psbt.with_input(index, final_script_witness=txin.witness)
        return await self.session.renewed(replace(old_request, psbt=psbt.serialize()).serialize())

    async def _fetch_prevouts(self) -> tuple[TxOut, ...]:
        """Return the spent outputs. Raises `InvalidInput` if another wallet must sign again."""
        prevouts = []
        for txin in self.tx.inputs:
            parent = await self.session.ledger.fetch_transaction(txin.outpoint.txid)
            prevouts.append(parent.outputs[txin.outpoint.vout])
        quorum_inputs = self._find_quorum_inputs(prevouts)
        for index, output in enumerate(prevouts):
            if index not in quorum_inputs and output.script != self.account.script:
                raise InvalidInput(
                    f"input {index} of {self.tx.txid} does not belong to wallet "
                    f"{self.account.name!r}",
                    hint=SPEND_GUARDED_OUTPUT_HINT
                    if quorum_inputs and not self.own_outputs
                    else "raise the fee with a child transaction (CPFP) instead",
                )
        return tuple(prevouts)

    def _find_quorum_inputs(self, prevouts: Sequence[TxOut]) -> frozenset[int]:
        session = self.session
        return spent_by_quorum(self.tx, prevouts, session.ledger.record, session.network)

    def _get_change_index(self) -> int:
        change_indexes = _find_change_indexes(self.tx, self.account.script)
        if not change_indexes:
            raise InvalidInput(
                f"{self.tx.txid} has no change of wallet {self.account.name!r} to take a fee from",
                hint="raise the fee with a child transaction (CPFP) instead"
                if self.own_outputs
                else "ask the receiver to raise the fee with a child transaction (CPFP)",
            )
        return change_indexes[-1]


def _find_change_indexes(tx: Tx, own_script: bytes) -> list[int]:
    """Return the indexes of the outputs to `own_script` that the spell does not list."""
    spell = spells.parse(tx)
    first_unlisted = 0 if spell is None else len(spell.outs)
    outputs = enumerate(tx.outputs)
    return [
        index
        for index, output in outputs
        if index >= first_unlisted and output.script == own_script
    ]
