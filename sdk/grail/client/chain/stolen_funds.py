"""Finds the thefts on a chain: transactions that a quorum signed against an app's rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from grail.bitcoin.tx import Tx
from grail.client.app_results import find_spent_coins
from grail.display import format_amount
from grail.draft.draft import CARRIER
from grail.payments.block_state import get_output_charms
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, Contract
from grail.protocol.charms.guarded_coins import quorum_scripts
from grail.protocol.charms.history import Validated
from grail.protocol.charms.public_inputs import Row
from grail.types import Txid
from grail.wallet.coins import Coin
from grail.wallet.names import Labels
from grail.wallet.tx_stages import list_stages


@dataclass(frozen=True)
class PublishedTheft:
    """A theft, as one app has suffered it.

    - `lost`: what the app has lost, by the names of the tokens. For zkBTC, these are the vault's
      sats.
    - `deposit_sats`: the sats of the deposits that it has spent. Only zkBTC has deposits.
    - `depositors`: the scripts of those deposits' owners.
    - `is_void`: whether wallets reject the transaction, so that its tokens and states are gone.
      They accept it only while a test network has its rules switched off.
    """

    txid: Txid
    lost: Mapping[str, int]
    deposit_sats: int
    depositors: frozenset[bytes]
    is_void: bool


def find_thefts(session: Session, contract: Contract) -> list[PublishedTheft]:
    """Return the thefts of an app's coins, or of zkBTC's vault and deposits, the newest first."""
    thefts = (read_theft(session, contract, tx) for tx in session.ledger.iter_newest_first())
    return [theft for theft in thefts if theft]


def read_theft(session: Session, contract: Contract, tx: Tx) -> PublishedTheft | None:
    """Return what a transaction has stolen from one app, or None if it has not."""
    verdict = session.ledger.get_verdict(tx.txid)
    if verdict is None or not (verdict.is_void or _was_let_through(verdict, contract)):
        return None
    return _measure_theft(session, contract, tx, is_void=verdict.is_void)


def describe_theft(session: Session, tx: Tx) -> str:
    """Say who has lost what in a transaction. Returns "" unless it is a theft."""
    stages = list_stages(session.ledger, tx)
    losses = []
    for contract in dict.fromkeys(each for stage in stages for each in stage.spell.contracts):
        theft = read_theft(session, contract, tx)
        if theft and contract == session.zkbtc:
            losses.append(describe_vault_loss(theft))
        elif theft:
            lost = format_funds(theft.lost, session.labels) or "its state"
            losses.append(f"{session.labels.format_token(contract.token)} lost {lost}")
    return "; ".join(losses)


def describe_vault_loss(theft: PublishedTheft) -> str:
    """Say what a theft of zkBTC's vault, or of a deposit, has done."""
    if not theft.deposit_sats:
        return f"the vault lost {format_amount(theft.lost.get('sats', 0))}"
    share = "no" if theft.is_void else "too little"
    deposit = f"a deposit of {format_amount(theft.deposit_sats)}"
    return f"{deposit} went into the vault, but its owner got {share} zkBTC"


def is_theft(session: Session, tx: Tx) -> bool:
    """Whether `find_thefts` has a transaction for any app."""
    return bool(describe_theft(session, tx))


def has_stolen_deposit(session: Session, tx: Tx, owner_script: bytes) -> bool:
    """Whether a transaction is the theft of a deposit that this script should have got."""
    theft = read_theft(session, session.zkbtc, tx)
    return theft is not None and owner_script in theft.depositors


def is_destroyed(session: Session, contract: Contract) -> bool:
    """Whether a theft has spent an app's main UTXO, and left it without one."""
    return not session.ledger.holders(contract.nft, 0) and bool(find_thefts(session, contract))


def sum_funds(coins: Iterable[Coin], labels: Labels) -> Counter[str]:
    """Return what some coins hold, by name. Sats that only carry charms are left out."""
    total = Counter[str]()
    for coin in coins:
        total.update(
            {labels.format_token(app): n for app, n in coin.charms.items() if app.tag == TOKEN}
        )
        total["sats"] += max(coin.sats - CARRIER, 0) if coin.charms else coin.sats
    return +total


def format_funds(funds: Mapping[str, int], labels: Labels) -> str:
    """Format a result of `sum_funds`."""
    return " and ".join(
        format_amount(n, labels.denominations.get_denomination(name)) for name, n in funds.items()
    )


def _was_let_through(verdict: Validated, contract: Contract) -> bool:
    """Whether an accepted transaction pays an escrow to a third party, or has no real proof."""
    checked = verdict.checked
    if checked is None or all(entry.contract != contract for entry in checked.quorum_inputs):
        return False
    if any(
        stage.tx.outputs[row.output].script != row.owner_script
        for stage in checked.stages
        for row in stage.spell.inputs(contract).rows
    ):
        return True
    return not any(
        stage.spell.contracts[entry.contract] == contract and any(entry.proof)
        for stage in checked.stages
        for entry in stage.spell.proofs
    )


def _measure_theft(
    session: Session, contract: Contract, tx: Tx, *, is_void: bool
) -> PublishedTheft | None:
    scripts = session.ledger.record.guarded(contract, session.network)
    spent = find_spent_coins(session, tx)
    guarded = [coin for coin in spent.values() if coin.output.script in scripts]
    lost = sum_funds(guarded, session.labels)
    is_vault = contract == session.zkbtc
    if is_vault or not is_void:  # an app cannot spend sats that came back without a state
        returned = (
            Coin(tx.outpoint(index), output, get_output_charms(session, tx.outpoint(index)))
            for index, output in enumerate(tx.outputs)
            if output.script in scripts
        )
        lost -= sum_funds(returned, session.labels)
    deposits = _list_spent_deposits(session, tx, spent) if is_vault else []
    deposit_sats = sum(spent[row.input].sats for row in deposits)
    if not (lost or deposit_sats or (guarded and is_void)):  # a read of an app needs no proof
        return None
    depositors = frozenset(row.owner_script for row in deposits)
    return PublishedTheft(tx.txid, dict(sorted(lost.items())), deposit_sats, depositors, is_void)


def _list_spent_deposits(session: Session, tx: Tx, spent: Mapping[int, Coin]) -> list[Row]:
    """List only what the quorum has signed: anybody can publish a spell with a made-up row."""
    stages = list_stages(session.ledger, tx)
    if len(stages) != 1:  # no stage of several can spend a deposit
        return []
    spell = stages[0].spell
    scripts = quorum_scripts(spell, session.ledger.record, session.network)
    rows = (row for row in spell.inputs(session.zkbtc).rows if row.input in spent)
    return [
        row
        for row in rows
        # An owner who takes a deposit back uses its script path, whose witness is longer.
        if spent[row.input].output.script in scripts and len(tx.inputs[row.input].witness) == 1
    ]
