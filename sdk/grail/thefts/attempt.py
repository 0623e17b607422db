"""Asks all operators to sign a theft, and shows who refuses, and why: `mallory.steal(pool)`.

If a quorum agrees, the theft is signed and published like any other transaction. Honest operators
never agree. `net.corrupt(12)` makes 12 operators dishonest.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grail.apps.zkbtc.peg_in import SETTLE
from grail.bitcoin.network import REGTEST
from grail.client.deposits import PendingDeposit
from grail.display import Cell, Html, Renderable, tag
from grail.display.user_input import as_given
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import InvalidInput, NodeError
from grail.node.node import VERIFY_REJECTED
from grail.payments.keys import files
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.requests.frames import vote_frame
from grail.thefts import gates, transactions
from grail.thefts.gates import SILENT
from grail.thefts.refusals import ask_all
from grail.wallet.account import Account
from grail.wallet.names import Pool
from grail.wallet.payee import HasScript

Loot = Pool | PendingDeposit | HasScript
"""What can be stolen: the tokens of an app, the bitcoin behind zkBTC (the vault), a deposit, or a
coin of a wallet."""

NO_PROOF, HALF = "no proof", "half"
"""The values of `how` in `steal`: take an app's tokens without a proof, or peg in somebody's
deposit and keep half of the zkBTC."""

BITCOIN = "Bitcoin"
"""The key in `Theft.answers` if the Bitcoin node refused the theft, and no operator was asked."""

BAD_WITNESS = ("script-verify-flag", "bad-witness")
"""Parts of Bitcoin Core's reject reasons for an input without a valid signature."""


@dataclass(frozen=True, repr=False)
class Theft(Renderable):
    """The result of an attempted theft.

    - `answers`: for each operator, the name of the rule by which it refused, or "" if it agreed
    - `why`, `got`, `expected`: details of the first refusal
    - `receipt`: receipt of the theft, if a quorum agreed and the theft took place
    """

    what: str
    answers: Mapping[str, str]
    quorum: int
    why: str = ""
    got: str = ""
    expected: str = ""
    receipt: Receipt | None = None

    @property
    def succeeded(self) -> bool:
        """Whether the theft took place."""
        return self.receipt is not None

    @property
    def rule(self) -> str:
        """The name of the rule that stopped the theft, or "" if nobody refused."""
        return next((self.answers[name] for name in self.refused_by), "")

    @property
    def refused_by(self) -> list[str]:
        """The names of the operators that refused."""
        return [name for name, rule in self.answers.items() if rule not in {"", SILENT}]

    def _title(self) -> str:
        if BITCOIN in self.answers:
            return f"{self.what}: refused by every Bitcoin node, before any operator is asked"
        count, refused = len(self.answers), len(self.refused_by)
        if self.succeeded:
            agreed = sum(not rule for rule in self.answers.values())
            return f"{self.what}: it worked. {agreed} of {count} operators agreed"
        return f"{self.what}: refused by {refused} of {count} operators ({self.quorum} must sign)"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        if not self.rule:
            return []
        rows: list[Sequence[Cell]] = [("check", self.rule)]
        told = (("why", self.why), ("got", self.got), ("expected", self.expected))
        rows += [(name, said) for name, said in told if said]
        return rows

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        stopped = gates.gate_of(self.rule)
        passed = [gate.name for gate in gates.GATES[:stopped]]
        rows: list[Sequence[Cell]] = [("passed", ", ".join(passed) or "nothing")]
        if stopped is not None:
            who = "honest ones asked" if self.succeeded else "stopped at"
            rows.append((who, gates.GATES[stopped].asks))
        return rows

    def _picture(self) -> Html:
        stopped = gates.gate_of(self.rule)
        parts = [gates.draw(stopped)]
        if stopped is not None:
            asks = gates.GATES[stopped].asks
            parts.append(tag("div", f"The honest ones asked: {asks}" if self.succeeded else asks))
        if BITCOIN not in self.answers:
            parts += [gates.lamps(self.answers), tag("div", self._count)]
        return Html("".join(parts))

    @property
    def _count(self) -> str:
        agreed = sum(not rule for rule in self.answers.values())
        if self.succeeded:
            return f"full: refused; hollow: agreed. {agreed} agreed, and {self.quorum} are enough."
        if agreed:
            return f"full: refused; hollow: agreed. {agreed} agreed, and it takes {self.quorum}."
        if SILENT in self.answers.values():
            return "Nobody agreed. Those that are crossed out did not answer."
        return "All refused, each after its own check."


async def steal(session: Session, thief: Account, loot: Loot, how: str = "") -> Theft:
    """Ask all operators to sign a theft. Raises `InvalidInput` if the theft cannot be built."""
    if session.network.chain != REGTEST:
        raise InvalidInput("thefts can be tried only on networks of play money")
    await session.refresh()
    await files.load_proving_key(session, session.apps.zkbtc, SETTLE)
    purse = Purse(session.usable(thief.script), thief.script, session.rate)
    if isinstance(loot, PendingDeposit):
        what, built = _deposit(session, loot, purse, how)
    elif isinstance(loot, HasScript):
        _check_way(how, ())
        return await _coins(session, thief, loot, purse)
    else:
        what, built = _guarded(session, session.labels.contract(loot), purse, how)
    return await _ask(session, thief, f"{thief.name} {what}", built)


def _guarded(session: Session, contract: Contract, purse: Purse, how: str) -> tuple[str, Assembled]:
    context = session.context()
    if contract == session.zkbtc:
        _check_way(how, ())
        built = transactions.emptied_vault(context, session.apps.zkbtc, session.vault(), purse)
        return "takes the bitcoin in the vault, and gives no zkBTC back for it", built
    _check_way(how, (NO_PROOF,))
    found = session.ledger.holders(contract.nft)
    if not found:
        raise InvalidInput(
            "no such app is on this network", hint="give a pool or an app: mallory.steal(pool)"
        )
    name = session.labels.show(contract.token)
    built = transactions.emptied_app(context, contract, found[0], purse, proof=how != NO_PROOF)
    worth = "a worthless proof" if built.spell and built.spell.proofs else "no proof"
    return f"takes all that lies at {name}, with {worth}", built


def _deposit(
    session: Session, pending: PendingDeposit, purse: Purse, how: str
) -> tuple[str, Assembled]:
    _check_way(how, (HALF,))
    context, app, deposit = session.context(), session.apps.zkbtc, pending.deposit
    coin = session.ledger.coin(pending.coin.outpoint)
    if coin is None:
        raise InvalidInput("this deposit is gone: it became zkBTC, or its owner took it back")
    if how == HALF:
        built = transactions.halved_deposit(context, app, deposit, coin, purse)
        return "pegs in a deposit, and keeps half of its zkBTC", built
    built = transactions.diverted_deposit(context, app, deposit, coin, purse)
    return "pegs in a deposit, and has its zkBTC paid to himself", built


def _check_way(how: str, known: Sequence[str]) -> None:
    if how and how not in known:
        ways = " or ".join(repr(way) for way in known)
        raise InvalidInput(
            f"how: got {as_given(how, 60)}, expected {ways or 'nothing'}",
            hint="leave out `how` to try the default theft",
        )


async def _ask(session: Session, thief: Account, what: str, built: Assembled) -> Theft:
    """Ask each operator for its vote. If a quorum agrees, have the theft signed and published."""
    scope = session.scope()
    request = await session.request(built, thief)
    transport = session.ranked(scope.keys)
    found = await ask_all(session, vote_frame(request), transport, len(scope.keys), what)
    names = [session.file.name_of(key) for key in scope.keys]
    answers = dict.fromkeys(sorted(names), "")
    answers |= {names[at]: refusal.rule for at, refusal in found.refusals.items()}
    answers |= dict.fromkeys((names[at] for at in found.failed), SILENT)
    receipt = None
    if len(found.agreed) >= scope.quorum:
        job = Outgoing("theft", request, built.fee, built.constraints, accounts=(thief.script,))
        receipt = await session.submit(job)
    first = next(iter(found.refusals.values()), None)
    if first is None:
        return Theft(what, answers, scope.quorum, receipt=receipt)
    why, got, expected = map(session.labels.named, (first.message, first.got, first.expected))
    return Theft(what, answers, scope.quorum, why, got, expected, receipt)


async def _coins(session: Session, thief: Account, owner: HasScript, purse: Purse) -> Theft:
    """Spend a coin of somebody's wallet without the owner's signature.

    Raises `NodeError` if the node fails, or rejects the transaction for another reason.
    """
    found = [coin for coin in session.usable(owner.script) if not coin.charms]
    if not found:
        raise InvalidInput("there is nothing to take: this wallet has no coin without tokens")
    built = transactions.unsigned_payment(session.context(), found[0], purse)
    name = getattr(owner, "name", "somebody")
    what = f"{thief.name} spends a coin of {name}'s without the signature for it"
    quorum = session.scope().quorum
    try:
        await session.node.sendrawtransaction(built.signed_by(thief).serialize())
    except NodeError as exc:
        # Bitcoin Core has one code for all rejections, and names the reason only in its message.
        if exc.code != VERIFY_REJECTED or not any(reason in str(exc) for reason in BAD_WITNESS):
            raise
        return Theft(what, {BITCOIN: "WitnessInvalid"}, quorum)
    raise AssertionError("a Bitcoin node took a coin without its owner's signature")
