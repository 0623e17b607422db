"""`pay("max")`: one transaction that pays all plain sats of a wallet, less its fee."""

from __future__ import annotations

from collections.abc import Sequence

from grail.bitcoin.script import dust_limit
from grail.client.chain.apps.payee_checks import check_plain_payment
from grail.client.chain.max_amount.map_entries import list_map_entries
from grail.client.chain.max_amount.whole_balance import WholeBalance
from grail.client.chain.money_elsewhere import MoneyOwner, list_money_elsewhere
from grail.client.max_amount.remainders import describe_stranded
from grail.display import format_amount
from grail.display.key_figures import abbreviate_id, abbreviate_token
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import Draft, Purse
from grail.draft.fee_limit import FeeLimit, build_at_rate
from grail.errors import InsufficientFunds, InvalidInput
from grail.payments.call_kinds import make_payment_kind
from grail.payments.operation import CoinPolicy, Operation, make_intent
from grail.runtime.web_wording import add_web_wording
from grail.user_input.quantities import MAX
from grail.wallet.coins import INPUT_VSIZE, MOST_COINS, Coin, list_plain_coins

_MERGE_HINT = add_web_wording(
    "merge the coins with wallet.merge(), or `grail merge`",
    web="merge the coins by paying that amount to your own address",
)


def draft_sweep(context: Context, coins: Sequence[Coin], funding: Purse, payee: bytes) -> Assembled:
    """Draft a payment of all plain `coins` that are worth their fee at the rate of `funding`.

    Raises `InsufficientFunds`, and `InvalidInput` if they do not fit one transaction.
    """
    required = {coin.outpoint for coin in funding.first}
    input_fee = INPUT_VSIZE * funding.rate
    inputs = [
        coin
        for coin in list_plain_coins(coins)
        if coin.sats > input_fee or coin.outpoint in required
    ]
    if len(inputs) > MOST_COINS:
        part = sum(coin.sats - input_fee for coin in inputs[: MOST_COINS // 2])
        raise InvalidInput(
            f'"max" takes {len(inputs):,} coins, but a transaction has room for {MOST_COINS:,}',
            hint=f'nothing was paid. Pay {format_amount(part)} first, and then try "max" again; '
            f"or {_MERGE_HINT}",
        )
    total = sum(coin.sats for coin in inputs)

    def build(fee: int) -> Assembled:
        if total - fee < (dust := dust_limit(payee)):
            raise InsufficientFunds(
                f"after the fee at {funding.rate} sat/vB, the wallet's "
                f"{format_amount(sum(coin.sats for coin in coins))} leave less than the smallest "
                f"payment of {dust:,}",
                hint="add sats to the wallet, or wait for lower fee rates",
                missing=dust + fee - total,
            )
        draft = Draft(context)
        draft.spend(*inputs)
        draft.pay(payee, total - fee)
        return draft.assemble()

    return build_at_rate(build, funding.rate, funding.below)


async def plan_sweep(
    wallet: MoneyOwner, payee: bytes, policy: CoinPolicy, fee_limit: int | None, once: str | None
) -> Operation:
    """Return the operation that pays all plain sats to a script."""
    session = wallet.session
    stranded = describe_stranded(await _list_other_holdings(wallet))
    identity = [MAX, payee]
    balance = WholeBalance(wallet, None, make_intent("payment", identity, once), policy)

    def build(funding: Purse) -> Assembled:
        # `funding` may lack coins that a smaller payment would avoid, so only its rate counts.
        built = draft_sweep(session.context(), balance.select_coins(), funding, payee)
        sats = built.tx.outputs[0].sats
        FeeLimit(fee_limit, sats).check(built.fee, built.vsize)
        check_plain_payment(session, payee, None, sats)
        return built

    def describe_remainder(built: Assembled) -> str:
        spent = {spend.coin.outpoint for spend in built.spends}
        dust = sum(coin.sats for coin in balance.select_coins() if coin.outpoint not in spent)
        remainder = balance.describe_remainder(dust, "in coins that are not worth their fee")
        return f"{remainder} {stranded}".strip()

    max_fee = FeeLimit(fee_limit, balance.initial_units)
    return Operation(
        "payment",
        identity,
        build,
        max_fee,
        coins=policy,
        remainder=describe_remainder,
        kind=make_payment_kind(payee),
    )


async def _list_other_holdings(wallet: MoneyOwner) -> list[str]:
    labels = wallet.labels
    texts = []
    for money in await list_money_elsewhere(wallet):
        place = (
            ""
            if money.app is None
            else f" in {abbreviate_id(labels.format_token(money.app.token))}"
        )
        texts.append(money.text + place)
    texts += await list_map_entries(wallet.session, wallet.account.script)
    holdings = wallet.get_known_balance()
    for tokens in (holdings.balance.tokens, holdings.dropped.tokens, holdings.unchecked):
        for token in sorted(tokens, key=labels.format_token):
            texts.append(
                format_amount(tokens[token], abbreviate_token(labels.get_denomination(token)))
            )
    texts += (
        f"an NFT of {abbreviate_id(labels.format_token(app))}" for app in holdings.balance.nfts
    )
    return texts
