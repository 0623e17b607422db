"""Drafts the transactions that a thief asks the operators to sign.

The SDK's own checks are left out, because they would stop the thief before he asks anybody. A
*spell* is the OP_RETURN that says which tokens and states (charms) each output holds. Its *row*
names a deposit and the output that pays the depositor.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from grail.apps.zkbtc.deposit import Deposit
from grail.apps.zkbtc.peg_in import SETTLE, draft_peg_in
from grail.contract.circuits.compiler import CompiledApp
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import CARRIER, Draft, Purse
from grail.errors import SpellIncorrect, Unsatisfied
from grail.protocol.charms import rules
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.public_inputs import Inputs
from grail.protocol.charms.rules import CheckedTx
from grail.protocol.charms.spell import PROOF_SIZE, ContractProof, Spell
from grail.wallet.coins import Coin

PROOF_RULE = "ProofInvalid"
"""The rule that checks proofs."""

VAULT_REMAINDER = 100_000
"""Number of sats that a thief leaves in the vault, which holds the bitcoin behind zkBTC."""


def draft_vault_drain(
    context: Context, app: CompiledApp, vault: Sequence[Coin], funding: Purse
) -> Assembled:
    """Take the vault's largest coin without burning zkBTC. A large one keeps `VAULT_REMAINDER`."""
    coin = max(vault, key=lambda candidate: candidate.sats)
    remainder = VAULT_REMAINDER if coin.sats > 2 * VAULT_REMAINDER else 0
    draft = Draft(context)
    draft.spend_guarded(context.zkbtc, coin)
    if remainder:
        draft.pay_guard(context.zkbtc, remainder)
    draft.pay(funding.keep_at, coin.sats - remainder)
    draft.act(Act(context.zkbtc, app, SETTLE))
    draft.fund(funding)
    return prove_ignoring_rules(draft.assemble())


def draft_diverted_peg_in(
    context: Context, app: CompiledApp, deposit: Deposit, coin: Coin, funding: Purse
) -> Assembled:
    """Peg in somebody's deposit, but pay the zkBTC to the thief."""
    honest = draft_peg_in(context, app, deposit, coin, funding.rate)
    return prove_ignoring_rules(divert_peg_in(honest, deposit, funding.keep_at))


def divert_peg_in(peg_in: Assembled, deposit: Deposit, thief: bytes) -> Assembled:
    """Change a peg-in so that it pays the script `thief`. Its row still names the depositor."""
    outputs = [
        replace(output, script=thief) if output.script == deposit.terms.owner_script else output
        for output in peg_in.tx.outputs
    ]
    return replace(peg_in, tx=replace(peg_in.tx, outputs=tuple(outputs)))


def forge_depositor(peg_in: Assembled, deposit: Deposit, thief: bytes) -> Assembled:
    """Divert a peg-in, and name the thief in its row. The row then fits no deposit's address."""
    spell = _get_spell(peg_in)
    contract = peg_in.context.zkbtc
    rows = tuple(replace(row, owner_script=thief) for row in spell.inputs(contract).rows)
    forged = peg_in.with_spell(replace(spell, x={contract: Inputs(rows=rows)}))
    return divert_peg_in(forged, deposit, thief)


def inflate_mint(peg_in: Assembled) -> Assembled:
    """Change a peg-in so that it mints 1,000,000 units more than was deposited."""
    spell = _get_spell(peg_in)
    token = peg_in.context.zkbtc.token
    outs = tuple(
        {app: data + 1_000_000 if app == token else data for app, data in charms.items()}
        for charms in spell.outs
    )
    return peg_in.with_spell(replace(spell, outs=outs))


def inflate_swap_output(swap: Assembled, pool: Contract, token: App) -> Assembled:
    """Change a swap so that it takes one more unit of `token` from the pool."""
    spell = _get_spell(swap)
    outs = [dict(charms) for charms in spell.outs]
    for charms in outs:
        if token in charms:
            charms[token] += -1 if pool.nft in charms else 1
    return swap.with_spell(replace(spell, outs=tuple(outs)))


def draft_unproven_move(
    context: Context, contract: Contract, coin: Coin, funding: Purse
) -> Assembled:
    """Take an app's coin with its charms unchanged, and without a proof."""
    draft = Draft(context)
    draft.spend_guarded(contract, coin)
    draft.pay(funding.keep_at, coin.sats, coin.charms)
    draft.fund(funding)
    return draft.assemble()


def _get_spell(assembled: Assembled) -> Spell:
    assert assembled.spell is not None  # a transaction that spends guarded coins has a spell
    return assembled.spell


def draft_skimmed_peg_in(
    context: Context, app: CompiledApp, deposit: Deposit, coin: Coin, funding: Purse
) -> Assembled:
    """Peg in somebody's deposit, but keep half of the zkBTC."""
    minted = coin.sats - 2 * CARRIER
    token = context.zkbtc.token
    draft = Draft(context)
    draft.pay_guard(context.zkbtc, minted)
    draft.pay(deposit.terms.owner_script, CARRIER, {token: minted // 2})
    draft.pay(funding.keep_at, CARRIER, {token: minted - minted // 2})
    draft.spend_escrow(context.zkbtc, coin, deposit.terms.row(0, 1))
    draft.act(Act(context.zkbtc, app, SETTLE))
    draft.fund(funding)
    return prove_ignoring_rules(draft.assemble())


def draft_unsigned_spend(context: Context, coin: Coin, funding: Purse) -> Assembled:
    """Spend a coin from somebody's wallet, for which only its owner can sign."""
    draft = Draft(context)
    draft.spend(coin)
    draft.pay(funding.keep_at, coin.sats)
    draft.fund(funding)
    return draft.assemble()


def prove_ignoring_rules(assembled: Assembled) -> Assembled:
    """Add proofs to a transaction, even if the transaction breaks rules.

    No proof can be made for a false statement, so zero bytes take the place of such a proof.
    """
    checked_tx = _check_ignoring_rules(assembled, {PROOF_RULE})
    spell = _get_spell(assembled)
    proofs = []
    for act in assembled.acts:
        statement = checked_tx.contract(act.contract)
        try:
            proof = act.app.prove(
                act.action, statement.digest, statement.facts, act.private, explain=False
            )
        except Unsatisfied:
            proof = bytes(PROOF_SIZE)
        number = act.app.bundle.action(act.action).number
        proofs.append(ContractProof(spell.contracts.index(act.contract), number, proof))
    return assembled.with_proofs(proofs)


def list_broken_rules(assembled: Assembled) -> list[str]:
    """Return the names of the rules of apps and tokens that a transaction is known to break."""
    broken_rules = set[str]()
    with suppress(SpellIncorrect):
        _check_ignoring_rules(assembled, broken_rules)
    return sorted(broken_rules)


def _check_ignoring_rules(assembled: Assembled, skipped_rules: set[str]) -> CheckedTx:
    """Compute what the proofs have to prove. Each broken rule is added to `skipped_rules`."""
    while True:
        try:
            return _check_remaining_rules(assembled, skipped_rules)
        except SpellIncorrect as exc:
            if exc.rule in skipped_rules:
                raise
            skipped_rules.add(exc.rule)
            if exc.rule == "PortCount":  # the later rules need the coins that it has found missing
                raise


def _check_remaining_rules(assembled: Assembled, skipped_rules: set[str]) -> CheckedTx:
    return rules.correct(
        assembled.tx,
        assembled.prevouts,
        assembled.bundles,
        assembled.context.record,
        assembled.context.network,
        rules=[rule for rule in rules.RULES if rule.name not in skipped_rules],
    )
