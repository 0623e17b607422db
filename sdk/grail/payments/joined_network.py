"""The hosts in a network's file, and the hints that differ between networks."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from grail.quorum.transport import NOBODY, Host
from grail.storage.network_file import NetworkFile, Operator, is_in_state_folder

REJOIN_HINT: Final = "join again with the network's invite: that keeps your wallets"

_DEVNET_ADVICE = re.compile(r"; on a devnet[:,] .*?(?=\. [A-Z]|$)")
_UNNAMED_COMMAND = re.compile(r"`(grail devnet (?:mine|upgrade)(?: \d+)?)`")


def adapt_hint_to_network(hint: str, file: NetworkFile) -> str:
    """Return a hint whose commands name this devnet; on a joined network, without them."""
    if file.is_devnet and is_in_state_folder(file.folder):
        return _UNNAMED_COMMAND.sub(rf"`\1 --name {file.folder.name}`", hint)

    def replace_advice(match: re.Match[str]) -> str:
        return ": pay the wallet's address from another wallet" if "faucet" in match[0] else ""

    return hint if file.charter is None else _DEVNET_ADVICE.sub(replace_advice, hint)


def get_operator_host(operator: Operator, token: str = "") -> Host:
    """Return an operator's host, or `NOBODY` if the file has no URL for the operator."""
    return Host(operator.url, token, certificate=operator.certificate) if operator.url else NOBODY


def list_operator_hosts(operators: Iterable[Operator]) -> list[Host]:
    """Return the hosts of those operators that have a URL."""
    return [get_operator_host(operator) for operator in operators if operator.url]
