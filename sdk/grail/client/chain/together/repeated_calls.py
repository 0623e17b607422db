"""Shows an app as an earlier transaction found it, so that a repeated block runs as it did before.

A script that was killed is run again. Its transaction may have changed the apps by then: the loan
that it wanted to liquidate is closed, for example. The block's previews are then computed from the
coins that this transaction spent, and the block ends with that transaction's receipt.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product

from grail import codec
from grail.bitcoin.tx import Tx
from grail.client.app_results import find_spent_coins
from grail.client.arguments.private_arguments import blind_inputs
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.app_reader import AppReader
from grail.client.chain.together.steps import ChainStep
from grail.client.together.linked import list_tokens, rename_tokens
from grail.draft.app_call import AppOnChain
from grail.draft.escrow import OpenEscrow, Terms
from grail.payments import hints, recovery
from grail.payments.call_tags import get_lock_height
from grail.payments.operation import get_idempotency_key, make_intent
from grail.payments.send import Payer
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import kind_of
from grail.types import OutPoint
from grail.wallet.coins import Coin
from grail.wallet.names import Labels
from grail.wallet.tx_stages import list_stages


def identify_steps(
    wallet: Payer,
    name: str,
    steps: Sequence[ChainStep],
    once: str | None,
    *,
    is_prefix: bool = False,
) -> Sequence[object]:
    """Return the identity of a block's steps. With `is_prefix`, more steps may follow.

    In older stored intents, a linked amount names its token by the local name. The retry of such
    a call gets the identity under which the call is stored.
    """
    steps = [_blind_step(step, wallet) for step in steps]
    if any(step.links for step in steps):
        stored = recovery.list_retryable(wallet.session, wallet.account.script, once)
        for intent in (job.intent for job in stored if job.what == name and job.intent):
            for identity in _spell_identities(steps, wallet.labels):
                if intent == make_intent(name, identity, once):
                    return identity
                if is_prefix and _starts_with(intent, name, identity):
                    return identity
    return [step.identity for step in steps]


def _blind_step(step: ChainStep, wallet: Payer) -> ChainStep:
    inputs = blind_inputs(step.method, step.arguments.private, wallet.account)
    return replace(step, arguments=replace(step.arguments, private=inputs))


def _spell_identities(steps: Sequence[ChainStep], labels: Labels) -> Iterator[Sequence[object]]:
    """Yield the steps' identity for each combination of names that their linked tokens have had."""
    formulas = [formula for step in steps for formula in step.links.values()]
    ids = {token for formula in formulas for token in list_tokens(formula)}
    tokens = list(filter(None, map(labels.get_known_app, ids)))
    for combination in product(*map(labels.list_past_names, tokens)):
        names = dict(zip(map(str, tokens), combination, strict=True))
        identity = []
        for step in steps:
            links = {key: rename_tokens(formula, names) for key, formula in step.links.items()}
            identity.append(replace(step, links=links).identity)
        yield identity


def _starts_with(intent: bytes, name: str, identity: Sequence[object]) -> bool:
    """Whether an intent without a key is that of a block with these first steps."""
    prefix = codec.decode(codec.encode([name, *identity]))
    job_identity = codec.decode(intent, max_bytes=len(intent))
    return bool(job_identity[: len(prefix)] == prefix)


def find_earlier_transaction(
    wallet: Payer, name: str, identity: Sequence[object], once: str | None
) -> Tx | None:
    """The published transaction that a call with these first steps would repeat, or None."""
    session = wallet.session
    script = wallet.account.script
    intent = make_intent(name, identity, once)
    outbox = session.outbox
    key = get_idempotency_key(intent)
    for job in filter(None, [outbox.get_by_key(script, intent), *outbox.find_pending(script)]):
        if job.what != name or not job.intent or get_idempotency_key(job.intent) != key:
            continue
        status = outbox.get_status(job, session.ledger)
        if key is None:
            is_too_old = status.depth > hints.REPEAT_BLOCKS
            if is_too_old or not _starts_with(job.intent, name, identity):
                continue
        if status.sent:
            return job.psbt.tx
    return None


def may_complete(wallet: Payer, name: str, identity: Sequence[object], once: str | None) -> bool:
    """Whether this call has left a transaction that no conflicting one has displaced."""
    session = wallet.session
    jobs = session.outbox.find_pending(wallet.account.script, make_intent(name, identity, once))
    return any(session.outbox.get_status(job, session.ledger).by is None for job in jobs)


def iter_app_states_before(app: AsyncDeployedApp, tx: Tx) -> Iterator[AsyncDeployedApp]:
    """Yield the app with the coins that `tx` spent: at that time's height, then at today's.

    An argument such as a newly signed price may be valid only at today's height.
    """
    if height := get_lock_height(tx):
        yield _AsFound(app, tx, height)
    yield _AsFound(app, tx, app.session.ledger.height)


class _AsFound(AsyncDeployedApp):
    """An app whose only coins are those that a transaction spent."""

    def __init__(self, app: AppReader, tx: Tx, height: int) -> None:
        vars(self).update(vars(app))
        self._spent = find_spent_coins(app.session, tx)
        self._height = height
        stages = list_stages(app.session.ledger, tx)
        # A transaction with several stages settles no escrow.
        self._rows = stages[0].spell.inputs(app.contract).rows if len(stages) == 1 else ()
        self._others = {  # the apps in its fields, if the transaction called or read them
            contract: _AsFound(peer, tx, height) if self._has_spent(contract) else peer
            for contract, peer in self._others.items()
        }

    def _has_spent(self, contract: Contract) -> bool:
        return any(contract.nft in coin.charms for coin in self._spent.values())

    def _build_app_on_chain(
        self, main_utxo: Coin | None, visits: Iterator[int] | None = None
    ) -> AppOnChain:
        chain = super()._build_app_on_chain(main_utxo, visits)
        return replace(chain, context=replace(chain.context, height=self._height + 1))

    def _find_guarded_coins(
        self, kind: int | None = None, field_filter: tuple[int, int | bytes] | None = None
    ) -> list[Coin]:
        return [
            coin
            for coin in self._spent.values()
            if (state := coin.charms.get(self.contract.nft)) is not None
            and kind in {None, kind_of(state)}
            and (field_filter is None or state[field_filter[0]] == field_filter[1])
        ]

    def _resolve_escrows(self, outpoints: Sequence[OutPoint]) -> tuple[OpenEscrow, ...]:
        context = self.session.context()
        escrows = list[OpenEscrow]()
        for row in self._rows:
            coin = self._spent.get(row.input)
            if coin is not None and coin.outpoint in outpoints:
                terms = Terms(row.owner_script, row.terms, row.n, row.user_key)
                output = terms.output(context, self.contract, context.roster)
                escrows.append(OpenEscrow(coin, terms, output))
        return tuple(escrows) or super()._resolve_escrows(outpoints)
