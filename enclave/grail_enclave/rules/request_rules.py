"""Steps 1 to 7 of the signing rules: the transaction, the outputs that it spends, and its spell.

`signing_rules` lists all steps. A spell is the data in a transaction that assigns tokens and states
(charms) to its outputs. The *evidence* is the earlier transactions that come with a request.
"""

from __future__ import annotations

from grail.bitcoin.addresses import Roster
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.spv import COINBASE_MATURITY, is_coinbase
from grail.bitcoin.tx import MAX_STANDARD_WEIGHT, SEQUENCE, TxIn
from grail.errors import DecodeError, InvalidInput, Refused
from grail.protocol.charms import spell as spells
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.spell import Spell
from grail.protocol.charms.user_signatures import check_consents
from grail.protocol.requests.evidence import TxEvidence
from grail.types import Txid, TxOut
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.history import History
from grail_enclave.rules.rule import FIRST, rule
from grail_enclave.rules.rule_results import (
    Charmed,
    Extracted,
    ParentHeights,
    Passed,
    Spent,
    Witnessed,
)
from grail_enclave.state.caches import RequestBundles
from grail_enclave.state.trusted_chain import TrustedState


@rule("PsbtInvalid", 1, "S28", "S29", "S1")
def psbt_invalid(case: RequestCase) -> Psbt:
    """Step 1: the PSBT is in its canonical form, and has only allowed fields."""
    try:
        return case.request.read_psbt()
    except InvalidInput as exc:
        raise Refused("PsbtInvalid", str(exc), got=type(exc).__name__) from exc


@rule("TxShape", 2, "S9", "S26", "S28")
def tx_shape(case: RequestCase) -> Extracted:
    """Step 2: version, sequences and witnesses are as required, and no outpoint is spent twice."""
    psbt = case.got(Psbt)
    tx = psbt.tx
    if tx.version != 2:
        raise _shape_error("version", tx.version, 2)
    if len({txin.outpoint for txin in tx.inputs}) != len(tx.inputs):
        raise _shape_error("inputs", "an outpoint twice", "distinct outpoints")
    for index, (txin, psbt_input) in enumerate(zip(tx.inputs, psbt.inputs, strict=True)):
        if txin.sequence != SEQUENCE or txin.script_sig:
            raise _shape_error(f"input {index}", f"{txin.sequence:08x}", f"{SEQUENCE:08x}")
        if psbt_input.tap_script_sigs or psbt_input.tap_key_sig:
            raise _shape_error(f"input {index}", "a partial signature", "final witnesses")
        if psbt_input.final_script_witness == ():  # other programs would take this input as signed
            raise _shape_error(f"input {index}", "an empty witness", "a signature, or no witness")
    extracted = psbt.signed_so_far()
    if extracted.weight > MAX_STANDARD_WEIGHT:
        raise _shape_error("weight", extracted.weight, f"at most {MAX_STANDARD_WEIGHT}")
    return Extracted(extracted)


def _shape_error(what: str, got: object, expected: object) -> Refused:
    return Refused("TxShape", what, got=str(got), expected=str(expected))


@rule("PrevoutMismatch", 3, "S2", "S15")
def prevout_mismatch(case: RequestCase) -> Spent:
    """Step 3: each input comes with its full previous transaction, which shows the spent output."""
    psbt = case.got(Psbt)
    items: dict[Txid, TxEvidence] = {}
    for item in case.request.evidence:
        try:
            txid = item.tx.txid
        except DecodeError as exc:
            raise Refused("PrevoutMismatch", f"evidence: {exc}") from exc
        if txid in items:
            raise Refused(
                "PrevoutMismatch", f"evidence: transaction {txid} is listed twice", got=str(txid)
            )
        items[txid] = item
    prevouts = []
    for index, (txin, psbt_input) in enumerate(zip(psbt.tx.inputs, psbt.inputs, strict=True)):
        parent, parent_txid = psbt_input.non_witness_utxo, txin.outpoint.txid
        if parent is not None:
            if parent.txid != parent_txid:
                raise _prevout_error(index, f"previous transaction {parent.txid}", str(parent_txid))
            items.setdefault(parent_txid, TxEvidence(parent.serialize()))
        prevouts.append(_find_prevout(index, txin, items, psbt_input.witness_utxo))
    bundles = RequestBundles(case.request.bundles, case.trusted.bundles)
    parents = tuple(dict.fromkeys(txin.outpoint.txid for txin in psbt.tx.inputs))
    return Spent(tuple(prevouts), parents, History(items, bundles, case.trusted), bundles)


def _find_prevout(
    index: int, txin: TxIn, items: dict[Txid, TxEvidence], claimed: TxOut | None
) -> TxOut:
    item = items.get(txin.outpoint.txid)
    if item is None:
        raise _prevout_error(index, "no previous transaction", str(txin.outpoint.txid))
    if txin.outpoint.vout >= len(item.tx.outputs):
        raise _prevout_error(index, str(txin.outpoint), "an output that exists")
    output = item.tx.outputs[txin.outpoint.vout]
    if claimed is not None and claimed != output:
        raise _prevout_error(
            index,
            f"{claimed.sats} sats at {claimed.script.hex()[:80]}",
            f"{output.sats} sats at {output.script.hex()[:80]}",
        )
    return output


def _prevout_error(index: int, got: str, expected: str) -> Refused:
    return Refused("PrevoutMismatch", f"input {index}", got=got, expected=expected)


@rule("WitnessInvalid", 3, "S6", "S7", "S9", "S16")
def witness_invalid(case: RequestCase) -> Witnessed:
    """Step 3: every witness is a valid signature by the owner of its input.

    The quorum votes for a family: all versions of a transaction that differ only in witnesses and
    in the amount of the change output. Without this check, an attacker could lower that amount, and
    have the quorum sign this version first. The quorum could then no longer sign the user's version
    (threat S9). Inputs without a witness are checked in step 9 (UnknownGuard and TxShape).
    """
    tx, prevouts = case.got(Extracted).tx, case.got(Spent).prevouts
    signed = [index for index, txin in enumerate(tx.inputs) if txin.witness]
    check_consents(tx, prevouts, signed)
    return Witnessed(tx)


@rule("NotConfirmed", 4, "S10", "S13", "S14", "S15")
def not_confirmed(case: RequestCase) -> ParentHeights:
    """Step 4: every proof of inclusion matches this enclave's headers, and coinbases are mature."""
    spent, psbt = case.got(Spent), case.got(Psbt)
    heights = []
    for txin in psbt.tx.inputs:
        txid = txin.outpoint.txid
        height = spent.history.height(txid)
        age = 0 if height is None else case.trusted.next_height - height
        if is_coinbase(spent.history.tx(txid)) and age < COINBASE_MATURITY:
            raise Refused(
                "NotConfirmed",
                f"coinbase {txid} is not mature",
                got=f"{age} blocks",
                expected=f"{COINBASE_MATURITY} blocks",
            )
        heights.append(height)
    return ParentHeights(tuple(heights))


@rule("ParentUnsafe", 4, "S21", "S23", "G11")
def parent_unsafe(case: RequestCase) -> Passed:
    """Step 4: a quorum signed all unconfirmed ancestors, and the user's coins add few of them.

    All users of an app share its coin, and nodes accept only approximately 25 unconfirmed
    transactions in a chain. A user whose coins have many unconfirmed ancestors could use up this
    limit in one transaction. So the user's coins may add at most a third of the limit
    (`Configuration.places()`).
    """
    spent, tx, policy = case.got(Spent), case.got(Extracted).tx, case.trusted.configuration
    ancestors = spent.history.unconfirmed(spent.parents)
    guarded_parents = (txin.outpoint.txid for txin in tx.inputs if not txin.witness)
    user_count = len(ancestors - spent.history.unconfirmed(guarded_parents))
    if len(ancestors) > policy.places(user_count):
        raise Refused(
            "ParentUnsafe",
            "the user's coins have too many unconfirmed ancestors",
            got=f"{user_count} from the user's coins, {len(ancestors)} in all",
            expected=f"at most {policy.own_ancestors}, and {policy.places(1)} in all",
            hint="use coins that are confirmed, or wait for a block",
        )
    return Passed()


@rule("ViewStale", 5, "S11", "R8", stages=FIRST)
def view_stale(case: RequestCase) -> Passed:
    """Step 5: the operators in charge are known, a quorum is alive, and the headers are recent."""
    trusted = case.trusted
    epoch, policy = trusted.deciding(), trusted.configuration
    if epoch is None:
        raise Refused(
            "ViewStale",
            "no roster on record decides at the next height",
            got=f"next height {trusted.next_height}",
            expected="a height at least k blocks above the deploy",
        )
    _check_quorum_alive(trusted, epoch.roster)
    # Of n members, up to n - quorum may lie. So ignore that many of the highest reports.
    max_faulty = len(epoch.roster.keys) - epoch.roster.quorum
    reported = sorted(
        (best.height for key, best in trusted.heard.items() if key in epoch.roster.keys),
        reverse=True,
    )
    reported_height = reported[max_faulty] if len(reported) > max_faulty else 0
    if reported_height > trusted.tip.height + policy.network.staleness:
        raise Refused(
            "ViewStale",
            "other operators report a longer chain",
            got=f"tip {trusted.tip.height}",
            expected=f"at most {policy.network.staleness} blocks below {reported_height}",
        )
    return Passed()


def _check_quorum_alive(trusted: TrustedState, roster: Roster) -> None:
    """Raise `Refused` unless a quorum of the roster has sent recent heartbeats (threat R8)."""
    if trusted.alive is None:
        return
    alive = len(set(trusted.alive) & set(roster.keys))
    if alive < roster.quorum:
        raise Refused(
            "ViewStale",
            "this enclave is cut off: fewer members than a quorum have sent it a recent heartbeat",
            got=str(alive),
            expected=f"at least {roster.quorum}",
            hint="try again once the members' heartbeats reach this enclave",
        )


@rule("SpellInvalid", 6, "C11")
def spell_invalid(case: RequestCase) -> Spell:
    """Step 6: the transaction has one spell, in its canonical form."""
    spell = spells.parse(case.got(Extracted).tx)
    if spell is None:
        raise Refused("SpellInvalid", "the transaction holds no spell", expected="one spell")
    return spell


@rule("HistoryMissing", 7, "G13", "G14")
def history_missing(case: RequestCase) -> Charmed:
    """Step 7: all inputs' charms are known, checked here or vouched for by a quorum's signature."""
    spent, tx = case.got(Spent), case.got(Extracted).tx
    sources = spent.history.sources(tx)
    spent.history.resolve(sources)
    spent.history.check_wallets_agree(sources)
    return Charmed(
        tuple(
            Prevout(out.sats, out.script, spent.history.charms(txin.outpoint))
            for txin, out in zip(tx.inputs, spent.prevouts, strict=True)
        )
    )
