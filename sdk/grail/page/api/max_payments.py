"""Shows what a payment of "max" would send and leave behind, before anything is signed."""

from __future__ import annotations

from msgspec import Struct

from grail.client.chain.max_amount.sweep import plan_sweep
from grail.client.chain.max_amount.whole_balance import WholeBalance
from grail.display import format_amount
from grail.display.key_figures import abbreviate_token
from grail.page.api.values import (
    Amount,
    Payee,
    Paying,
    TokenName,
    WalletName,
    open_local_wallet,
)
from grail.payments.operation import CoinPolicy
from grail.web.api import ApiCall


class MaxPaymentRequest(Paying):
    """A payment of all sats, or of all units of a `token`."""

    wallet: WalletName
    to: Payee
    token: TokenName | None = None


class MaxPayment(Struct):
    """The `amount` that the payee would get now, also as `text`. `warnings` name what stays."""

    amount: Amount
    text: str
    warnings: list[str]


async def find_max_payment(call: ApiCall, body: MaxPaymentRequest) -> MaxPayment:
    """What POST pay would send now for the amount "max". Nothing is sent."""
    session = call.session
    wallet = open_local_wallet(session, body.wallet)
    payee = session.resolve_payee(body.to)
    await session.refresh()
    if body.token is None:
        policy = CoinPolicy.UNCONFIRMED | CoinPolicy.OLD
        sweep = await plan_sweep(wallet, payee, policy, None, None)
        built = sweep.build(session.purse(wallet.script, fee_rate=body.fee_rate))
        assert sweep.remainder is not None
        units = built.tx.outputs[0].sats
        text = f"{format_amount(units)}, after a fee of {format_amount(built.fee)}"
        remainder = sweep.remainder(built)
    else:
        token = session.labels.resolve_token(body.token)
        balance = WholeBalance(wallet, token, b"", CoinPolicy.UNCONFIRMED)
        units = balance.measure()
        text = format_amount(units, abbreviate_token(session.labels.get_denomination(token)))
        remainder = balance.describe_remainder()
    if remainder:
        call.warnings.append(remainder)
    return MaxPayment(str(units), text, warnings=[])
