"""Merges a wallet's small coins, because a transaction can have only so many inputs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from grail.draft.assembled import Assembled
from grail.draft.draft import INPUT_VSIZE, Draft, Payment, Purse, fits_a_spell
from grail.draft.fee_limit import FeeLimit, check_worth
from grail.errors import InvalidInput
from grail.payments import coin_selection
from grail.payments.operation import Coins, Operation, intent_of, key_of
from grail.payments.receipt import Receipt, Receipts
from grail.payments.records import Outgoing
from grail.payments.recovery import resume
from grail.payments.send import Payer, send, with_shortlist
from grail.protocol.charms import spell as spells
from grail.protocol.charms.app import App
from grail.wallet.coins import MOST_COINS, Coin, plain
from grail.wallet.shortlist import Shortlist

WHAT = "merge"

MOST_MIXTURES = 32
"""Maximum number of different sets of charms in one transaction. Each set gets an output."""


def _batches(coins: Sequence[Coin]) -> Iterator[list[Coin]]:
    """Cut a list of coins into parts that each fit into one transaction."""
    batch, mixtures = list[Coin](), set[frozenset[App]]()
    for coin in coins:
        charms = frozenset(coin.charms)
        fits = charms in mixtures or (
            len(mixtures) < MOST_MIXTURES and fits_a_spell(charms.union(*mixtures))
        )
        if batch and (len(batch) == MOST_COINS or not fits):
            yield batch
            batch, mixtures = [], set()
        batch.append(coin)
        mixtures.add(charms)
    if batch:
        yield batch


@dataclass(frozen=True)
class Merging:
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

    async def run(self) -> Receipts:
        """Merge the coins, in as few transactions as possible.

        If an earlier call was interrupted, this first finishes its transactions. Raises
        `InvalidInput` if the first new transaction would cost more than half of the sats that it
        merges.
        """
        await self.wallet.session.refresh()
        done = await self._earlier()
        if done and self.once is not None:
            return done
        purse = coin_selection.purse(
            self.wallet.session,
            self.wallet.account.script,
            Coins.OLD if self.token is None else Coins.USABLE,
        )
        purse = self.wallet.session.at_rate(purse, self.fee_rate)
        coins, for_fees = self._worth_merging(purse), Shortlist()
        if self.token is not None:
            for_fees.fill(purse.coins)
        for batch in _batches(coins):
            if len(batch) == 1 and not batch[0].old and len(batch[0].charms) <= 1:
                continue
            try:
                self._check(batch, purse)
            except InvalidInput:  # largest coins come first, so later batches would fail too
                if not done:
                    raise
                break
            done.append(await self._merge(batch, len(done), for_fees))
        return done

    async def _earlier(self) -> Receipts:
        """Finish an interrupted call. With `once`, finish only the transactions under this key."""
        session, script, done = self.wallet.session, self.wallet.account.script, Receipts()
        if self.once is None:
            for job in session.outbox.find(script):
                if job.what == WHAT and key_of(job.intent) is None and self._same_kind(job):
                    done += filter(None, [await resume(session, script, job.intent)])
            return done
        while True:
            intent = intent_of(WHAT, [str(self.token)], self._key(len(done)))
            if (receipt := await resume(session, script, intent)) is None:
                return done
            done.append(receipt)

    def _same_kind(self, job: Outgoing) -> bool:
        """Whether a merge's transaction has this merge's token, or like this merge has none."""
        spell = spells.parse(job.psbt.tx)
        if spell is None:
            return self.token is None
        return any(self.token in charms for charms in spell.outs)

    def _key(self, number: int) -> str | None:
        """The idempotency key of one transaction of the merge."""
        return f"{self.once}/{number + 1}" if self.once and number else self.once

    def _worth_merging(self, purse: Purse) -> list[Coin]:
        coins = coin_selection.exclude_at_risk(self.wallet.session, purse.coins)
        free = [coin for coin in coins if coin.height is not None]
        token = self.token
        if token is None:
            return [coin for coin in plain(free) if coin.sats > INPUT_VSIZE * purse.rate]
        free += [coin for coin in coins if coin.height is None and len(coin.charms) > 1]
        held = [coin for coin in free if coin.units(token)]
        return sorted(held, key=lambda coin: (len(coin.charms), -coin.units(token), coin.outpoint))

    def _check(self, batch: Sequence[Coin], purse: Purse) -> None:
        """Raise `InvalidInput` if the fee would be too high for the merged sats.

        Tokens are not checked, because their value is unknown.
        """
        if self.token is None:
            total, what = sum(coin.sats for coin in batch), f"merging {len(batch):,} coins"
            cost = self._draft(batch, purse).assemble().vsize * purse.rate
            check_worth(what, total, cost, self.fee_limit)

    def _draft(self, batch: Sequence[Coin], purse: Purse) -> Draft:
        draft = Draft(self.wallet.session.context())
        draft.spend(*batch)
        if self.token is not None:
            draft.keep_apart(purse.keep_at, needed=[self.token])
        else:
            draft.change = Payment(purse.keep_at, sum(coin.sats for coin in batch))
        return draft

    async def _merge(self, batch: Sequence[Coin], number: int, for_fees: Shortlist) -> Receipt:
        total = sum(coin.sats for coin in batch)

        def build(purse: Purse) -> Assembled:
            draft = self._draft(batch, purse)
            if self.token is not None:
                draft.fund(purse)
            else:
                fee = purse.rate * draft.assemble().vsize
                draft.change = Payment(purse.keep_at, total - fee)
            return draft.assemble()

        details = [batch[0].outpoint.serialize(), len(batch)]
        # The first transaction may have spent the wallet's only confirmed sats.
        for_token = Coins.UNCONFIRMED if number else Coins.USABLE
        operation = Operation(
            WHAT,
            [str(self.token)] if self.once else details,
            build,
            FeeLimit(self.fee_limit, 0 if self.token else total),
            coins=Coins.PRESELECTED if self.token is None else for_token,
        )
        wallet = with_shortlist(self.wallet, for_fees)
        receipt = await send(wallet, operation, once=self._key(number), fee_rate=self.fee_rate)
        if not receipt.earlier:
            self.wallet.session.outbox.locks.shrink(batch[0].outpoint)
        return receipt
