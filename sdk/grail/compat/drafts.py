"""Old names of deposits, drafts and orders."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Protocol

from grail.apps.zkbtc.deposit import MAX_FEE, Deposit
from grail.bitcoin import addresses, sizes
from grail.bitcoin.addresses import Roster
from grail.bitcoin.taproot import Leaf, TaprootOutput
from grail.bitcoin.tx import Tx
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import Purse
from grail.draft.escrow import DEFAULT_RECOVERY_DELAY, OpenEscrow, Terms, draft_take_back
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.types import XOnlyKey
from grail.wallet.account import Account
from grail.wallet.coins import Coin


def deposit(  # noqa: PLR0917 -- the released signature
    context: Context,
    contract: Contract,
    roster: Roster,
    owner_script: bytes,
    user_key: XOnlyKey,
    max_fee: int = MAX_FEE,
    delay: int = DEFAULT_RECOVERY_DELAY,
) -> dict[str, Any]:
    """The arguments of `Deposit`."""
    if contract != context.zkbtc:
        context = replace(context, record=replace(context.record, zkbtc=contract))
    terms = Terms(owner_script, (max_fee,), delay, user_key)
    return {"context": context, "roster": roster, "terms": terms}


def recoverable_at(deposit: Deposit, coin: Coin) -> int | None:
    """The first height at which the deposit can be taken back. None while it is unconfirmed."""
    return OpenEscrow(coin, deposit.terms, deposit.output).take_back_at


def recover(
    context: Context, deposit: Deposit, coin: Coin, account: Account, purse: Purse
) -> tuple[Assembled, Tx]:
    """The draft that takes a deposit back, and the signed transaction."""
    if coin.output.script != deposit.script:
        raise InvalidInput(f"{coin.outpoint} is not this deposit")
    escrow = OpenEscrow(coin, deposit.terms, deposit.output)
    built = draft_take_back(context, escrow, purse, account)
    return built, built.signed_by(account)


def check_private(built: Assembled) -> None:
    """Evaluate every circuit without proving. Raises `Unsatisfied` as `prove` does."""
    checked = {each.contract: each for each in built.check_unproven().contracts}
    for act in built.acts:
        found = checked[act.contract]
        act.app.check(act.action, found.digest, found.facts, act.private)


def guard(context: Context, contract: Contract, roster: Roster | None = None) -> TaprootOutput:
    """A contract's guarded address. All rosters with a group key have the same address."""
    if roster is None or roster.has_group_key:
        return context.guard(contract)
    return addresses.guard(roster, contract.gid(context.network))


def quorum_witness(roster: Roster, leaf: Leaf) -> Sequence[bytes]:
    """A witness that is as large as that of a quorum leaf of the first release."""
    return addresses.quorum_witness(roster, leaf, dict.fromkeys(roster.keys, sizes.SIGNATURE))


class Placed(Protocol):
    """An order of `market.positions`."""

    what: str
    fields: Mapping[str, Any]
    holds: Mapping[str, int]


class Market(Protocol):
    """A deployed exchange."""

    state: Any
    positions: Sequence[Any]
    height: int
