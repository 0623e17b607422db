"""Asks all operators to sign a theft, and shows who refuses, and why: `mallory.steal(pool)`.

If a quorum agrees, the theft is signed and published like any other transaction. Honest operators
never agree. `net.corrupt(12)` makes 12 operators dishonest.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from grail.apps.zkbtc.peg_in import SETTLE
from grail.bitcoin.network import REGTEST
from grail.client.chain.stolen_funds import (
    describe_theft,
    format_funds,
    is_destroyed,
    sum_funds,
)
from grail.client.deposits import PendingDeposit
from grail.display import Cell, Html, Renderable, format_amount, tag
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import InvalidInput, NodeError
from grail.node.node import VERIFY_REJECTED
from grail.payments.balance_change import SATS
from grail.payments.block_state import get_output_charms
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.keys import files
from grail.payments.receipt import Receipt
from grail.payments.records import Outgoing
from grail.payments.request_log import IT_WORKED, UNANSWERED, WAS_REFUSED
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.requests.frames import vote_frame
from grail.quorum.readiness import HALTED_HINT, HALTED_REASON, HALTED_RULE
from grail.thefts import gates, transactions
from grail.thefts.app_drain import draft_app_drain, list_funded_coins
from grail.thefts.gates import SILENT, GatePath
from grail.thefts.operator_poll import build_log_entry, poll_operators
from grail.user_input.short_repr import format_input
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail.wallet.names import Pool
from grail.wallet.payee import HasScript

Loot = Pool | PendingDeposit | HasScript
"""What can be stolen: the funds of an app, the bitcoin behind zkBTC (the vault), a deposit, or a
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
    - `broken_rules`: the rules of apps and tokens that it breaks, also if nobody checked them
    - `effect`: what was lost, and what the thief has gained, if it took place
    """

    what: str
    answers: Mapping[str, str]
    quorum: int
    why: str = ""
    got: str = ""
    expected: str = ""
    receipt: Receipt | None = None
    broken_rules: Sequence[str] = ()
    effect: str = ""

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
        if self.succeeded:
            return f"{self.what}: it worked. {self._votes}"
        return f"{self.what}: {self._votes} ({self.quorum} must sign)"

    @property
    def _votes(self) -> str:
        answers = [*self.answers.values()]
        agreed = answers.count("")
        if self.succeeded:
            return f"{agreed} of {len(answers)} operators agreed"
        silent = answers.count(SILENT)
        if self.refused_by:
            others = f", and {agreed} agreed" if agreed else ""
            others += f", and {silent} did not answer" if silent else ""
            return f"refused by {len(self.refused_by)} of {len(answers)} operators{others}"
        if agreed:
            return f"{silent} of {len(answers)} operators did not answer, and {agreed} agreed"
        return "nobody answered"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows = {
            "effect": self.effect,
            "error": self.rule,
            "reason": self.why,
            "got": self.got,
            "expected": self.expected,
        }
        return [(name, text) for name, text in rows.items() if text]

    @property
    def _path(self) -> GatePath:
        return GatePath.from_answer(self.rule, self.broken_rules, is_signed=self.succeeded)

    def _describe_picture(self) -> Sequence[Sequence[Cell]]:
        path = self._path
        if not path.reached:
            return [("passed", "unknown")]
        passed_labels = ", ".join(gate.label for gate in path.passed)
        rows: list[Sequence[Cell]] = [("passed", passed_labels or "nothing")]
        if path.skipped:
            rows.append(("not checked", path.skipped_text))
        if path.failed is not None:
            label = "honest operators checked" if self.succeeded else "failed check"
            rows.append((label, path.failed.asks))
        return rows

    def _picture(self) -> Html:
        path = self._path
        unknown = tag("div", "It is unknown which checks this theft passes.")
        parts = [path.render() if path.reached else unknown]
        if path.skipped:
            parts.append(tag("div", f"Not checked, and it would have failed: {path.skipped_text}"))
        if path.failed is not None:
            prefix = "The honest operators checked: " if self.succeeded else ""
            parts.append(tag("div", prefix + path.failed.asks))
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
        title, assembled = _draft_deposit_theft(session, thief, loot, funding, how)
    elif isinstance(loot, HasScript):
        _check_variant(how, ())
        return await _attempt_unsigned_spend(session, thief, loot, funding)
    elif (contract := session.labels.resolve_contract(loot)) == session.zkbtc:
        _check_variant(how, ())
        title, assembled = _draft_vault_theft(session, funding)
    else:
        title, assembled = _draft_app_theft(session, contract, funding, how)
    theft = await _submit_theft_to_operators(session, thief, f"{thief.name} {title}", assembled)
    _check_was_judged(theft)
    return theft


def _check_was_judged(theft: Theft) -> None:
    """Raise `InvalidInput` if the operators would have refused an honest call as well."""
    rules = set() if theft.succeeded else set(theft.answers.values())
    if HALTED_RULE in rules:
        raise InvalidInput(f"this theft was not checked: {HALTED_REASON}", hint=HALTED_HINT)
    if "ParentUnsafe" in rules:
        raise InvalidInput(
            "the theft's coins need a block first, as they would for an honest call",
            hint=WAIT_FOR_BLOCK_HINT,
        )


def _draft_vault_theft(session: Session, funding: Purse) -> tuple[str, Assembled]:
    if not (vault := session.list_vault_coins()):
        raise InvalidInput(
            "nothing to steal: the vault is empty", hint="make a deposit, and peg it in first"
        )
    assembled = transactions.draft_vault_drain(
        session.context(), session.apps.zkbtc, vault, funding
    )
    return "tries to take the vault's bitcoin without burning zkBTC", assembled


def _draft_app_theft(
    session: Session, contract: Contract, funding: Purse, variant: str
) -> tuple[str, Assembled]:
    _check_variant(variant, (NO_PROOF,))
    ledger, labels = session.ledger, session.labels
    name = labels.format_token(contract.token)
    if is_destroyed(session, contract):
        raise InvalidInput(f"a theft has already destroyed {name}", hint="try another app")
    if not ledger.holders(contract.nft):
        raise InvalidInput(
            f"{name} is not an app on this network", hint="choose a pool or another app"
        )
    if not (funded_coins := list_funded_coins(ledger, contract)):
        raise InvalidInput(
            f"nothing to steal: {name} holds no tokens and no sats",
            hint="pay into the app first, or try an exchange or zkBTC's vault",
        )
    assembled = draft_app_drain(
        session.context(), ledger, contract, funding, proof=variant != NO_PROOF
    )
    spent = {spend.coin.outpoint for spend in assembled.spends}
    funds = sum_funds((coin for coin in funded_coins if coin.outpoint in spent), labels)
    if all(coin.outpoint in spent for coin in funded_coins):
        kinds = dict.fromkeys("sats" if token == SATS else "tokens" for token in funds)
        loot = f"all {' and '.join(kinds)} of {name}"
    else:
        loot = f"{format_funds(funds, labels)} from {name}"
    proof_text = "an invalid proof" if assembled.spell and assembled.spell.proofs else "no proof"
    return f"tries to take {loot} with {proof_text}", assembled


def _draft_deposit_theft(
    session: Session, thief: Account, pending: PendingDeposit, funding: Purse, variant: str
) -> tuple[str, Assembled]:
    _check_variant(variant, (HALF,))
    pending.check_network(session.network)
    context = session.context()
    app = session.apps.zkbtc
    deposit = pending.deposit
    if deposit.terms.owner_script == thief.script:
        raise InvalidInput(
            f"this deposit belongs to {thief.name}, so taking it is not a theft",
            hint="try it with another wallet",
        )
    coin = session.ledger.get_coin(pending.coin.outpoint)
    if coin is None:
        raise InvalidInput("this deposit is gone: it became zkBTC, or its owner took it back")
    # Operators would refuse even an honest peg-in of any other deposit.
    replace(pending, coin=coin, tip=session.ledger.height).check_served(context.height)
    if variant == HALF:
        assembled = transactions.draft_skimmed_peg_in(context, app, deposit, coin, funding)
        return "tries to steal half of a deposit's zkBTC", assembled
    assembled = transactions.draft_diverted_peg_in(context, app, deposit, coin, funding)
    return "tries to steal all of a deposit's zkBTC", assembled


def _check_variant(variant: str, allowed: Sequence[str]) -> None:
    if variant and variant not in allowed:
        choices = " or ".join(repr(choice) for choice in allowed)
        raise InvalidInput(
            f"how: got {format_input(variant, 60)}, expected {choices or 'nothing'}",
            hint="omit `how` to try the default theft",
        )


async def _submit_theft_to_operators(
    session: Session, thief: Account, title: str, assembled: Assembled
) -> Theft:
    """Ask each operator for its vote. If a quorum agrees, have the theft signed and published."""
    scope = session.scope()
    request = await session.request(assembled, thief)
    transport = session.open_transport(scope.keys)
    asked_at = time.time()
    replies = await poll_operators(session, vote_frame(request), transport, len(scope.keys))
    names = [session.file.get_operator_name(key) for key in scope.keys]
    answers = dict.fromkeys(sorted(names), "")
    answers |= {names[rank]: rejection.rule for rank, rejection in replies.refusals.items()}
    answers |= dict.fromkeys((names[rank] for rank in replies.failed), SILENT)
    receipt = None
    if len(replies.agreed) >= scope.quorum:
        job = Outgoing(
            "theft", request, assembled.fee, assembled.constraints, accounts=(thief.script,)
        )
        receipt = await session.submit(job)
    broken_rules = transactions.list_broken_rules(assembled)
    theft = Theft(title, answers, scope.quorum, receipt=receipt, broken_rules=broken_rules)
    if receipt is not None:
        await session.refresh()
        theft = replace(theft, effect=_describe_effect(session, thief, assembled))
    if first := next(iter(replies.refusals.values()), None):
        why, got, expected = map(
            session.labels.replace_ids_with_names, (first.message, first.got, first.expected)
        )
        theft = replace(theft, why=why, got=got, expected=expected)
    # The earlier time keeps a signed theft's own entry, with its signatures, the newest one.
    entry = replace(
        build_log_entry(replies, title, names),
        at=asked_at,
        txid=str(receipt.txid) if receipt else "",
        theft=IT_WORKED if receipt else WAS_REFUSED if replies.refusals else UNANSWERED,
        broken_rules=broken_rules,
    )
    session.request_log.append(entry)
    return theft


def _describe_effect(session: Session, thief: Account, assembled: Assembled) -> str:
    """Say what a published theft has taken, what the thief has of it, and what is void."""
    tx, labels = assembled.tx, session.labels
    spent = [spend.coin for spend in assembled.spends]
    made = [
        Coin(tx.outpoint(index), output, get_output_charms(session, tx.outpoint(index)))
        for index, output in enumerate(tx.outputs)
    ]
    own_spent = [coin for coin in spent if coin.output.script == thief.script]
    own_made = [coin for coin in made if coin.output.script == thief.script]
    gained = sum_funds(own_made, labels) - sum_funds(own_spent, labels)
    own_fee = assembled.fee if own_spent else 0  # a deposit pays the fee of its own peg-in
    gained[SATS] = sum(c.sats for c in own_made) - sum(c.sats for c in own_spent) + own_fee
    losses = describe_theft(session, tx)
    fee_text = f", and paid a fee of {format_amount(own_fee)}" if own_fee else ""
    gains = f"{thief.name} got {format_funds(+gained, labels) or 'nothing'}{fee_text}"
    effect = "; ".join(filter(None, (losses, gains))) + "."
    verdict = session.ledger.get_verdict(tx.txid)
    if verdict is not None and verdict.is_void and assembled.spell and any(assembled.spell.outs):
        effect += (
            " Wallets check the rules too, and treat this transaction's tokens and states as void:"
            " nobody has them now."
        )
    return effect


async def _attempt_unsigned_spend(
    session: Session, thief: Account, owner: HasScript, funding: Purse
) -> Theft:
    """Spend a coin of somebody's wallet without the owner's signature.

    Raises `NodeError` if the node fails, or rejects the transaction for another reason.
    """
    if owner.script == thief.script:
        raise InvalidInput(
            f"these coins belong to {thief.name}, so taking them is not a theft",
            hint="try it with another wallet",
        )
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
