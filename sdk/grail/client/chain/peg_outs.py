"""Sends a peg-out, in as many transactions as it needs. Each takes a turn at the vault.

Each part is a payment with its own intent. The call's record has its total, which "max" could not
tell again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

from grail.apps.zkbtc.peg_in import SETTLE
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.apps.zkbtc.peg_out_parts import (
    check_peg_out_worth,
    check_total_fee,
    draft_parts,
    make_psbt_size_error,
    size_next_part,
    verify_advised_minimum,
)
from grail.client.chain.max_amount.earlier_amount import find_earlier_amount
from grail.client.chain.max_amount.whole_balance import FixedAmount, WholeBalance, resolve_amount
from grail.client.results.peg_out_results import PegOutPreview, PegOutReceipt
from grail.display import format_amount
from grail.draft.assembled import Act, Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import InsufficientFunds, InvalidInput
from grail.node import cluster_limits
from grail.payments import hints, recovery
from grail.payments.call_kinds import PEG_OUTS
from grail.payments.coin_selection import find_earlier_attempts
from grail.payments.multipart.old_peg_outs import drop_old_total, read_old_peg_out
from grail.payments.multipart.peg_out_terms import PEG_OUT, PegOutTerms, count_burned
from grail.payments.multipart.progress import list_progress
from grail.payments.multipart.records import MultipartRecord
from grail.payments.multipart.sending import PartSender, open_parts
from grail.payments.operation import Operation
from grail.payments.receipt import Receipt
from grail.payments.send import Payer, send
from grail.payments.session import Session
from grail.runtime.web_wording import add_web_wording
from grail.storage.store import BLOCK_TIME_FILE
from grail.wallet.account import WatchOnlyAccount
from grail.wallet.coins import Coin

DEFAULT_PATIENCE = 3_600.0
"""Seconds that each transaction waits for a block, on a network that the user does not mine."""

BRANCH_DEPTH = 8
"""The length at which a chain of unconfirmed peg-outs divides its vault coin into two.

Operators limit a transaction's ancestors to 24, so two branches let 40 peg-outs into one block.
"""

_FINISH_FIRST_HINT = add_web_wording(
    "nothing was paid now. Run wallet.retry(), or `grail retry`: it sends only the rest. "
    "To drop the rest, run wallet.give_up(), or `grail give-up`",
    web="nothing was paid now. Use Retry under Pending calls (POST retry): it sends only the rest. "
    "To drop the rest, use Cancel under Pending calls (POST cancel)",
)


async def preview_peg_out(
    wallet: Payer, units: int | str, pay_to: bytes, fee_rate: int | None
) -> PegOutPreview:
    """Return what a peg-out would do now. Raises the errors of its drafts."""
    return PegOutPreview.from_drafts(*await draft_peg_outs(wallet, units, pay_to, fee_rate))


async def draft_peg_outs(
    wallet: Payer,
    units: int | str,
    pay_to: bytes,
    fee_rate: int | None,
    fee_limit: FeeLimit | None = None,
) -> tuple[int, list[Assembled]]:
    """Return the units that a peg-out would burn now, and its transactions.

    With a `fee_limit`, this also checks their fee as the call does.
    """
    session = wallet.session
    await session.refresh()
    burn = (await resolve_amount(wallet, units, session.zkbtc.token, b"")).measure()
    funding = session.purse(wallet.account.script, fee_rate=fee_rate)
    with _explain_errors(session, funding, burn, pay_to):
        parts = _draft_all(session, funding, burn, pay_to)
        if fee_limit is not None:
            check_total_fee(parts, burn, fee_limit.most)
    return burn, parts


@contextmanager
def _explain_errors(session: Session, funding: Purse, burn: int, pay_to: bytes) -> Iterator[None]:
    """Give a small peg-out a minimum that works, and tell a robbed vault from a busy one."""
    app = session.apps.zkbtc
    try:
        with verify_advised_minimum(
            session.context(), app, session.list_vault_coins(), funding, pay_to
        ):
            yield
    except InsufficientFunds as exc:
        coins = session.ledger.list_coins_at_scripts(
            session.ledger.record.guarded(session.zkbtc, session.network)
        )
        backing = sum(coin.sats for coin in coins if not coin.charms)
        balance = sum(coin.units(session.zkbtc.token) for coin in funding.coins)
        if not backing < burn <= balance:
            raise
        raise InsufficientFunds(
            f"the vault has only {format_amount(backing)} for {format_amount(burn, 'zkBTC')}: "
            "a theft has taken "
            "bitcoin that backed zkBTC",
            hint=f"peg out {format_amount(backing, 'zkBTC')} instead"
            if backing
            else "keep the zkBTC: it can be pegged out only if new deposits fill the vault",
        ).with_code("vault_short", maximum=backing) from exc


def _draft_all(session: Session, funding: Purse, burn: int, pay_to: bytes) -> list[Assembled]:
    parts = draft_parts(
        session.context(),
        session.apps.zkbtc,
        session.list_vault_coins(),
        funding,
        burn=burn,
        pay_to=pay_to,
    )
    return [*parts]


async def send_peg_out(
    wallet: Payer,
    terms: PegOutTerms,
    patience: float | None,
    retried: MultipartRecord | None = None,
) -> Receipt:
    """Send all parts that an earlier, interrupted call has not paid."""
    session = wallet.session
    intent = terms.make_intent(0)
    if terms.once is not None and retried is None and not wallet.is_dry_run:
        await _migrate_keyed_peg_out(wallet, intent)
    count_units = partial(count_burned, session)
    async with open_parts(wallet, intent, retried=retried, count_units=count_units) as parts:
        if parts.record is not None:
            parts.update(arguments=terms.encode())
        elif not wallet.is_dry_run:
            drop_old_total(session, wallet.account.script, intent)
        return await _PegOutCall(wallet, terms, patience, parts).send()


async def _migrate_keyed_peg_out(wallet: Payer, intent: bytes) -> None:
    """Let a repeat with a key continue a peg-out of 0.15.0, even if its records are closed."""
    session = wallet.session
    first = session.outbox.get_by_key(wallet.account.script, intent)
    if first is not None and first.intent == intent:
        await session.refresh()
        if (record := read_old_peg_out(session, first)) is not None:
            session.outbox.multipart.save(record)


@dataclass
class _PegOutCall:
    """One run of a peg-out. `_receipts` has those of the parts so far."""

    wallet: Payer
    terms: PegOutTerms
    patience: float | None
    parts: PartSender
    _receipts: list[Receipt] = field(default_factory=list)

    @property
    def _session(self) -> Session:
        return self.wallet.session

    async def send(self) -> Receipt:
        receipts = self._receipts
        while not receipts or await self._has_next_part():
            receipts.append(await self.parts.find_receipt(len(receipts)) or await self._send_part())
        if (record := self.parts.record) is not None and (unheld := self._count_remaining()):
            self.parts.update(total=record.total - unheld)  # "max" finds fewer units than at first
        if len(receipts) == 1:
            return receipts[0]
        session = self._session
        txs = [await session.fetch_transaction(receipt.txid) for receipt in receipts]
        return PegOutReceipt.from_parts(receipts, sum(count_burned(session, tx) for tx in txs))

    async def _has_next_part(self) -> bool:
        index = len(self._receipts)
        if self.parts.record is None:  # an earlier call may have sent all parts
            return self._receipts[0].earlier and self._has_attempt(index)
        await self._session.refresh()
        progress = self.parts.progress
        if index in progress.paid_parts:
            return True
        if not self._count_remaining():
            return False
        is_number = isinstance(self.terms.units, int)
        return is_number or self._has_attempt(index) or self._count_held() > 0

    def _count_remaining(self) -> int:
        """Return the units for the next parts.

        If an earlier part has just lost to another transaction, its units stay with its own index.
        """
        progress = self.parts.progress
        txids = {receipt.txid for receipt in self._receipts}
        lost_units = sum(
            attempt.units
            for attempt in progress.record.attempts
            if attempt.txid in txids and attempt.index not in progress.paid_parts
        )
        return max(progress.open - lost_units, 0)

    def _has_attempt(self, index: int) -> bool:
        """Whether a stored transaction would make this part a repeat."""
        session = self._session
        _, key = self.terms.identify_part(index)
        intent = self.terms.make_intent(index)
        for job in recovery.list_retryable(session, self.wallet.account.script, key):
            if job.intent == intent:
                depth = session.outbox.get_status(job, session.ledger).depth
                if key is not None or depth <= hints.REPEAT_BLOCKS:
                    return True
        return False

    def _count_held(self) -> int:
        coins = self._session.list_held_coins(self.wallet.account.script)
        return sum(coin.units(self._session.zkbtc.token) for coin in coins)

    # ---- one part

    async def _send_part(self) -> Receipt:
        session, terms, parts = self._session, self.terms, self.parts
        index = len(self._receipts)
        identity, key = terms.identify_part(index)
        intent = terms.make_intent(index)
        token = session.zkbtc.token
        size = await self._resolve_amount(intent)
        # Each attempt drafts the part again. `begin_parts` needs the amounts of the last one.
        remaining = burn = 0

        def build(funding: Purse) -> Assembled:
            nonlocal remaining, burn
            vault = session.list_vault_coins()
            remaining = size.measure()
            is_first = index == 0 and parts.record is None
            if is_first:
                self._check_is_new_payment(remaining)
            else:  # a part never grows, since later parts may be paid already
                earlier = find_earlier_amount(self.wallet, token, intent, with_psbts=False)
                if earlier is not None:  # if nothing remains, this only repeats the earlier part
                    remaining = min(remaining, earlier) if remaining else earlier
            burn = size_next_part(vault, funding, token, remaining)
            with _explain_errors(session, funding, remaining, terms.pay_to):
                part = self._draft_part(vault, funding, burn)
                if is_first and burn < remaining:
                    self._check_all_parts(funding, remaining)
                elif is_first:
                    check_peg_out_worth(remaining, part.fee, terms.fee_limit)
            return part

        def begin_parts(_: Assembled) -> None:
            if index == 0 and burn < remaining and parts.record is None:
                parts.begin(PEG_OUT, PEG_OUT, terms.encode(), remaining, "zkBTC")
                # An earlier attempt of the whole amount may still confirm instead of this part.
                earlier = find_earlier_attempts(session, self.wallet.account.script, intent)
                parts.add_attempts(0, (attempt.job.psbt.tx for attempt in earlier))

        paid_fees = sum(receipt.fee for receipt in self._receipts)
        fee_limit = None if terms.fee_limit is None else max(terms.fee_limit - paid_fees, 0)
        operation = Operation(
            PEG_OUT,
            identity,
            build,
            FeeLimit(fee_limit, size.initial_units if parts.record is None else parts.record.total),
            app=session.zkbtc,
            kind=PEG_OUTS,
            chosen=begin_parts,
            remainder=lambda _: size.describe_remainder(),
            predict_acts=lambda: [Act(session.zkbtc, session.apps.zkbtc, SETTLE)],
        )
        patience = self._choose_patience()
        send_part = partial(send, self.wallet, once=key, patience=patience, fee_rate=terms.fee_rate)
        return await parts.send(index, operation, send_part)

    def _check_is_new_payment(self, units: int) -> None:
        """Raise `InvalidInput` if this is meant to finish a peg-out, which Retry would pay again.

        It then asks for that peg-out's rest, or differs from it only by having a key.
        """
        session, terms = self._session, self.terms
        locked = session.outbox.locks.read_locked_coins()
        for call in list_progress(session, self.wallet.account.script):
            record = call.record
            is_waiting = call.is_partly_paid and call.is_resumable and record.lock not in locked
            if record.kind != PEG_OUT or not is_waiting or record.intent == terms.make_intent(0):
                continue
            earlier = PegOutTerms.decode(record.arguments)
            is_repeat = earlier.units == terms.units and None in (earlier.once, terms.once)
            if earlier.pay_to == terms.pay_to and (is_repeat or units == call.open):
                raise InvalidInput(
                    "not sent: this would be a second payment beside an unfinished peg-out to the "
                    f"same payee ({call.describe()})",
                    hint=_FINISH_FIRST_HINT,
                ).with_code("unfinished_peg_out")

    async def _resolve_amount(self, intent: bytes) -> FixedAmount | WholeBalance:
        """Return what this part and the later ones burn. It is 0 if all were sent before."""
        asked = self.terms.units
        if self.parts.record is not None:
            units = self._count_remaining()
            return FixedAmount(units if isinstance(asked, int) else min(units, self._count_held()))
        if self._receipts:
            return FixedAmount(0)
        return await resolve_amount(self.wallet, asked, self._session.zkbtc.token, intent)

    def _choose_patience(self) -> float:
        if self.patience is not None:
            return self.patience
        session = self._session
        is_mined_by_user = session.mines and session.store.read(BLOCK_TIME_FILE) is None
        return 0 if is_mined_by_user else DEFAULT_PATIENCE

    def _draft_part(self, vault: Sequence[Coin], funding: Purse, burn: int) -> Assembled:
        session = self._session

        def should_divide(coins: Sequence[Coin]) -> bool:
            chain = session.ledger.find_unconfirmed_sources(coin.outpoint for coin in coins)
            # An older node would not relay the branches, and longer chains need none.
            has_long_chains = cluster_limits.uses_clusters(session.configuration.max_unconfirmed)
            return session.node_has_clusters and not has_long_chains and len(chain) == BRANCH_DEPTH

        return draft_peg_out(
            session.context(),
            session.apps.zkbtc,
            vault,
            funding,
            burn=burn,
            pay_to=self.terms.pay_to,
            should_divide=should_divide,
        )

    def _check_all_parts(self, funding: Purse, units: int) -> None:
        """Raise the errors that a later part would, before the first one is paid."""
        session = self._session
        parts = _draft_all(session, funding, units, self.terms.pay_to)
        if isinstance(self.wallet.account, WatchOnlyAccount):
            raise make_psbt_size_error(
                session.list_vault_coins(), funding, session.zkbtc.token, units
            )
        check_total_fee(parts, units, self.terms.fee_limit)
