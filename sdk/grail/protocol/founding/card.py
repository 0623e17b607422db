"""An operator's card: his name, and how others reach and recognise his host.

A card cannot have the key of the enclave, which starts only once the network's configuration
exists. So it has a key of its own, the card key. A notice later ties the two keys together.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Final, Self

from grail.codec import encode
from grail.crypto import schnorr
from grail.errors import FoundingInvalid, InvalidInput, SignatureInvalid
from grail.protocol.founding.text import Document
from grail.protocol.requests.attesting import Image, check_images
from grail.protocol.roster.state import Name, Seat, zone_text
from grail.protocol.rounds.messages import Signature
from grail.types import XOnlyKey
from grail.wire import Max, written

NAME: Final = re.compile(r"[a-z0-9][a-z0-9_-]{0,31}")
URL: Final = re.compile(
    r"https://(?:[a-z0-9][a-z0-9.-]{0,200}|\[[0-9a-f:.]{2,45}\])(?::(\d{1,5}))?"
)

MAX_ZONES: Final = 8
HTTPS_PORT: Final = 443

Url = Annotated[str, Max(256)]


def check_name(name: str) -> None:
    """Raise `InvalidInput` unless this may be an operator's name. No two names look alike."""
    if not NAME.fullmatch(name):
        raise InvalidInput(
            f"operator's name: got {name[:40]!r}",
            hint="use 1 to 32 characters: a-z, 0-9, dash and underscore",
        )


def port_of(url: str) -> int:
    """Return the port of a host's URL. Raises `InvalidInput` if a host cannot have this URL."""
    match = URL.fullmatch(url) if url.isascii() else None
    port = int(match[1] or HTTPS_PORT) if match else 0
    if not 0 < port < 1 << 16:
        redacted = url.rpartition("@")[2][:80]  # without a password
        raise InvalidInput(
            f"host's URL: got {redacted!r}, expected https://NAME or https://NAME:PORT",
            hint="use the name or address at which others reach the host, without a path",
        )
    return port


@dataclass(frozen=True)
class Card(Document):
    """A card. Raises `InvalidInput`, or `FoundingInvalid` CardForged unless `key` has signed it.

    - `certificate`: the host's self-signed TLS certificate, in DER
    - `build`: the enclave's build, as PCR0, PCR1 and PCR2
    - `zones`: the data centres in which the operator has machines
    """

    KIND = "card"

    name: Name
    url: Url
    key: XOnlyKey
    certificate: Annotated[bytes, Max(2_048)]
    build: Image
    zones: Annotated[tuple[Name, ...], Max(MAX_ZONES)]
    signature: Signature

    def __post_init__(self) -> None:
        check_name(self.name)
        port_of(self.url)
        check_images([self.build])
        self.seat(self.key)
        try:
            schnorr.verify(self.key, _hash_fields(self.fields()[:-1]), self.signature)
        except SignatureInvalid:
            raise FoundingInvalid(
                "CardForged",
                f"the card of {self.name} was changed after it was signed",
                hint=f"ask {self.name} for the card again",
            ) from None

    @classmethod
    def signed(
        cls,
        key: schnorr.KeyPair,
        name: str,
        url: str,
        *,
        certificate: bytes,
        build: Image,
        zones: Sequence[str],
    ) -> Self:
        """Make a card. Raises `InvalidInput`."""
        if len(zones) > MAX_ZONES:
            raise InvalidInput(f"got {len(zones)} zones, expected at most {MAX_ZONES}")
        values = name, url, key.public, certificate, build, tuple(zones)
        return cls(*values, key.sign(_hash_fields(written(values))))

    def seat(self, enclave: XOnlyKey) -> Seat:
        """Return the operator's seat in a roster, if his enclave has this key."""
        return Seat(enclave, self.name, self.name, zone_text(self.zones))


def _hash_fields(fields: object) -> bytes:
    return schnorr.tagged_hash("grail/card", encode(fields))
