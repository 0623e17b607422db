"""The verbs of `grail operator`. A text for other operators goes to stdout, all else to stderr."""

from __future__ import annotations

import sys
import time
from collections.abc import Coroutine
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, TypeVar

import typer

from grail.commands.shared_options import FeeRate, format_epilog, print_result
from grail.commands.terminal import READ_EXITS, SIGNING_EXITS, Json, emit, print_note
from grail.commands.verb_groups import make_help_group_class
from grail.errors import InvalidInput, Unavailable

if TYPE_CHECKING:
    from grail.protocol.founding.card import Card
    from grail_operator.folder import Folder
    from grail_operator.status import OperatorStatus

T = TypeVar("T")

TASKS = {
    "Found a network, or join one": "init found run publish status",
    "Change its roster": "propose agree leave",
    "Empty the operator's wallet": "withdraw",
}

PAUSE = 0.25
AGREE_SECONDS = 15.0

verbs = typer.Typer(
    name="operator",
    cls=make_help_group_class(TASKS),
    help="Run one operator of a network of independent operators.",
    no_args_is_help=True,
)

Home = Annotated[
    Path | None,
    typer.Option(
        metavar="FOLDER",
        envvar="GRAIL_OPERATOR_HOME",
        help="The operator's folder. By default it is `operator` in the user's state folder.",
    ),
]
Cards = Annotated[
    list[Path] | None,
    typer.Argument(metavar="[CARD...]", help="The cards' files, as their owners gave them to you."),
]
KeysFolder = Annotated[
    Path | None,
    typer.Option(
        "--keys",
        metavar="FOLDER",
        help="The ceremony's last folder. Without it: the public seed's keys, on regtest only.",
    ),
]
Builds = Annotated[
    list[str] | None,
    typer.Option(
        "--accept-build", metavar="PCR0", help="Another build that you have checked. Repeatable."
    ),
]


def _done(work: Coroutine[None, None, T]) -> T:
    import asyncio  # imported only now, so that `--help` starts quickly

    return asyncio.run(work)


def _folder(home: Path | None) -> Folder:
    from grail_operator.folder import Folder

    return Folder.open(home)


def _cards(paths: list[Path] | None) -> list[Card]:
    from grail.protocol.founding.card import Card
    from grail_operator import texts

    return [texts.read(Card, path) for path in paths or ()]


@verbs.command(
    epilog=format_epilog("operator init --name ann --url https://HOST --node URL", READ_EXITS)
)
def init(
    *,
    name: Annotated[str, typer.Option(metavar="NAME", help="Your name in the roster.")],
    url: Annotated[str, typer.Option(metavar="URL", help="Where others reach your host.")],
    node: Annotated[
        str | None, typer.Option(metavar="URL", help="Your Bitcoin node's RPC server.")
    ] = None,
    cookie: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="The node's cookie, or a file with USER:PASSWORD."),
    ] = None,
    listen: Annotated[
        str | None,
        typer.Option(metavar="[ADDRESS:]PORT", help="Where the host listens, if not as in --url."),
    ] = None,
    build: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="The image for AWS Nitro. Without it, the hardware is emulated."
        ),
    ] = None,
    zone: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="A data centre with a machine of yours. Repeatable."),
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Make an operator, and print his card for the other operators.

    Save the card in a file: add `> ann.card`. Run it again to change the URL or the node. The
    operator keeps his keys.
    """
    from grail_operator import setting_up, wallet
    from grail_operator.folder import Folder

    folder = Folder.at(home)
    options = setting_up.InitOptions(name, url, node, cookie, listen, build, zone or ())
    card, chain = _done(setting_up.init(folder, options))
    account = None if chain is None else wallet.account_of(folder, chain)
    told = {"card": card.text(), "fingerprint": card.fingerprint, "home": str(folder.path)}
    emit(told | {"wallet": account and account.address}, as_json=as_json, text=card.text())
    if not as_json:
        print_note(f"{card.name}'s folder is {folder.path}\ncard {card.fingerprint}")
        if account is not None:
            print_note(
                f"If you will make the charter or a proposal: {wallet.funding_hint(account)}."
            )


@verbs.command(epilog=format_epilog("operator found *.card --keys keys/", READ_EXITS))
def found(
    cards: Cards = None,
    *,
    keys: KeysFolder = None,
    quorum: Annotated[
        int | None,
        typer.Option(min=1, metavar="N", help="How many must sign. By default just over 2/3."),
    ] = None,
    depth: Annotated[
        int,
        typer.Option(min=1, max=144, metavar="BLOCKS", help="When a deposit or a roster is final."),
    ] = 6,
    builds: Builds = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Print the charter of a new network, whose founders are you and the owners of these cards.

    One founder does this. The charter names a coin of his operator's wallet, so he also publishes
    the deploy.
    """
    from grail_operator import chartering

    inputs = chartering.FounderInputs(
        _cards(cards), keys, builds or (), progress=sys.stderr.isatty()
    )
    shown = _done(chartering.found(_folder(home), inputs, quorum, depth))
    emit(shown.as_dict(), as_json=as_json, text=shown.charter.text())
    if not as_json:
        print_note(str(shown))


@verbs.command(epilog=format_epilog("operator run charter *.card --keys keys/", READ_EXITS))
def run(
    network: Annotated[
        str | None,
        typer.Argument(
            metavar="[CHARTER|INVITE]", help="Its file or its text. Needed at the first start only."
        ),
    ] = None,
    cards: Cards = None,
    *,
    keys: KeysFolder = None,
    builds: Builds = None,
    trust_keys: Annotated[
        bool, typer.Option("--trust-keys", help="Accept keys without a contribution of this user.")
    ] = False,
    trust_ptau: Annotated[
        bool, typer.Option("--trust-ptau", help="Accept powers of tau that are not Hermez's.")
    ] = False,
    afresh: Annotated[
        bool,
        typer.Option("--afresh", help="Give an enclave without a seat an empty store, once."),
    ] = False,
    prepare: Annotated[
        bool, typer.Option("--prepare", help="Check and store the charter, but start nothing.")
    ] = False,
    settings: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Settings of the host (JSON) that replace the usual."),
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Run your host and enclave until Ctrl-C. A founder gives the charter, a newcomer the invite.

    To run a charter is to agree to it. Its cards, builds, keys and limits are checked first. At a
    later start, give the new cards of members who have moved: `grail operator run bob.card`.
    """
    from grail.protocol.founding.card import Card
    from grail.protocol.founding.charter import Charter, Invite
    from grail.protocol.founding.text import kind_of
    from grail_host.process import log_to_stderr
    from grail_operator import chartering, running, texts

    folder = _folder(home)
    given: Charter | Invite | None = None
    known = _cards(cards)
    if network is not None:
        text = texts.text_of(network)
        if kind_of(text) == "invite":
            given = texts.read(Invite, network, text)
        elif kind_of(text) == "card" and folder.charter() is not None:
            known.append(texts.read(Card, network, text))
        else:
            given = texts.read(Charter, network, text)
    inputs = chartering.FounderInputs(
        known, keys, builds or (), trust_keys, sys.stderr.isatty(), trusts_ptau=trust_ptau
    )
    start = running.Start(given, inputs, settings, afresh)
    if prepare:
        with folder.running():
            shown = chartering.CharterShown(_done(running.prepare(folder, start, print_note)))
        emit(shown.as_dict(), as_json=as_json, text=f"{folder.path} is ready to run")
        return
    log_to_stderr()
    running.run(folder, start, print_note)


@verbs.command(epilog=format_epilog("operator publish", SIGNING_EXITS))
def publish(*, fee_rate: FeeRate = None, home: Home = None, as_json: Json = False) -> None:
    """Put the first roster on the chain, or the next one. Your operator's wallet pays the fee."""
    from grail_operator import changes

    folder = _folder(home)
    txid, k = _done(changes.publish(folder, fee_rate)), folder.accepted().policy.network.k
    text = f"published in transaction {txid}\nThe roster is in charge after {k} blocks."
    emit({"txid": str(txid), "blocks": k}, as_json=as_json, text=text)


@verbs.command(epilog=format_epilog("operator status --wait", READ_EXITS))
def status(
    *,
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait until nothing is missing, or it is your turn.")
    ] = False,
    timeout: Annotated[
        float | None, typer.Option(min=0, metavar="SECONDS", help="Wait at most this long.")
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Show what is missing and from whom, what to do next, and the network's invite."""
    from grail_operator.status import look

    folder, begun, said = _folder(home), time.monotonic(), ""
    while (found := _done(look(folder))).stage.waits and (wait or timeout is not None):
        if timeout is not None and time.monotonic() - begun > timeout:
            raise Unavailable(f"after {timeout:g} s: {found.stage.text}", hint=found.stage.hint)
        if found.stage.text != said:
            said, hint = found.stage.text, found.stage.hint
            print_note(f"waiting: {said}" + (f"\nnext: {hint}" if hint else ""))
        time.sleep(PAUSE if time.monotonic() - begun < 60 else 8 * PAUSE)
    print_result(found, as_json=as_json)


@verbs.command(epilog=format_epilog("operator propose --add eve.card --remove dan", READ_EXITS))
def propose(
    *,
    add: Annotated[
        list[Path] | None,
        typer.Option(metavar="CARD", help="A newcomer, who runs the invite. Repeatable."),
    ] = None,
    remove: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="A member who leaves. Repeatable.")
    ] = None,
    quorum: Annotated[
        int | None, typer.Option(min=1, metavar="N", help="How many must sign from then on.")
    ] = None,
    builds: Builds = None,
    add_build: Annotated[
        list[Path] | None,
        typer.Option(metavar="FILE", help="An image that members may move to. Repeatable."),
    ] = None,
    drop_build: Annotated[
        list[str] | None,
        typer.Option(metavar="PCR0", help="A build that is no longer accepted. Repeatable."),
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Print a proposal for the next roster. The newcomers and a quorum must then agree to it."""
    from grail_operator import changes
    from grail_operator.setting_up import image_of

    images = [image_of(path) for path in add_build or ()]
    change = changes.Change(
        _cards(add), remove or (), quorum, builds or (), images, drop_build or ()
    )
    shown = _done(changes.propose(_folder(home), change))
    emit(shown.as_dict(), as_json=as_json, text=shown.proposal.text())
    if not as_json:
        print_note(f"{shown}\nYou have not agreed yet. The newcomers agree first.")


@verbs.command(epilog=format_epilog("operator agree proposal eve.card", READ_EXITS))
def agree(
    proposal: Annotated[str, typer.Argument(metavar="PROPOSAL", help="Its file or its text.")],
    cards: Cards = None,
    *,
    builds: Builds = None,
    show_only: Annotated[
        bool, typer.Option("--show", help="Show what would change, and agree to nothing.")
    ] = False,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Agree to a proposal, in place of any earlier one. Give the newcomers' cards with it."""
    from grail.protocol.founding.proposal import Proposal
    from grail_operator import changes, texts

    shown = changes.ProposalShown(texts.read(Proposal, proposal))
    if show_only:
        print_result(shown, as_json=as_json)
        return
    folder = _folder(home)
    _done(changes.agree(folder, shown.proposal, _cards(cards), builds or ()))
    print_note(str(shown))
    print_result(_next_status(folder), as_json=as_json)


def _next_status(folder: Folder) -> OperatorStatus:
    """Return the status once the host has taken its step. Raises `InvalidInput` if it is stuck."""
    from grail_operator.status import look

    deadline = time.monotonic() + AGREE_SECONDS
    while (found := _done(look(folder))).stage.name == "starting" and time.monotonic() < deadline:
        time.sleep(PAUSE)
    if found.stage.name == "stuck":
        raise InvalidInput(found.stage.text, hint=found.stage.hint)
    return found


@verbs.command(epilog=format_epilog("operator leave", READ_EXITS))
def leave(
    *,
    stay: Annotated[bool, typer.Option("--stay", help="Withdraw the request.")] = False,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Ask the other members to remove you. You keep your seat until they do."""
    from grail_operator import changes

    folder = _folder(home)
    _done(changes.leave(folder, leaving=not stay))
    name = folder.card().name
    text = (
        f"{name} stays"
        if stay
        else f"{name} asks to leave. Keep running until `grail operator status` says that you can "
        f"stop.\nA member proposes the change: grail operator propose --remove {name}"
    )
    emit({"name": name, "leaving": not stay}, as_json=as_json, text=text)


@verbs.command(epilog=format_epilog("operator withdraw tb1p...", READ_EXITS))
def withdraw(
    to: Annotated[str, typer.Argument(metavar="ADDRESS", help="Who gets the sats.")],
    *,
    abandon: Annotated[
        bool,
        typer.Option("--abandon", help="Spend the charter's coin too: it can never be deployed."),
    ] = False,
    fee_rate: FeeRate = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Pay the confirmed sats in your operator's wallet to an address."""
    from grail_operator import wallet

    paid = _done(wallet.withdraw(_folder(home), to, abandon=abandon, fee_rate=fee_rate))
    text = f"paid {paid.sats:,} sats in transaction {paid.txid}, for a fee of {paid.fee:,} sats"
    emit({"txid": str(paid.txid), "sats": paid.sats, "fee": paid.fee}, as_json=as_json, text=text)
