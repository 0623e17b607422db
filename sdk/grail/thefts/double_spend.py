"""Asks the operators to sign a double-spend: `alice.spend_twice(deposit)`.

Two transactions, the rivals A and B, each turn the same deposit into zkBTC. Either would be valid
without the other. To split the votes as a cheat would, this module sends A and then B to half of
the operators, and B and then A to the other half.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

import anyio

from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.bitcoin.network import REGTEST
from grail.client.deposits import PendingDeposit
from grail.display import Cell, Html, Renderable, amount, html_table, tag
from grail.display.user_input import as_given
from grail.draft.assembled import Assembled
from grail.errors import GrailError, InvalidInput
from grail.payments.flow import squares
from grail.payments.keys import files
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing
from grail.payments.session import Session
from grail.protocol.requests.frames import Frame, vote_frame
from grail.protocol.rounds.messages import Scope
from grail.quorum.transport import Transport
from grail.thefts.refusals import ask_all, settled, to_each
from grail.types import Txid
from grail.wallet.account import Account


@dataclass(frozen=True)
class Rival:
    """One of two transactions that spend the same coin: the zkBTC that it makes, and its votes."""

    txid: Txid
    units: int
    votes: Mapping[str, bool]


@dataclass(frozen=True, repr=False)
class DoubleSpend(Renderable):
    """The result of a double-spend. The first rival was signed, and `receipt` is its receipt.

    - `refusals`: for each operator, the rule by which it refused the second rival afterwards
    - `dishonest`: operators that voted for both rivals. With enough of them, both rivals get the
      votes of a quorum.
    """

    rivals: tuple[Rival, Rival]
    receipt: Receipt
    refusals: Mapping[str, str]
    dishonest: Sequence[str] = ()
    quorum: int = 0

    def _title(self) -> str:
        if self.dishonest and all(sum(r.votes.values()) >= self.quorum for r in self.rivals):
            return (
                f"one coin, spent twice: with {len(self.dishonest)} dishonest operators both got "
                "the votes of a quorum. A block takes only one"
            )
        refused = f"{len(self.refusals)} of {len(self.rivals[0].votes)} operators refused"
        return f"one coin, spent twice: the first was signed, then {refused} the second"

    def _head(self) -> Sequence[str]:
        return ("", "first", "second")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return ()

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        votes = (f"{sum(each.votes.values())} of {len(each.votes)}" for each in self.rivals)
        signed = ("signed by", f"{self.receipt.signers} operators", "nobody")
        return [self._made, ("voted for it", *votes), signed, self._afterwards]

    def _picture(self) -> Html:
        assert self.receipt.flow is not None  # the first rival was signed a moment ago
        votes = (_narrow(squares(r.votes, "voted for it", "did not")) for r in self.rivals)
        signed = ("signed by", _narrow(squares(self.receipt.flow.operators)), "nobody")
        rows = [self._made, ("voted for it", *votes), signed, self._afterwards]
        return html_table(self._head(), rows)

    @property
    def _made(self) -> Sequence[Cell]:
        return ("makes", *(amount(each.units, "zkBTC") for each in self.rivals))

    @property
    def _afterwards(self) -> Sequence[Cell]:
        rules = ", ".join(dict.fromkeys(self.refusals.values()))
        said = [f"refused: {rules}"] if rules else []
        said += [f"agreed to by {len(self.dishonest)}"] if self.dishonest else []
        return ("in the end", "in the next block", "; ".join(said))


def _narrow(shown: Html) -> Html:
    """Put the operators in two rows, so that both rivals fit side by side."""
    return tag("div", shown, style="width:240px;white-space:normal")


async def spend_twice(session: Session, account: Account, pending: PendingDeposit) -> DoubleSpend:
    """Ask for two peg-ins of one deposit. Raises `InvalidInput` if no peg-in is possible now."""
    if session.network.chain != REGTEST:
        raise InvalidInput("a double-spend can be tried only on networks of play money")
    if not isinstance(pending, PendingDeposit):
        raise InvalidInput(
            f"got {as_given(pending, 60)}, expected a deposit",
            hint="make one first: deposit = alice.deposit(1_000_000)",
        )
    await session.refresh()
    coin = session.ledger.coin(pending.coin.outpoint)
    if coin is None:
        raise InvalidInput("this deposit is gone: it became zkBTC, or its owner took it back")
    tip = session.ledger.height
    replace(pending, coin=coin, tip=tip).check_served(tip + 1)
    context, app, rate = session.context(), session.apps.zkbtc, session.rate
    drafts = [draft_peg_in(context, app, pending.deposit, coin, rate + more) for more in (0, 1)]
    await files.load_proving_keys(session, drafts[0].acts)
    both = [await anyio.to_thread.run_sync(draft.prove) for draft in drafts]
    requests = [await session.request(built) for built in both]
    frames = [vote_frame(request) for request in requests]
    scope = session.scope()
    transport = session.ranked(scope.keys)
    names = [session.file.name_of(key) for key in scope.keys]
    votes = await _race(transport, scope, frames)
    job = Outgoing(
        "peg-in", requests[0], both[0].fee, both[0].constraints, accounts=(account.script,)
    )
    # Ask before the first is published: after that, hosts refuse the second without their enclaves.
    await session.sign(job.request, job.what)
    again = await ask_all(session, frames[1], transport, len(names), "the same deposit again")
    receipt = await session.submit(job)
    refusals = {names[at]: refusal.rule for at, refusal in again.refusals.items()}
    one, other = (
        Rival(built.tx.txid, _units(session, built), dict(sorted(zip(names, voted, strict=True))))
        for built, voted in zip(both, votes, strict=True)
    )
    dishonest = sorted(names[at] for at in again.agreed)
    return DoubleSpend(
        (one, other), receipt, dict(sorted(refusals.items())), dishonest, scope.quorum
    )


def _units(session: Session, built: Assembled) -> int:
    assert built.spell is not None
    return sum(charms.get(session.zkbtc.token, 0) for charms in built.spell.outs)


async def _race(transport: Transport, scope: Scope, frames: Sequence[Frame]) -> list[list[bool]]:
    """Ask each operator to vote for both rivals. Half of the operators get the second rival first.

    Returns the votes for each rival, in the order of the operators.
    """
    voted = [[False] * scope.n for _ in frames]

    async def one(operator: int) -> None:
        for which in (0, 1) if operator % 2 == 0 else (1, 0):
            with suppress(GrailError):  # an operator that is down votes for neither
                reply = await settled(transport, operator, frames[which])
                voted[which][operator] = reply.refusal is None

    await to_each(scope.n, scope.quorum, one)
    return voted
