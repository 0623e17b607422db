"""`grail wallet ...`: backs up and restores a wallet, with its twelve words or with a passkey."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.shared_options import Network, WalletName, example, opened, show
from grail.commands.terminal import READING, Json, emit, note

if TYPE_CHECKING:
    from grail.keystore.authenticator import Authenticator

verbs = typer.Typer(
    name="wallet", help="Back up and restore wallets, by words or a passkey.", no_args_is_help=True
)


@verbs.command(epilog=example("wallet backup --wallet alice"))
def backup(*, wallet: WalletName, network: Network = None, as_json: Json = False) -> None:
    """Back up a wallet, to restore it with a passkey.

    The browser makes the passkey. The operators store the wallet's key, encrypted: it takes a
    quorum of them to decrypt it, and they do so only for the holder of this passkey.
    """
    with opened(network) as net:
        found = net.existing(wallet).backup(_asked_for())
    show(found, as_json=as_json)
    note("in case this passkey is lost, run this command again to make a second one")


@verbs.command(epilog=example("wallet words --wallet alice", READING))
def words(*, wallet: WalletName, network: Network = None, as_json: Json = False) -> None:
    """Show the twelve words of a wallet, to write them down.

    With these words, other wallet programs also find the wallet's bitcoin (BIP 39 and BIP 86). They
    do not see tokens, and destroy them if they spend a coin that holds some.
    """
    with opened(network) as net:
        found = net.existing(wallet)
        value = {"wallet": found.name, "words": found.words()}
    emit(value, as_json=as_json, text=value["words"])
    note("whoever has these words has the coins: keep them on paper, and tell nobody")


@verbs.command(epilog=example("wallet restore --wallet alice --passkey"))
def restore(
    *,
    wallet: WalletName,
    passkey: Annotated[
        bool, typer.Option("--passkey", help="Use the passkey of a backup, in the browser.")
    ] = False,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Restore a wallet from its words, or with a passkey.

    The words are typed at a prompt, or read from stdin. Coins, tokens, deposits and orders are
    found on the chain, but not the names of tokens. This machine does not know the payments made
    with --once on another machine: the same --once KEY would pay again.
    """
    with opened(network) as net:
        if passkey:
            found = net.restore(wallet, passkey=_asked_for()).balance()
        elif sys.stdin.isatty():
            typed = typer.prompt("Words", err=True, hide_input=True)
            found = net.restore(wallet, typed).balance()
        else:
            found = net.restore(wallet, sys.stdin.read(MOST_TEXT)).balance()
    show(found, as_json=as_json)


def _asked_for() -> Authenticator:
    from grail.page.passkeys import PasskeyPage

    return PasskeyPage(lambda url: note(f"waiting for a passkey: {url}"))


MOST_TEXT = 10_000
"""Maximum number of characters that are read from stdin. 24 words have approximately 200."""
