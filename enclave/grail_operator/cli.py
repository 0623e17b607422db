"""The `grail operator` commands. Documents for other operators go to stdout, all else to stderr."""

from __future__ import annotations

import platform
import sys
import time
from collections.abc import Coroutine
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.command_groups import make_help_group_class
from grail.commands.shared_options import FeeRate, format_epilog, print_result
from grail.commands.terminal import READ_EXITS, SIGNING_EXITS, Json, print_json_or_text, print_note
from grail.errors import InvalidInput, Unavailable
from grail_devnet.backend.systems import require_linux

if TYPE_CHECKING:
    from grail.protocol.founding.card import Card
    from grail_operator.folder import OperatorFolder
    from grail_operator.status import OperatorStageView


HELP_SECTIONS = {
    "Create a network, or join one": "init found run publish status",
    "Change its roster": "propose agree leave",
    "Empty the operator's wallet": "withdraw",
}

POLL_SECONDS = 0.25
AGREE_SECONDS = 15.0
LAUNCH_SECONDS = 5.0
"""How long `status --wait` gives a `run` that was just launched to lock the operator's folder."""


def _reject_windows() -> None:
    # macOS has what the commands need to import, and not all of them start an operator.
    if platform.system() == "Windows":
        require_linux("grail operator")


verbs = typer.Typer(
    name="operator",
    cls=make_help_group_class(HELP_SECTIONS),
    help="Run one operator of a network of independent operators.",
    no_args_is_help=True,
    callback=_reject_windows,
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
    typer.Argument(
        metavar="[CARD...]", help="The operators' card files, as received from their owners."
    ),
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


def _run_coroutine[T](coroutine: Coroutine[None, None, T]) -> T:
    import asyncio  # imported only now, so that `--help` starts quickly

    return asyncio.run(coroutine)


def _open_operator_folder(home: Path | None) -> OperatorFolder:
    from grail_operator.folder import OperatorFolder

    return OperatorFolder.open(home)


def _read_cards(paths: list[Path] | None) -> list[Card]:
    from grail.protocol.founding.card import Card
    from grail_operator import document_files

    return [document_files.read_document(Card, path) for path in paths or ()]


@verbs.command(
    epilog=format_epilog("operator init --name ann --url https://HOST --node URL", READ_EXITS)
)
def init(
    *,
    name: Annotated[str, typer.Option(metavar="NAME", help="Your name in the roster.")],
    url: Annotated[str, typer.Option(metavar="URL", help="The public URL of your host.")],
    node: Annotated[
        str | None, typer.Option(metavar="URL", help="Your Bitcoin node's RPC server.")
    ] = None,
    cookie: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="The node's cookie, or a file with USER:PASSWORD."),
    ] = None,
    listen: Annotated[
        str | None,
        typer.Option(
            metavar="[ADDRESS:]PORT", help="The listen address, if it differs from --url."
        ),
    ] = None,
    build: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="The image for AWS Nitro. Without it, the hardware is emulated."
        ),
    ] = None,
    zone: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="A data centre where you run a machine. Repeatable."),
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Create an operator, and print its card for the other operators.

    Save the card in a file: add `> ann.card`. Run it again to change the URL or the node. The
    operator keeps its keys.
    """
    from grail_operator import initialization, wallet
    from grail_operator.folder import OperatorFolder

    folder = OperatorFolder.from_path(home)
    options = initialization.InitOptions(name, url, node, cookie, listen, build, zone or ())
    card, chain = _run_coroutine(initialization.init_operator(folder, options))
    account = None if chain is None else wallet.load_or_create_account(folder, chain)
    summary = {"card": card.text(), "fingerprint": card.fingerprint, "home": str(folder.path)}
    print_json_or_text(
        summary | {"wallet": account and account.address}, as_json=as_json, text=card.text()
    )
    if not as_json:
        print_note(f"{card.name}'s folder is {folder.path}\ncard {card.fingerprint}")
        if account is not None:
            print_note(
                "If you plan to create the charter or a proposal, "
                f"{wallet.format_funding_hint(account)}."
            )


@verbs.command(epilog=format_epilog("operator found *.card --keys keys/", READ_EXITS))
def found(
    cards: Cards = None,
    *,
    keys: KeysFolder = None,
    quorum: Annotated[
        int | None,
        typer.Option(
            min=1, metavar="N", help="How many operators must sign. By default just over 2/3."
        ),
    ] = None,
    depth: Annotated[
        int,
        typer.Option(
            min=1,
            max=144,
            metavar="BLOCKS",
            help="Confirmations that make a deposit or a roster final.",
        ),
    ] = 6,
    max_unconfirmed: Annotated[
        int,
        typer.Option(
            min=1,
            max=63,
            metavar="N",
            help="Maximum calls of one app per block. More than 24 need Bitcoin Core 31.",
        ),
    ] = 24,
    builds: Builds = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Print the charter of a new network, whose founders are you and the owners of these cards.

    One founder does this. The charter names a coin of that founder's wallet, so the same founder
    publishes the deploy.
    """
    from grail_operator import chartering

    inputs = chartering.FounderInputs(
        _read_cards(cards), keys, builds or (), progress=sys.stderr.isatty()
    )
    summary = _run_coroutine(
        chartering.create_charter(
            _open_operator_folder(home), inputs, quorum, depth, max_unconfirmed
        )
    )
    print_json_or_text(summary.as_dict(), as_json=as_json, text=summary.charter.text())
    if not as_json:
        print_note(str(summary))


@verbs.command(epilog=format_epilog("operator run charter *.card --keys keys/", READ_EXITS))
def run(
    network: Annotated[
        str | None,
        typer.Argument(
            metavar="[CHARTER|INVITE]",
            help="The charter or invite, as a file or a string. Needed at the first start only.",
        ),
    ] = None,
    cards: Cards = None,
    *,
    keys: KeysFolder = None,
    builds: Builds = None,
    trust_keys: Annotated[
        bool, typer.Option("--trust-keys", help="Accept keys that you did not contribute to.")
    ] = False,
    trust_ptau: Annotated[
        bool, typer.Option("--trust-ptau", help="Accept powers of tau that are not Hermez's.")
    ] = False,
    afresh: Annotated[
        bool,
        typer.Option("--afresh", help="Start once with an empty store. Only for a non-member."),
    ] = False,
    prepare: Annotated[
        bool, typer.Option("--prepare", help="Check and store the charter, but start nothing.")
    ] = False,
    settings: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Host settings (JSON) that override the defaults."),
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Run your host and enclave until Ctrl-C. A founder passes the charter, a newcomer the invite.

    Running a charter means agreeing to it. Its cards, builds, keys and limits are checked first. At
    a later start, pass the new cards of members who have moved: `grail operator run bob.card`.
    """
    from grail.protocol.founding.card import Card
    from grail.protocol.founding.charter import Charter, Invite
    from grail.protocol.founding.text import kind_of
    from grail_host.process import log_to_stderr
    from grail_operator import chartering, document_files, runner

    folder = _open_operator_folder(home)
    document: Charter | Invite | None = None
    all_cards = _read_cards(cards)
    if network is not None:
        text = document_files.read_document_text(network)
        if kind_of(text) == "invite":
            document = document_files.read_document(Invite, network, text)
        elif kind_of(text) == "card" and folder.read_charter() is not None:
            all_cards.append(document_files.read_document(Card, network, text))
        else:
            document = document_files.read_document(Charter, network, text)
    inputs = chartering.FounderInputs(
        all_cards, keys, builds or (), trust_keys, sys.stderr.isatty(), trusts_ptau=trust_ptau
    )
    options = runner.RunOptions(document, inputs, settings, afresh)
    if prepare:
        with folder.hold_lock():
            summary = chartering.CharterShown(
                _run_coroutine(runner.accept_charter(folder, options, print_note))
            )
        print_json_or_text(
            summary.as_dict(), as_json=as_json, text=f"{folder.path} is ready to run"
        )
        return
    log_to_stderr()
    runner.run_operator(folder, options, print_note)


@verbs.command(epilog=format_epilog("operator publish", SIGNING_EXITS))
def publish(*, fee_rate: FeeRate = None, home: Home = None, as_json: Json = False) -> None:
    """Put the first roster on the chain, or the next one. Your operator's wallet pays the fee."""
    from grail_operator import changes

    folder = _open_operator_folder(home)
    txid = _run_coroutine(changes.publish_agreed_roster(folder, fee_rate))
    k = folder.require_charter().policy.network.k
    text = f"published in transaction {txid}\nThe roster takes effect after {k} blocks."
    print_json_or_text({"txid": str(txid), "blocks": k}, as_json=as_json, text=text)


@verbs.command(epilog=format_epilog("operator status --wait", READ_EXITS))
def status(
    *,
    wait: Annotated[
        bool, typer.Option("--wait", help="Wait until the operator is ready or needs you to act.")
    ] = False,
    timeout: Annotated[
        float | None, typer.Option(min=0, metavar="SECONDS", help="Wait at most this long.")
    ] = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Show what is missing and from whom, what to do next, and the network's invite."""
    from grail_operator.status import fetch_operator_status

    folder = _open_operator_folder(home)
    started_at = time.monotonic()
    if wait or timeout is not None:
        _wait_for_launch(folder, timeout)
    last_text = ""
    while (report := _run_coroutine(fetch_operator_status(folder))).stage.waits and (
        wait or timeout is not None
    ):
        if timeout is not None and time.monotonic() - started_at > timeout:
            raise Unavailable(f"after {timeout:g} s: {report.stage.text}", hint=report.stage.hint)
        if report.stage.text != last_text:
            last_text = report.stage.text
            hint = report.stage.hint
            print_note(f"waiting: {last_text}" + (f"\nnext: {hint}" if hint else ""))
        time.sleep(POLL_SECONDS if time.monotonic() - started_at < 60 else 8 * POLL_SECONDS)
    print_result(report, as_json=as_json)


def _wait_for_launch(folder: OperatorFolder, timeout: float | None) -> None:
    """Wait briefly for `run`, which looks like a stopped operator while it imports its modules."""
    seconds = LAUNCH_SECONDS if timeout is None else min(timeout, LAUNCH_SECONDS)
    deadline = time.monotonic() + seconds
    while not folder.is_locked() and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)


@verbs.command(epilog=format_epilog("operator propose --add eve.card --remove dan", READ_EXITS))
def propose(
    *,
    add: Annotated[
        list[Path] | None,
        typer.Option(metavar="CARD", help="The card of a new member. Repeatable."),
    ] = None,
    remove: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="A member to remove. Repeatable.")
    ] = None,
    quorum: Annotated[
        int | None,
        typer.Option(min=1, metavar="N", help="How many operators must sign after the change."),
    ] = None,
    builds: Builds = None,
    add_build: Annotated[
        list[Path] | None,
        typer.Option(metavar="FILE", help="An image that members may upgrade to. Repeatable."),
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
    from grail_operator.initialization import read_image_pcrs

    images = [read_image_pcrs(path) for path in add_build or ()]
    change = changes.ProposedChange(
        _read_cards(add), remove or (), quorum, builds or (), images, drop_build or ()
    )
    summary = _run_coroutine(changes.create_proposal(_open_operator_folder(home), change))
    print_json_or_text(summary.as_dict(), as_json=as_json, text=summary.proposal.text())
    if not as_json:
        print_note(f"{summary}\nYou have not agreed yet. The newcomers agree first.")


@verbs.command(epilog=format_epilog("operator agree proposal eve.card", READ_EXITS))
def agree(
    proposal: Annotated[
        str, typer.Argument(metavar="PROPOSAL", help="The proposal, as a file or a string.")
    ],
    cards: Cards = None,
    *,
    builds: Builds = None,
    show_only: Annotated[
        bool, typer.Option("--show", help="Show what would change, without agreeing.")
    ] = False,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Agree to a proposal, replacing any earlier one. Pass the newcomers' cards with it."""
    from grail.protocol.founding.proposal import Proposal
    from grail_operator import changes, document_files

    summary = changes.ProposalShown(document_files.read_document(Proposal, proposal))
    if show_only:
        print_result(summary, as_json=as_json)
        return
    folder = _open_operator_folder(home)
    _run_coroutine(
        changes.agree_to_proposal(folder, summary.proposal, _read_cards(cards), builds or ())
    )
    print_note(str(summary))
    print_result(_wait_for_next_status(folder), as_json=as_json)


def _wait_for_next_status(folder: OperatorFolder) -> OperatorStageView:
    """Return the status once the host has taken its step. Raises `InvalidInput` if it is stuck."""
    from grail_operator.status import fetch_operator_status

    deadline = time.monotonic() + AGREE_SECONDS
    while (
        report := _run_coroutine(fetch_operator_status(folder))
    ).stage.name == "starting" and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
    if report.stage.name == "stuck":
        raise InvalidInput(report.stage.text, hint=report.stage.hint)
    return report


@verbs.command(epilog=format_epilog("operator leave", READ_EXITS))
def leave(
    *,
    stay: Annotated[bool, typer.Option("--stay", help="Withdraw the request.")] = False,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Ask the other members to remove you. You remain a member until they do."""
    from grail_operator import changes

    folder = _open_operator_folder(home)
    _run_coroutine(changes.set_leave_request(folder, leaving=not stay))
    name = folder.read_card().name
    text = (
        f"{name} stays"
        if stay
        else f"{name} asks to leave. Keep running until "
        f"`grail operator status{folder.home_option}` says that you can stop.\n"
        f"A member proposes the change: grail operator propose --remove {name}"
    )
    print_json_or_text({"name": name, "leaving": not stay}, as_json=as_json, text=text)


@verbs.command(epilog=format_epilog("operator withdraw tb1p...", READ_EXITS))
def withdraw(
    to: Annotated[str, typer.Argument(metavar="ADDRESS", help="The address to pay.")],
    *,
    abandon: Annotated[
        bool,
        typer.Option(
            "--abandon",
            help="Also spend the charter's coin. The charter can then never be deployed.",
        ),
    ] = False,
    fee_rate: FeeRate = None,
    home: Home = None,
    as_json: Json = False,
) -> None:
    """Pay the confirmed sats in your operator's wallet to an address."""
    from grail_operator import wallet

    payment = _run_coroutine(
        wallet.withdraw_all(_open_operator_folder(home), to, abandon=abandon, fee_rate=fee_rate)
    )
    text = (
        f"paid {payment.sats:,} sats in transaction {payment.txid}, "
        f"for a fee of {payment.fee:,} sats"
    )
    print_json_or_text(
        {"txid": str(payment.txid), "sats": payment.sats, "fee": payment.fee},
        as_json=as_json,
        text=text,
    )
