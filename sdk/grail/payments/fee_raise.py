"""Raises the fee of an unconfirmed transaction, by a child or by a replacement.

A child sends the wallet's own output back to the wallet, with any tokens on it, and pays the fee
for both transactions (CPFP). A child is preferred, because the first transaction stays as it is.

A replacement is the same transaction with a smaller change output (BIP 125). The operators sign it
without a new vote, because their vote does not cover that amount (threat G9). Transactions that
spend outputs of the replaced transaction become invalid. If a payment of only sats has too little
change, its replacement spends more of the wallet's confirmed coins.
"""

from __future__ import annotations

import warnings
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from grail.bitcoin import script
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx, TxIn, verify_inputs
from grail.calls.user_warnings import PrivacyWarning, warn
from grail.display import amount
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Payment
from grail.draft.fee_limit import ANY_USUAL, SMALL_FEE, FeeLimit
from grail.errors import InsufficientFunds, InvalidInput
from grail.node.node import MempoolEntry
from grail.payments import coin_selection, hints
from grail.payments.ancestor_fees import size_and_fees
from grail.payments.block_state import charms_at
from grail.payments.operation import intent_of
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing, request_of
from grail.payments.recovery import resume
from grail.payments.send import lock_key
from grail.payments.session import Session
from grail.payments.status import CONFLICTED, DROPPED, REPLACED, WAITING
from grail.protocol.charms import spell as spells
from grail.protocol.charms.anchor import spent_by_quorum
from grail.protocol.charms.app import NFT, Contract
from grail.protocol.requests.evidence import SigningRequest
from grail.types import OutPoint, Sats, Txid, TxOut
from grail.wallet.account import Account
from grail.wallet.coins import Coin, plain

WHAT = hints.FEE_RAISE

INCREMENT = 1
"""A replacement pays at least this many sat/vB more than the replaced transaction (BIP 125)."""

BUILD_ON_IT = (
    "spend its guarded output first, by a use of the same app or a peg-out. Then this call raises "
    "the fee of both transactions"
)

LINKS = (
    "{txid} is a private call, but its output is too small for this fee, so the raise also spends "
    "an earlier coin of this wallet. Everybody can see that both have one owner: ask for a lower "
    "rate, or wait. Next time, give the call itself a fee_rate="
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
    intent = intent_of(WHAT, [bytes(txid), rate, by], once)
    await lock_key(session, account.script, intent)
    if receipt := await resume(session, account.script, intent):
        return receipt
    bump = await _FeeBump.of(session, account, txid, rate)
    if by != "replacement" and not bump.mine and (later := _own_descendant(session, account, txid)):
        bump = await _FeeBump.of(session, account, later, rate)  # its child pays for both
    bump = replace(bump, fee_limit=fee_limit, intent=intent)
    if by == "child" or (by is None and bump.mine):
        return await bump.child()
    return await bump.replacement()


def _own_descendant(session: Session, account: Account, txid: Txid) -> Txid | None:
    """Return the nearest unconfirmed descendant of a transaction that pays to this wallet."""
    ledger = session.ledger
    lineages = {
        coin.outpoint.txid: ledger.unconfirmed_below([coin.outpoint])
        for coin in ledger.coins(account.script)
        if coin.height is None
    }
    descendants = [own for own, ancestors in lineages.items() if txid in ancestors]
    return min(descendants, key=lambda own: len(lineages[own]), default=None)


def newest_use(session: Session, account: Account, app: Contract) -> Txid:
    """Return the newest unconfirmed transaction that uses the app and pays to this wallet.

    A child of that transaction also raises the fee of all earlier uses. Raises `InvalidInput` if
    there is none.
    """
    ledger, show = session.ledger, session.labels.show
    waiting = ledger.unconfirmed_below(coin.outpoint for coin in ledger.holders(app.nft))
    mine = waiting & {coin.outpoint.txid for coin in ledger.coins(account.script)}
    if not mine:
        raise InvalidInput(
            f"{len(waiting)} uses of {show(app.token)} wait for a block, and none of them has an "
            f"output to wallet {account.name!r}",
            hint="use the app yourself: your call also pays for the earlier uses, as far as "
            "fee_limit= allows"
            if waiting
            else "",
        )
    return max(mine, key=lambda txid: len(ledger.unconfirmed_below([OutPoint(txid, 0)])))


@dataclass(frozen=True)
class _FeeBump:
    """An unconfirmed transaction whose fee is raised, and its outputs that the wallet owns."""

    session: Session
    account: Account
    tx: Tx
    entry: MempoolEntry
    mine: Sequence[Coin]
    rate: int
    fee_limit: FeeLimit = ANY_USUAL
    intent: bytes = b""

    @classmethod
    async def of(cls, session: Session, account: Account, txid: Txid, rate: int) -> _FeeBump:
        """Look up an unconfirmed transaction. Raises `InvalidInput` or `Superseded`."""
        if not 1 <= rate <= session.configuration.max_fee_rate:
            raise InvalidInput(
                f"fee rate of {rate} sat/vB, expected 1 to {session.configuration.max_fee_rate}"
            )
        fate = await session.fate(txid)
        fate.check()
        if fate.state == DROPPED:
            return cls._dropped(session, account, txid, rate)
        if fate.state != WAITING:
            why = dict.fromkeys((CONFLICTED, REPLACED), f"{fate.by} took its place")
            said = why.get(fate.state, "it is in a block already")
            raise InvalidInput(f"the fee of {txid} cannot be raised: {said}", hint=fate.why)
        mine = [c for c in session.ledger.coins(account.script) if c.outpoint.txid == txid]
        tx = await session.ledger.transaction(txid)
        return cls(session, account, tx, await cls._weighed(session, tx), mine, rate)

    @staticmethod
    async def _weighed(session: Session, tx: Tx) -> MempoolEntry:
        """Return a transaction's size and fee, both alone and with its unconfirmed ancestors."""
        vsize, fee = await size_and_fees(session.ledger, [tx.txid])
        ancestors = session.ledger.unconfirmed_ancestors(tx)
        above, fees = await size_and_fees(session.ledger, ancestors)
        entry = await session.node.getmempoolentry(tx.txid)
        return replace(
            entry,
            vsize=vsize,
            fee=Sats(fee),
            ancestor_vsize=above + vsize,
            ancestor_fees=Sats(fees + fee),
        )

    @classmethod
    def _dropped(cls, session: Session, account: Account, txid: Txid, rate: int) -> _FeeBump:
        """Look up a transaction that the node dropped. It is sent again together with its child.

        The child can spend only the change output, because the wallet does not know which tokens
        the other outputs hold. Raises `InvalidInput`.
        """
        sent = session.outbox.get(txid)
        if sent is None:
            raise InvalidInput(
                f"the fee of {txid} cannot be raised: the node dropped it",
                hint="ask the sender to raise the fee: only the sender still has the transaction",
            )
        above = session.outbox.dropped_parents(session.ledger, sent.tx)
        if above:
            raise InvalidInput(
                f"the fee of {txid} cannot be raised: its parent {above[0].txid} was dropped by "
                "the node too",
                hint="raise the fee of the parent first",
            )
        mine = [
            Coin(sent.tx.outpoint(index), sent.tx.outputs[index])
            for index in _past_the_spell(sent.tx, account.script)
        ]
        # Another dropped payment may spend the change. A child that spends it too would make that
        # payment invalid.
        held = session.outbox.held_for_resend(session.ledger)
        free = [coin for coin in mine if coin.outpoint not in held]
        if mine and not free:
            raise InvalidInput(
                f"the fee of {txid} cannot be raised: another dropped transaction spends its "
                "change",
                hint="wait: both transactions are sent again when the mempool has room",
            )
        size, fee = sent.tx.vsize, Sats(sent.fee)
        entry = MempoolEntry(txid, size, fee, 1, 1, (), (), size, fee)
        return cls(session, account, sent.tx, entry, free, rate)

    def _check(self, fee: int, vsize: int) -> None:
        """Raise `InvalidInput` for a fee above the user's own limit.

        Without such a limit, a fee is refused if it is above both `SMALL_FEE` and the amount that
        the transaction pays to others. Other unusual fees give a warning, because people mistake
        the rate for the whole fee.
        """
        paid = self._paid_to_others()
        if self.fee_limit.most is not None:
            self.fee_limit.check(fee, vsize)
        elif paid is not None and fee > max(paid, SMALL_FEE):
            raise InvalidInput(
                f"raising the fee to {self.rate} sat/vB would cost {amount(fee)}, and "
                f"{self.tx.txid} pays {amount(paid)}",
                hint=f"the rate is for each of {vsize:,} bytes: ask for a lower rate, or allow "
                f"this fee with fee_limit={fee} or --fee-limit",
            )
        elif not self.fee_limit.allows(fee, vsize):
            warnings.warn(
                f"this raise costs {amount(fee)}: the rate of {self.rate} is for each of {vsize:,} "
                "bytes. fee_limit= or --fee-limit sets the maximum cost",
                stacklevel=2,
            )

    def _paid_to_others(self) -> int | None:
        """Return the sats that the transaction pays to others; None if 0, or if it moves tokens."""
        if spells.parse(self.tx) is not None:
            return None
        return sum(out.sats for out in self.tx.outputs if out.script != self.account.script) or None

    def _list_spare_coins(self) -> list[Coin]:
        """Return the confirmed coins without tokens that no other payment needs."""
        coins = self.session.purse(self.account.script).coins
        free = coin_selection.exclude_at_risk(self.session, coins)
        return plain(coin for coin in free if coin.height is not None)

    # ---- by a child

    async def child(self) -> Receipt:
        """Send one of the transaction's outputs back to the wallet, and pay the fee for both."""
        if not self.mine:
            raise InvalidInput(
                f"no output of {self.tx.txid} belongs to wallet {self.account.name!r}",
                hint="raise the fee from a wallet that received one of its outputs",
            )
        bare = plain(self.mine)
        first = bare[0] if bare else max(self.mine, key=lambda coin: coin.sats)
        paid = await self._paid()
        if paid >= self.rate:
            raise InvalidInput(
                f"{self.tx.txid} already pays {paid:.1f} sat/vB with its unconfirmed parents and "
                f"children, and you asked for {self.rate}",
                hint="ask for a higher rate",
            )
        # Add only confirmed coins, because another unconfirmed parent would need a fee of its own.
        spare = self._list_spare_coins()
        for count in range(len(spare) + 1):
            built = self._child(first, spare[:count])
            if built is not None:
                self._check(built.fee, self.entry.ancestor_vsize + built.vsize)
                if count and (private := self._private_ancestor()):
                    warn(PrivacyWarning(LINKS.format(txid=private)))
                hints.note_dropped(self.session, self.account.script, built)
                most = FeeLimit(built.fee)
                return await self.session.complete(
                    WHAT, built, self.account, fee_limit=most, intent=self.intent
                )
        raise InsufficientFunds(
            f"the wallet's {len(spare)} confirmed coins without tokens and its output of "
            f"{amount(first.sats)} do not pay {self.rate} sat/vB for {self.entry.ancestor_vsize} "
            "vB and for the child transaction",
            hint="add sats to the wallet, or ask for a lower rate",
        )

    def _private_ancestor(self) -> Txid | None:
        """Return this transaction or an unconfirmed ancestor, if it is the wallet's private call.

        Such a call pays the wallet, and spends only coins with an app's state.
        """
        session, own = self.session, self.account.script
        ancestors = map(session.ledger.ever_seen, session.ledger.unconfirmed_ancestors(self.tx))
        for tx in (self.tx, *ancestors):
            if tx is not None and any(out.script == own for out in tx.outputs):
                spent = (charms_at(session, txin.outpoint) for txin in tx.inputs)
                if all(any(app.tag == NFT for app in charms) for charms in spent):
                    return tx.txid
        return None

    def _child(self, first: Coin, extra: Sequence[Coin]) -> Assembled | None:
        """Return the child that spends these coins, or None if they do not cover its fee."""
        own = self.account.script
        trial = self._spending(first, extra, script.dust_limit(own))
        wanted = self.rate * (self.entry.ancestor_vsize + trial.vsize) - self.entry.ancestor_fees
        fee = max(wanted, self.session.rate * trial.vsize)
        left = script.dust_limit(own) + trial.fee - fee
        return self._spending(first, extra, left) if left >= script.dust_limit(own) else None

    def _spending(self, first: Coin, extra: Sequence[Coin], change: int) -> Assembled:
        draft = Draft(self.session.context())
        draft.spend(first, *extra)
        if first.charms:
            draft.keep_rest(self.account.script, first.sats)
        draft.change = Payment(self.account.script, change)
        return draft.assemble()

    async def _paid(self) -> float:
        """Return the fee rate by which miners select the transaction.

        This is the highest ancestor fee rate of the transaction and its descendants.
        """
        best = self.entry.ancestor_fees / self.entry.ancestor_vsize
        queue, seen = [self.tx.txid], set[Txid]()
        while queue:
            for child in self.session.ledger.children(queue.pop()):
                if child not in seen:
                    seen.add(child)
                    queue.append(child)
                    entry = await self.session.node.getmempoolentry(child)
                    best = max(best, entry.ancestor_fees / entry.ancestor_vsize)
        return best

    # ---- by a replacement

    async def replacement(self) -> Receipt:
        """Replace the transaction by the same one with less change, and sign it again."""
        session, old = self.session, self.tx
        children = set(session.ledger.children(old.txid)) | session.outbox.children(old.txid)
        if children:
            raise InvalidInput(
                f"{len(children)} transactions spend outputs of {old.txid}: a replacement would "
                "undo them",
                hint="raise the fee by a child transaction instead",
            )
        prevouts = await self._prevouts()
        fee = self.rate * self.entry.vsize
        if fee <= self.entry.fee:
            raise InvalidInput(
                f"{old.txid} pays {amount(self.entry.fee)} for {self.entry.vsize} vB already",
                hint="ask for a higher rate",
            )
        fee = max(fee, self.entry.fee + INCREMENT * self.entry.vsize)
        own = _past_the_spell(old, self.account.script)
        left = (old.outputs[own[-1]].sats if own else 0) - (fee - self.entry.fee)
        is_plain = spells.parse(old) is None and not self._quorum_inputs(prevouts)
        if left < script.dust_limit(self.account.script) and is_plain:
            return await self._with_more_coins(prevouts, own[-1] if own else len(old.outputs))
        index = self._change()
        if left < script.dust_limit(self.account.script):
            raise InsufficientFunds(
                f"the change of {amount(old.outputs[index].sats)} does not pay "
                f"{fee - self.entry.fee:,} more sats of fee",
                hint="raise the fee by a child transaction instead",
            )
        self._check(fee, self.entry.vsize)
        outputs = list(old.outputs)
        outputs[index] = TxOut(Sats(left), self.account.script)
        bare = tuple(replace(txin, witness=()) for txin in old.inputs)
        made = replace(old, inputs=bare, outputs=tuple(outputs))
        with session.outbox.reserve([txin.outpoint for txin in made.inputs]):
            return await self._signed(made, prevouts, fee)

    async def _with_more_coins(self, prevouts: Sequence[TxOut], change: int) -> Receipt:
        """Replace a payment by one with more inputs, whose output `change` takes the rest."""
        old, own = self.tx, self.account.script
        # BIP 125 allows no new input that is unconfirmed.
        spare = self._list_spare_coins()
        before, after = old.outputs[:change], old.outputs[change + 1 :]
        for count in range(1, len(spare) + 1):
            spent = (*prevouts, *(coin.output for coin in spare[:count]))
            added = (TxIn(coin.outpoint, witness=old.inputs[0].witness) for coin in spare[:count])
            made = replace(old, inputs=(*old.inputs, *added))
            vsize = replace(made, outputs=(*before, TxOut(Sats(0), own), *after)).vsize
            fee = max(self.rate * vsize, self.entry.fee + INCREMENT * vsize)
            left = sum(out.sats for out in spent) - sum(out.sats for out in before + after) - fee
            if left >= script.dust_limit(own):
                self._check(fee, vsize)
                bare = tuple(replace(txin, witness=()) for txin in made.inputs)
                made = replace(old, inputs=bare, outputs=(*before, TxOut(Sats(left), own), *after))
                with self.session.outbox.reserve([txin.outpoint for txin in bare]):
                    return await self._signed(made, spent, fee)
        raise InsufficientFunds(
            f"{old.txid} has too little change for {self.rate} sat/vB, even with the wallet's "
            f"{len(spare)} other confirmed coins without tokens",
            hint="add confirmed sats to the wallet, or ask the receiver to raise the fee",
        )

    async def _signed(self, made: Tx, prevouts: Sequence[TxOut], fee: int) -> Receipt:
        quorum = self._quorum_inputs(prevouts[: len(self.tx.inputs)])
        for index in range(len(made.inputs)):
            if index not in quorum:
                made = self.account.sign(made, prevouts, index)
        if quorum:
            request = await self._request(made, quorum)
        else:
            verify_inputs(made, prevouts)
            request = request_of(made)
        scripts = (self.account.script,)
        job = Outgoing(WHAT, request, fee, accounts=scripts, intent=self.intent)
        return await self.session.submit(job)

    async def _request(self, made: Tx, quorum: Collection[int]) -> bytes:
        """Return the stored signing request, with the replacement in it."""
        sent = self.session.outbox.get(self.tx.txid)
        if sent is None or not sent.request:
            raise InvalidInput(
                f"the signing request of {self.tx.txid} is not stored here",
                hint="raise the fee by a child, or on the machine that made the transaction",
            )
        before = SigningRequest.parse(sent.request)
        bare = replace(made, inputs=tuple(replace(txin, witness=()) for txin in made.inputs))
        psbt = replace(Psbt.parse(before.psbt), tx=bare)
        for index, txin in enumerate(made.inputs):
            if index not in quorum:
                psbt = psbt.with_input(index, final_script_witness=txin.witness)
        return await self.session.renewed(replace(before, psbt=psbt.serialize()).serialize())

    async def _prevouts(self) -> tuple[TxOut, ...]:
        """Return the spent outputs. Raises `InvalidInput` if another wallet must sign again."""
        found = []
        for txin in self.tx.inputs:
            parent = await self.session.ledger.transaction(txin.outpoint.txid)
            found.append(parent.outputs[txin.outpoint.vout])
        quorum = self._quorum_inputs(found)
        for index, output in enumerate(found):
            if index not in quorum and output.script != self.account.script:
                raise InvalidInput(
                    f"input {index} of {self.tx.txid} does not belong to wallet "
                    f"{self.account.name!r}",
                    hint=BUILD_ON_IT
                    if quorum and not self.mine
                    else "raise the fee by a child transaction instead",
                )
        return tuple(found)

    def _quorum_inputs(self, prevouts: Sequence[TxOut]) -> frozenset[int]:
        session = self.session
        return spent_by_quorum(self.tx, prevouts, session.ledger.record, session.network)

    def _change(self) -> int:
        own = _past_the_spell(self.tx, self.account.script)
        if not own:
            raise InvalidInput(
                f"{self.tx.txid} has no change of wallet {self.account.name!r} to take a fee from",
                hint="raise the fee by a child transaction instead"
                if self.mine
                else "ask the receiver to raise the fee by a child transaction",
            )
        return own[-1]


def _past_the_spell(tx: Tx, own: bytes) -> list[int]:
    """Return the indexes of outputs to `own` that the spell (the token data) does not list."""
    spell = spells.parse(tx)
    first = 0 if spell is None else len(spell.outs)
    outputs = enumerate(tx.outputs)
    return [index for index, output in outputs if index >= first and output.script == own]
