"""Thefts as single requests, each with the rule by which operators must reject it.

The demo and the tests send them past the hosts, straight to the enclaves. `transactions` forges
their transactions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

import anyio

from grail.apps.pool.quotes import get_pool_port
from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.client.chain.exchanges.markets import (
    build_current_market,
    build_swap_call,
    find_exchange,
)
from grail.client.deposits import PendingDeposit
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.payments.keys import files
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.protocol.requests.frames import Frame, vote_frame
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.messages import Refusal, Vote
from grail.quorum.transport import Transport
from grail.thefts import transactions
from grail.thefts.operator_poll import build_log_entry, poll_operators, request_until_synced
from grail.wallet.account import Account


@dataclass(frozen=True)
class Attack:
    """A request that every operator must refuse. `rule` is the name of the expected refusal."""

    title: str
    rule: str
    frame: Frame = field(repr=False)

    @classmethod
    def voted(cls, title: str, rule: str, request: bytes) -> Attack:
        """Return an attack that asks the operators for their votes."""
        return cls(title, rule, vote_frame(request))


def _make_funding(session: Session, account: Account) -> Purse:
    return Purse(session.usable(account.script), account.script, session.rate)


async def _build_honest_swap(
    session: Session, account: Account, pool: Contract, give: App, amount: int
) -> Assembled:
    app = await find_exchange(session, pool)
    market = build_current_market(app)
    call = build_swap_call(app, market.get_side(give), give, amount, market)
    plan = app.plan(*call, _make_funding(session, account))
    return await _prove_transaction(session, plan.built)


async def _prove_transaction(session: Session, assembled: Assembled) -> Assembled:
    await files.load(session, assembled.acts)
    return await anyio.to_thread.run_sync(assembled.prove)


async def greedy_swap(
    session: Session, thief: Account, pool: Contract, give: App, amount: int
) -> Attack:
    """Return a swap that takes one unit too much, with the proof of an honest swap."""
    honest = await _build_honest_swap(session, thief, pool, give, amount)
    output_token = build_current_market(await find_exchange(session, pool)).other(give)
    forged = transactions.inflate_swap_output(honest, pool, output_token)
    request = await session.request(forged, thief)
    return Attack.voted("a swap that takes one unit too much", "ProofInvalid", request)


async def replayed_proof(
    session: Session, thief: Account, pool: Contract, give: App, amount: int
) -> Attack:
    """Return an honest swap with the proof of another swap, which has another amount."""
    first = await _build_honest_swap(session, thief, pool, give, amount)
    second = await _build_honest_swap(session, thief, pool, give, amount + 1)
    forged = second.with_proofs(first.spell.proofs if first.spell else ())
    request = await session.request(forged, thief)
    return Attack.voted("a proof replayed on another transaction", "ProofInvalid", request)


async def _build_honest_peg_in(session: Session, pending: PendingDeposit) -> Assembled:
    await session.refresh()
    coin = session.ledger.get_coin(pending.coin.outpoint) or pending.coin
    assembled = draft_peg_in(
        session.context(), session.apps.zkbtc, pending.deposit, coin, session.rate
    )
    return await _prove_transaction(session, assembled)


async def inflated_mint(session: Session, pending: PendingDeposit) -> Attack:
    """Return a peg-in that mints more than was deposited, with the proof of an honest peg-in."""
    forged = transactions.inflate_mint(await _build_honest_peg_in(session, pending))
    request = await session.request(forged)
    return Attack.voted("a mint larger than the deposit", "TurnstileBroken", request)


async def diverted_mint(session: Session, pending: PendingDeposit, thief: Account) -> Attack:
    """Return a peg-in that pays a thief, although its row names the depositor."""
    honest = await _build_honest_peg_in(session, pending)
    request = await session.request(
        transactions.divert_peg_in(honest, pending.deposit, thief.script)
    )
    return Attack.voted("a mint to somebody other than the depositor", "RowPayee", request)


async def claimed_mint(session: Session, pending: PendingDeposit, thief: Account) -> Attack:
    """Return a peg-in whose row names the thief, and so does not match the deposit's address."""
    honest = await _build_honest_peg_in(session, pending)
    request = await session.request(
        transactions.forge_depositor(honest, pending.deposit, thief.script)
    )
    return Attack.voted("a mint with a row that names the thief", "UnknownGuard", request)


async def unproven_move(session: Session, thief: Account, pool: Contract) -> Attack:
    """Return a transaction that gives a thief the pool's coin, with its charms unchanged.

    Charms in a wallet may move like this without a proof, but those of an app may not.
    """
    await session.refresh()
    coin = get_pool_port(session, pool).coin
    funding = _make_funding(session, thief)
    forged = transactions.draft_unproven_move(session.context(), pool, coin, funding)
    request = await session.request(forged, thief)
    return Attack.voted("moving the pool's tokens out unchanged", "ProofMissing", request)


async def undecided(session: Session, request: bytes, transport: Transport) -> Attack:
    """Return a request for signatures that has one vote too few. The transaction itself is honest.

    To make this attack, all operators are asked to vote for the transaction. These votes block
    conflicting transactions, so the caller should complete the transaction afterwards.
    """
    keys = session.context().roster.keys
    votes: list[Vote] = []

    async def collect_vote(operator: int) -> None:
        reply = await request_until_synced(transport, operator, vote_frame(request))
        votes.append(Vote.parse(reply.unwrap()))

    async with anyio.create_task_group() as group:
        for operator in range(len(keys)):
            group.start_soon(collect_vote, operator)
    too_few_votes = votes[: session.scope().quorum - 1]
    return Attack(
        f"a certificate of {len(too_few_votes)} votes",
        "NotDecided",
        commit_frame(too_few_votes, request),
    )


@dataclass(frozen=True)
class Verdict:
    """The operators' answers to an attack.

    `refusals` has the signed refusals, and `others` describes all other answers.
    """

    attack: Attack
    refusals: Mapping[int, Refusal]
    others: Mapping[int, str]

    @property
    def refused(self) -> bool:
        """Whether every operator sent a signed refusal by the expected rule."""
        rules = {refusal.rule for refusal in self.refusals.values()}
        return bool(self.refusals) and not self.others and rules == {self.attack.rule}


async def ask(session: Session, attack: Attack, transport: Transport, operators: int) -> Verdict:
    """Send an attack to operators 0 to `operators` - 1, in the order of their keys.

    The signature of each refusal is verified.
    """
    answers = await poll_operators(session, attack.frame, transport, operators)
    names = [session.file.get_operator_name(key) for key in session.context().roster.keys]
    session.request_log.append(build_log_entry(answers, attack.title, names))
    others = {
        **answers.failed,
        **{rank: f"operator {rank} did not refuse" for rank in answers.agreed},
    }
    return Verdict(attack, answers.refusals, dict(sorted(others.items())))
