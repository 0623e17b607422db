"""Names the parties of a transaction, and says what happened in it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from grail.bitcoin.tx import Tx
from grail.client.chain.apps.deployed_list import format_app_name
from grail.client.chain.apps.past_calls import find_callers
from grail.client.chain.stolen_funds import describe_theft
from grail.client.chain.tracing.from_chain import list_actions_in_stage
from grail.client.deposits import Terms
from grail.display import format_amount
from grail.display.key_figures import abbreviate_id
from grail.display.transfers import CREATED, DESTROYED
from grail.draft import escrow
from grail.draft.draft import CARRIER
from grail.errors import GrailError
from grail.payments.flow import (
    DEPOSIT,
    ORDER,
    VAULT,
    Flow,
    Outputs,
    Part,
    build_flow,
    format_senders,
)
from grail.payments.records import CANCELLATION
from grail.payments.session import Session
from grail.protocol.charms.history import COINBASE
from grail.protocol.charms.stages import TxStage
from grail.storage.store import WALLETS
from grail.wallet.account import Account
from grail.wallet.names import DEPOSIT_OF
from grail.wallet.payee import has_wallet, learn_owners
from grail.wallet.tx_stages import list_accepted_stages

THEFT = "Theft"


class NamedFlows:
    """Builds flows that also name the faucet, and the deposits that other programs have made.

    The search for a wallet's deposits reads all coins, so a list does it at most once.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._outputs = Outputs(session.ledger, session.labels)
        self._searched_files: set[str] = set()
        learn_owners(session.labels, session.network.chain)
        with suppress(GrailError):  # only a devnet has a faucet
            faucet = session.load_faucet()
            session.labels.owners.setdefault(faucet.script, faucet.name)
            if has_wallet(session.store, faucet.name):  # no wallet's name has a space
                session.labels.owners[faucet.script] = f"the devnet's {faucet.name}"

    def build(self, tx: Tx) -> Flow | None:
        """Return a transaction's flow, or None if the ledger lacks one of its inputs."""
        ledger = self._session.ledger
        labels = self._session.labels
        flow = build_flow(tx, ledger, labels, outputs=self._outputs)
        if flow is None or not self._has_unnamed_party(flow):
            return flow
        new_files = self._find_depositor_files(flow) - self._searched_files
        self._searched_files |= new_files
        for file in new_files:
            self._name_deposits(file)
        if not new_files:
            return flow
        # The labels now know these wallets' deposits, so the flow may get further names.
        return build_flow(tx, ledger, labels, outputs=self._outputs)

    def _find_depositor_files(self, flow: Flow) -> set[str]:
        """Return the files of the wallets that may own a deposit in this transaction."""
        # A depositor funds the deposit, and gets one of its peg-in's two outputs.
        parts = flow.spent + flow.made[:2]
        return {f"{part.whose}.json" for part in parts} & self._session.labels.seen

    def _has_unnamed_party(self, flow: Flow) -> bool:
        address_prefix = f"{self._session.network.chain.hrp}1"
        return any(
            part.whose in (DEPOSIT, ORDER) or part.whose.startswith(address_prefix)
            for part in flow.spent + flow.made
        )

    def _name_deposits(self, file: str) -> None:
        session = self._session
        with suppress(GrailError):  # damaged: opening the wallet reports that
            if account := Account.find(session.store, f"{WALLETS}/{file}", session.network.chain):
                terms = Terms(session.store, account.name)
                for script in terms.scripts(session.context(), account, session.ledger):
                    session.labels.owners.setdefault(script, f"{account.name}{DEPOSIT_OF}")


def compute_fee(flow: Flow | None) -> int:
    """Return the miners' fee, or 0 if the inputs are unknown."""
    if flow is None:
        return 0
    return sum(part.sats for part in flow.spent) - sum(part.sats for part in flow.made)


def describe_transaction(session: Session, tx: Tx, flow: Flow | None) -> tuple[str, str]:
    """Return a transaction's action, such as `POOL.swap`, and who paid and got what.

    Amounts have the flow's units.
    """
    if tx.inputs[0].outpoint == COINBASE:
        reward = format_amount(sum(output.sats for output in tx.outputs))
        return "Reward", f"{reward} to the miner of a block"
    if flow is None:
        return "Transaction", "unknown inputs"
    happened = flow.happened
    if losses := describe_theft(session, tx):  # its spell may claim any action
        return THEFT, f"{losses}; sent by {format_senders(flow)}"
    if calls := list_sender_calls(session, tx):
        actions = ", ".join(f"{name}.{action}" for name, action in calls)
        return actions, happened or f"{format_senders(flow)} paid only the fee"
    owners = " and ".join(flow.owners) or "somebody"
    if (sent := session.outbox.get(tx.txid)) is not None and sent.what == CANCELLATION:
        return "Cancellation", f"{owners} cancelled a pending call, and paid only the fee"
    if (order := _find_placed_order(tx, flow)) is not None:
        return "Place order", f"{owners} placed an order with {_format_order(order)}"
    return _classify_payment(flow), happened or f"{owners} made a self-transfer"


def _find_placed_order(tx: Tx, flow: Flow) -> Part | None:
    """Return the escrow of a transaction that pays nobody else. Its terms follow its output."""
    payments = [part for part in flow.visible_outputs if part.whose not in flow.owners]
    if len(payments) != 1 or not payments[0].charms:
        return None
    notes = tx.outputs[payments[0].outpoint.vout + 1 :]
    return payments[0] if notes and escrow.Terms.from_op_return(notes[0].script) else None


def _format_order(order: Part) -> str:
    tip = [format_amount(order.sats - CARRIER)] if order.sats > CARRIER else []
    return " and ".join([*order.charmed, *tip])


def _classify_payment(flow: Flow) -> str:
    if any(part.whose == ORDER for part in flow.spent):
        return "Take back order"
    if any(part.whose == VAULT for part in flow.spent + flow.made):
        for transfer in flow.transfers:
            if transfer.note in (CREATED, DESTROYED):
                return "Peg-in" if transfer.note == CREATED else "Peg-out"
    if any(part.whose.endswith(DEPOSIT_OF) for part in flow.made):
        return "Deposit"
    if any(transfer.giver == CREATED for transfer in flow.transfers):
        return "Issue"
    return "Transfer" if any(part.charms for part in flow.made) else "Payment"


def list_sender_calls(session: Session, tx: Tx) -> list[tuple[str, str]]:
    """Return the app and the action of the sender's own calls, but not of calls between apps."""
    return list_calls_in_stages(session, list_accepted_stages(session.ledger, tx))


def list_calls_in_stages(session: Session, stages: Iterable[TxStage]) -> list[tuple[str, str]]:
    """As `list_sender_calls`, for stages that the caller trusts."""
    calls = []
    for stage in stages:
        caller_of = find_callers(session, stage)
        for contract, action in list_actions_in_stage(session, stage):
            if contract not in caller_of:
                name = abbreviate_id(format_app_name(session, contract))
                calls.append((name, action))
    return calls
