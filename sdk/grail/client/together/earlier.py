"""Shows an app as an earlier transaction found it, so that a repeated block runs as it did before.

A script that was killed is run again. Its transaction may have changed the apps by then: the loan
that it wanted to liquidate is closed, for example. The block's previews are then computed from the
coins that this transaction spent, and the block ends with that transaction's receipt.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from grail import codec
from grail.bitcoin.tx import Tx
from grail.client.app_reader import AppReader
from grail.client.app_results import spent_coins
from grail.client.async_app import AsyncDeployedApp
from grail.draft.app_call import AppOnChain
from grail.draft.escrow import OpenEscrow, Terms
from grail.payments import hints
from grail.payments.operation import intent_of, key_of
from grail.payments.send import Payer
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import kind_of
from grail.types import OutPoint
from grail.wallet.coins import Coin


def earlier_transaction(
    wallet: Payer, name: str, identity: Sequence[object], once: str | None
) -> Tx | None:
    """The published transaction that a call with these first steps would repeat, or None."""
    session, script = wallet.session, wallet.account.script
    intent, outbox = intent_of(name, identity, once), session.outbox
    key, begins = key_of(intent), codec.decode(codec.encode([name, *identity]))
    for job in filter(None, [outbox.under_key(script, intent), *outbox.find(script)]):
        if job.what != name or not job.intent or key_of(job.intent) != key:
            continue
        now = outbox.status(job, session.ledger)
        if key is None:
            called = codec.decode(job.intent, max_bytes=len(job.intent))
            if now.depth > hints.REPEAT_BLOCKS or called[: len(begins)] != begins:
                continue
        if now.sent:
            return job.psbt.tx
    return None


def may_complete(wallet: Payer, name: str, identity: Sequence[object], once: str | None) -> bool:
    """Whether this call has left a transaction that no rival has overtaken."""
    session = wallet.session
    jobs = session.outbox.find(wallet.account.script, intent_of(name, identity, once))
    return any(session.outbox.status(job, session.ledger).by is None for job in jobs)


def as_found(app: AsyncDeployedApp, tx: Tx) -> Iterator[AsyncDeployedApp]:
    """Yield the app with the coins that `tx` spent: at that time's height, then at today's.

    An argument such as a newly signed price may be valid only at today's height.
    """
    if tx.locktime:
        yield _AsFound(app, tx, tx.locktime)
    yield _AsFound(app, tx, app.session.ledger.height)


class _AsFound(AsyncDeployedApp):
    """An app whose only coins are those that a transaction spent."""

    def __init__(self, app: AppReader, tx: Tx, height: int) -> None:
        vars(self).update(vars(app))
        self._spent, self._height = spent_coins(app.session, tx), height
        spelled = spell.parse(tx)
        self._rows = spelled.inputs(app.contract).rows if spelled else ()
        self._others = {  # the apps in its fields, if the transaction called or read them
            contract: _AsFound(other, tx, height) if self._has_spent(contract) else other
            for contract, other in self._others.items()
        }

    def _has_spent(self, contract: Contract) -> bool:
        return any(contract.nft in coin.charms for coin in self._spent.values())

    def _on_chain(self, pool: Coin | None, visits: Iterator[int] | None = None) -> AppOnChain:
        chain = super()._on_chain(pool, visits)
        return replace(chain, context=replace(chain.context, height=self._height + 1))

    def _guarded(
        self, kind: int | None = None, having: tuple[int, int | bytes] | None = None
    ) -> list[Coin]:
        return [
            coin
            for coin in self._spent.values()
            if (state := coin.charms.get(self.contract.nft)) is not None
            and kind in {None, kind_of(state)}
            and (having is None or state[having[0]] == having[1])
        ]

    def _escrows(self, outpoints: Sequence[OutPoint]) -> tuple[OpenEscrow, ...]:
        context, found = self.session.context(), list[OpenEscrow]()
        for row in self._rows:
            coin = self._spent.get(row.input)
            if coin is not None and coin.outpoint in outpoints:
                terms = Terms(row.owner_script, row.terms, row.n, row.user_key)
                output = terms.output(context, self.contract, context.roster)
                found.append(OpenEscrow(coin, terms, output))
        return tuple(found) or super()._escrows(outpoints)
