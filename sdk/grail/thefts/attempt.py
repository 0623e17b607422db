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
from grail.thefts.operator_poll import poll_operators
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
        count = len(self.answers)
        rejections = len(self.refused_by)
        if self.succeeded:
            approvals = sum(not rule for rule in self.answers.values())
            return f"{self.what}: it worked. {approvals} of {count} operators agreed"
        return (
            f"{self.what}: refused by {rejections} of {count} operators ({self.quorum} must sign)"
        )

    def _rows(self) -> Sequence[Sequence[Cell]]:
        if not self.rule:
            return []
        rows: list[Sequence[Cell]] = [("error", self.rule)]
        details = (("reason", self.why), ("got", self.got), ("expected", self.expected))
        rows += [(name, text) for name, text in details if text]
        return rows

    @property
    def _has_verdict(self) -> bool:
        """Whether the answers tell which gates the theft has passed."""
        return self.succeeded or gates.find_gate_index(self.rule) is not None

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        if not self._has_verdict:
            return [("passed", "unknown")]
        failed_index = gates.find_gate_index(self.rule)
        passed_names = [gate.label for gate in gates.GATES[:failed_index]]
        rows: list[Sequence[Cell]] = [("passed", ", ".join(passed_names) or "nothing")]
        if failed_index is not None:
            label = "honest operators checked" if self.succeeded else "failed check"
            rows.append((label, gates.GATES[failed_index].asks))
        return rows

    def _picture(self) -> Html:
        failed_index = gates.find_gate_index(self.rule)
        if self._has_verdict:
            parts = [gates.render_gates(failed_index)]
        else:
            parts = [tag("div", "It is unknown which checks this theft passes.")]
        if failed_index is not None:
            criterion = gates.GATES[failed_index].asks
            parts.append(
                tag(
                    "div",
                    f"The honest operators checked: {criterion}" if self.succeeded else criterion,
                )
            )
        if BITCOIN not in self.answers:
            parts += [gates.render_vote_lamps(self.answers), tag("div", self._vote_caption)]
        return Html("".join(parts))

    @property
    def _vote_caption(self) -> str:
        approvals = sum(not rule for rule in self.answers.values())
        if self.succeeded:
            return (
                f"filled: refused; hollow: agreed. {approvals} agreed, and {self.quorum} are "
                "enough."
            )
        if approvals:
            return (
                f"filled: refused; hollow: agreed. {approvals} agreed, and {self.quorum} are "
                "required."
            )
        if SILENT in self.answers.values():
            return "Nobody agreed. Those that are crossed out did not answer."
        return "All refused, each after its own check."


async def steal(session: Session, thief: Account, loot: Loot, how: str = "") -> Theft:
    """Ask all operators to sign a theft. Raises `InvalidInput` if the theft cannot be built."""
    if session.network.chain != REGTEST:
        raise InvalidInput("thefts can be tried only on networks of play money")
    await session.refresh()
    await files.load_proving_key(session, session.apps.zkbtc, SETTLE)
    funding = Purse(session.usable(thief.script), thief.script, session.rate)
    if isinstance(loot, PendingDeposit):
        title, assembled = _draft_deposit_theft(session, loot, funding, how)
    elif isinstance(loot, HasScript):
        _check_variant(how, ())
        return await _attempt_unsigned_spend(session, thief, loot, funding)
    else:
        title, assembled = _draft_app_or_vault_theft(
            session, session.labels.contract(loot), funding, how
        )
    return await _submit_theft_to_operators(session, thief, f"{thief.name} {title}", assembled)


def _draft_app_or_vault_theft(
    session: Session, contract: Contract, funding: Purse, variant: str
) -> tuple[str, Assembled]:
    context = session.context()
    if contract == session.zkbtc:
        _check_variant(variant, ())
        assembled = transactions.draft_vault_drain(
            context, session.apps.zkbtc, session.vault(), funding
        )
        return "tries to take the vault's bitcoin without burning zkBTC", assembled
    _check_variant(variant, (NO_PROOF,))
    app_coins = session.ledger.holders(contract.nft)
    if not app_coins:
        raise InvalidInput(
            "this app is not deployed on this network",
            hint="pass a pool or an app: mallory.steal(pool)",
        )
    name = session.labels.show(contract.token)
    assembled = transactions.draft_app_drain(
        context, contract, app_coins[0], funding, proof=variant != NO_PROOF
    )
    proof_text = "an invalid proof" if assembled.spell and assembled.spell.proofs else "no proof"
    return f"tries to take all tokens of {name} with {proof_text}", assembled


def _draft_deposit_theft(
    session: Session, pending: PendingDeposit, funding: Purse, variant: str
) -> tuple[str, Assembled]:
    _check_variant(variant, (HALF,))
    context = session.context()
    app = session.apps.zkbtc
    deposit = pending.deposit
    coin = session.ledger.coin(pending.coin.outpoint)
    if coin is None:
        raise InvalidInput("this deposit is gone: it became zkBTC, or its owner took it back")
    if variant == HALF:
        assembled = transactions.draft_skimmed_peg_in(context, app, deposit, coin, funding)
        return "tries to steal half of a deposit's zkBTC", assembled
    assembled = transactions.draft_diverted_peg_in(context, app, deposit, coin, funding)
    return "tries to steal all of a deposit's zkBTC", assembled


def _check_variant(variant: str, allowed: Sequence[str]) -> None:
    if variant and variant not in allowed:
        choices = " or ".join(repr(choice) for choice in allowed)
        raise InvalidInput(
            f"how: got {as_given(variant, 60)}, expected {choices or 'nothing'}",
            hint="omit `how` to try the default theft",
        )


async def _submit_theft_to_operators(
    session: Session, thief: Account, title: str, assembled: Assembled
) -> Theft:
    """Ask each operator for its vote. If a quorum agrees, have the theft signed and published."""
    scope = session.scope()
    request = await session.request(assembled, thief)
    transport = session.ranked(scope.keys)
    replies = await poll_operators(session, vote_frame(request), transport, len(scope.keys), title)
    names = [session.file.name_of(key) for key in scope.keys]
    answers = dict.fromkeys(sorted(names), "")
    answers |= {names[rank]: rejection.rule for rank, rejection in replies.refusals.items()}
    answers |= dict.fromkeys((names[rank] for rank in replies.failed), SILENT)
    receipt = None
    if len(replies.agreed) >= scope.quorum:
        job = Outgoing(
            "theft", request, assembled.fee, assembled.constraints, accounts=(thief.script,)
        )
        receipt = await session.submit(job)
    first = next(iter(replies.refusals.values()), None)
    if first is None:
        return Theft(title, answers, scope.quorum, receipt=receipt)
    reason, got, expected = map(session.labels.named, (first.message, first.got, first.expected))
    return Theft(title, answers, scope.quorum, reason, got, expected, receipt)


async def _attempt_unsigned_spend(
    session: Session, thief: Account, owner: HasScript, funding: Purse
) -> Theft:
    """Spend a coin of somebody's wallet without the owner's signature.

    Raises `NodeError` if the node fails, or rejects the transaction for another reason.
    """
    plain_coins = [coin for coin in session.usable(owner.script) if not coin.charms]
    if not plain_coins:
        raise InvalidInput("nothing to steal: this wallet has no coin without tokens")
    assembled = transactions.draft_unsigned_spend(session.context(), plain_coins[0], funding)
    name = getattr(owner, "name", "somebody")
    title = f"{thief.name} spends a coin of {name}'s without the owner's signature"
    quorum = session.scope().quorum
    try:
        await session.node.sendrawtransaction(assembled.signed_by(thief).serialize())
    except NodeError as exc:
        # Bitcoin Core has one code for all rejections, and names the reason only in its message.
        if exc.code != VERIFY_REJECTED or not any(reason in str(exc) for reason in BAD_WITNESS):
            raise
        return Theft(title, {BITCOIN: "WitnessInvalid"}, quorum)
    raise AssertionError("a Bitcoin node accepted a spend without the owner's signature")
