"""`grail order ...`: market and limit orders for an exchange, its desk, and the desk's keeper."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

import grail
from grail.commands.amounts import (
    check_amount_or_max,
    check_amount_syntax,
    read_amount,
    read_optional_amount,
)
from grail.commands.app import KeysFolder
from grail.commands.class_file import load_app_class, redirect_prints_to_stderr
from grail.commands.keeping import run_logged_keeper
from grail.commands.shared_options import (
    FeeRate,
    Network,
    Once,
    PoolName,
    Token,
    WalletName,
    format_epilog,
    open_network,
    print_result,
)
from grail.commands.terminal import READ_EXITS, Json, print_json_or_text
from grail.commands.wallet import FeeLimit
from grail.types import OutPoint
from grail.user_input.pasted_text import read_pasted_outpoint
from grail.user_input.quantities import MAX, keep_unit

if TYPE_CHECKING:
    from grail.keeper.keeper import Keeper

ExchangeClass = Annotated[
    str | None, typer.Option("--class", metavar="FILE:CLASS", help="The exchange's class.")
]

verbs = typer.Typer(
    name="order", help="Place market and limit orders, and run an order desk.", no_args_is_help=True
)


@verbs.command(epilog=format_epilog('order place POOL zkBTC "0.1 BTC" --price "70000 USD" -w bob'))
def place(
    pool: PoolName,
    token: Token,
    amount: Annotated[
        str,
        typer.Argument(
            metavar="AMOUNT", callback=check_amount_or_max, help='How much to sell, or "max".'
        ),
    ],
    *,
    wallet: WalletName,
    min_out: Annotated[
        str | None,
        typer.Option(metavar="AMOUNT", callback=check_amount_syntax, help="The minimum output."),
    ] = None,
    price: Annotated[
        str | None, typer.Option(metavar="AMOUNT", help="The limit price, after the pool's fee.")
    ] = None,
    slippage: Annotated[
        int | None,
        typer.Option(
            metavar="BP", help="A market order's tolerance in basis points; 50 by default."
        ),
    ] = None,
    blocks: Annotated[
        int | None,
        typer.Option(
            metavar="N",
            help="Blocks until the order expires; by default 144, or 1,008 for a limit order.",
        ),
    ] = None,
    tip: Annotated[
        int | None, typer.Option(metavar="SATS", help="The keeper's tip; by default 1,500.")
    ] = None,
    delay: Annotated[
        int | None,
        typer.Option(metavar="N", help="Blocks until you can cancel without the operators."),
    ] = None,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Place an order to sell a token, which a keeper fills later."""
    with open_network(network) as net:
        desk = grail.OrderDesk(net, pool)
        bought = (other for other in desk.pair if other != net.token(token))
        terms = desk.sell(
            token,
            MAX if amount == MAX else read_amount(net, "AMOUNT", amount, token),
            min_out=keep_unit(min_out, read_optional_amount(net, "--min-out", min_out, *bought)),
            price=price,
            slippage=slippage,
            blocks=blocks,
            tip=tip,
            delay=delay,
        )
        user = net.existing(wallet)
        receipt = user.place(terms, fee_rate=fee_rate, fee_limit=fee_limit, once=once)
        status = desk.status(receipt)
    order_id = status.order.handle if status.order else OutPoint(receipt.txid, 0)
    result = {**receipt.as_dict(), "id": str(order_id), "state": status.state}
    print_json_or_text(result, as_json=as_json, text=f"{receipt}\n\n{status}")


@verbs.command("list", epilog=format_epilog("order list POOL --wallet bob --all", READ_EXITS))
def list_orders(
    pool: PoolName,
    *,
    wallet: Annotated[
        str | None,
        typer.Option("--wallet", "-w", metavar="NAME", help="Show only this wallet's orders."),
    ] = None,
    with_finished: Annotated[bool, typer.Option("--all", help="Include finished orders.")] = False,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """List the open orders with their ids, oldest first."""
    with open_network(network) as net:
        desk = grail.OrderDesk(net, pool)
        orders = desk.history(wallet) if with_finished else desk.orders(wallet)
    text = "\n\n".join(map(str, orders)) or str(orders)
    print_json_or_text([order.as_dict() for order in orders], as_json=as_json, text=text)


@verbs.command(epilog=format_epilog("order cancel POOL TXID:0 --wallet bob"))
def cancel(
    pool: PoolName,
    order: Annotated[str, typer.Argument(metavar="ORDER", help="The order's id.")],
    *,
    wallet: WalletName,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Cancel an order, and get its tokens and tip back. No keeper is needed."""
    order_id = str(read_pasted_outpoint(order))
    with open_network(network) as net:
        user = net.existing(wallet)
        request = grail.OrderDesk(net, pool).cancel(order_id)
        receipt = user.use(request, fee_rate=fee_rate, fee_limit=fee_limit, once=once)
    print_result(receipt, as_json=as_json)


@verbs.command(epilog=format_epilog("order deploy POOL --class exchange.py:Exchange -w alice"))
def deploy(
    pool: PoolName,
    *,
    wallet: WalletName,
    class_spec: ExchangeClass = None,
    name: Annotated[
        str | None,
        typer.Option(
            metavar="DESK",
            help="The desk's name; by default POOL.orders, if that name is valid and free.",
        ),
    ] = None,
    keys: KeysFolder = None,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Deploy an order desk for an exchange. Custom exchanges need --class."""
    exchange_class = load_app_class(class_spec) if class_spec else None
    options: dict[str, Any] = {"fee_rate": fee_rate, "fee_limit": fee_limit, "once": once}
    options |= {} if keys is None else {"keys": keys}
    with open_network(network) as net:
        with redirect_prints_to_stderr():
            user = net.existing(wallet)
            desk = grail.OrderDesk.deploy(net, user, pool, exchange_class, name=name, **options)
        _print_desk(desk, as_json=as_json)


@verbs.command(epilog=format_epilog("order remember IDENTITY/VK --class exchange.py", READ_EXITS))
def remember(
    which: Annotated[str, typer.Argument(metavar="DESK", help="The desk's name, or identity/vk.")],
    *,
    class_spec: ExchangeClass = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Trust a desk: this machine and its web UI then use it for its exchange.

    An app that only looks like a desk could keep your tokens. --class checks its rules.
    """
    exchange_class = load_app_class(class_spec) if class_spec else None
    with open_network(network) as net:
        with redirect_prints_to_stderr():
            desk = grail.OrderDesk(net, which, exchange_class)
        desk.remember()
        _print_desk(desk, as_json=as_json)


def _print_desk(desk: grail.OrderDesk, *, as_json: bool) -> None:
    print_json_or_text(
        {"app": desk.app.name, "contract": str(desk.contract)}, as_json=as_json, text=str(desk)
    )


@verbs.command(epilog=format_epilog("order keep POOL --wallet dora"))
def keep(
    pool: PoolName,
    *,
    wallet: WalletName,
    min_tip: Annotated[
        int | None, typer.Option(min=0, metavar="SATS", help="Ignore orders with a smaller tip.")
    ] = None,
    reserve: Annotated[
        int | None,
        typer.Option(
            min=0,
            metavar="SATS",
            help="Send no unprofitable transactions while the balance is below this amount.",
        ),
    ] = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Fill and refund orders after each block, until stopped, as `grail keep` does."""
    options = {} if min_tip is None else {"min_tip": min_tip}

    def setup(keeper: Keeper, net: Any) -> None:
        grail.OrderDesk(net, pool).serve(keeper, reserve=reserve, **options)

    run_logged_keeper(network, wallet, setup, as_json=as_json)
