"""Sends a peg-out, in as many transactions as it needs. Each takes a turn at the vault.

Each part is a payment with its own intent, so a repeat finds the parts that are paid. While a
peg-out of several parts is unfinished, a file has its total, which "max" could not tell again.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from hashlib import sha256

from grail.apps.zkbtc.peg_in import SETTLE
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.apps.zkbtc.peg_out_parts import (
    check_total_fee,
    draft_parts,
    make_psbt_size_error,
    size_next_part,
)
from grail.client.chain.max_amount.earlier_amount import find_earlier_amount
from grail.client.chain.max_amount.whole_balance import FixedAmount, WholeBalance, resolve_amount
from grail.client.results.peg_out_results import PegOutPreview, PegOutReceipt
from grail.display import amount
from grail.draft.assembled import Act, Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import FeeLimit, check_worth
from grail.errors import GrailError
from grail.node import cluster_limits
from grail.payments import hints, recovery
from grail.payments.operation import Operation, make_intent, parse_idempotency_key
from grail.payments.receipt import Receipt
from grail.payments.records import make_damaged_file_error
from grail.payments.send import Payer, send
from grail.payments.session import Session
from grail.storage.store import BLOCK_TIME_FILE, UNFINISHED
from grail.wallet.account import WatchOnlyAccount
from grail.wallet.coins import Coin

OPERATION_NAME = "peg-out"

DEFAULT_PATIENCE = 3_600.0
"""Seconds that each transaction waits for a block, on a network that the user does not mine."""

BRANCH_DEPTH = 8
"""The length at which a chain of unconfirmed peg-outs divides its vault coin into two.

Operators limit a transaction's ancestors to 24, so two branches let 40 peg-outs into one block.
"""


async def preview_peg_out(
    wallet: Payer, units: int | str, pay_to: bytes, fee_rate: int | None
) -> PegOutPreview:
    """Return what a peg-out would do now. Raises the errors of its drafts."""
    return PegOutPreview.from_drafts(*await draft_peg_outs(wallet, units, pay_to, fee_rate))


async def draft_peg_outs(
    wallet: Payer, units: int | str, pay_to: bytes, fee_rate: int | None
) -> tuple[int, list[Assembled]]:
    """Return the units that a peg-out would burn now, and its transactions."""
    session = wallet.session
    await session.refresh()
    burn = (await resolve_amount(wallet, units, session.zkbtc.token, b"")).measure()
    funding = session.purse(wallet.account.script, fee_rate=fee_rate)
    return burn, _draft_all(session, funding, burn, pay_to)


def _draft_all(session: Session, funding: Purse, burn: int, pay_to: bytes) -> list[Assembled]:
    parts = draft_parts(
        session.context(), session.apps.zkbtc, session.vault(), funding, burn=burn, pay_to=pay_to
    )
    return [*parts]


@dataclass
class PegOutCall:
    """One call of `wallet.peg_out`. `units` is a number, or "max"."""

    wallet: Payer
    units: int | str
    pay_to: bytes
    fee_rate: int | None
    fee_limit: int | None
    once: str | None
    patience: float | None
    _parts: list[Receipt] = field(default_factory=list)
    _total: int | None = None
    """The units of all parts, while a peg-out of several is unfinished.

    It is None before the first part is drafted, if one part suffices, and in the repeat of a
    peg-out that an earlier call has finished.
    """
    _burned: int = 0

    @property
    def _session(self) -> Session:
        return self.wallet.session

    async def send(self) -> Receipt:
        """Send all parts that an earlier, interrupted call has not paid."""
        await self._session.refresh()  # the queue for the vault needs the roster
        self._read_total()
        try:
            while not self._parts or await self._has_next_part():
                self._parts.append(await self._send_part())
                if self._total is not None:
                    self._burned += await self._count_burned(self._parts[-1])
        except GrailError as error:
            if self._total is not None and self._parts:
                self._add_progress(error, self._total)
            raise
        if self._total is not None:
            self._session.store.remove(self._total_file)
        return self._parts[0] if len(self._parts) == 1 else PegOutReceipt.from_parts(self._parts)

    def _add_progress(self, error: GrailError, total: int) -> None:
        progress = f"{self._burned:,} of {amount(total, 'zkBTC')} are pegged out"
        error.args = (f"{error} ({progress})", *error.args[1:])
        error.details = {**error.details, "unsent_units": str(total - self._burned)}
        repeat_hint = "the same call again pegs out the rest, and nothing twice"
        error.hint = f"{error.hint}; {repeat_hint}" if error.hint else repeat_hint

    # ---- what earlier calls have done

    def _identify_part(self, index: int) -> tuple[Sequence[object], str | None]:
        """Return a part's identity and its idempotency key. The first has those of the call."""
        if index == 0:
            return [self.units, self.pay_to], self.once
        key = None
        if self.once is not None:
            key = f"{sha256(parse_idempotency_key(self.once).encode()).hexdigest()}-{index}"
        return [self.units, self.pay_to, index], key

    def _make_intent(self, index: int) -> bytes:
        return make_intent(OPERATION_NAME, *self._identify_part(index))

    @property
    def _total_file(self) -> str:
        call_hash = sha256(self.wallet.account.script + self._make_intent(0))
        return f"{UNFINISHED}/{call_hash.hexdigest()}.total"

    def _read_total(self) -> None:
        store = self._session.store
        if (raw := store.read(self._total_file)) is None:
            return
        if not self._has_attempt(0):  # the file is from a call that has ended in another way
            store.remove(self._total_file)
        elif raw.isdigit():
            self._total = int(raw)
        else:
            raise make_damaged_file_error(store.shown(self._total_file), "expected a number")

    def _has_attempt(self, index: int) -> bool:
        """Whether a stored transaction would make this part a repeat."""
        session = self._session
        _, key = self._identify_part(index)
        intent = self._make_intent(index)
        for job in recovery.list_retryable(session, self.wallet.account.script, key):
            if job.intent == intent:
                depth = session.outbox.status(job, session.ledger).depth
                if key is not None or depth <= hints.REPEAT_BLOCKS:
                    return True
        return False

    async def _has_next_part(self) -> bool:
        index = len(self._parts)
        if self._total is None:  # an earlier call may have sent all parts
            return self._parts[0].earlier and self._has_attempt(index)
        if self._burned >= self._total:
            return False
        await self._session.refresh()
        return isinstance(self.units, int) or self._has_attempt(index) or self._count_held() > 0

    def _count_held(self) -> int:
        coins = self._session.held(self.wallet.account.script)
        return sum(coin.units(self._session.zkbtc.token) for coin in coins)

    async def _count_burned(self, part: Receipt) -> int:
        """Return the sats by which a transaction has reduced the vault."""
        session = self._session
        scripts = {*session.ledger.record.guarded(session.zkbtc, session.network)}
        tx = await session.known(part.txid)
        spent = [
            (await session.ledger.transaction(txin.outpoint.txid)).outputs[txin.outpoint.vout]
            for txin in tx.inputs
        ]
        sats_in = sum(output.sats for output in spent if output.script in scripts)
        return sats_in - sum(output.sats for output in tx.outputs if output.script in scripts)

    # ---- one part

    async def _send_part(self) -> Receipt:
        session = self._session
        index = len(self._parts)
        identity, key = self._identify_part(index)
        intent = self._make_intent(index)
        token = session.zkbtc.token
        size = await self._resolve_amount(intent)
        # Each attempt drafts the part again. `store_total` needs the amounts of the last one.
        remaining = burn = 0

        def build(funding: Purse) -> Assembled:
            nonlocal remaining, burn
            vault = session.vault()
            remaining = size.measure()
            is_first = index == 0 and self._total is None
            if not is_first:  # a part never grows, since later parts may be paid already
                earlier = find_earlier_amount(self.wallet, token, intent, with_psbts=False)
                if earlier is not None:  # if nothing remains, this only repeats the earlier part
                    remaining = min(remaining, earlier) if remaining else earlier
            burn = size_next_part(vault, funding, token, remaining)
            part = self._draft_part(vault, funding, burn)
            if is_first and burn < remaining:
                self._check_all_parts(funding, remaining)
            elif is_first:
                check_worth("a peg-out", remaining, part.fee, self.fee_limit)
            return part

        def store_total(_: Assembled) -> None:
            if index == 0 and burn < remaining and self._total is None:
                session.store.write(self._total_file, str(remaining).encode(), lasting=True)
                self._total = remaining

        paid_fees = sum(part.fee for part in self._parts)
        fee_limit = None if self.fee_limit is None else max(self.fee_limit - paid_fees, 0)
        operation = Operation(
            OPERATION_NAME,
            identity,
            build,
            FeeLimit(fee_limit, self._total or size.initial_units),
            app=session.zkbtc,
            chosen=store_total,
            remainder=lambda _: size.describe_remainder(),
            predict_acts=lambda: [Act(session.zkbtc, session.apps.zkbtc, SETTLE)],
        )
        return await send(
            self.wallet,
            operation,
            once=key,
            patience=self._choose_patience(),
            fee_rate=self.fee_rate,
        )

    async def _resolve_amount(self, intent: bytes) -> FixedAmount | WholeBalance:
        """Return what this part and the later ones burn. It is 0 if all were sent before."""
        if self._total is None and self._parts:
            return FixedAmount(0)
        if self._total is None:
            return await resolve_amount(self.wallet, self.units, self._session.zkbtc.token, intent)
        units = self._total - self._burned
        return FixedAmount(units if isinstance(self.units, int) else min(units, self._count_held()))

    def _choose_patience(self) -> float:
        if self.patience is not None:
            return self.patience
        session = self._session
        is_mined_by_user = session.mines and session.store.read(BLOCK_TIME_FILE) is None
        return 0 if is_mined_by_user else DEFAULT_PATIENCE

    def _draft_part(self, vault: Sequence[Coin], funding: Purse, burn: int) -> Assembled:
        session = self._session

        def should_divide(coins: Sequence[Coin]) -> bool:
            chain = session.ledger.unconfirmed_below(coin.outpoint for coin in coins)
            # An older node would not relay the branches, and longer chains need none.
            has_long_chains = cluster_limits.uses_clusters(session.configuration.max_unconfirmed)
            return session.node_has_clusters and not has_long_chains and len(chain) == BRANCH_DEPTH

        return draft_peg_out(
            session.context(),
            session.apps.zkbtc,
            vault,
            funding,
            burn=burn,
            pay_to=self.pay_to,
            should_divide=should_divide,
        )

    def _check_all_parts(self, funding: Purse, units: int) -> None:
        """Raise the errors that a later part would, before the first one is paid."""
        session = self._session
        parts = _draft_all(session, funding, units, self.pay_to)
        if isinstance(self.wallet.account, WatchOnlyAccount):
            raise make_psbt_size_error(session.vault(), funding, session.zkbtc.token, units)
        check_total_fee(parts, units, self.fee_limit)
