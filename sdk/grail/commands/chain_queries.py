"""`grail balance`, `coins`, `history`, `mempool` and `block`: read wallets and the chain."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from grail.commands.app_queries import Limit
from grail.commands.shared_options import (
    Network,
    WalletName,
    format_epilog,
    open_network,
    print_result,
)
from grail.commands.terminal import READ_EXITS, Json, print_json_or_text, print_note
from grail.errors import GrailError, InvalidInput

if TYPE_CHECKING:
    from grail.connection.blocking_wallet import Wallet
    from grail.connection.connection import Connection
    from grail.wallet.coins import Coin

verbs = typer.Typer()


@verbs.command(epilog=format_epilog("balance --json", READ_EXITS))
def balance(
    owner: Annotated[
        str | None, typer.Argument(metavar="[OWNER]", help="Any address, or a wallet's name.")
    ] = None,
    *,
    wallet: Annotated[
        str | None,
        typer.Option(
            "--wallet", "-w", metavar="NAME", help="Show only this wallet; by default all wallets."
        ),
    ] = None,
    token: Annotated[
        str | None,
        typer.Option(
            "--token", metavar="TOKEN", help="Show only this token, or sats. Needs an owner."
        ),
    ] = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Show the sats and tokens of a wallet, an address, or all wallets."""
    if owner is not None and wallet is not None:
        raise InvalidInput("got OWNER and --wallet, expected one of them", hint="omit one of them")
    owner = wallet if owner is None else owner
    if owner is None and token is not None:
        raise InvalidInput("got --token without an owner", hint="add --wallet NAME, or an address")
    with open_network(network) as net:
        if owner is None:
            _print_all_balances(net, as_json=as_json)
        else:
            _print_balance(net, owner, token, as_json=as_json)


def _print_all_balances(net: Connection, *, as_json: bool) -> None:
    balances = net.balances()
    if not balances:
        print_note("no wallets yet; create one: grail address --wallet alice")
    if balances or as_json:
        print_json_or_text(
            [entry.as_dict() for entry in balances], as_json=as_json, text=lambda: str(balances)
        )
    if not as_json:
        for entry in balances:
            _note_money_elsewhere(net.existing(entry.name))


def _print_balance(net: Connection, owner: str, token: str | None, *, as_json: bool) -> None:
    from grail.wallet.account import is_address_or_classmate

    wallet = None if is_address_or_classmate(owner) else net.existing(owner)
    holdings = net.balances(owner)[0] if wallet is None else wallet.balance()
    if token is None:
        print_result(holdings, as_json=as_json)
    else:
        units = holdings[token]
        value = {"wallet": owner, "token": token, "units": units, "decimals": net.decimals(token)}
        print_json_or_text(value, as_json=as_json, text=net.format_units(units, token))
    if wallet is not None and not as_json:
        _note_money_elsewhere(wallet)


def _note_money_elsewhere(wallet: Wallet) -> None:
    from grail.client.chain.money_elsewhere import list_money_elsewhere

    try:
        found = wallet.portal.call(list_money_elsewhere, wallet.inner)
    except GrailError as exc:  # the balance is printed, so the command has succeeded
        print_note(f"{wallet.name} may have more in deposits or apps: {exc}")
        return
    for money in found:
        place = (
            "" if money.app is None else f" in {wallet.inner.labels.format_token(money.app.token)}"
        )
        print_note(f"not included: {wallet.name} has {money.text}{place}")


@verbs.command(epilog=format_epilog("coins --wallet alice --json", READ_EXITS))
def coins(*, wallet: WalletName, network: Network = None, as_json: Json = False) -> None:
    """List a wallet's unspent outputs, including unconfirmed ones."""
    with open_network(network) as net:
        unspent = net.existing(wallet).coins()
        entries = [_serialize_coin(net, coin) for coin in unspent]
        print_json_or_text({"coins": entries}, as_json=as_json, text=lambda: str(unspent))


def _serialize_coin(net: Connection, coin: Coin) -> dict[str, Any]:
    tokens = {name: units for name, units in coin.named.items() if units is not None}
    return {
        "outpoint": str(coin.outpoint),
        "sats": coin.sats,
        "tokens": tokens,
        "height": coin.height,
        "confirmations": net.session.ledger.count_confirmations(coin.outpoint.txid),
        **net.labels.denominations.select(tokens).as_dict(),
    }


@verbs.command(epilog=format_epilog("history --wallet alice --limit 10", READ_EXITS))
def history(
    *, wallet: WalletName, limit: Limit = None, network: Network = None, as_json: Json = False
) -> None:
    """List a wallet's transactions, oldest first."""
    with open_network(network) as net:
        print_result(net.existing(wallet).history(limit), as_json=as_json)


@verbs.command(epilog=format_epilog("mempool --json", READ_EXITS))
def mempool(*, network: Network = None, as_json: Json = False) -> None:
    """List the unconfirmed transactions."""
    with open_network(network) as net:
        print_result(net.mempool(), as_json=as_json)


@verbs.command(epilog=format_epilog("block 130 --json", READ_EXITS))
def block(
    height: Annotated[
        int | None,
        typer.Argument(
            min=0, metavar="[HEIGHT]", help="The block's height; by default the latest block."
        ),
    ] = None,
    *,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """List the transactions of a block."""
    with open_network(network) as net:
        print_result(net.block(height), as_json=as_json)
