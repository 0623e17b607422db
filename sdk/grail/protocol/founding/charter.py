"""A network's charter, which its founders run, and the invite, with which anybody finds it."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Annotated, Final

from grail.errors import FoundingInvalid, InvalidInput
from grail.protocol.charms.bundle import Bundle
from grail.protocol.founding.card import Card, Url, port_of
from grail.protocol.founding.text import Document
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import MAX_FILE, Configuration
from grail.protocol.rounds.messages import MAX_OPERATORS, Digest
from grail.wire import Max

APPS: Final = ("zkBTC", "token", "pool")
"""The apps whose bundles a charter has, in their order."""

MAX_URLS: Final = 16


def check_distinct(cards: Sequence[Card]) -> None:
    """Raise `FoundingInvalid` CardTwice if two cards have the same name, key or URL."""
    for what in ("name", "key", "url"):
        seen: dict[object, Card] = {}
        for card in cards:
            if getattr(card, what) in seen:
                raise FoundingInvalid(
                    "CardTwice",
                    f"the cards of {seen[getattr(card, what)].name} and {card.name} have the "
                    f"same {what}",
                    hint="pass one card for each operator",
                )
            seen[getattr(card, what)] = card


@dataclass(frozen=True)
class Charter(Document):
    """What the founders agree on. Raises `InvalidInput`, or `FoundingInvalid` if its parts differ.

    - `configuration`: the text of the enclaves' configuration; `policy` is its content
    - `bundles`: the bundles of zkBTC, the token and the pool
    - `challenge`: the script that a signet's blocks satisfy. All signets have one genesis block
    - `authority`: the secret key of emulated hardware, with which anybody can make attestation
      documents. It is empty if the enclaves run on AWS Nitro
    """

    KIND = "charter"

    configuration: Annotated[str, Max(MAX_FILE)] = field(repr=False)
    cards: Annotated[tuple[Card, ...], Max(MAX_OPERATORS)]
    bundles: Annotated[tuple[bytes, ...], Max(len(APPS))] = field(repr=False)
    challenge: Annotated[bytes, Max(10_000)] = b""
    authority: Annotated[bytes, Max(16_384)] = field(default=b"", repr=False)

    def __post_init__(self) -> None:
        check_distinct(self.cards)
        if len(self.cards) != self.policy.operators:
            raise _mismatch_error("number of cards", len(self.cards), self.policy.operators)
        if len(self.parsed_bundles) != len(APPS):
            raise _mismatch_error("number of bundles", len(self.bundles), len(APPS))
        if (vk := hashlib.sha256(self.bundles[0]).digest()) != self.policy.zkbtc_vk:
            raise _mismatch_error("key of zkBTC", vk.hex(), self.policy.zkbtc_vk.hex())
        builds, accepted = {card.build for card in self.cards}, set(self.attesting.images)
        if builds != accepted:
            raise FoundingInvalid(
                "BuildWrong",
                "the charter's accepted builds do not match those on its cards",
                got=", ".join(sorted(build[0].hex()[:12] for build in accepted)),
                expected=", ".join(sorted(build[0].hex()[:12] for build in builds)),
                hint="create the charter again: grail operator found",
            )

    @cached_property
    def policy(self) -> Configuration:
        """The enclaves' configuration."""
        return Configuration.from_json(self.configuration)

    @property
    def attesting(self) -> Attesting:
        """The root certificate's hash, and the builds that the first roster accepts."""
        if self.policy.attesting is None:
            raise _mismatch_error("attestation", "none", "a root and builds")
        return self.policy.attesting

    @cached_property
    def parsed_bundles(self) -> tuple[Bundle, ...]:
        """The bundles, in the order of `APPS`."""
        return tuple(map(Bundle.parse, self.bundles))


def _mismatch_error(what: str, got: object, expected: object) -> FoundingInvalid:
    return FoundingInvalid(
        "CharterInvalid",
        f"the charter's {what} does not match its configuration",
        got=str(got),
        expected=str(expected),
        hint="create the charter again: grail operator found",
    )


@dataclass(frozen=True)
class Invite(Document):
    """The digest of a charter, and hosts that serve it. Raises `InvalidInput`."""

    KIND = "invite"

    charter: Digest
    urls: Annotated[tuple[Url, ...], Max(MAX_URLS)]

    def __post_init__(self) -> None:
        if not 0 < len(self.urls) <= MAX_URLS:
            raise InvalidInput(f"invite: got {len(self.urls)} URLs, expected 1 to {MAX_URLS}")
        for url in self.urls:
            port_of(url)
