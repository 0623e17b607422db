"""The file that says which order desk this machine's user has chosen for an exchange."""

from __future__ import annotations

from hashlib import sha256

from grail.protocol.charms.app import App, Contract
from grail.storage.store import APPS
from grail.wallet.names import Labels


def make_choice_path(exchange: Contract) -> str:
    """Return the file's name in the store."""
    return f"{APPS}/{sha256(bytes(exchange)).hexdigest()}.desk"


def read_remembered_desk(labels: Labels, exchange: Contract) -> App | None:
    """Return the token of the remembered desk. Its deploy may have been undone since."""
    choice = labels.store.read(make_choice_path(exchange)) or b""
    return labels.known(choice.decode(errors="replace"))
