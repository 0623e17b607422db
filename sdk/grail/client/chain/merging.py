"""Merges a wallet's small coins, because a transaction can have only so many inputs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count

from grail import codec
from grail.draft.assembled import Assembled
from grail.draft.draft import Draft, Payment, Purse, can_fit_in_spell
from grail.draft.fee_limit import FeeLimit, check_worth
from grail.errors import InvalidInput
from grail.payments import coin_selection
from grail.payments.multipart.records import MultipartRecord
from grail.payments.multipart.sending import PartSender, open_parts
from grail.payments.operation import CoinPolicy, Operation, get_idempotency_key, make_intent
from grail.payments.receipt import Receipt, Receipts
from grail.payments.records import Outgoing
from grail.payments.recovery import resume_call
from grail.payments.send import Payer, send, with_shortlist
from grail.protocol.charms import spell as spells
from grail.protocol.charms.app import App
from grail.wallet.coins import INPUT_VSIZE, MOST_COINS, Coin, list_plain_coins
from grail.wallet.shortlist import Shortlist

OPERATION_NAME = "merge"

MAX_CHARM_SETS = 32
"""Maximum number of different sets of charms in one transaction. Each set gets an output."""

_SendPart = Callable[[Operation, Callable[[Operation], Awaitable[Receipt]]], Awaitable[Receipt]]


def _split_into_batches(coins: Sequence[Coin]) -> Iterator[list[Coin]]:
    """Cut a list of coins into parts that each fit into one transaction."""
    batch = list[Coin]()
    charm_sets = set[frozenset[App]]()
    for coin in coins:
        charms = frozenset(coin.charms)
        fits = charms in charm_sets or (
            len(charm_sets) < MAX_CHARM_SETS and can_fit_in_spell(charms.union(*charm_sets))
        )
        if batch and (len(batch) == MOST_COINS or not fits):
            yield batch
            batch = []
            charm_sets = set()
        batch.append(coin)
        charm_sets.add(charms)
    if batch:
        yield batch


@dataclass(frozen=True)
class CoinMerger:
    """Merges a wallet's coins that hold `token`. Without `token`, it merges coins of sats only.

    The token ends in a coin of its own: other charms of its coins go to other outputs.

    `fee_limit` is the maximum fee of each transaction. `once` is the user's idempotency key: a
    second call with the same key does not merge again.
    """

    wallet: Payer
    token: App | None = None
    fee_limit: int | None = None
    once: str | None = None
    fee_rate: int | None = None

    async def run(self, retried: MultipartRecord | None = None) -> Receipts:
        """Merge the coins, in as few transactions as possible.

        If an earlier call was interrupted, this first finishes its transactions. Raises
        `InvalidInput` if the first new transaction would cost more than half of the sats that it
        merges.
        """
        intent = make_intent(OPERATION_NAME, [str(self.token)], self.once)
        async with open_parts(self.wallet, intent, retried=retried) as parts:
            return await self._merge(parts)

    async def _merge(self, parts: PartSender) -> Receipts:
        receipts = await self._resume_interrupted()
        has_rest = parts.record is not None and parts.progress.open > 0
        if not has_rest and (parts.record is not None or (receipts and self.once is not None)):
            return receipts
        funding = coin_selection.select_funding(
            self.wallet.session,
            self.wallet.account.script,
            CoinPolicy.OLD if self.token is None else CoinPolicy.USABLE,
        )
        funding = self.wallet.session.at_rate(funding, self.fee_rate)
        coins = self._select_coins(funding)
        fee_coins = Shortlist()
        if self.token is not None:
            fee_coins.fill(funding.coins)
        paid_indexes = {*parts.progress.paid_parts} if has_rest else set()
        batches = self._list_batches(coins, funding, is_begun=bool(receipts or paid_indexes))
        arguments = codec.encode([self.token and str(self.token), self.fee_limit, self.fee_rate])
        if has_rest:
            parts.update(arguments=arguments, total=len(paid_indexes) + len(batches))
        elif len(batches) > 1:
            parts.begin(OPERATION_NAME, OPERATION_NAME, arguments, len(batches))
        indexes = (index for index in count() if index not in paid_indexes)
        for batch, index in zip(batches, indexes, strict=False):
            send_part = partial(parts.send, index)
            receipts.append(await self._send_batch(batch, len(receipts), fee_coins, send_part))
        return receipts

    def _list_batches(
        self, coins: Sequence[Coin], funding: Purse, *, is_begun: bool
    ) -> list[list[Coin]]:
        """Return the inputs of the transactions that are worth their fees."""
        batches = list[list[Coin]]()
        for batch in _split_into_batches(coins):
            if len(batch) == 1 and not batch[0].old and len(batch[0].charms) <= 1:
                continue
            try:
                self._check_batch_worth_fee(batch, funding)
            except InvalidInput:  # largest coins come first, so later batches would fail too
                if not batches and not is_begun:
                    raise
                break
            batches.append(batch)
        return batches

    async def _resume_interrupted(self) -> Receipts:
        """Finish an interrupted call. With `once`, finish only the transactions under this key."""
        session = self.wallet.session
        script = self.wallet.account.script
        receipts = Receipts()
        if self.once is None:
            for job in session.outbox.find_pending(script):
                if (
                    job.what == OPERATION_NAME
                    and get_idempotency_key(job.intent) is None
                    and self._is_for_same_token(job)
                ):
                    receipts += filter(None, [await resume_call(session, script, job.intent)])
            return receipts
        while True:
            intent = make_intent(
                OPERATION_NAME, [str(self.token)], self._make_idempotency_key(len(receipts))
            )
            if (receipt := await resume_call(session, script, intent)) is None:
                return receipts
            receipts.append(receipt)

    def _is_for_same_token(self, job: Outgoing) -> bool:
        """Whether a merge's transaction has this merge's token, or like this merge has none."""
        spell = spells.parse(job.psbt.tx)
        if spell is None:
            return self.token is None
        return any(self.token in charms for charms in spell.outs)

    def _make_idempotency_key(self, number: int) -> str | None:
        """The idempotency key of one transaction of the merge."""
        return f"{self.once}/{number + 1}" if self.once and number else self.once

    def _select_coins(self, funding: Purse) -> list[Coin]:
        coins = coin_selection.exclude_at_risk(self.wallet.session, funding.coins)
        candidates = [coin for coin in coins if coin.height is not None]
        token = self.token
        if token is None:
            return [
                coin
                for coin in list_plain_coins(candidates)
                if coin.sats > INPUT_VSIZE * funding.rate
            ]
        candidates += [coin for coin in coins if coin.height is None and len(coin.charms) > 1]
        token_coins = [coin for coin in candidates if coin.units(token)]
        return sorted(
            token_coins, key=lambda coin: (len(coin.charms), -coin.units(token), coin.outpoint)
        )

    def _check_batch_worth_fee(self, batch: Sequence[Coin], funding: Purse) -> None:
        """Raise `InvalidInput` if the fee would be too high for the merged sats.

        Tokens are not checked, because their value is unknown.
        """
        if self.token is None:
            total = sum(coin.sats for coin in batch)
            label = f"merging {len(batch):,} coins"
            cost = self._draft_batch(batch, funding).assemble().vsize * funding.rate
            check_worth(label, total, cost, self.fee_limit)

    def _draft_batch(self, batch: Sequence[Coin], funding: Purse) -> Draft:
        draft = Draft(self.wallet.session.context())
        draft.spend(*batch)
        if self.token is not None:
            draft.keep_apart(funding.keep_at, needed=[self.token])
        else:
            draft.change = Payment(funding.keep_at, sum(coin.sats for coin in batch))
        return draft

    async def _send_batch(
        self, batch: Sequence[Coin], number: int, fee_coins: Shortlist, send_part: _SendPart
    ) -> Receipt:
        total = sum(coin.sats for coin in batch)

        def build(funding: Purse) -> Assembled:
            draft = self._draft_batch(batch, funding)
            if self.token is not None:
                draft.fund(funding)
            else:
                fee = funding.rate * draft.assemble().vsize
                draft.change = Payment(funding.keep_at, total - fee)
            return draft.assemble()

        details = [batch[0].outpoint.serialize(), len(batch)]
        # The first transaction may have spent the wallet's only confirmed sats.
        token_coin_policy = CoinPolicy.UNCONFIRMED if number else CoinPolicy.USABLE
        operation = Operation(
            OPERATION_NAME,
            [str(self.token)] if self.once else details,
            build,
            FeeLimit(self.fee_limit, 0 if self.token else total),
            coins=CoinPolicy.PRESELECTED if self.token is None else token_coin_policy,
        )
        wallet = with_shortlist(self.wallet, fee_coins)
        key = self._make_idempotency_key(number)
        receipt = await send_part(
            operation, partial(send, wallet, once=key, fee_rate=self.fee_rate)
        )
        if not receipt.earlier:
            self.wallet.session.outbox.locks.shrink(batch[0].outpoint)
        return receipt


async def finish_merge(wallet: Payer, record: MultipartRecord) -> Receipts:
    """Merge the coins that an interrupted merge of several transactions has left."""
    token_id, fee_limit, fee_rate = codec.decode(record.arguments)
    token = None if token_id is None else wallet.labels.resolve_token(token_id)
    return await CoinMerger(wallet, token, fee_limit, record.key, fee_rate).run(record)
