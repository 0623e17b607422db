"""`grail app ...`: deploys apps, which are written as Python classes, and uses them."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from grail.commands.app_arguments import WithNegatives, read
from grail.commands.class_file import loaded, prints_apart
from grail.commands.map_arguments import read_with_notes, with_files
from grail.commands.shared_options import (
    FeeRate,
    Network,
    Once,
    Result,
    WalletName,
    amounts,
    example,
    opened,
    show,
)
from grail.commands.terminal import READING, Json, emit
from grail.commands.together import add_steps, read_limits
from grail.commands.wallet import FeeLimit, Patience
from grail.display.user_input import SLIPPAGE, outpoint
from grail.errors import InvalidInput
from grail.types import OutPoint

if TYPE_CHECKING:
    from grail.client.app_coins import CoinView

AppName = Annotated[
    str, typer.Argument(metavar="APP", help="The app's name on this machine, or identity/vk.")
]
Source = Annotated[
    str,
    typer.Argument(
        metavar="FILE:CLASS", help="The app's class, such as jar.py:Jar; MODULE:CLASS works too."
    ),
]
Given = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[VALUE|NAME=VALUE]...",
        help="The app's arguments: numbers, texts, yes or no, names of tokens and wallets, serial "
        "numbers of coins (1,2), ids of orders (TXID:0,TXID:0), notes of wallets (alice:0), "
        "signed messages, or "
        "@FILE: JSON such as a signed price, and JSON or CSV for a map. Give a text with an "
        "equals sign by name: note=a=b.",
    ),
]

PreviewFirst = Annotated[
    bool,
    typer.Option(
        "--preview", help="Show the result first, and send the transaction only if you confirm."
    ),
]

Keys = Annotated[
    Path | None,
    typer.Option(metavar="FOLDER", help="The app's keys from a ceremony, made by `grail keys`."),
]

verbs = typer.Typer(name="app", help="Apps that are written as one class.", no_args_is_help=True)


@verbs.command(
    cls=WithNegatives,
    epilog=example("app deploy jar.py:Jar receiver=bob goal=9000 until=900 -w bob"),
)
def deploy(
    which: Source,
    given: Given = None,
    *,
    wallet: WalletName,
    name: Annotated[
        str | None,
        typer.Option(
            metavar="NAME", help="A name for the app, and for its token, on this machine."
        ),
    ] = None,
    keys: Keys = None,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Compile an app's class and create its contract."""
    from grail.contract.call import DEPLOY
    from grail.contract.pooled_compiler import describe

    found = loaded(which)
    with opened(network) as net, prints_apart():
        values, named = read(describe(found).method(DEPLOY), given or ())
        if values:
            raise InvalidInput(f"got {values[0]!r:.60}, expected NAME=VALUE for each parameter")
        named = with_files(describe(found), named)
        if fee_rate and "fee_rate" in describe(found).method(DEPLOY).parameters.keys() - named:
            raise InvalidInput(
                "the app's parameter fee_rate is missing: --fee-rate is for the miners",
                hint="add fee_rate=VALUE",
            )
        app: Any = found
        options = {} if keys is None else {"keys": keys}
        deployed = net.existing(wallet).deploy(
            app(**named), name=name, fee_rate=fee_rate, fee_limit=fee_limit, once=once, **options
        )
        said = {"app": deployed.name, "contract": str(deployed.contract)}
    emit(said, as_json=as_json, text=f"{said['app']}: {said['contract']}")


@verbs.command(cls=WithNegatives, epilog=example("app use JAR give 5000 --wallet alice"))
def use(
    which: AppName,
    action: Annotated[str, typer.Argument(metavar="ACTION", help="One of the app's actions.")],
    given: Given = None,
    *,
    wallet: WalletName,
    preview: PreviewFirst = False,
    slippage: Annotated[
        int,
        typer.Option(
            min=0,
            max=10_000,
            metavar="HUNDREDTHS",
            help="How much worse the result may get if other users are faster, in hundredths of a "
            "percent.",
        ),
    ] = SLIPPAGE,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Carry out an action of an app."""
    with opened(network) as net:
        found, user = net.app(which), net.existing(wallet)
        asked = found.action(action)
        values, named = read_with_notes(net, found, asked.method, given or ())
        call = asked(*values, **named)
        wanted: Any = call
        if preview:
            wanted = seen = found.preview(user, call, fee_rate=fee_rate)
            if not _confirmed(seen, as_json=as_json):
                return
        receipt = user.use(
            wanted, fee_rate=fee_rate, fee_limit=fee_limit, slippage=slippage, once=once
        )
    show(receipt, as_json=as_json)


def _confirmed(preview: Result, *, as_json: bool) -> bool:
    """Show a preview, and ask whether to send it."""
    show(preview, as_json=as_json)
    # A script cannot confirm. It reads the preview, and then runs without --preview.
    if not as_json and sys.stdin.isatty() and typer.confirm("Send it?", err=True):
        return True
    if not as_json:
        typer.echo("nothing was sent", err=True)
    return False


@verbs.command(epilog=example('app together "AB swap 900 yes" "BC swap step1.B yes" -w bob'))
def together(
    steps: Annotated[
        list[str],
        typer.Argument(
            metavar="STEP...",
            help="APP ACTION and its arguments, in quotes. The amount step1.B stands for the units "
            "of B that the first step gets or pays, and step1.B+500 for 500 more.",
        ),
    ],
    *,
    wallet: WalletName,
    at_least: Annotated[
        list[str] | None,
        typer.Option(
            metavar="TOKEN:UNITS",
            help="The fewest units that all steps together must give; if negative, the most that "
            "they may cost. Repeat it for other tokens.",
        ),
    ] = None,
    preview: PreviewFirst = False,
    slippage: Annotated[
        int | None,
        typer.Option(
            min=0,
            max=10_000,
            metavar="HUNDREDTHS",
            help="How much worse the sum may get if other users are faster, in hundredths of a "
            f"percent; by default {SLIPPAGE}, for the tokens without --at-least.",
        ),
    ] = None,
    patience: Patience = 0,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Use several apps in one transaction: all steps happen, or none."""
    least = read_limits(at_least or ())
    with opened(network) as net:
        whole = net.existing(wallet).together(
            at_least=least,
            slippage=slippage,
            fee_rate=fee_rate,
            fee_limit=fee_limit,
            once=once,
            patience=patience,
        )
        add_steps(net, whole, steps)
        if preview and not _confirmed(whole.preview(), as_json=as_json):
            return
        receipt = whole.send()
    show(receipt, as_json=as_json)


@verbs.command(epilog=example("app place MARKET USD:10000 sats:1500 least=9500 -w bob", READING))
def place(
    which: AppName,
    given: Annotated[
        list[str],
        typer.Argument(
            metavar="TOKEN:UNITS... NAME=VALUE...",
            help="What the order holds, such as USD:10000 and sats:1500, and its fields.",
        ),
    ],
    *,
    wallet: WalletName,
    delay: Annotated[
        int | None,
        typer.Option(
            min=144, max=65_535, metavar="BLOCKS", help="Blocks until take-back can return it."
        ),
    ] = None,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Leave an order, or another escrow, for an app.

    An action of the app fills or cancels it: give the order's id to `grail app use`.
    """
    from grail.client.app_escrows import make_place_kwargs
    from grail.client.name_clashes import PLACE_PARAMETERS
    from grail.contract.held import SATS
    from grail.draft.escrow import DEFAULT_RECOVERY_DELAY

    units, fields = _order(given)
    if options := sorted(PLACE_PARAMETERS & fields.keys()):
        raise InvalidInput(
            f"{options[0]} is no field of an order", hint="see grail app place --help"
        )
    with opened(network) as net:
        user, app = net.existing(wallet), net.app(which)
        holding: dict[Any, int] = {
            SATS if name.lower() == "sats" else net.token(name): n for name, n in units
        }
        if len(holding) < len(units):
            raise InvalidInput("one token is given twice", hint="give the sum once")
        fields = make_place_kwargs(app, fields, fee_rate)
        receipt = user.place(
            app,
            holding,
            delay=delay or DEFAULT_RECOVERY_DELAY,
            fee_limit=fee_limit,
            once=once,
            **fields,
        )
    id_ = str(OutPoint(receipt.txid, 0))
    emit({**receipt.as_dict(), "id": id_}, as_json=as_json, text=f"{receipt}\n\nid: {id_}")


def _order(words: list[str]) -> tuple[list[tuple[str, int]], dict[str, Any]]:
    """Read an order's TOKEN:UNITS and its NAME=VALUE. Raises `InvalidInput`."""
    from grail.contract.abi.scalars import U64

    units, fields = [amounts(word) for word in words if "=" not in word], dict[str, Any]()
    for name, _, text in (word.partition("=") for word in words if "=" in word):
        if name in fields:
            raise InvalidInput(f"{name} is given twice", hint="give it once")
        fields[name] = U64.from_text(text)
    return units, fields


@verbs.command(epilog=example("app take-back MARKET TXID:0 --wallet bob", READING))
def take_back(
    which: AppName,
    order: Annotated[
        str, typer.Argument(metavar="ORDER", help="The order's id, as `grail app show` prints it.")
    ],
    *,
    wallet: WalletName,
    fee_rate: FeeRate = None,
    fee_limit: FeeLimit = None,
    once: Once = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Take back an order after its delay, without the operators."""
    from grail.payments.hints import RECOVERY

    at = outpoint(order)
    with opened(network) as net:
        user, app = net.existing(wallet), net.app(which)
        found = [each for each in app.positions if each.handle == at]
        if found:
            receipt = user.take_back(
                app, found[0], fee_rate=fee_rate, fee_limit=fee_limit, once=once
            )
        elif (earlier := user.earlier(RECOVERY, at, once=once)) and (
            net.session.ledger.spender(at) == earlier[0].txid
        ):
            receipt = earlier[0]
        else:
            raise InvalidInput(
                f"{app.name} has no open order {at}", hint=f"list them: grail app show {which}"
            )
    show(receipt, as_json=as_json)


@verbs.command(epilog=example("app public-key CHANNELS --wallet alice"))
def public_key(
    which: Annotated[
        str, typer.Argument(metavar="APP", help="The app; before it is deployed, FILE:CLASS.")
    ],
    *,
    wallet: WalletName,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """The key with which a wallet signs messages for an app."""
    with opened(network) as net:
        key = net.existing(wallet).public_key(loaded(which) if ":" in which else net.app(which))
    emit({"key": key}, as_json=as_json, text=key)


@verbs.command(epilog=example("app sign CHANNELS Voucher channel=1 total=900 -w alice", READING))
def sign(
    which: AppName,
    message: Annotated[str, typer.Argument(metavar="MESSAGE", help="The name of its type.")],
    given: Annotated[list[str], typer.Argument(metavar="NAME=VALUE...", help="Its fields.")],
    *,
    wallet: WalletName,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Sign a message for an app, and print it as text. Nothing is sent."""
    from grail.client.apps.messages import find_message_shape
    from grail.contract.description import Method

    with opened(network) as net:
        app, names = net.app(which), dict.fromkeys(word.partition("=")[0] for word in given)
        shape = find_message_shape(app.inner.description, message, names)
        values, fields = read(Method(message, False, "", dict(shape.fields), {}, ()), given)
        if values:
            raise InvalidInput(f"got {values[0]!r:.60}, expected NAME=VALUE for each field")
        text = str(net.existing(wallet).sign(app, message, **fields))
    emit({"message": text}, as_json=as_json, text=text)


@verbs.command("show", epilog=example("app show JAR", READING))
def show_app(which: AppName, *, network: Network = None, as_json: Json = False) -> None:
    """An app's state, its coins, and what it can do."""
    from grail.client.app_coins import coin_told

    with opened(network) as net:
        found = net.app(which)
        state, positions, about = found.state, found.positions, found.actions
    said = {
        "state": state.as_dict(),
        "positions": [_position(each) for each in positions],
        "actions": about,
    }
    maps = [str(state.fields[shape.name]) for shape in found.inner.description.maps]
    orders = [
        f"{each.handle}  {each.what}: {coin_told(each)}"
        for each in positions
        if isinstance(each.handle, OutPoint)
    ]
    ids = "\n".join(
        ["ids, for `grail app use` and `grail app take-back`", *orders] if orders else []
    )
    parts = [str(state), *maps, str(positions) if positions else "", ids, "\n".join(about)]
    emit(said, as_json=as_json, text="\n\n".join(filter(None, parts)))


def _position(coin: CoinView) -> dict[str, Any]:
    """A coin for JSON. An escrow also has its id, under `id` unless a field has that name."""
    if not isinstance(coin.handle, OutPoint):
        return coin.as_dict()
    return {"escrow id" if "id" in coin.fields else "id": str(coin.handle), **coin.as_dict()}


@verbs.command("keys", epilog=example("app keys JAR", READING))
def show_keys(
    which: AppName,
    *,
    send: Annotated[
        bool, typer.Option("--send", help="Give the keys to the operators' hosts that lack them.")
    ] = False,
    keys: Keys = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Who made an app's proving keys; or send them to the hosts again."""
    from grail.client.keys.deployed import inspect_proving_keys, send_keys

    if keys is not None and not send:
        raise InvalidInput("--keys names the files for --send", hint="add --send")
    with opened(network) as net:
        app, call = net.app(which).inner, net.portal.call
        found = call(send_keys, app, keys) if send else call(inspect_proving_keys, app)
    emit(found.as_dict(), as_json=as_json, text=str(found))


@verbs.command("verify", epilog=example("app verify jar.py:Jar", READING))
def verify(
    which: Annotated[
        str, typer.Argument(metavar="APP", help="A class as FILE:CLASS, or a deployed app.")
    ],
    written_as: Annotated[
        str | None, typer.Argument(metavar="FILE:CLASS", help="The deployed app's class.")
    ] = None,
    *,
    depth: Annotated[int, typer.Option(min=0, help="Most calls that the solver searches.")] = 4,
    effort: Annotated[int, typer.Option(min=1, help="Give the solver more and longer tries.")] = 1,
    allow_undecided: Annotated[
        bool, typer.Option("--allow-undecided", help="Fail only for a broken invariant.")
    ] = False,
    keys: Annotated[
        list[Path] | None,
        typer.Option(metavar="FOLDER", help="Its ceremony's folder. Repeat it for its callees."),
    ] = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Prove a class's invariants; or check a deployed app against a class.

    With only a class, each @grail.invariant is proved, broken or not decided. No network is needed.
    Exit code 1: not all are proved, or an action never succeeds.

    With a deployed app and a class, as in `grail app verify JAR jar.py:Jar`, check that the app has
    the rules of the class, and the keys of a ceremony.
    """
    if written_as is None:
        from grail.verification import verify as proofs

        if keys:
            raise InvalidInput("--keys needs a deployed app", hint="name it before the class")
        with prints_apart():
            report = proofs.verify(loaded(which), depth=depth, effort=effort)
        emit(report.as_dict(), as_json=as_json, text=str(report))
        is_broken = any(each.story for each in report.promises.values())
        if is_broken or not (report.proved or allow_undecided):
            raise typer.Exit(1)
        return
    if (depth, effort, allow_undecided) != (4, 1, False):
        raise InvalidInput("the options of proofs need only a class", hint=f"leave out {which}")
    app = loaded(written_as)
    with opened(network) as net, prints_apart():
        verified = net.verify_app(which, app, keys or None)
    emit(verified.as_dict(), as_json=as_json, text=str(verified))
