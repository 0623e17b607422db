"""The API's endpoint that tries a theft."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from grail.client.deposits import PendingDeposit, Terms
from grail.errors import InvalidInput
from grail.page.api.values import Input, WalletName, open_local_wallet, resolve_contract
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.thefts import attempt
from grail.user_input.short_repr import format_input
from grail.wallet.payee import group_wallets_by_script
from grail.web.api import ApiCall, NotFound

_PLAIN_REASONS = {
    "ProofMissing": "it moves the app's coins, but has no proof that the app's rules allow this",
    "ProofInvalid": "it claims to follow the rules, but its proof does not verify",
    "RowPayee": "the deposit's zkBTC would not go to the depositor",
    "RowShort": "the depositor would get too little zkBTC",
    "TurnstileBroken": "bitcoin would leave the vault, although no zkBTC is burned",
}
"""The web UI's reason for each rule that stops a theft. The operators use the protocol's terms."""


class Thief(Input):
    """The wallet that tries to steal. By default, it sends an invalid proof.

    For zkBTC, `deposit` is the outpoint (TXID:VOUT) of a local wallet's deposit, which is then
    the target instead of the vault. `how` is "no proof" for an app, and "half" for a deposit.
    """

    wallet: WalletName
    how: Literal["", "no proof", "half"] = ""
    deposit: str = ""


class Check(Struct):
    """A group of the operators' checks: its stable `name`, its question, and a `label` to show."""

    name: str
    asks: str
    passed: bool
    label: str


class Theft(Struct):
    """The result of an attempted theft. `checks` ends with the first that failed.

    It omits the checks that the theft breaks, but that the operators skipped. If it has succeeded,
    `effect` says what the thief has gained.
    """

    summary: str
    succeeded: bool
    rule: str
    why: str
    checks: list[Check]
    effect: str = ""


def list_local_deposits(session: Session) -> list[tuple[str, PendingDeposit]]:
    """Return the unspent deposits of this machine's wallets, each with its owner's name."""
    context = session.context()
    return [
        (account.name, pending)
        for account, *_ in group_wallets_by_script(session.store, session.network.chain).values()
        for pending in Terms(session.store, account.name).pending(context, account, session.ledger)
    ]


def _find_deposit(session: Session, contract: Contract, outpoint: str) -> PendingDeposit:
    if contract != session.zkbtc:
        raise InvalidInput("deposit: only zkBTC has deposits", hint="omit the deposit")
    for _, pending in list_local_deposits(session):
        if str(pending.coin.outpoint) == outpoint:
            return pending
    raise NotFound(
        f"no wallet on this machine has the unspent deposit {format_input(outpoint, 80)}",
        hint="choose one of a wallet's deposits",
    )


async def steal(call: ApiCall, body: Thief) -> Theft:
    """Try to steal from an app, zkBTC's vault or a deposit, to see which check refuses it."""
    session = call.session
    await session.refresh()
    wallet = open_local_wallet(session, body.wallet)
    contract = resolve_contract(session, call.path_params["app"])
    loot = _find_deposit(session, contract, body.deposit) if body.deposit else contract
    theft = await attempt.steal(session, wallet.account, loot, body.how)
    path = theft._path  # noqa: SLF001 -- not a part of the Python API
    checks = [Check(gate.name, gate.asks, gate != path.failed, gate.label) for gate in path.reached]
    summary = theft._title()  # noqa: SLF001
    why = _PLAIN_REASONS.get(theft.rule, theft.why) if call.reader else theft.why
    return Theft(summary, theft.succeeded, theft.rule, why, checks, theft.effect)
