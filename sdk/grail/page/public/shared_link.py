"""The port and the join code of a shared web UI, which a devnet keeps for its next start.

A browser stores a play wallet under the site's host and port, so another port would lose it.
"""

from __future__ import annotations

import secrets
from typing import Annotated

import msgspec

from grail.errors import DecodeError, Unavailable
from grail.storage.store import SHARED_LINK, Store

CODE_ALPHABET = "23456789abcdefghjkmnpqrstuvwxyz"
"""It has no characters that look alike, since visitors without a camera type the link."""

CODE_LENGTH = 10
"""49 bits. At `limits.IP_REQUEST_RATE`, one address would guess for tens of thousands of years."""


class SharedLink(msgspec.Struct, frozen=True):
    """What a link consists of, besides this machine's address. The `code` is a secret."""

    port: Annotated[int, msgspec.Meta(ge=0, le=65_535)]
    code: Annotated[str, msgspec.Meta(pattern=rf"^[{CODE_ALPHABET}]{{{CODE_LENGTH}}}\Z")]

    def __repr__(self) -> str:
        return f"SharedLink(port={self.port})"


def choose_link(store: Store | None, *, new_code: bool) -> SharedLink:
    """Return the stored link, or a new one with port 0. With `new_code`, only the port stays.

    Without `new_code`, raises `DecodeError` if the file is corrupt, and `InvalidInput` if other
    users can read it.
    """
    code = "".join(secrets.choice(CODE_ALPHABET) for _ in range(CODE_LENGTH))
    if store is None or (raw := store.read(SHARED_LINK, secret=not new_code)) is None:
        return SharedLink(0, code)
    try:
        stored = msgspec.json.decode(raw, type=SharedLink)
    except (msgspec.DecodeError, UnicodeError):
        if new_code:
            return SharedLink(0, code)
        raise DecodeError(
            f"{store.format_path(SHARED_LINK)} is corrupt: expected a port and a join code",
            hint="pass --new-link or new_link=True, and the old link's port to keep the wallets",
        ) from None
    return SharedLink(stored.port, code) if new_code else stored


def save_link(store: Store, link: SharedLink) -> None:
    """Write the link to a file that only this user can read. Raises `Unavailable`."""
    store.write(SHARED_LINK, msgspec.json.encode(link), lasting=True)


def make_port_taken_error(port: int) -> Unavailable:
    """Return the error for a stored port that another program uses."""
    return Unavailable(
        f"port {port}, at which this network's web UI was last shared, is in use",
        hint="stop the program that uses it, such as an earlier `grail page`. If you pass another "
        "port instead, visitors need the new link, and start with new play wallets",
    )
