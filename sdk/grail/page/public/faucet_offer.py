"""Reads and checks what an author wants the faucet to pay."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from grail.display import format_amount
from grail.errors import InvalidInput
from grail.page.api.values import open_local_wallet
from grail.payments.session import Session
from grail.protocol.charms.app import App
from grail.user_input.amount_parser import read_amount_text
from grail.user_input.short_repr import format_input
from grail.wallet.account import Account, WatchOnlyAccount, check_name
from grail.wallet.amount_reader import parse_amount
from grail.wallet.names import Labels

MIN_FAUCET_SATS = 1_000


@dataclass(frozen=True)
class FaucetOffer:
    """What each visitor may get: sats from the devnet's faucet, and tokens from `account`."""

    sats: int
    tokens: Mapping[App, int] = field(default_factory=dict)
    account: Account | None = None

    def describe(self, labels: Labels) -> str:
        """List the amounts."""
        amounts = {labels.format_token(token): units for token, units in self.tokens.items()}
        tokens = labels.denominations.select_for_display(amounts)
        texts = (
            format_amount(units, tokens.get_denomination(name)) for name, units in amounts.items()
        )
        return " and ".join((format_amount(self.sats), *texts))


async def read_faucet_offer(
    session: Session, sats: int, tokens: Sequence[str], wallet_name: str | None
) -> FaucetOffer | None:
    """Return the offer, or None if the faucet is off. Raises `InvalidInput`."""
    if not (sats or tokens or wallet_name):
        return None
    if not session.mines:
        raise InvalidInput("only a devnet has a faucet", hint="omit the faucet")
    if sats < MIN_FAUCET_SATS:
        raise InvalidInput(
            f"faucet: got {sats:,} sats, expected at least {MIN_FAUCET_SATS:,}",
            hint="pass the sats for each visitor, such as 1000000",
        )
    if not (tokens or wallet_name):
        return FaucetOffer(sats)
    if not (tokens and wallet_name):
        raise InvalidInput(
            "the faucet needs both the tokens' amounts and the wallet that pays them",
            hint='pass faucet_tokens=["100 USD"] and faucet_wallet=alice, or --faucet-token and '
            "--faucet-wallet",
        )
    check_name(wallet_name)
    account = open_local_wallet(session, wallet_name).account
    if isinstance(account, WatchOnlyAccount):
        account.reject("the faucet")
    await session.refresh()
    return FaucetOffer(sats, _read_token_amounts(session, tokens, account), account)


def _read_token_amounts(session: Session, texts: Sequence[str], account: Account) -> dict[App, int]:
    amounts: dict[App, int] = {}
    for text in texts:
        units, token = parse_amount(session.labels, read_amount_text(text))
        if token is None or token in amounts or units <= 0:
            raise InvalidInput(
                f"faucet: got {format_input(text)}, expected one positive amount for each token",
                hint='list each token once, as in "100 USD"',
            )
        balance = sum(coin.units(token) for coin in session.list_held_coins(account.script))
        if balance < units:
            held = format_amount(balance, session.labels.get_denomination(token))
            raise InvalidInput(
                f"faucet: {account.name} has {held}, expected at least {text}",
                hint="fund that wallet for all visitors first: the faucet does not mint",
            )
        amounts[token] = units
    return amounts
