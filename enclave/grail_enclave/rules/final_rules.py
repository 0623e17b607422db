"""Steps 13 to 18 of the signing rules: outputs, fee, heights and votes.

`signing_rules` lists all steps. The last part of step 4 is here, too, because it needs the result
of step 9.
"""

from __future__ import annotations

from grail.bitcoin.script import check_payable
from grail.bitcoin.tx import LOCKTIME_THRESHOLD, MAX_STANDARD_WEIGHT
from grail.errors import InvalidInput, Refused
from grail.protocol.charms import rules as spell_rules
from grail.protocol.charms.app import units
from grail.protocol.charms.fact_list import Name
from grail.protocol.charms.guarded_coins import ROW
from grail.protocol.charms.rules import CheckedTx
from grail.protocol.charms.spell import Spell
from grail.protocol.rounds.certificates import Decision, check_decision
from grail.types import TxOut
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.rule import FIRST, Stage, rule
from grail_enclave.rules.rule_results import (
    EscrowHeights,
    ParentHeights,
    Passed,
    Spent,
)
from grail_enclave.rules.sizes import signed_weight

HEIGHT_WINDOW = 1
"""If an app uses the block height, nLockTime may be at most this many blocks below the tip (step
15)."""


@rule("DepositDepth", 4, "S12", "S21")
def deposit_depth(case: RequestCase) -> EscrowHeights:
    """The end of step 4: the escrows among the inputs are deep enough.

    An escrow, such as a deposit, is an output that its owner can take back after a delay. It needs
    k confirmations (6 on a devnet) if it has only sats, and one if it has tokens or states.
    """
    heights, checked = case.got(ParentHeights).heights, case.got(CheckedTx)
    _check_mint(case, checked)
    escrow_heights = []
    for spend in checked.quorum_inputs:
        if spend.kind != ROW:
            continue
        height = heights[spend.index]
        k = case.trusted.configuration.network.k
        min_depth = 1 if checked.prevouts[spend.index].charms else k
        if height is None or case.trusted.next_height - height < min_depth:
            raise _depth_error(case, spend.index, "an escrow", min_depth)
        escrow_heights.append((spend.index, height))
    return EscrowHeights(tuple(escrow_heights))


def _check_mint(case: RequestCase, checked: CheckedTx) -> None:
    """Check a transaction that mints more of a backed token (zkBTC) than its deposits pay for.

    The other sats come from inputs that the quorum does not sign. So each of these inputs needs k
    confirmations, as a deposit does.
    """
    heights, k = case.got(ParentHeights).heights, case.trusted.configuration.network.k
    signed = {spend.index for spend in checked.quorum_inputs}
    for entry in checked.contracts:
        if entry.action is None or not case.got(Spent).bundles[entry.contract.vk].backed:
            continue
        token = entry.contract.token
        minted = sum(units(charms, token) for charms in checked.charms)
        minted -= sum(units(prevout.charms, token) for prevout in checked.prevouts)
        deposited = sum(
            checked.prevouts[spend.index].sats
            for spend in checked.quorum_inputs
            if (spend.contract, spend.kind) == (entry.contract, ROW)
        )
        if minted <= deposited:
            continue
        for index, height in enumerate(heights):
            if index not in signed and (height is None or case.trusted.next_height - height < k):
                raise _depth_error(case, index, "a source of minted units", k)


def _depth_error(case: RequestCase, index: int, role: str, min_depth: int) -> Refused:
    height = case.got(ParentHeights).heights[index]
    depth = 0 if height is None else case.trusted.next_height - height
    return Refused(
        "NotConfirmed",
        f"input {index} is {role}, and is not deep enough",
        got=f"{depth} confirmations",
        expected=f"{min_depth}",
    )


@rule("OutputForbidden", 13, "S24", "S25", "S26", "S27")
def output_forbidden(case: RequestCase) -> Passed:
    """Step 13: only the OP_RETURN and at most one change output follow the spell's outputs.

    The spell, in the OP_RETURN, assigns tokens and states to the first outputs. All outputs except
    the OP_RETURN must be spendable, and nodes must relay them. The same holds for the outputs of
    each stage, so that no app meets a port that a transaction of its own could not have made.
    """
    checked = case.got(CheckedTx)
    spell_rules.outputs_allowed(checked)
    for index, output in enumerate(checked.tx.outputs):
        if output.script[:1] == b"\x6a" and index >= checked.n_outs:
            continue
        _check_relayed(output, f"output {index}")
    for number, stage in enumerate(checked.inner_stages, 1):
        for index, output in enumerate(stage.tx.outputs[: stage.n_outs - 1]):  # not the purse
            _check_relayed(output, f"output {index} of stage {number}")
    return Passed()


def _check_relayed(output: TxOut, label: str) -> None:
    try:
        check_payable(output)
    except InvalidInput as exc:
        raise Refused("OutputForbidden", label, got=str(exc)) from exc


@rule("FeeOutOfRange", 14, "S22", "S26")
def fee_out_of_range(case: RequestCase) -> Passed:
    """Step 14: the fee and the fee rate are allowed. The rate uses the size after signing."""
    checked, policy = case.got(CheckedTx), case.trusted.configuration
    weight = signed_weight(checked.tx, checked.quorum_inputs)
    if weight > MAX_STANDARD_WEIGHT:
        raise _fee_error(f"weight {weight}", f"at most {MAX_STANDARD_WEIGHT}")
    vsize = (weight + 3) // 4
    fee = sum(prevout.sats for prevout in checked.prevouts) - sum(
        output.sats for output in checked.tx.outputs
    )
    if not policy.min_fee_rate * vsize <= fee <= policy.max_fee_rate * vsize:
        raise _fee_error(
            f"{fee} sats for {vsize} vB",
            f"{policy.min_fee_rate * vsize} to {policy.max_fee_rate * vsize} sats",
        )
    if fee > policy.max_fee:
        raise _fee_error(f"{fee} sats", f"at most {policy.max_fee} sats")
    return Passed()


def _fee_error(got: str, expected: str) -> Refused:
    return Refused(
        "FeeOutOfRange",
        "the fee or the weight is outside the configured limits",
        got=got,
        expected=expected,
    )


@rule("HeightStale", 15, "S26", "G12", stages=FIRST)
def height_stale(case: RequestCase) -> Passed:
    """Step 15: nLockTime allows the next block, and is recent if an app reads it as the height."""
    checked, tip = case.got(CheckedTx), case.trusted.tip.height
    locktime = checked.tx.locktime
    reads_height = any(
        fact.number == Name.HEIGHT
        for contract in checked.contracts
        if contract.action is not None
        for fact in contract.action.facts
    )
    min_locktime = tip - HEIGHT_WINDOW if reads_height else 0
    if locktime >= LOCKTIME_THRESHOLD or not min_locktime <= locktime <= tip:
        raise Refused(
            "HeightStale",
            "nLockTime is out of range",
            got=str(locktime),
            expected=f"{max(min_locktime, 0)} to {tip}",
        )
    return Passed()


@rule("RecoveryNear", 16, "S19", "S20", stages=FIRST)
def recovery_near(case: RequestCase) -> Passed:
    """Step 16: no owner can take an escrow back within the next `recovery_margin` blocks."""
    spell, margin = case.got(Spell), case.trusted.configuration.recovery_margin
    heights = dict(case.got(EscrowHeights).rows)
    rows = {row.input: row for inputs in spell.x.values() for row in inputs.rows}
    for index, height in heights.items():
        recovery_height = height + rows[index].n
        if case.trusted.tip.height + margin >= recovery_height:
            raise Refused(
                "RecoveryNear",
                f"input {index} may be recovered by its owner soon",
                got=f"tip {case.trusted.tip.height}",
                expected=f"below {recovery_height - margin}",
            )
    return Passed()


@rule("OutpointTaken", 17, "S16", "S18", stages=frozenset({Stage.ADMIT, Stage.FORCED}))
def outpoint_taken(case: RequestCase) -> Passed:
    """Step 17: no earlier vote, promise or decision of this enclave blocks this transaction."""
    blocker = case.blocker
    if blocker is not None:
        raise Refused(
            blocker.rule,
            "another transaction or ballot blocks this one",
            got=str(blocker.txid) if blocker.txid else f"round {blocker.promised}",
        )
    return Passed()


@rule("NotDecided", 18, "S11", "S16", stages=frozenset({Stage.SIGN}))
def not_decided(case: RequestCase) -> Decision:
    """Step 18: a quorum voted for the transaction, and this enclave's chain is not far behind."""
    if case.scope is None or case.proposal is None:
        raise Refused("NotDecided", "no roster is on record", expected="a roster")
    decision = check_decision(case.scope, case.votes, case.proposal)
    headers, lag = case.trusted.headers, case.trusted.configuration.header_lag
    reported = sorted((vote.head.best for vote in decision.votes), key=lambda best: best.work)
    # Of n members, up to n - quorum may lie. So ignore that many of the highest reports.
    honest = reported[-1 - min(case.scope.n - case.scope.quorum, len(reported) - 1)]
    if honest.work > headers.tip.work + lag * headers.block_work:
        raise Refused(
            "ViewBehind",
            "the voters know a chain with more work",
            got=f"height {headers.tip.height}",
            expected=f"height {honest.height}, within {lag} blocks of work",
        )
    return decision
